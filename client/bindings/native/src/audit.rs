//! A wallet's history, with proofs and receipts from the audit log.

use crate::error::{Result, SdkError, invalid};
use crate::wallet::{SharedWallet, on_runtime};

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Action {
    pub id: String,
    pub seq: u64,
    pub time_ms: u64,
    pub actor: String,
    pub action: String,
    /// Whether this device has verified its head.
    pub is_known: bool,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Pulls, and lists all actions on this wallet, oldest first.
    pub async fn history(&self) -> Result<Vec<Action>, SdkError> {
        let convert = |client::Action { id, seq, time_ms, actor, action, is_known, .. }| Action {
            id,
            seq,
            time_ms,
            actor,
            action,
            is_known,
        };
        let actions = on_runtime!(self, |wallet| wallet.history().await?)?;
        Ok(actions.into_iter().map(convert).collect())
    }

    /// The proof that the action with this id is in the audit log.
    pub async fn prove(&self, action: String) -> Result<String, SdkError> {
        on_runtime!(self, |wallet| {
            let found = wallet.history().await?.into_iter().find(|each| each.id == action);
            let found = found.ok_or_else(|| invalid("the history has no action with this id"))?;
            wallet.prove(&found).await?
        })
    }

    /// Asks for a signed receipt with every further commit.
    pub async fn request_receipts(&self) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.request_receipts()?)
    }

    /// The receipts since the last call, oldest first.
    pub async fn take_receipts(&self) -> Result<Vec<String>, SdkError> {
        on_runtime!(self, |wallet| wallet.take_receipts()?)
    }
}
