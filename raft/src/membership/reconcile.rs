//! Moves replicas towards their placement, one step at a time.
//!
//! Every node runs this task, but only leaders change memberships. Each step is computed from the
//! current membership and applies only to it: if another change was first, the step is refused and
//! computed again. Nodes are added before others are removed: a node becomes a learner, catches up, gets
//! its vote in the change that takes the old voter's vote, and only then is the old node dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::{ChangeMembers, Precondition};
use parking_lot::Mutex;
use store::command::{NewPlacement, SystemCommand};
use store::rows::PlacementRow;
use tokio::time::{Instant, timeout};
use types::{GroupId, NodeId, NodeState};

use crate::membership::announce::{announce_address, announce_level};
use crate::membership::metadata::ClusterMetadata;
use crate::membership::request::OperationId;
use crate::membership::succession::Reach;
use crate::membership::{rule, spread, succession, transfer};
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::status::GroupView;
use crate::raft_types::{Membership, Replica, TypeConfig};
use crate::slots::sizes;

/// Interval between checks. A change in group 0 triggers a check at once.
const INTERVAL: Duration = Duration::from_millis(500);
/// Time for a node that has just joined to report its free space.
const FIRST_REPORT: Duration = Duration::from_secs(5);
/// Time limit for one step. The next check then starts over.
const STEP: Duration = Duration::from_secs(30);

/// Next step towards a group's placement, taken by the group's leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Finish a voter change that was interrupted.
    Finish,
    /// Start to replicate the log to these nodes.
    Add(BTreeSet<NodeId>),
    /// Make these nodes the voters.
    Voters(BTreeSet<NodeId>),
    /// Stop replicating the log to these nodes.
    Drop(BTreeSet<NodeId>),
    /// Wait until a new voter has caught up.
    Wait,
    /// All replicas are placed as planned.
    Done,
}

/// Computes the next step of one group.
pub(crate) fn next(membership: &Membership, wanted: &PlacementRow, view: &GroupView) -> Step {
    let sets = membership.get_joint_config();
    if sets.len() > 1 {
        return Step::Finish;
    }
    let present: BTreeSet<NodeId> = membership.nodes().map(|(node, _)| NodeId(*node)).collect();
    let voters: BTreeSet<NodeId> = membership.voter_ids().map(NodeId).collect();
    let wanted_voters: BTreeSet<NodeId> = wanted.voters.iter().copied().collect();
    let all: BTreeSet<NodeId> = wanted_voters.iter().chain(&wanted.learners).copied().collect();
    let missing: BTreeSet<NodeId> = all.difference(&present).copied().collect();
    if !missing.is_empty() {
        return Step::Add(missing);
    }
    if voters != wanted_voters {
        let ready = wanted_voters.difference(&voters).all(|id| view.has_caught_up(*id));
        return if ready { Step::Voters(wanted_voters) } else { Step::Wait };
    }
    let left: BTreeSet<NodeId> = present.difference(&all).copied().collect();
    if left.is_empty() { Step::Done } else { Step::Drop(left) }
}

/// Starts the task.
pub(crate) fn start(node: &Arc<Inner>) {
    // Identifies this run of the process. A request that is repeated after a restart counts as a new one.
    let run = rand::random();
    let reconciler = Arc::new(Reconciler { node: node.clone(), busy: Mutex::default() });
    node.env.tasks.spawn(async move {
        let env = reconciler.node.env.clone();
        let mut metadata = env.cluster.metadata.subscribe();
        loop {
            let known = metadata.borrow_and_update().clone();
            if known.cluster.is_some() && !env.tasks.draining.is_cancelled() {
                reconciler.check(&known);
                announce_address(&reconciler.node.groups, run).await;
                announce_level(&reconciler.node.groups, &known, run).await;
            }
            let _ = timeout(INTERVAL, metadata.changed()).await;
        }
    });
}

struct Reconciler {
    node: Arc<Inner>,
    /// Groups with a step in progress.
    busy: Mutex<BTreeSet<GroupId>>,
}

impl Reconciler {
    fn check(self: &Arc<Self>, metadata: &Arc<ClusterMetadata>) {
        let Inner { env, groups, .. } = &*self.node;
        env.metrics.zero_loss.set(self.node.zero_loss_metric());
        let registry = env.cluster.registry.load();
        let fenced = registry.nodes().filter(|node| node.state == NodeState::Fenced).count();
        env.metrics.fenced.set(fenced as i64);
        for group in groups.all().values() {
            if !group.is_leader() {
                groups.note_blocked(group.id, None);
                continue;
            }
            if self.busy.lock().insert(group.id) {
                let (this, group, metadata) = (self.clone(), group.clone(), metadata.clone());
                env.tasks.spawn(async move {
                    let busy = Busy { reconciler: &this, group: group.id };
                    let done = timeout(STEP, step(&this.node, &group, &metadata)).await;
                    this.node.groups.note_blocked(group.id, done.unwrap_or(Ok(())).err());
                    drop(busy);
                });
            }
        }
    }
}

struct Busy<'a> {
    reconciler: &'a Reconciler,
    group: GroupId,
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.reconciler.busy.lock().remove(&self.group);
    }
}

