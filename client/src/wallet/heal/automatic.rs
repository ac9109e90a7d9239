//! Healing without a call of the app: a call that finds the cluster behind this device heals it, and continues.
//!
//! It never merges. A loss is reported once this device stores a later head, so it does not matter which call or device
//! has healed it, or whether a response was lost.

use futures::future::BoxFuture;
use zeroize::Zeroizing;

use crate::error::Result;
use crate::wallet::Wallet;

#[derive(Default)]
pub(in crate::wallet) struct AutomaticHealing {
    /// `None` while healing is left to the app.
    pub(in crate::wallet) registration_token: Option<Zeroizing<String>>,
    /// Number of healed losses.
    pub(in crate::wallet) count: u64,
    /// The last head that the cluster has lacked.
    lost_seq: u64,
    /// The last such head that is counted.
    counted_seq: u64,
}

impl AutomaticHealing {
    /// Takes the number of a verified head of the cluster.
    pub(in crate::wallet) fn note_head(&mut self, seq: u64) {
        if self.counted_seq < self.lost_seq && self.lost_seq <= seq {
            (self.counted_seq, self.count) = (self.lost_seq, self.count + 1);
        }
    }
}

impl Wallet {
    /// Call it when the cluster lacks the known head. Returns whether the request is worth repeating.
    pub(in crate::wallet) fn heal_if_allowed(&mut self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let token = self.connection.healing.lock().registration_token.clone();
            let Some(token) = token.filter(|_| !self.is_healing) else { return Ok(false) };
            self.connection.healing.lock().lost_seq = self.known()?.head.head().seq;
            tracing::warn!("the cluster lacks changes of this wallet; healing it");
            let mut view = self.view();
            view.is_healing = true;
            view.heal(&token, false).await?;
            self.resume().await.map(|_| true)
        })
    }
}
