//! Chooses the voter to which a leader hands over its group.
//!
//! In a cluster of more than five nodes, a leader can have its quorum although it is *cut off*: most nodes do not reach
//! it, and so cannot forward requests. No election ends that. It therefore hands over to a *bridge*, a follower that is
//! not cut off. A bridge that is being drained passes the group on.

use types::{GroupId, NodeId};

use crate::membership::rule::is_majority;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::health::Health;
use crate::node::status::GroupView;
use crate::transport::control::CallError;
use crate::transport::messages::ControlKind;

/// The voter that should replace this node as the group's leader: the one with the least lag. `None` if
/// this node does not lead the group, or no other reachable voter may lead it.
pub(crate) fn successor(health: &Health, group: &Group) -> Option<NodeId> {
    candidates(health, group).into_iter().find(|id| health.may_lead(*id))
}

/// The voter that should take over because this leader is cut off, or may not lead.
pub(super) async fn better_leader(node: &Inner, group: &Group) -> Option<NodeId> {
    let health = &node.health;
    let is_fit = health.may_lead(node.env.cluster.id()?);
    if health.is_cut_off() {
        return bridge(node, group).await.or(successor(health, group).filter(|_| !is_fit));
    }
    if is_fit {
        return None;
    }
    let mut fit = candidates(health, group);
    fit.retain(|id| health.may_lead(*id));
    first_connected(node, fit).await
}

async fn bridge(node: &Inner, group: &Group) -> Option<NodeId> {
    let members = group.report().now().membership_config.clone();
    // Without its quorum, the leader is replaced by an election.
    if !is_majority(members.membership(), |id| node.health.hears(id)) {
        return None;
    }
    let to = first_connected(node, candidates(&node.health, group)).await?;
    tracing::warn!(group = %group.id, %to, "handing over: most nodes do not reach this one");
    Some(to)
}

/// The first of these nodes that is not cut off. An older program refuses the question, and counts as connected.
pub(super) async fn first_connected(node: &Inner, ids: Vec<NodeId>) -> Option<NodeId> {
    let deadline = node.env.config.timing.election_max();
    for id in ids {
        let is_cut_off = node.peers.ask(id, GroupId::SYSTEM, ControlKind::CutOff, deadline).await;
        if matches!(is_cut_off, Ok(false) | Err(CallError::Refused(_))) {
            return Some(id);
        }
    }
    None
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
