//! Judges how fit replicas are to lead. The worst finding counts.

use std::sync::Arc;

use types::{GroupId, NodeId, NodeState, Role};

use super::commits;
use super::rule::Fitness;
use crate::node::group::Group;
use crate::node::status::CAUGHT_UP;
use crate::node::{Inner, Node, reach};
use crate::transport::control::CallError;
use crate::transport::messages::{Candidacy, ControlKind, FitnessReport, NodeHealth};

impl Node {
    /// Lets the caller limit this node's fitness, for causes that only it knows. `limit` must not block.
    pub fn limit_fitness(&self, limit: impl Fn() -> Fitness + Send + 'static) {
        *self.inner.fitness_limit.lock() = Box::new(limit);
    }
}

fn worst<const N: usize>(findings: [(bool, Fitness); N]) -> Fitness {
    let found = findings.into_iter().filter_map(|(applies, fitness)| applies.then_some(fitness));
    found.min().unwrap_or(Fitness::Fit)
}

fn of_health(health: NodeHealth, is_cut_off: bool) -> Fitness {
    worst([
        (health.stalled || health.diverged, Fitness::Impaired),
        (is_cut_off, Fitness::CutOff),
        (health.disk.low, Fitness::LowDisk),
        (health.disk.slow, Fitness::Degraded),
    ])
}

/// What the registry and the placement say about any replica.
fn of_member(node: &Inner, id: NodeId, group: GroupId) -> Fitness {
    let cluster = &node.env.cluster;
    let (registry, metadata) = (cluster.registry.load(), cluster.metadata.borrow());
    let Some(member) = registry.get(id) else { return Fitness::Refuses };
    let loses_vote = metadata.placements.get(&group).is_some_and(|it| !it.voters.contains(&id));
    worst([
        (!member.state.counts(), Fitness::Refuses),
        (member.role != Role::Data, Fitness::LastResort),
        (member.state != NodeState::Active || loses_vote, Fitness::Degraded),
    ])
}

/// What holds for all replicas of this node.
pub(crate) fn of_node(node: &Inner) -> Fitness {
    let limit = node.fitness_limit.lock()();
    let is_cut_off = reach::is_cut_off(node) || commits::were_stuck(node);
    let side = if reach::is_apart(node) { Fitness::Degraded } else { Fitness::Fit };
    limit.min(side).min(of_health(node.health.report(), is_cut_off))
}

pub(crate) fn of_replica(node: &Inner, group: &Group) -> Fitness {
    let own = *group.raft.node_id();
    let replica = worst([
        (group.is_withdrawn(), Fitness::Refuses),
        (!group.raft.voter_ids().any(|id| id == own), Fitness::LastResort),
        (group.state.condition.is_unfit(), Fitness::Impaired),
    ]);
    replica.min(of_member(node, NodeId(own), group.id)).min(of_node(node))
}

/// The wallet groups that this node leads, without the merged ones, which have no work.
pub(super) fn leaderships(node: &Inner) -> Vec<Arc<Group>> {
    let metadata = node.env.cluster.metadata.borrow().clone();
    let [used, _] = metadata.used_and_merged();
    let held = used.into_iter().filter_map(|(id, _)| node.groups.get(*id));
    held.filter(|group| group.is_leader()).collect()
}

/// This replica's answer to its leader.
pub(crate) fn report(node: &Inner, group: &Group) -> FitnessReport {
    let committed = group.report().now().local_committed.map_or(0, |id| id.index);
    let has_backlog = committed > group.state.applied_index().unwrap_or(0) + CAUGHT_UP;
    // A successor has one election timeout to sync the log, and one for its vote.
    let syncs_slowly =
        node.env.metrics.log.times.latest() > Some(node.env.config.timing.heartbeat());
    let fit_for_ms = if has_backlog || syncs_slowly {
        0
    } else {
        node.balance.lock().fit_for().as_millis() as u64
    };
    let leaderships = leaderships(node).len() as u64;
    FitnessReport { fitness: of_replica(node, group), fit_for_ms, leaderships }
}

/// Asks a replica for its report. `None` if it does not answer.
pub(super) async fn ask(node: &Inner, id: NodeId, group: GroupId) -> Option<FitnessReport> {
    if node.env.cluster.id() == Some(id) {
        return Some(report(node, &*node.groups.get(group)?));
    }
    let deadline = node.env.config.timing.election_max();
    let said = match node.peers.ask(id, group, ControlKind::Fitness, deadline).await {
        Err(CallError::Refused(_)) => ask_older_program(node, id).await?,
        answer => answer.ok()?,
    };
    Some(FitnessReport { fitness: said.fitness.min(of_member(node, id, group)), ..said })
}

async fn ask_older_program(node: &Inner, id: NodeId) -> Option<FitnessReport> {
    let (peers, deadline) = (&node.peers, node.env.config.timing.election_max());
    let (health, candidacy) = tokio::join!(
        peers.health(id, deadline),
        peers.ask::<Candidacy>(id, GroupId::SYSTEM, ControlKind::Connected, deadline)
    );
    let fitness = match candidacy {
        Ok(Candidacy { accepts_leadership: false, .. }) => Fitness::Refuses,
        candidacy => of_health(health?, candidacy.is_ok_and(|it| !it.hears_majority)),
    };
    Some(FitnessReport { fitness, fit_for_ms: 0, leaderships: 0 })
}
