//! Proves that an old head precedes the known one, if the outline of a pull has left its hash out.

use sync::verify::{Received, verify_tip};
use types::prefer::Prefer;
use types::{FollowRefused, HeadHash, outline};

use super::Wallet;
use crate::error::{Result, Violation};
use crate::fetch::FOR_LOAD;

const WITHHELD: Violation = Violation::Malformed("it lacks the hash of a head that was requested");

/// The hash of head `seq` in a pull that has asked for it. Fails with a rollback if the pull ends earlier.
pub(super) fn head_in(received: &Received, seq: u64) -> Result<HeadHash, Violation> {
    check_reached(received.head.head().seq, seq)?;
    received.head_at(seq).ok_or(WITHHELD)
}

fn check_reached(found: u64, held: u64) -> Result<(), Violation> {
    if found < held { Err(FollowRefused::Rollback { found, held }.into()) } else { Ok(()) }
}

impl Wallet {
    /// The hash of head `seq`. Pulls if necessary, and fails with a rollback if the cluster has no such head.
    pub(super) async fn past_head(&mut self, seq: u64) -> Result<HeadHash> {
        if self.known()?.head.head().seq < seq {
            Box::pin(self.refresh()).await?;
            check_reached(self.known()?.head.head().seq, seq)?;
        }
        if self.local.find_head(seq)?.is_none() {
            Box::pin(self.learn_heads(FOR_LOAD.with_head(seq))).await?;
        }
        Ok(self.local.find_head(seq)?.ok_or(WITHHELD)?)
    }

    /// Fetches the hashes of earlier heads, and stores them if they lead to a head of this device's history.
    pub(super) async fn learn_heads(&mut self, prefer: Prefer) -> Result<()> {
        let received = self.fetch_whole(prefer.brief()).await?;
        let seq = verify_tip(self.id(), None, &received)?.head.head().seq;
        self.refresh().await?;
        check_reached(self.known()?.head.head().seq, seq)?;
        if self.local.find_head(seq)? != Some(head_in(&received, seq)?) {
            return Err(Violation::from(FollowRefused::Fork).into());
        }
        Ok(self.local.add_heads(outline::heads(&received.head_hashes, seq))?)
    }
}
