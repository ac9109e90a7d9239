//! Tells subscribers when an entry may have changed their wallet, so that a push wakes only the watches of its wallet.

use std::collections::HashMap;

use parking_lot::Mutex;
use store::{Command, Entry, Payload};
use tokio::sync::watch::{Receiver, Sender};
use types::WalletId;

/// The subscribers of one group.
#[derive(Default)]
pub(crate) struct Changes(Mutex<HashMap<WalletId, Sender<()>>>);

impl Changes {
    pub(crate) fn subscribe(&self, wallet: WalletId) -> Receiver<()> {
        let mut senders = self.0.lock();
        // Sweep before the map grows, so that its size follows the number of subscribers.
        if senders.len() == senders.capacity() && !senders.contains_key(&wallet) {
            senders.retain(|_, sender| !sender.is_closed());
        }
        senders.entry(wallet).or_default().subscribe()
    }

    /// Call this after the entries are applied, and before readers learn of their position.
    pub(super) fn applied(&self, entries: &[Entry]) {
        if self.0.lock().is_empty() {
            return;
        }
        for entry in entries {
            let Payload::Command(bytes) = &entry.payload else { continue };
            match Command::decode(bytes) {
                Ok(Command::Push(push) | Command::DescribedPush(push, _)) => {
                    let wallet = push.head.head().wallet;
                    self.0.lock().get(&wallet).inspect(|sender| sender.send_replace(()));
                }
                _ => return self.wake_all(),
            }
        }
    }

    /// For snapshots and system commands, which can change any wallet or move it away.
    pub(super) fn wake_all(&self) {
        self.0.lock().retain(|_, sender| sender.send(()).is_ok());
    }
}
