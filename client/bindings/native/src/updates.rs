//! Renewals and changes of status, on request or as they happen.

use futures::TryStreamExt;

use crate::credentials::StatusCheck;
use crate::error::{Result, SdkError, of_holder};
use crate::events::Events;
use crate::holder::{Holder, holding};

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
pub struct Updates(Events<client::Update>);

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
        Updates(Events::new(self.0.updates().map_err(of_holder)))
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Updates {
    /// Waits for the next update. Returns nothing once this object or its wallet is closed.
    pub async fn next(&self) -> Result<Option<Update>, SdkError> {
        Ok(self.0.next().await?.map(Into::into))
    }

    pub async fn close(&self) -> Result<(), SdkError> {
        self.0.close().await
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
