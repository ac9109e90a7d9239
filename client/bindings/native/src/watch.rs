//! Watches: the changes of a wallet, one event at a time.

use std::sync::Arc;

use futures::StreamExt;
use futures::lock::Mutex;
use futures::stream::{AbortHandle, Abortable, abortable};

use crate::error::{Result, SdkError};
use crate::platform::run;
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
pub struct Watch {
    events: Arc<Mutex<Option<Abortable<client::Watch>>>>,
    end: AbortHandle,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn watch(&self) -> Watch {
        let (events, end) = abortable(self.0.watch());
        Watch { events: Arc::new(Mutex::new(Some(events))), end }
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Watch {
    /// Waits for the next event. Returns nothing once the watch or its wallet is closed.
    pub async fn next(&self) -> Result<Option<Event>, SdkError> {
        let events = self.events.clone();
        run(async move {
            match events.lock().await.as_mut() {
                Some(events) => Ok(events.next().await.transpose()?.map(Into::into)),
                None => Ok(None),
            }
        })
        .await
    }

    pub async fn close(&self) -> Result<(), SdkError> {
        self.end.abort();
        self.events.lock().await.take();
        Ok(())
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
