//! Commits the changes of an overlay: all or none, and only on the head that the overlay has read.
//!
//! The commit is never stored, so no later call sends it.

use sync::draft::Chain;

use super::Exchange;
use super::outcome::Outcome;
use super::policy::Policy;
use crate::error::{Refusal, Result};
use crate::wallet::records::Records;

impl Exchange {
    pub(crate) async fn commit_overlay(&mut self, overlay: &Records) -> Result<Outcome> {
        match Box::pin(self.send_overlay(overlay, true)).await {
            // The list of deletions must not keep a full wallet from deleting.
            Err(error)
                if error.refusal_code() == Some("quota_full") && overlay.may_write_less()? =>
            {
                Box::pin(self.send_overlay(overlay, false)).await
            }
            sent => sent,
        }
    }

    async fn send_overlay(&mut self, overlay: &Records, may_grow: bool) -> Result<Outcome> {
        self.resume().await?;
        if self.records.head_hash() != overlay.head_hash() {
            return Ok(Outcome::Outdated);
        }
        let known = self.known()?;
        if known.membership.erased() {
            return Err(Refusal::Erased.into());
        }

        let mut chain = Chain::of(known);
        let key = self.current_key(&mut chain)?;
        let changes = overlay.encrypt_transaction(&key, may_grow)?;
        let outgoing = self.sign(chain, changes)?;
        self.records.begin_deleting(&outgoing.draft.commit)?;

        self.send(outgoing, Policy::Transaction).await
    }
}
