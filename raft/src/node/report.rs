//! openraft's metrics of one group: term, leader, log, membership, replication.

use std::ops::Deref;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use types::NodeId;

use crate::raft_types::{Metrics, TypeConfig};
use crate::state_machine::Raft;
use crate::wire::bounds::{TermJump, check_term_jump};

/// The current metrics, and a subscription to their changes.
#[derive(Clone)]
pub(crate) struct Report(openraft::alias::WatchReceiverOf<TypeConfig, Metrics>);

impl Report {
    pub(crate) fn of(raft: &Raft) -> Self {
        Report(raft.metrics())
    }

    /// The current metrics. Drop the guard soon: it blocks the group's next update.
    pub(crate) fn now(&self) -> impl Deref<Target = Metrics> + '_ {
        self.0.borrow_watched()
    }

    /// The current metrics. Marks them as seen, so that [`Report::changed`] waits for newer ones.
    pub(crate) fn seen(&mut self) -> impl Deref<Target = Metrics> + '_ {
        self.0.borrow_and_update()
    }

    /// Time since a quorum last acknowledged this node as the leader. Zero for a new leader or the only voter, and
    /// `Duration::MAX` if this node does not lead.
    pub(crate) fn quorum_silent(&self) -> Duration {
        let now = self.now();
        match (now.state.is_leader(), &now.last_quorum_acked) {
            (true, _) if now.membership_config.voter_ids().eq([now.id]) => Duration::ZERO,
            (true, Some(acked)) => acked.elapsed(),
            (true, None) => Duration::ZERO,
            (false, _) => Duration::MAX,
        }
    }

    /// Refuses a peer's term that is too far ahead. A group without a term and a log accepts any term, because
    /// it may be new in an old cluster.
    pub(crate) fn check_term(&self, term: u64) -> Result<(), TermJump> {
        let now = self.now();
        if now.current_term == 0 && now.last_log_index.is_none() {
            return Ok(());
        }
        check_term_jump(now.current_term, term)
    }

    /// Waits for a change. Returns false if the group has stopped.
    pub(crate) async fn changed(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }

    /// Waits until a condition holds. Returns false if the group stops first.
    pub(crate) async fn until(&mut self, mut holds: impl FnMut(&Metrics) -> bool) -> bool {
        loop {
            if holds(&self.seen()) {
                return true;
            }
            if !self.changed().await {
                return false;
            }
        }
    }
}

/// The index of the last entry that a replica has on disk, as far as this leader knows.
pub(crate) fn stored_by(leader: &Metrics, id: NodeId) -> Option<u64> {
    Some(leader.replication.as_ref()?.get(&id.0)?.as_ref()?.index)
}

#[cfg(test)]
mod tests {
    use openraft::type_config::TypeConfigExt;

    use super::*;
    use crate::wire::bounds::{END, TERM_JUMP_MAX};

    fn report(term: u64, last: Option<u64>) -> Report {
        let metrics =
            Metrics { current_term: term, last_log_index: last, ..Metrics::new_initial(1) };
        Report(TypeConfig::watch_channel(metrics).1)
    }

    #[test]
    fn terms_far_ahead_are_refused() {
        for (term, last) in [(7, Some(20)), (7, None), (0, Some(0))] {
            let group = report(term, last);
            group.check_term(term + TERM_JUMP_MAX).unwrap();
            assert!(group.check_term(term + TERM_JUMP_MAX + 1).is_err(), "{term} {last:?}");
        }
    }

    /// A new node can join a cluster with very high terms.
    #[test]
    fn a_new_group_accepts_any_term() {
        report(0, None).check_term(END - 1).unwrap();
    }
}
