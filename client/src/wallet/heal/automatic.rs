//! Healing without a call of the app: a call that finds the cluster behind this device heals it, and continues.
//!
//! It never merges. A loss is reported once this device stores a later head, so it does not matter which call or device
//! has healed it, or whether a response was lost.

use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::error::Result;
use crate::wallet::Wallet;

/// Clones share the setting and the counts.
#[derive(Clone, Default)]
pub(in crate::wallet) struct AutomaticHealing {
    shared: Arc<Mutex<Shared>>,
    /// Whether this view heals for another call. Its own pulls must not begin a further healing.
    is_healing: bool,
}

#[derive(Default)]
struct Shared {
    /// `None` while healing is left to the app.
    registration_token: Option<Zeroizing<String>>,
    count: u64,
    /// The last head that the cluster has lacked.
    lost_seq: u64,
    /// The last such head that is counted.
    counted_seq: u64,
}

impl AutomaticHealing {
    pub(in crate::wallet) fn allow(&self, registration_token: &str) {
        self.shared.lock().registration_token = Some(registration_token.to_owned().into());
    }

    pub(in crate::wallet) fn is_allowed(&self) -> bool {
        self.shared.lock().registration_token.is_some()
    }

    /// Number of healed losses.
    pub(in crate::wallet) fn count(&self) -> u64 {
        self.shared.lock().count
    }

    /// Takes the number of a verified head of the cluster.
    pub(in crate::wallet) fn note_head(&self, seq: u64) {
        let mut shared = self.shared.lock();
        if shared.counted_seq < shared.lost_seq && shared.lost_seq <= seq {
            (shared.counted_seq, shared.count) = (shared.lost_seq, shared.count + 1);
        }
    }
}

impl Wallet {
    /// Call it when the cluster lacks the known head. Returns whether the request is worth repeating.
    pub(in crate::wallet) fn heal_if_allowed(&mut self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let token = self.healing.shared.lock().registration_token.clone();
            let Some(token) = token.filter(|_| !self.healing.is_healing) else { return Ok(false) };
            self.healing.shared.lock().lost_seq = self.known()?.head.head().seq;
            tracing::warn!("the cluster lacks changes of this wallet; healing it");
            let mut view = self.view();
            view.healing.is_healing = true;
            view.heal(&token, false).await?;
            self.resume().await.map(|_| true)
        })
    }
}
