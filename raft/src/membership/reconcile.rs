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
use types::{GroupId, NodeId, NodeInfo, NodeState};

use crate::leadership::{hand_over::hand_over, rule::Preference};
use crate::membership::announce::{announce_address, announce_level};
use crate::membership::capacity::Capacities;
use crate::membership::metadata::ClusterMetadata;
use crate::membership::plan::Plan;
use crate::membership::request::OperationId;
use crate::membership::{rule, spread};
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::report::stored_by;
use crate::node::status::{GroupView, has_answered};
use crate::raft_types::{Membership, Metrics, Replica, StoredMembership, TypeConfig};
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
            if known.cluster.is_some() {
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
    let (stored, view) = {
        let report = group.report();
        let seen = report.now();
        (seen.membership_config.clone(), GroupView::of(&seen))
    };
    let membership = stored.membership();
    match metadata.placements.get(&group.id).map(|wanted| next(membership, wanted, &view)) {
        None | Some(Step::Done | Step::Wait) => return Ok(()),
        Some(Step::Finish) => return take(node, group, &stored, Step::Finish).await,
        Some(_) => {}
    }
    // This node's copy of group 0 may be stale, so the step is based on a linearizable read.
    let (mut confirmed, _) = node.groups.read_system().await.map_err(|error| error.to_string())?;
    let Some(mut wanted) = confirmed.placements.remove(&group.id) else { return Ok(()) };
    let (mut step, mut room) = (next(membership, &wanted, &view), Ok(()));
    if let Step::Add(missing) = step.clone()
        && let Ok(bytes @ 1..) = sizes::of_replica(&node.env, group).await
    {
        // Neither a silent node nor one without room may hold up the other changes.
        let _ = timeout(FIRST_REPORT, node.health.await_reports(&missing)).await;
        let needs = |id: &NodeId| (*id, bytes.saturating_add(node.promised_room(*id, group.id)));
        room = node.check_receivers(missing.iter().map(needs));
        let (fitting, lacking): (BTreeSet<_>, _) =
            missing.iter().partition(|id| node.check_receivers([needs(id)]).is_ok());
        wanted.learners.retain(|id| !lacking.contains(id));
        step = match next(membership, &wanted, &view) {
            Step::Add(_) if fitting.is_empty() => Step::Wait,
            Step::Add(_) => Step::Add(fitting),
            other => other,
        };
    }
    take(node, group, &stored, step).await?;
    room.map_err(|error| error.to_string())
}

/// Changes the membership, if it is still the stored one.
async fn take(
    node: &Inner,
    group: &Group,
    stored: &StoredMembership,
    step: Step,
) -> Result<(), String> {
    let own = NodeId(*group.raft.node_id());
    let removes_leader = match &step {
        Step::Voters(wanted) => !wanted.contains(&own),
        Step::Drop(left) => left.contains(&own),
        _ => false,
    };
    if removes_leader && hand_over(node, group, Preference::Leader).await {
        return Ok(());
    }
    let ids = |set: BTreeSet<NodeId>| set.into_iter().map(|id| id.0).collect::<BTreeSet<u64>>();
    let change = match step.clone() {
        Step::Done | Step::Wait => return Ok(()),
        // The change was checked when it began: both of its voter sets keep the rule.
        Step::Finish => ChangeMembers::AddVoterIds(BTreeSet::new()),
        Step::Add(missing) => ChangeMembers::AddNodes(replicas(node, missing)?),
        Step::Drop(left) => match free_to_leave(node, group.id, left).await {
            left if left.is_empty() => return Ok(()),
            left => ChangeMembers::RemoveNodes(ids(left)),
        },
        Step::Voters(wanted) => {
            if !can_take_over(node, group, &wanted).await {
                return Ok(());
            }
            let wanted = ids(wanted);
            let nodes = stored.nodes().map(|(id, replica)| (*id, replica.clone())).collect();
            let allow_single_dc = node.env.cluster.metadata.borrow().allow_single_dc();
            rule::check_sets(std::slice::from_ref(&wanted), &nodes, allow_single_dc)?;
            ChangeMembers::ReplaceAllVoters(wanted)
        }
    };
    tracing::info!(group = %group.id, ?step, "moving replicas");
    let guard: [Precondition<TypeConfig>; 1] =
        [Precondition::LastMembershipLogId { last_membership_log_id: *stored.log_id() }];
    if let Err(error) = group.raft.change_membership_if(change, true, guard).await {
        // Another change was first, or this node lost its leadership. The next check decides again.
        tracing::debug!(group = %group.id, %error, "the membership change was refused");
    }
    Ok(())
}

/// Whether each new voter, and a majority of all, answers now and has what is committed. Otherwise the change would stop
/// the group, or drop a copy for an empty one. A small lag does not show that: a full disk takes not even one entry.
async fn can_take_over(node: &Inner, group: &Group, voters: &BTreeSet<NodeId>) -> bool {
    let mut report = group.report();
    let (view, began) = (GroupView::of(&report.now()), Instant::now());
    let have_stored = |leader: &Metrics| {
        let keeps_up = |id: &NodeId| {
            has_answered(leader, *id, began.elapsed()) && stored_by(leader, *id) >= view.committed
        };
        let votes = |id: &NodeId| leader.membership_config.voter_ids().any(|voter| voter == id.0);
        voters.iter().all(|id| votes(id) || keeps_up(id))
            && voters.iter().filter(|id| keeps_up(id)).count() * 2 > voters.len()
    };
    timeout(node.env.config.timing.propose_deadline(), report.until(have_stored)).await == Ok(true)
}

/// Those of these nodes that may leave a group now. A node leaves groups 0 and 1 last, because it needs them to lead and
/// to serve the others.
async fn free_to_leave(
    node: &Inner,
    group: GroupId,
    mut ids: BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    if !group.holds_wallets() {
        let all = node.groups.memberships().await;
        let has_left_later_groups = |id: &NodeId| {
            let lacks = |(other, members): (&GroupId, &Membership)| {
                *other <= group || members.get_node(&id.0).is_none()
            };
            all.as_ref().is_ok_and(|all| all.iter().all(lacks))
        };
        ids.retain(|id| node.env.cluster.is_excluded(*id) || has_left_later_groups(id));
    }
    ids
}

fn replicas(node: &Inner, ids: BTreeSet<NodeId>) -> Result<BTreeMap<u64, Replica>, String> {
    let replica = |id: NodeId| {
        let known = node.env.cluster.node(id).filter(|node| node.state.counts());
        let known = known.ok_or_else(|| format!("node {id} is not in the registry"))?;
        Ok((id.0, Replica { dc: known.dc }))
    };
    ids.into_iter().map(replica).collect()
}

/// The placements for these nodes, with the room that they have now.
pub(super) fn placements<'a>(
    node: &Inner,
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
    metadata: &ClusterMetadata,
) -> Result<BTreeMap<GroupId, Plan>, String> {
    let capacities = Capacities::new(&node.spaces(), &node.group_sizes(), metadata);
    spread::place_all(nodes, metadata, node.env.config.maintenance.replicas, capacities)
}

/// Plans the placements, on the leader of group 0, when the registry or the disks require new ones.
async fn plan_placements(node: &Inner, metadata: &ClusterMetadata) -> Result<(), String> {
    let registry = node.env.cluster.registry.load_full();
    let plans = placements(node, registry.nodes(), metadata)?;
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
