//! Watches: the changes of a wallet, one event at a time.

use futures::TryStreamExt;

use crate::error::{Result, SdkError};
use crate::events::Events;
use crate::key_value::{KeyValue, KeyValueEntry};
use crate::wallet::SharedWallet;

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum EventKind {
    Changed,
    /// No node answers. The watch keeps trying.
    Offline,
    Online,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Event {
    pub kind: EventKind,
    /// Of a change: the new head.
    pub seq: Option<u64>,
    /// Names of new and changed records.
    pub changed: Vec<String>,
    pub deleted: Vec<String>,
    /// Why the watch is offline. In a change without names, `healed` says that the wallet has healed itself.
    pub reason: Option<String>,
}

/// The events of a wallet. A watch blocks no other call.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Watch(Events<client::Event>);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn watch(&self) -> Watch {
        Watch(Events::new(self.0.watch().err_into()))
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Watch {
    /// Waits for the next event. Returns nothing once the watch or its wallet is closed.
    pub async fn next(&self) -> Result<Option<Event>, SdkError> {
        Ok(self.0.next().await?.map(Into::into))
    }

    pub async fn close(&self) -> Result<(), SdkError> {
        self.0.close().await
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum KeyValueEventKind {
    Put,
    Deleted,
    /// The reader has all entries.
    Online,
    /// No node answers. The watch keeps trying.
    Offline,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct KeyValueEvent {
    pub kind: KeyValueEventKind,
    /// Of a put or a deletion.
    pub name: Option<String>,
    /// Of a put.
    pub entry: Option<KeyValueEntry>,
    /// Why the watch is offline.
    pub reason: Option<String>,
}

/// The entries with a prefix, and then their changes.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct KeyValueWatch(Events<client::KeyValueEvent>);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl KeyValue {
    pub fn watch(&self, prefix: String) -> KeyValueWatch {
        KeyValueWatch(Events::new(self.0.watch(&prefix).err_into()))
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl KeyValueWatch {
    /// Waits for the next event. Returns nothing once the watch or its wallet is closed.
    pub async fn next(&self) -> Result<Option<KeyValueEvent>, SdkError> {
        use {KeyValueEventKind as Kind, client::KeyValueEvent as News};
        while let Some(news) = self.0.next().await? {
            let (kind, name, entry, reason) = match news {
                News::Put(entry) => (Kind::Put, Some(entry.name.clone()), Some(entry.into()), None),
                News::Deleted(name) => (Kind::Deleted, Some(name), None, None),
                News::Online => (Kind::Online, None, None, None),
                News::Offline(reason) => (Kind::Offline, None, None, Some(reason)),
                _ => continue,
            };
            return Ok(Some(KeyValueEvent { kind, name, entry, reason }));
        }
        Ok(None)
    }

    pub async fn close(&self) -> Result<(), SdkError> {
        self.0.close().await
    }
}

impl From<client::Event> for Event {
    fn from(event: client::Event) -> Self {
        let plain =
            |kind| Self { kind, seq: None, changed: Vec::new(), deleted: Vec::new(), reason: None };
        match event {
            client::Event::Changed { seq, changed, deleted } => {
                Self { seq: Some(seq), changed, deleted, ..plain(EventKind::Changed) }
            }
            client::Event::Offline(reason) => {
                Self { reason: Some(reason), ..plain(EventKind::Offline) }
            }
            client::Event::Online => plain(EventKind::Online),
            client::Event::Healed => {
                Self { reason: Some("healed".into()), ..plain(EventKind::Changed) }
            }
            // A reader treats a change without names as no news.
            _ => plain(EventKind::Changed),
        }
    }
}
