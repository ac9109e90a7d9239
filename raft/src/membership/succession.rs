//! Chooses the voter to which a leader hands over its group.
//!
//! In a cluster of more than five nodes, a leader can have its quorum although it is *cut off*: most nodes do not reach
//! it, and so cannot forward requests. No election ends that. It therefore hands over to a *bridge*, a follower that is
//! not cut off. A bridge that is being drained passes the group on.

use std::time::Duration;

use tokio::time::Instant;
use types::{GroupId, NodeId};

use crate::membership::rule::is_majority;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::health::Health;
use crate::node::status::GroupView;
use crate::transport::control::CallError;
use crate::transport::messages::ControlKind;

/// Pause before a leader that is still cut off tries a bridge again. A locked bridge hands the group back.
const BRIDGE_PAUSE: Duration = Duration::from_secs(60);

/// The voter that should replace this node as the group's leader: the one with the least lag. `None` if
/// this node does not lead the group, or no other reachable voter may lead it.
pub(crate) fn successor(health: &Health, group: &Group) -> Option<NodeId> {
    candidates(health, group).into_iter().find(|id| health.may_lead(*id))
}

/// The voter that should take over because this leader is cut off, or may not lead.
pub(super) async fn better_leader(node: &Inner, group: &Group) -> Option<NodeId> {
    let (health, own) = (&node.health, node.env.cluster.id()?);
    let is_cut_off = health.is_cut_off();
    if !is_cut_off {
        *group.last_bridged.lock() = None;
    } else if let Some(to) = bridge(node, group).await {
        tracing::warn!(group = %group.id, %to, "handing over: most nodes do not reach this one");
        *group.last_bridged.lock() = Some(Instant::now());
        return Some(to);
    }
    if health.may_lead(own) {
        return None;
    }
    let mut fit = candidates(health, group);
    fit.retain(|id| health.may_lead(*id));
    // A leader that is only draining serves better than a successor that is cut off.
    let last_resort = fit.first().copied().filter(|_| is_cut_off || !health.can_lead(own));
    first_connected(node, fit).await.or(last_resort)
}

async fn bridge(node: &Inner, group: &Group) -> Option<NodeId> {
    let members = group.report().now().membership_config.clone();
    // Without its quorum, the leader is replaced by an election.
    let has_quorum = is_majority(members.membership(), |id| node.health.hears(id));
    if !has_quorum || group.last_bridged.lock().is_some_and(|at| at.elapsed() < BRIDGE_PAUSE) {
        return None;
    }
    let view = GroupView::of(&group.report().now());
    for id in candidates(&node.health, group) {
        if view.has_caught_up(id) && matches!(is_connected(node, id).await, Ok(true)) {
            return Some(id);
        }
    }
    None
}

/// The first of these nodes that is connected, or runs an older program that refuses the question.
pub(super) async fn first_connected(node: &Inner, ids: Vec<NodeId>) -> Option<NodeId> {
    for id in ids {
        if matches!(is_connected(node, id).await, Ok(true) | Err(CallError::Refused(_))) {
            return Some(id);
        }
    }
    None
}

async fn is_connected(node: &Inner, id: NodeId) -> Result<bool, CallError> {
    let deadline = node.env.config.timing.election_max();
    node.peers.ask(id, GroupId::SYSTEM, ControlKind::Connected, deadline).await
}

/// The other voters that answer this leader and can lead, those with the least lag first.
fn candidates(health: &Health, group: &Group) -> Vec<NodeId> {
    if !group.raft.is_leader() {
        return Vec::new();
    }
    let lag = GroupView::of(&group.report().now()).lag;
    let own = group.report().now().id;
    let others = group.raft.voter_ids().filter(|id| *id != own).map(NodeId);
    // An election among slow disks may take long, and gains nothing.
    let is_slow = health.report().disk.slow;
    let able = others.filter(|id| health.can_lead(*id) && (!is_slow || health.is_prompt(*id)));
    let mut answering = Vec::from_iter(able.filter(|id| lag.contains_key(id)));
    answering.sort_by_key(|id| lag.get(id).copied());
    answering
}
