//! Proves that an old head precedes the known one, if the outline of a pull has left its hash out.

use sync::verify::{Received, Verified, verify_tip};
use types::limits::BETWEEN_MAX;
use types::prefer::Prefer;
use types::{FollowRefused, HeadHash, outline};

use super::Exchange;
use crate::error::{Result, Violation};
use crate::fetch::{FOR_DEVICE, FOR_LOAD};

/// Note that this device lacks hashes which a healing commit could return.
const HAS_GAPS: &str = "gaps among heads";
const WITHHELD: Violation = Violation::Malformed("it lacks the hash of a head that was requested");

/// The hash of head `seq` in a pull that has asked for it. Fails with a rollback if the pull ends earlier.
pub(crate) fn head_in(received: &Received, seq: u64) -> Result<HeadHash, Violation> {
    check_reached(received.head.head().seq, seq)?;
    received.head_at(seq).ok_or(WITHHELD)
}

fn check_reached(found: u64, held: u64) -> Result<(), Violation> {
    if found < held { Err(FollowRefused::Rollback { found, held }.into()) } else { Ok(()) }
}

impl Exchange {
    /// The hash of head `seq`. Pulls if necessary, and fails with a rollback if the cluster has no such head.
    pub(crate) async fn past_head(&mut self, seq: u64) -> Result<HeadHash> {
        if self.records.seq() < seq {
            self.pull().await?;
            check_reached(self.records.seq(), seq)?;
        }
        if self.records.local.find_head(seq)?.is_none() {
            Box::pin(self.learn_heads(FOR_LOAD.with_head(seq))).await?;
        }
        Ok(self.records.local.find_head(seq)?.ok_or(WITHHELD)?)
    }

    /// Fetches the hashes of earlier heads, and stores them if they lead to a head of this device's history.
    pub(crate) async fn learn_heads(&mut self, prefer: Prefer) -> Result<()> {
        let received = self.fetch_whole(prefer.brief()).await?;
        let last = verify_tip(self.wallet(), None, &received)?.head.head().seq;
        self.resume().await?;
        if received.head_at(last.min(self.records.seq())).is_none() {
            self.pull().await?;
        }
        let common = last.min(self.records.seq());
        if self.records.local.find_head(common)? != Some(head_in(&received, common)?) {
            return Err(Violation::from(FollowRefused::Fork).into());
        }
        let heads = outline::heads(&received.head_hashes, last);
        Ok(self.records.local.add_heads(heads.filter(|(seq, _)| *seq <= common))?)
    }

    /// Notes whether the head hashes of a pull leave work for [`Exchange::complete_heads`].
    pub(super) fn note_gaps(&self, verified: &Verified) -> Result<()> {
        let words = &verified.head_hashes;
        let last = verified.known.head.head().seq;
        if outline::heads(words, last).count() < words.len().min(BETWEEN_MAX) {
            self.records.local.set_note(HAS_GAPS, &true)?;
        }
        Ok(())
    }

    /// Fetches the hashes that a load or a control operation has left out. `heal` needs them when the cluster has lost them, and
    /// `compare` works offline. Only logs a failure, because the next pull tries again.
    pub(crate) async fn complete_heads(&mut self) {
        if let Err(error) = Box::pin(self.fill_gaps()).await {
            tracing::warn!(%error, "this device lacks earlier heads until the next pull");
        }
    }

    pub(crate) fn has_gaps(&self) -> Result<bool> {
        Ok(self.records.local.note(HAS_GAPS)? == Some(true))
    }

    /// Like [`Exchange::complete_heads`], and returns a failure.
    pub(crate) async fn fill_gaps(&mut self) -> Result<()> {
        if self.has_gaps()? {
            let prefer = FOR_DEVICE.with_head(self.records.seq());
            self.learn_heads(prefer).await?;
            self.records.local.set_note(HAS_GAPS, &false)?;
        }
        Ok(())
    }
}
