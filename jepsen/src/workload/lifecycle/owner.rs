//! The owner of a wallet, with all devices that the wallet ever had.
//!
//! An owner repeats each change on one device until it is acknowledged. So the changes of a wallet have one order, and
//! the checker knows its state.

use super::{Lifecycle, Patience, lock};
use crate::workload::{DEADLINES, end, of_client, recover};
use client::{
    ClientError, Handle, Keep, Record, RecoveryCode, Refusal, SharedWallet, propose_passphrase,
};
use rand::{
    RngExt,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use types::Slot;

const THINK_MS: u64 = 600;
/// Names of the records. They are few, so that most pushes replace a value.
const NAMES: [&str; 3] = ["licence", "diploma", "ticket"];
/// A wallet may register three passphrases in an hour.
const REGISTRATIONS: usize = 3;

/// A change of a wallet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Push,
    /// A new device joins with the recovery code.
    Add,
    /// One device revokes another one, and encrypts the records again.
    Lose,
    /// A new device recovers the wallet, and revokes all others.
    LoseAll,
    Passphrase,
    Erase,
}

impl Change {
    fn op(self) -> &'static str {
        match self {
            Change::Push => "push",
            Change::Add => "add",
            Change::Lose => "lose",
            Change::LoseAll => "lose-all",
            Change::Passphrase => "passphrase",
            Change::Erase => "erase",
        }
    }
}

/// Uses one wallet after the other. Every second one is erased at the end of its life.
pub(super) async fn run(lifecycle: Lifecycle, number: usize) -> Result<(), ClientError> {
    use Change::{Add, Erase, Lose, LoseAll, Passphrase, Push};
    let (context, mut patience) = (&lifecycle.context, Patience::default());
    let mut random = context.random(&format!("owner {number}"));
    let ops = [Push, Add, Lose, LoseAll, Passphrase, Erase].map(Change::op);
    for turn in number.. {
        let Some(mut owner) = Owner::create(&lifecycle).await else { break };
        let mut life = vec![Push, Push, Push, Push, Push, Add, Add, Lose, LoseAll, Passphrase];
        life.shuffle(&mut random);
        life.extend((turn % 2 == 0).then_some(Erase));
        for change in life {
            if lifecycle.is_done(&ops) || owner.change(&lifecycle, change).await.is_none() {
                lock(&lifecycle.owners).push(owner);
                return Ok(());
            }
            context.think(&mut random, THINK_MS).await;
        }
        lock(&lifecycle.owners).push(owner);
        if patience.has_ended(context) {
            break;
        }
    }
    Ok(())
}

/// A device, with its name in the history.
pub(super) struct Device {
    pub(super) name: String,
    pub(super) wallet: SharedWallet,
}

pub(super) struct Owner {
    pub(super) key: String,
    pub(super) code: RecoveryCode,
    /// The active devices. The first one has made the last change.
    pub(super) devices: Vec<Device>,
    pub(super) lost: Vec<Device>,
    /// Each attempt to set a passphrase, if it came far enough to have a handle.
    pub(super) passphrases: Vec<Option<(Handle, String)>>,
    pub(super) is_erased: bool,
    pushes: usize,
    random: StdRng,
}

impl Owner {
    /// Creates a wallet. Returns `None` if a healed cluster does not accept it.
    pub(super) async fn create(lifecycle: &Lifecycle) -> Option<Owner> {
        let (context, mut patience) = (&lifecycle.context, Patience::default());
        let number = context.keys.fetch_add(1, Ordering::Relaxed);
        let (key, mut client) = (format!("{}-{number}", context.workload), context.client());
        let (wallet, code) = loop {
            let open = client.invoke("create", &key, json!({"device": "d0"}));
            match context.create(number).await {
                Ok(created) => {
                    open.done();
                    break created;
                }
                Err(error) => end(open, &error),
            }
            patience.wait(context, &key, "create").await?;
        };
        lifecycle.note_success("create");
        lock(&context.slots).push(Slot::of(&wallet.id()));
        Some(Owner {
            random: context.random(&key),
            key,
            code,
            devices: vec![Device { name: "d0".to_owned(), wallet }],
            lost: Vec::new(),
            passphrases: Vec::new(),
            is_erased: false,
            pushes: 0,
        })
    }

