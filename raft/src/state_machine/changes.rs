//! Tells subscribers when an entry may have changed their wallet, so that a push wakes only the watches of its wallet.

use std::collections::HashMap;

use parking_lot::Mutex;
use store::command::{SystemCommand, TransferStep};
use store::{Command, Entry, Payload};
use tokio::sync::watch::{Receiver, Sender};
use types::{Slot, WalletId};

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

    pub(super) fn has_subscribers(&self) -> bool {
        let mut senders = self.0.lock();
        if senders.values().all(Sender::is_closed) {
            senders.clear();
        }
        !senders.is_empty()
    }

    /// Call this after the entries are applied, and before readers learn of their position.
    pub(super) fn applied(&self, entries: &[Entry]) {
        if self.0.lock().is_empty() {
            return;
        }
        for entry in entries {
            let Payload::Command(bytes) = &entry.payload else { continue };
            match Command::decode(bytes) {
                Ok(ref command) if let Some(push) = command.push() => {
                    let wallet = push.head.head().wallet;
                    self.0.lock().get(&wallet).inspect(|sender| sender.send_replace(()));
                }
                Ok(Command::System(_, ref command))
                    if let SystemCommand::Transfer(attempt, step) = &**command =>
                {
                    if *step == TransferStep::Release {
                        let stays = |wallet: &WalletId| Slot::of(wallet) != attempt.slot;
                        self.0
                            .lock()
                            .retain(|wallet, sender| stays(wallet) || sender.send(()).is_ok());
                    }
                }
                Ok(Command::System(_, ref command))
                    if let SystemCommand::Wallet(wallet, _) = **command =>
                {
                    self.0.lock().get(&wallet).inspect(|sender| sender.send_replace(()));
                }
                _ => return self.wake_all(),
            }
        }
    }

    /// For snapshots and for commands that can change any wallet.
    pub(super) fn wake_all(&self) {
        self.0.lock().retain(|_, sender| sender.send(()).is_ok());
    }
}
