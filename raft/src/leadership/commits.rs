//! Notices a leader whose entries do not commit, although its voters answer and could store them.
//!
//! Such a leader keeps its quorum by heartbeats, so Raft never replaces it. All groups of a node share its connections,
//! so the finding counts for the whole node.
//!
//! The finding outlasts the leadership, because only a leader can observe its commits. If entries commit on no node, each
//! voter therefore gets the group once, and the last one keeps it.

use std::time::Duration;

use tokio::time::Instant;
use types::NodeId;

use crate::membership::rule::is_majority;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::report::stored_by;
use crate::node::status::has_answered;

pub(crate) mod wait;

use wait::Progress;

/// How many deadlines of a proposal the finding lasts. Five voters need five of them to try the group in turn.
const REMEMBERED_DEADLINES: u32 = 10;

/// Compares a group's progress with that of the last call.
pub(super) fn observe(node: &Inner, group: &Group) {
    let progress = awaited_progress(node, group);
    group.commit_wait.lock().note(progress);

    if are_stuck(node, group) {
        if !were_stuck(node) {
            tracing::warn!(group = %group.id, "entries do not commit, although a majority answers; check the network for lost large packets");
        }
        *node.commits_stuck_at.lock() = Some(Instant::now());
    }
}

/// Whether this leader has committed nothing for as long as its callers wait.
pub(super) fn are_stuck(node: &Inner, group: &Group) -> bool {
    group.commit_wait.lock().duration() >= deadline(node)
}

/// Whether the entries of any group were recently stuck on this node.
pub(crate) fn were_stuck(node: &Inner) -> bool {
    let stuck_at = *node.commits_stuck_at.lock();
    stuck_at.is_some_and(|at| at.elapsed() < deadline(node) * REMEMBERED_DEADLINES)
}

fn deadline(node: &Inner) -> Duration {
    node.env.config.timing.propose_deadline()
}

/// The progress of a leader whose entries should commit now. `None` if no entry waits, or if the wait has a cause that
/// would stop any other leader too: a snapshot, large entries on their way, or voters that are down, slow or full.
fn awaited_progress(node: &Inner, group: &Group) -> Option<Progress> {
    if !group.is_leader() || group.state.is_sending() {
        return None;
    }
    let report = group.report();
    let leader = report.now();
    let committed = leader.local_committed.map(|id| id.index);
    let membership = leader.membership_config.membership();

    let can_store = |id| {
        let health = node.health.recent(id);
        let answers = has_answered(&leader, id, node.env.config.timing.outage_max());
        answers && !node.peers.is_loaded(id) && health.is_some_and(|of| of.prompt && !of.disk.low)
    };
    if leader.last_log_index <= committed || !is_majority(membership, can_store) {
        return None;
    }

    let voters = membership.voter_ids().map(NodeId);
    let stored = voters.map(|id| stored_by(&leader, id).min(committed)).collect();
    Some(Progress { term: leader.current_term, committed, stored })
}
