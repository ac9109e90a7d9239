//! Finishes what requests have left behind: erasures with rows to delete, records of ended passphrases, and new keys
//! that lack the part of a seal.
//!
//! The queue is in the memory of the leader. A new leader searches its whole group, and so needs none.

use std::sync::atomic::Ordering;

use types::{GroupId, WalletId};

use super::{Keys, TICK};
use crate::clock::ticks;
use crate::error::Result;

/// Beyond so many wallets, a search of the groups replaces the queue.
const QUEUE_MAX: usize = 10_000;

/// Leaves a wallet to the background when it is dropped, so also if the caller of a request gives up.
pub(crate) struct Unfinished<'a>(pub(crate) &'a Keys, pub(crate) WalletId);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.0.leave_wallet_unfinished(self.1);
    }
}

impl Keys {
    /// Makes the leader on this node look at a wallet again.
    pub(crate) fn leave_wallet_unfinished(&self, wallet: WalletId) {
        let mut queue = self.unfinished.lock();
        *queue.entry(wallet).or_default() += 1;
        if queue.len() > QUEUE_MAX {
            self.searches.fetch_add(1, Ordering::Relaxed);
            queue.clear();
        }
    }

    pub(super) fn has_unfinished(&self, group: GroupId) -> bool {
        self.unfinished.lock().keys().any(|wallet| self.cx.node.group_of(wallet) == Some(group))
    }

    /// Works through the queue. Never returns.
    pub(super) async fn finish_wallets(&self) {
        let mut ticks = ticks(TICK);
        let mut failure = String::new();
        loop {
            ticks.tick().await;
            let queue = self.unfinished.lock().clone();
            for (wallet, times) in queue {
                match self.finish_wallet(wallet).await {
                    Ok(true) => {
                        let mut queue = self.unfinished.lock();
                        if queue.get(&wallet) == Some(&times) {
                            queue.remove(&wallet);
                        }
                    }
                    Ok(false) => {}
                    Err(error) => {
                        if std::mem::replace(&mut failure, error.to_string()) != failure {
                            tracing::warn!(%error, "the key or the erasure of a wallet waits");
                        }
                    }
                }
            }
        }
    }

    /// Returns whether nothing was left to do for this node.
    async fn finish_wallet(&self, wallet: WalletId) -> Result<bool> {
        let group = self.cx.node.group_of(&wallet).filter(|group| self.cx.node.is_leader(*group));
        let Some(group) = group else {
            // If this node leads again in the same term, it must search too.
            self.sweeps.lock().retain(|group, _| self.cx.node.is_leader(*group));
            return Ok(true);
        };
        let keys = self.cx.read(group).await?.wallet_keys(wallet)?;
        let settled = self.settle(group, keys).await?;
        settled.failure.map_or(Ok(settled.found == 0), Err)
    }
}
