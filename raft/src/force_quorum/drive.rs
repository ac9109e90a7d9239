//! Carries out a forced quorum on the survivors, across restarts, until the cluster keeps the zero-loss rule
//! again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use store::command::{GroupStep, SystemCommand};
use store::rows::PlacementRow;
use tokio::time::sleep;
use types::{GroupId, NodeId, NodeState};

use crate::disk::run_blocking;
use crate::error::{ClusterError, with_causes};
use crate::fatal::End;
use crate::force_quorum::plan::surviving_membership;
use crate::force_quorum::proof;
use crate::force_quorum::record::{ForcedMembership, ForcedQuorum};
use crate::force_quorum::survey::{LogStatus, Survey, by_group};
use crate::membership::registry::NodeRegistry;
use crate::membership::request::OperationId;
use crate::membership::{new_groups, rule};
use crate::node::Inner;
use crate::raft_types::{Membership, Replica};
use crate::wire::bounds::{self, check_term_jump};

/// Pause between two steps.
const PAUSE: Duration = Duration::from_millis(250);

/// Starts the task, which runs while the node has a forced quorum in progress.
pub(crate) fn start(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let (mut logged, mut all_informed) = (String::new(), false);
        while let Some(forced) = own.repairs.forced.load_full() {
            if let Err(reason) = step(&own, &forced, &mut all_informed).await
                && logged != reason
            {
                tracing::warn!(reason, "the forced quorum waits");
                logged = reason;
            }
            sleep(PAUSE).await;
        }
    });
}

/// Takes the next step, or returns the reason to wait. `all_informed`: every survivor is known to have the
/// choice of logs.
async fn step(node: &Inner, forced: &ForcedQuorum, all_informed: &mut bool) -> Result<(), String> {
    let drives = node.env.cluster.id() == Some(forced.driver);
    if forced.memberships.is_none() {
        return match drives {
            true => choose_logs(node, forced).await,
            false => Err(format!("node {} has to choose the logs", forced.driver)),
        };
    }
    // A survivor that has failed since, or has finished, must not block the others.
    let informed = match drives && !*all_informed {
        true => inform_survivors(node, forced).await.map(|_| *all_informed = true),
        false => Ok(()),
    };
    update_system(node, forced).await.and(informed)
}

/// Waits until every survivor ignores the lost nodes, and then chooses the logs to continue from.
async fn choose_logs(node: &Inner, forced: &ForcedQuorum) -> Result<(), String> {
    let surveys = inform_survivors(node, forced).await?;
    let directory = node.env.config.directory.clone();
    let memberships = Some(decide(forced, &surveys)?);
    let decided = ForcedQuorum { memberships, ..forced.clone() };
    // The choice is final, so it is stored before any other node learns of it.
    let saved = run_blocking(true, move || decided.save(&directory)).await.flatten();
    saved.map_err(|error| with_causes(&error))?;
    node.env.fatal.end(End::Again("the logs for the forced quorum are chosen".to_owned()));
    Ok(())
}

/// Sends the forced quorum to every survivor. Returns their surveys once it is in force on all of them.
async fn inform_survivors(
    node: &Inner,
    forced: &ForcedQuorum,
) -> Result<BTreeMap<NodeId, Survey>, String> {
    let mut surveys = BTreeMap::new();
    for id in &forced.survivors {
        let survey = if node.env.cluster.id() == Some(*id) {
            Survey::of(node).await?
        } else {
            let asked = Survey::request(&node.peers, *id, forced.encode().into()).await;
            asked.map_err(|reason| format!("node {id}: {reason}"))?
        };
        let is_undecided = forced.memberships.is_some() && !survey.is_decided;
        if survey.plan != Some(forced.plan) || is_undecided {
            return Err(format!("node {id} is about to restart for the forced quorum"));
        }
        surveys.insert(*id, survey);
    }
    Ok(surveys)
}