    /// Makes a change on a random device. Returns `None` if a healed cluster does not acknowledge it.
    pub(super) async fn change(&mut self, lifecycle: &Lifecycle, change: Change) -> Option<()> {
        if change == Change::Lose && self.devices.len() == 1 {
            self.repeat(lifecycle, Change::Add).await?;
        }
        self.repeat(lifecycle, change).await
    }

    async fn repeat(&mut self, lifecycle: &Lifecycle, change: Change) -> Option<()> {
        let (context, mut patience) = (&lifecycle.context, Patience::default());
        let mut client = context.client();
        if change == Change::Passphrase && self.passphrases.len() >= REGISTRATIONS {
            return Some(());
        }
        self.devices.shuffle(&mut self.random);
        let mut value = self.describe(lifecycle, change);
        loop {
            let open = client.invoke(change.op(), &self.key, value.clone());
            match self.attempt(lifecycle, change, &value).await {
                Ok(()) => {
                    open.done();
                    lifecycle.note_success(change.op());
                    return Some(());
                }
                Err(error) => end(open, &error),
            }
            if change == Change::Passphrase {
                // Each attempt has a passphrase of its own. A push settles the last one.
                if self.passphrases.len() >= REGISTRATIONS {
                    return Box::pin(self.repeat(lifecycle, Change::Push)).await;
                }
                value = self.describe(lifecycle, change);
            }
            patience.wait(context, &self.key, change.op()).await?;
        }
    }

    /// Chooses the details of a change.
    fn describe(&mut self, lifecycle: &Lifecycle, change: Change) -> Value {
        let new = format!("d{}", self.devices.len() + self.lost.len());
        let names: Vec<&String> = self.devices.iter().map(|device| &device.name).collect();
        match change {
            Change::Push => {
                self.pushes += 1;
                let value = lifecycle.context.value(&self.key, self.pushes);
                json!({"name": NAMES.choose(&mut self.random), "value": value})
            }
            Change::Add => json!({"device": new}),
            Change::Lose => json!({"lost": [names.last()]}),
            Change::LoseAll => json!({"device": new, "lost": names}),
            Change::Passphrase => json!({"passphrase": self.passphrases.len()}),
            Change::Erase => json!({}),
        }
    }

    async fn attempt(
        &mut self,
        lifecycle: &Lifecycle,
        change: Change,
        value: &Value,
    ) -> Result<(), ClientError> {
        let text = |field: &str| value[field].as_str().unwrap_or_default();
        let last = self.devices[self.devices.len() - 1].wallet.device();
        let wallet = &self.devices[0].wallet;
        match change {
            Change::Push => {
                wallet.pull().await?;
                wallet.put(Record::new("opaque", text("name"), text("value"))).await?;
                wallet.push().await?;
            }
            Change::Add | Change::LoseAll => {
                let access = &lifecycle.context.access;
                let settings =
                    access.starting_with(self.random.random_range(0..access.names.len()));
                let keep = if change == Change::Add { Keep::All } else { Keep::None };
                let wallet = recover(settings, &self.code, keep).await?;
                wallet.set_deadlines(DEADLINES)?;
                if change == Change::LoseAll {
                    self.lost.append(&mut self.devices);
                }
                self.devices.insert(0, Device { name: text("device").to_owned(), wallet });
            }
            Change::Lose => {
                match wallet.revoke(last).await {
                    // An earlier attempt took effect.
                    Err(ClientError::Refused(Refusal::NotActive(id))) if id == last => {}
                    revoked => revoked?,
                }
                wallet.reencrypt().await?;
                self.lost.extend(self.devices.pop());
            }
            Change::Passphrase => {
                let (passphrase, mut handle) = (propose_passphrase().to_string(), None);
                let announce = |new: &Handle| handle = Handle::parse(new.reveal().as_str()).ok();
                let set = wallet.set_passphrase(&self.code, &passphrase, announce).await;
                self.passphrases.push(handle.map(|handle| (handle, passphrase)));
                set.map_err(of_client)?;
            }
            Change::Erase => match wallet.erase(&self.code).await {
                Ok(()) | Err(ClientError::Refused(Refusal::Erased)) => self.is_erased = true,
                Err(error) => return Err(error),
            },
        }
        Ok(())
    }
}
