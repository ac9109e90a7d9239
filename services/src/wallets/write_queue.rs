//! The queue of writers that have not built their commits yet.
//!
//! Each commit must follow the exact head. Of several writers that pull the same head, all but one lose, and pull again.
//! So a writer announces its commit with its pull, and the leader gives such pulls a *slot* each, in their order. Other
//! nodes ask it for theirs. The next slot begins when a commit has moved the head, or after a [`SLOT`].
//!
//! The queue only saves work. It holds back no commit, and a pull that finds it full or too slow is answered anyway.
//! Its writer then races, and [turns](super::turns) keep it from starving.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{Mutex as FairMutex, Semaphore, watch};
use tokio::time::{Instant, timeout, timeout_at};
use types::WalletId;

/// The time in which a writer gets its pull, and brings its commit. A killed writer delays the others so long.
const SLOT: Duration = Duration::from_millis(250);
/// A client suspects a node after a second of silence.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(750);
/// Pulls that wait on a node, for all wallets. Each keeps its place among the node's requests.
const WAITING_MAX: usize = 128;
const WALLETS_MAX: NonZeroUsize = NonZeroUsize::new(1 << 12).unwrap();

pub(super) struct WriteQueues {
    queues: Mutex<LruCache<WalletId, Arc<Queue>>>,
    waiting: Semaphore,
}

#[derive(Default)]
struct Queue {
    /// The pull that is next holds this.
    front: FairMutex<()>,
    /// The end of the present slot, while its commit is missing.
    slot_end: watch::Sender<Option<Instant>>,
}

impl Default for WriteQueues {
    fn default() -> Self {
        Self {
            queues: Mutex::new(LruCache::new(WALLETS_MAX)),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }
}

impl WriteQueues {
    /// Waits for the commits of the earlier writers of a wallet, for at most `patience`.
    pub(super) async fn await_slot(&self, wallet: WalletId, patience: Duration) {
        let Ok(_permit) = self.waiting.try_acquire() else { return };
        let queue = self.queues.lock().get_or_insert(wallet, Arc::default).clone();

        let take_slot = async {
            let _front = queue.front.lock().await;
            let mut changes = queue.slot_end.subscribe();
            let slot_end = *changes.borrow();
            if let Some(slot_end) = slot_end {
                let _ = timeout_at(slot_end, changes.changed()).await;
            }
            queue.slot_end.send_replace(Some(Instant::now() + SLOT));
        };
        let _ = timeout(patience.min(WAIT_MAX), take_slot).await;
    }

    /// Ends the present slot. If another writer has made the commit, that of the slot would lose anyway.
    pub(super) fn note_commit(&self, wallet: WalletId) {
        if let Some(queue) = self.queues.lock().get(&wallet) {
            queue.slot_end.send_replace(None);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const WALLET: WalletId = WalletId::ZERO;

    #[tokio::test(start_paused = true)]
    async fn each_writer_waits_for_the_commit_of_the_one_before() {
        let (queues, began) = (WriteQueues::default(), Instant::now());
        let write = async || {
            queues.await_slot(WALLET, WAIT_MAX).await;
            let waited = began.elapsed();
            sleep(Duration::from_millis(10)).await;
            queues.note_commit(WALLET);
            waited.as_millis()
        };

        let waited_ms = join_all([write(), write(), write(), write()]).await;

        assert_eq!(waited_ms, [0, 10, 20, 30]);
    }

    #[tokio::test(start_paused = true)]
    async fn writers_that_never_commit_delay_the_others_only_within_their_patience() {
        let (queues, began) = (WriteQueues::default(), Instant::now());
        let wait = async |patience_ms| {
            queues.await_slot(WALLET, Duration::from_millis(patience_ms)).await;
            began.elapsed().as_millis()
        };

        let waited_ms = join_all([9_000, 9_000, 100, 9_000, 9_000, 9_000].map(wait)).await;

        assert_eq!(waited_ms, [0, 250, 100, 500, 750, 750]);
    }
}