/// Updates group 0 step by step, and finally deletes the stored forced quorum.
async fn update_system(node: &Inner, forced: &ForcedQuorum) -> Result<(), String> {
    let text = |error: ClusterError| error.to_string();
    let groups = &node.groups;
    let (metadata, registry) = groups.read_system().await.map_err(text)?;
    let is_member = |id: &NodeId| registry.get(*id).is_some_and(|node| node.state.counts());
    let unfenced: Vec<NodeId> = forced.lost.iter().copied().filter(is_member).collect();
    if unfenced.is_empty() && (!forced.restores_rule || !metadata.allow_single_dc()) {
        let directory = node.env.config.directory.clone();
        let removed = run_blocking(true, move || ForcedQuorum::remove(&directory)).await;
        removed.flatten().map_err(|error| with_causes(&error))?;
        node.repairs.forced.store(None);
        tracing::info!("forced quorum finished");
        return Ok(());
    }
    if !groups.leads(GroupId::SYSTEM) {
        return Ok(());
    }
    let request = |operator: usize, content: &[u8], command: SystemCommand| {
        groups.submit_or_refuse(GroupId::SYSTEM, forced.operation(operator, content), command)
    };
    if unfenced.is_empty() {
        let memberships = groups.memberships().await?.into_values();
        if forced.is_over(&metadata.placements, &registry, &memberships.collect::<Vec<_>>()) {
            request(0, b"spread", SystemCommand::AllowSingleDc(false)).await.map_err(text)?;
        }
        return Ok(());
    }
    if let Some(plan) = &metadata.groups.plan {
        // The lost nodes may be needed to start these groups: see `new_groups`.
        let last = GroupId(GroupId::FIRST_WALLET.0 + plan.wallet_groups - 1);
        if !by_group(&inform_survivors(node, forced).await?).contains_key(&last) {
            new_groups::submit(groups, GroupId::SYSTEM, GroupStep::Cancel).await.map_err(text)?;
        }
    }
    if forced.restores_rule && !metadata.allow_single_dc() {
        request(0, b"one data centre", SystemCommand::AllowSingleDc(true)).await.map_err(text)?;
    }
    for id in unfenced {
        let fence = SystemCommand::SetNodeState { node: id, state: NodeState::Fenced };
        request(1, &id.0.to_be_bytes(), fence).await.map_err(text)?;
    }
    Ok(())
}

impl ForcedQuorum {
    /// Whether placements and memberships keep the zero-loss rule again, without the lost nodes. Before
    /// those have left, the rule seems to hold, but only because of them.
    fn is_over(
        &self,
        placements: &BTreeMap<GroupId, PlacementRow>,
        registry: &NodeRegistry,
        memberships: &[Membership],
    ) -> bool {
        let is_lost = |id: &u64| self.lost.contains(&NodeId(*id));
        let placed = placements.values().all(|placed| {
            let nodes = placed.voters.iter().chain(&placed.learners);
            let dcs = placed.voters.iter().filter_map(|id| {
                registry.get(*id).map(|node| (id.0, Replica { dc: node.dc.clone() }))
            });
            let voters = placed.voters.iter().map(|id| id.0).collect();
            !nodes.map(|id| id.0).any(|id| is_lost(&id))
                && rule::check_sets(&[voters], &dcs.collect(), false).is_ok()
        });
        let moved = memberships.iter().all(|membership| {
            !membership.nodes().any(|(id, _)| is_lost(id)) && rule::check(membership, false).is_ok()
        });
        placed && moved
    }

    /// Id of a request on behalf of one of the operators, derived from the plan.
    fn operation(&self, operator: usize, content: &[u8]) -> OperationId {
        let operator = self.operators.get(operator).map_or("", String::as_str);
        OperationId::named(operator, &[b"recovery", &self.plan, content])
    }
}

/// Chooses the log to continue from, and the new membership, for each group without a majority.
fn decide(
    forced: &ForcedQuorum,
    surveys: &BTreeMap<NodeId, Survey>,
) -> Result<Vec<ForcedMembership>, String> {
    let survivors = forced.survivors.iter().map(|id| id.0).collect();
    let mut memberships = Vec::new();
    for (group, logs) in by_group(surveys) {
        let of_group = |reason: String| format!("group {group}: {reason}");
        let (node, membership) = proof::most_advanced(&logs).map_err(of_group)?;
        proof::check_no_loss(&membership, &survivors).map_err(of_group)?;
        if proof::continues(&membership, &survivors) {
            continue;
        }
        memberships.push(ForcedMembership {
            group,
            node,
            term: term_above(&logs).map_err(of_group)?,
            after: logs.get(&node).and_then(|log| log.last),
            membership: surviving_membership(&membership, &survivors).map_err(of_group)?,
        });
    }
    Ok(memberships)
}

/// A term above every term in which a survivor has voted. Every survivor must accept it.
fn term_above(logs: &BTreeMap<NodeId, LogStatus>) -> Result<u64, String> {
    let (highest, named_by) =
        logs.iter().map(|(id, log)| (log.term, *id)).max().unwrap_or_default();
    // A node that has not voted yet accepts any term.
    let mut voted = logs.values().filter(|log| log.term > 0);
    let accepted = voted.try_for_each(|log| check_term_jump(log.term, highest));
    accepted.map_err(|jump| format!("node {named_by}: {jump}"))?;
    bounds::next(highest).ok_or_else(|| format!("node {named_by}: no term is above {highest}"))
}

#[cfg(test)]
mod tests;
