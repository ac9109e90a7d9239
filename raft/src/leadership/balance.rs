//! Decides which nodes are steady enough to get their share of the leaderships.
//!
//! A node can fail because it leads, or fail again and again. Giving it groups each time would cause an outage each
//! time. So a node that fails soon after it got a group gets no further one for a while.
//!
//! A node with flapping links or too little memory loses some groups in elections. It can keep others with an occasional
//! heartbeat, and hardly serve them. So after such a loss, it offers all its groups.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use types::NodeId;

/// How long a node must have been fit.
const STEADY_AFTER: Duration = Duration::from_secs(10);
/// The nodes of one side notice a cut, and its end, within this time of each other.
const SIDES_SETTLE: Duration = Duration::from_secs(2);
/// How long the balance leaves a node alone that has failed, and a group that an operator has moved.
pub(super) const PAUSE: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(crate) struct Balance {
    /// Since when this node is fit, and has lost no group in an election.
    fit_since: Option<Instant>,
    lost_at: Option<Instant>,
    /// Since when this node is not linked with the leader of group 0.
    apart_since: Option<Instant>,
    /// When each node was last offered a group, and whether it took it.
    offers: BTreeMap<NodeId, (Instant, bool)>,
}

impl Balance {
    pub(super) fn note_own(&mut self, is_well: bool) {
        self.fit_since = is_well.then(|| self.fit_since.unwrap_or_else(Instant::now));
    }

    pub(super) fn note_side(&mut self, is_apart: bool) {
        self.apart_since = is_apart.then(|| self.apart_since.unwrap_or_else(Instant::now));
    }

    pub(super) fn is_newly_apart(&self) -> bool {
        self.apart_since.is_some_and(|since| since.elapsed() < SIDES_SETTLE)
    }

    pub(super) fn note_lost_election(&mut self) {
        (self.fit_since, self.lost_at) = (None, Some(Instant::now()));
    }

    pub(super) fn has_just_lost_election(&self) -> bool {
        self.lost_at.is_some_and(|at| at.elapsed() < STEADY_AFTER / 2)
    }

    pub(super) fn fit_for(&self) -> Duration {
        self.fit_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn note_offer(&mut self, to: NodeId, is_taken: bool) {
        self.offers.insert(to, (Instant::now(), is_taken));
    }

    pub(super) fn is_steady(&self, id: NodeId, fit_for: Duration) -> bool {
        let recent = self.offers.get(&id).filter(|(at, _)| at.elapsed() < PAUSE);
        fit_for >= STEADY_AFTER
            && recent.is_none_or(|(at, is_taken)| *is_taken && fit_for > at.elapsed())
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn a_node_that_fails_after_an_offer_waits_ten_minutes() {
    let (mut balance, seconds) = (Balance::default(), Duration::from_secs);
    assert!(!balance.is_steady(NodeId(1), seconds(9)));
    balance.note_offer(NodeId(1), true);
    balance.note_offer(NodeId(2), false);

    tokio::time::sleep(seconds(60)).await;

    assert!(balance.is_steady(NodeId(1), seconds(70)));
    assert!(!balance.is_steady(NodeId(1), seconds(30)), "it has restarted");
    assert!(!balance.is_steady(NodeId(2), seconds(70)), "it did not take over");
    tokio::time::sleep(PAUSE).await;
    assert!([1, 2].into_iter().all(|id| balance.is_steady(NodeId(id), seconds(30))));
}