/// Takes the next step of a group that this node leads. Returns the reason if a change is not possible.
async fn step(node: &Inner, group: &Group, metadata: &ClusterMetadata) -> Result<(), String> {
    if group.id == GroupId::SYSTEM {
        plan_placements(node, metadata).await?;
    }
    let own = node.env.cluster.id();
    if let Some(to) = succession::better_leader(node, group).await {
        return transfer::hand_over(&node.env, group, to, Instant::now() + STEP).await;
    }
    let (membership, at, view) = {
        let report = group.report();
        let seen = report.now();
        let stored = &seen.membership_config;
        (stored.membership().clone(), *stored.log_id(), GroupView::of(&seen))
    };
    let next_step = |metadata: &ClusterMetadata| {
        let wanted = metadata.placements.get(&group.id)?;
        Some(next(&membership, wanted, &view))
    };
    let step = match next_step(metadata) {
        None | Some(Step::Done | Step::Wait) => return Ok(()),
        Some(Step::Finish) => Step::Finish,
        // This node's copy of group 0 may be stale, so the step is based on a linearizable read.
        Some(_) => {
            let Ok((confirmed, _)) = node.groups.read_system().await else { return Ok(()) };
            match next_step(&confirmed) {
                Some(step) => step,
                None => return Ok(()),
            }
        }
    };
    let ids = |set: BTreeSet<NodeId>| set.into_iter().map(|id| id.0).collect::<BTreeSet<u64>>();
    let change = match step.clone() {
        Step::Done | Step::Wait => return Ok(()),
        // The change was checked when it began: both of its voter sets keep the rule.
        Step::Finish => ChangeMembers::AddVoterIds(BTreeSet::new()),
        Step::Add(missing) => {
            if let Ok(bytes @ 1..) = sizes::of_replica(&node.env, group).await {
                // A silent node must not hold up the other changes.
                let _ = timeout(FIRST_REPORT, node.health.await_reports(&missing)).await;
                node.refuse_full(&missing, bytes).map_err(|error| error.to_string())?;
            }
            ChangeMembers::AddNodes(replicas(node, missing)?)
        }
        Step::Drop(left) => ChangeMembers::RemoveNodes(ids(left)),
        Step::Voters(wanted) => {
            // Without a majority of the new voters, the change would stop the group.
            if wanted.iter().filter(|id| view.lag.contains_key(id)).count() * 2 <= wanted.len() {
                return Ok(());
            }
            // A leader that takes its own vote causes an election. A transfer is faster.
            let stays = |id: &NodeId| {
                wanted.contains(id) && view.lag.contains_key(id) && node.health.may_lead(*id)
            };
            let staying = membership.voter_ids().map(NodeId).filter(stays).collect();
            if own.is_some_and(|own| !wanted.contains(&own))
                && let Some(to) = succession::best_connected(node, staying, Reach::Unknown).await
            {
                return transfer::hand_over(&node.env, group, to, Instant::now() + STEP).await;
            }
            let wanted = ids(wanted);
            let nodes = membership.nodes().map(|(id, replica)| (*id, replica.clone())).collect();
            let allow_single_dc = metadata.allow_single_dc();
            rule::check_sets(std::slice::from_ref(&wanted), &nodes, allow_single_dc)?;
            ChangeMembers::ReplaceAllVoters(wanted)
        }
    };
    tracing::info!(group = %group.id, ?step, "moving replicas");
    let guard: [Precondition<TypeConfig>; 1] =
        [Precondition::LastMembershipLogId { last_membership_log_id: at }];
    if let Err(error) = group.raft.change_membership_if(change, true, guard).await {
        // Another change was first, or this node lost its leadership. The next check decides again.
        tracing::debug!(group = %group.id, %error, "the membership change was refused");
    }
    Ok(())
}

fn replicas(node: &Inner, ids: BTreeSet<NodeId>) -> Result<BTreeMap<u64, Replica>, String> {
    let replica = |id: NodeId| {
        let known = node.env.cluster.node(id).filter(|node| node.state.counts());
        let known = known.ok_or_else(|| format!("node {id} is not in the registry"))?;
        Ok((id.0, Replica { dc: known.dc }))
    };
    ids.into_iter().map(replica).collect()
}

/// Plans the placements, on the leader of group 0, when the registry requires new ones.
async fn plan_placements(node: &Inner, metadata: &ClusterMetadata) -> Result<(), String> {
    let registry = node.env.cluster.registry.load_full();
    let plans =
        spread::place_all(registry.nodes(), metadata, node.env.config.maintenance.replicas)?;
    for ((group, present), wanted) in metadata.placements.iter().zip(plans.into_values()) {
        if wanted.voters == present.voters && wanted.learners == present.learners {
            continue;
        }
        let placement = NewPlacement {
            group: *group,
            replaces: present.version,
            voters: wanted.voters,
            learners: wanted.learners,
        };
        // A placement has only one successor, so the version it replaces identifies the request.
        let content: [&[u8]; 3] =
            [b"placement", &placement.group.0.to_be_bytes(), &placement.replaces.to_be_bytes()];
        let operation = OperationId::of_node(&node.env, &content);
        // Refused if another planner was first: the next check then finds a newer placement.
        let command = SystemCommand::SetPlacement(placement);
        let placed = node.groups.submit(GroupId::SYSTEM, operation, command).await;
        placed.map_err(|error| error.to_string())?.map_or_else(
            |rejection| tracing::debug!(%group, %rejection, "the new placement was refused"),
            |_| tracing::info!(%group, "placement changed"),
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
