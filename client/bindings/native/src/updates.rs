//! Renewals and changes of status, on request or as they happen.

use std::sync::Arc;

use futures::StreamExt;
use futures::lock::Mutex;
use futures::stream::{AbortHandle, Abortable, abortable};

use crate::credentials::StatusCheck;
use crate::error::{Result, SdkError, of_holder};
use crate::holder::{Holder, holding};
use crate::platform::run;

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum UpdateKind {
    Status,
    /// By this or another device.
    Renewed,
    Deferred,
    /// Another device renews the credential.
    Busy,
    NeedsLogin,
    Failed,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Update {
    pub kind: UpdateKind,
    /// The name of the credential's record.
    pub name: String,
    /// The new status.
    pub check: Option<StatusCheck>,
    /// Of a renewal.
    pub changed_claims: Vec<String>,
    /// Of a failure, or why a login is needed.
    pub reason: Option<String>,
}

/// Automatic updates. They run from the first `next` until `close`.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Updates {
    updates: Arc<Mutex<Option<Abortable<client::Updates>>>>,
    end: AbortHandle,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Holder {
    /// Renews a credential now, or collects a deferred one.
    pub async fn renew(&self, name: String) -> Result<Update, SdkError> {
        holding!(self, |holder| holder.renew(&name)).map(Into::into)
    }

    /// Checks all status lists, and renews all that is due. Call it after a device was revoked.
    pub async fn update(&self) -> Result<Vec<Update>, SdkError> {
        Ok(holding!(self, |holder| holder.update())?.into_iter().map(Into::into).collect())
    }

    pub fn updates(&self) -> Updates {
        let (updates, end) = abortable(self.0.updates());
        Updates { updates: Arc::new(Mutex::new(Some(updates))), end }
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Updates {
    /// Waits for the next update. Returns nothing once this object or its wallet is closed.
    pub async fn next(&self) -> Result<Option<Update>, SdkError> {
        let updates = self.updates.clone();
        run(async move {
            match updates.lock().await.as_mut() {
                Some(updates) => {
                    Ok(updates.next().await.transpose().map_err(of_holder)?.map(Into::into))
                }
                None => Ok(None),
            }
        })
        .await
    }

    pub async fn close(&self) -> Result<(), SdkError> {
        self.end.abort();
        self.updates.lock().await.take();
        Ok(())
    }
}

impl From<client::Update> for Update {
    fn from(update: client::Update) -> Self {
        let new = |kind, name, reason| Self {
            kind,
            name,
            check: None,
            changed_claims: Vec::new(),
            reason,
        };
        match update {
            client::Update::Status { name, check } => {
                Self { check: Some(check.into()), ..new(UpdateKind::Status, name, None) }
            }
            client::Update::Renewed { name, changed_claims } => {
                Self { changed_claims, ..new(UpdateKind::Renewed, name, None) }
            }
            client::Update::Deferred { name } => new(UpdateKind::Deferred, name, None),
            client::Update::Busy { name } => new(UpdateKind::Busy, name, None),
            client::Update::NeedsLogin { name, reason } => {
                new(UpdateKind::NeedsLogin, name, Some(reason))
            }
            client::Update::Failed { name, reason } => new(UpdateKind::Failed, name, Some(reason)),
            // A reader treats a status without a check as no news.
            _ => new(UpdateKind::Status, String::new(), None),
        }
    }
}
