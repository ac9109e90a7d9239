//! Chooses the voter to which a leader hands over its group.
//!
//! In a cluster of more than five nodes, a leader can have its quorum although it is *cut off*: most nodes do not reach
//! it, and so cannot forward requests. No election ends that. It therefore hands over to a *bridge*, a follower that is
//! not cut off. A bridge that is being drained passes the group on.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use types::{GroupId, NodeId, Role};

use crate::membership::rule::is_majority;
use crate::node::group::Group;
use crate::node::health::Health;
use crate::node::status::GroupView;
use crate::node::{Inner, Node};
use crate::transport::control::CallError;
use crate::transport::messages::{Candidacy, ControlKind};

/// Pause before a leader that is still cut off tries a bridge again. A locked bridge may hand the group back.
const BRIDGE_PAUSE: Duration = Duration::from_secs(60);

/// Whether most nodes reach a candidate, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    CutOff,
    /// An older program does not say.
    Unknown,
    Connected,
}

impl Node {
    /// The best connected of these nodes that would accept a leadership.
    pub fn best_connected(&self, ids: Vec<NodeId>) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(best_connected(&self.inner, ids, Reach::CutOff))
    }
}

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
    // A leader that is only draining or slow serves better than a successor that is cut off.
    let report = health.report();
    let is_data = node.env.cluster.node(own).is_some_and(|own| own.role == Role::Data);
    let serves = is_data && !(is_cut_off || report.disk.low || report.stalled || report.diverged);
    best_connected(node, fit, if serves { Reach::Unknown } else { Reach::CutOff }).await
}

async fn bridge(node: &Inner, group: &Group) -> Option<NodeId> {
    let members = group.report().now().membership_config.clone();
    // Without its quorum, the leader is replaced by an election.
    let has_quorum = is_majority(members.membership(), |id| node.health.hears(id));
    if !has_quorum || group.last_bridged.lock().is_some_and(|at| at.elapsed() < BRIDGE_PAUSE) {
        return None;
    }
    let view = GroupView::of(&group.report().now());
    let mut level = candidates(&node.health, group);
    level.retain(|id| view.has_caught_up(*id));
    best_connected(node, level, Reach::Connected).await
}

/// The first of these nodes with the best reach, if that is at least `least`.
pub(super) async fn best_connected(node: &Inner, ids: Vec<NodeId>, least: Reach) -> Option<NodeId> {
    let mut others = BTreeMap::new();
    for id in ids {
        match reach(node, id).await {
            Some(Reach::Connected) => return Some(id),
            Some(reach) if reach >= least => {
                others.entry(reach).or_insert(id);
            }
            _ => {}
        }
    }
    others.into_values().next_back()
}

/// `None` if the node is silent, or would refuse a leadership. A transfer to it would only stop writes.
async fn reach(node: &Inner, id: NodeId) -> Option<Reach> {
    let deadline = node.env.config.timing.election_max();
    match node.peers.ask(id, GroupId::SYSTEM, ControlKind::Connected, deadline).await {
        Ok(Candidacy { accepts_leadership: false, .. }) => None,
        Ok(Candidacy { hears_majority: true, .. }) => Some(Reach::Connected),
        Ok(_) => Some(Reach::CutOff),
        Err(CallError::Refused(_)) => Some(Reach::Unknown),
        Err(_) => None,
    }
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
