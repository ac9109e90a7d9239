//! Decides whether a group may take a write, and what its leader may send to a replica.

use std::sync::Arc;

use types::NodeId;

use super::space::Space;
use crate::membership::rule::is_majority;
use crate::node::env::Env;
use crate::node::status::GroupView;
use crate::raft_types::Metrics;

impl Env {
    /// The last measurement of any node's disk, however old.
    pub(crate) fn space(&self, id: NodeId) -> Option<Arc<Space>> {
        if self.cluster.id() == Some(id) { Some(self.disks.own()) } else { self.disks.peer(id) }
    }

    pub(crate) fn is_low(&self, id: NodeId) -> bool {
        self.space(id).is_some_and(|space| space.is_low())
    }
}

/// Whether the voters that are above their reserve and keep up with this leader are a majority, among those that count.
pub(super) fn has_majority(env: &Env, leader: &Metrics, counts: impl Fn(NodeId) -> bool) -> bool {
    let view = GroupView::of(leader);
    let stores = |id| counts(id) && view.has_caught_up(id) && !env.is_low(id);
    is_majority(leader.membership_config.membership(), stores)
}

/// Whether a replica may use its reserve for so many bytes. They must fit, and the group must depend on the replica.
pub(crate) fn may_use_reserve(env: &Env, leader: &Metrics, to: NodeId, bytes: u64) -> bool {
    env.space(to).is_none_or(|space| bytes < space.free)
        && leader.membership_config.voter_ids().any(|id| id == to.0)
        && !has_majority(env, leader, |id| id != to)
}
