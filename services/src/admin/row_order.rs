//! Proposes the concurrent batches of a restore in the order of their rows.
//!
//! This only saves work. The group itself refuses a batch that comes early, and its sender repeats it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures::future::join;
use tokio::sync::watch;
use tokio::time::timeout;
use types::GroupId;

/// How long a batch waits for its predecessor, which may have gone to another node.
const WAIT: Duration = Duration::from_secs(1);

/// For each group, the row after the last batch that this node has proposed.
#[derive(Default)]
pub(super) struct RowOrder(watch::Sender<BTreeMap<GroupId, u64>>);

impl RowOrder {
    pub(super) fn continue_at(&self, group: GroupId, row: u64) {
        self.0.send_modify(|next| _ = next.insert(group, row));
    }

    /// Starts a proposal after that of the rows before it. The next one does not wait for its outcome.
    pub(super) async fn propose<T>(
        &self,
        group: GroupId,
        rows: Range<u64>,
        proposal: impl Future<Output = T>,
    ) -> T {
        let mut next = self.0.subscribe();
        let is_due = |next: &BTreeMap<GroupId, u64>| next.get(&group) >= Some(&rows.start);
        drop(timeout(WAIT, next.wait_for(is_due)).await);
        join(proposal, async { self.continue_at(group, rows.end) }).await.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_waits_for_the_start_of_its_predecessor_but_not_for_ever() {
    let (order, group, began) = (RowOrder::default(), GroupId(2), tokio::time::Instant::now());
    let started = std::cell::RefCell::new(Vec::new());
    order.continue_at(group, 10);
    let propose = async |first: u64| {
        let proposal = async {
            started.borrow_mut().push((first, began.elapsed()));
            tokio::time::sleep(10 * WAIT).await;
        };
        order.propose(group, first..first + 10, proposal).await;
    };

    futures::future::join_all([50, 30, 20, 10].map(propose)).await;

    let at_once = Duration::ZERO;
    assert_eq!(started.take(), [(10, at_once), (20, at_once), (30, at_once), (50, WAIT)]);
}
