//! Placement of wallet groups on subsets of the nodes, in a cluster of more than five.
//!
//! A hash assigns wallets to groups, so groups are alike in size and write load, and nodes are balanced by their
//! number of replicas. The replicas of a group are spread over the data centres as evenly as possible. They stay where
//! they are unless another node has at least two fewer. Merged groups are empty, so they are balanced separately.
//! Within a data centre, nodes with room come first ([`Capacities`]).

use std::collections::BTreeMap;

use store::formats::SPREAD_LEVEL;
use store::rows::PlacementRow;
use types::{GroupId, NodeId, NodeInfo, NodeState, zero_loss};

use crate::membership::capacity::{Capacities, Suitability};
use crate::membership::metadata::ClusterMetadata;
use crate::membership::plan::{self, Plan, VOTERS_MAX, choose};

/// Number of replicas by node.
type Counts = BTreeMap<NodeId, usize>;

/// Whether more nodes are in service than a group can have voters.
pub(crate) fn is_large<'a>(nodes: impl IntoIterator<Item = &'a NodeInfo>) -> bool {
    nodes.into_iter().filter(|node| node.state == NodeState::Active).count() > VOTERS_MAX
}

/// The number of wallet groups with which so many nodes share the work. Pushes share log entries only within a group, so
/// a cluster whose nodes hold every wallet is fastest with one.
pub(crate) fn groups_for(nodes: usize) -> u32 {
    if nodes > VOTERS_MAX { nodes as u32 } else { 1 }
}

/// Whether wallet groups are placed on subsets of these nodes.
pub(crate) fn applies<'a>(
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
    metadata: &ClusterMetadata,
) -> bool {
    metadata.level >= SPREAD_LEVEL && is_large(nodes)
}

/// Plans all groups of a cluster of any size. Fails if no voter set keeps the zero-loss rule.
pub(crate) fn place_all<'a>(
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
    metadata: &ClusterMetadata,
    replicas: usize,
    mut capacities: Capacities,
) -> Result<BTreeMap<GroupId, Plan>, String> {
    let active: Vec<_> = nodes.into_iter().filter(|node| node.state == NodeState::Active).collect();
    let is_spread = applies(active.iter().copied(), metadata);
    let everywhere =
        metadata.placements.iter().filter(|(group, _)| !(is_spread && group.holds_wallets()));
    let mut plans = BTreeMap::new();
    // Group 0 is among these, so this fails unless the nodes can keep the rule or the cluster waives it.
    for (group, present) in everywhere {
        let mut ranked = active.clone();
        let staying = rank(&mut ranked, *group, present, &mut capacities);
        plans.insert(*group, plan::place(ranked, &staying, metadata.allow_single_dc())?);
        active.iter().for_each(|node| capacities.add(node.id, *group));
    }
    if is_spread {
        let size = subset_size(&active, replicas);
        for groups in metadata.used_and_merged() {
            plans.extend(place_evenly(active.clone(), groups, size, &mut capacities));
        }
    }
    Ok(plans)
}

/// Takes a group off its nodes, and sorts `nodes` by their room for it. Returns the voters that have room to stay.
fn rank(
    nodes: &mut [&NodeInfo],
    group: GroupId,
    present: &PlacementRow,
    capacities: &mut Capacities,
) -> Vec<NodeId> {
    present.voters.iter().chain(&present.learners).for_each(|id| capacities.remove(*id, group));
    let judge = |id: NodeId| capacities.judge(id, group, present.voters.contains(&id));
    nodes.sort_by_key(|node| judge(node.id));
    present.voters.iter().copied().filter(|id| judge(*id) == Suitability::Stays).collect()
}

/// Gives each of these groups `size` voters, and each node about as many of the groups.
fn place_evenly(
    mut active: Vec<&NodeInfo>,
    groups: Vec<(&GroupId, &PlacementRow)>,
    size: usize,
    capacities: &mut Capacities,
) -> BTreeMap<GroupId, Plan> {
    let mut counts = Counts::new();
    for id in groups.iter().flat_map(|(_, present)| &present.voters) {
        *counts.entry(*id).or_default() += 1;
    }
    let mut sets = BTreeMap::new();
    for (group, present) in groups {
        present.voters.iter().for_each(|id| *counts.entry(*id).or_default() -= 1);
        active.sort_by_key(|node| (count(&counts, node), node.id));
        let staying = rank(&mut active, *group, present, capacities);
        let voters = choose(&active, &staying, size);
        voters.iter().for_each(|node| capacities.add(node.id, *group));
        voters.iter().for_each(|node| *counts.entry(node.id).or_default() += 1);
        sets.insert(*group, voters);
    }
    // Ends, because each move lowers the sum of the squared counts.
    loop {
        active.sort_by_key(|node| (count(&counts, node), node.id));
        let Some((from, to)) = move_replica(&mut sets, &active, &counts, capacities) else { break };
        *counts.entry(from).or_default() -= 1;
        *counts.entry(to).or_default() += 1;
    }

    let mut plans = BTreeMap::new();
    for (group, voters) in sets {
        let mut voters: Vec<NodeId> = voters.iter().map(|node| node.id).collect();
        voters.sort_unstable();
        plans.insert(group, Plan { voters, learners: Vec::new() });
    }
    plans
}

/// Number of voters of each wallet group. `None` if no voter set keeps the zero-loss rule.
pub(crate) fn size<'a>(
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
    metadata: &ClusterMetadata,
    replicas: usize,
) -> Option<usize> {
    let active: Vec<_> = nodes.into_iter().filter(|node| node.state == NodeState::Active).collect();
    let everywhere = plan::place(active.iter().copied(), &[], metadata.allow_single_dc()).ok()?;
    let is_spread = applies(active.iter().copied(), metadata);
    Some(if is_spread { subset_size(&active, replicas) } else { everywhere.voters.len() })
}

/// The configured number of replicas, or the best other one that keeps the zero-loss rule.
fn subset_size(active: &[&NodeInfo], replicas: usize) -> usize {
    let keeps_rule =
        |size: &usize| zero_loss(choose(active, &[], *size).iter().map(|node| &node.dc));
    [replicas, 3, 4, 2].into_iter().find(keeps_rule).unwrap_or(replicas)
}

fn count(counts: &Counts, node: &NodeInfo) -> usize {
    counts.get(&node.id).copied().unwrap_or_default()
}

/// Moves one replica from the fullest possible node to one with at least two fewer, unless that crowds a data centre.
/// `active` ascends by replicas. Returns both nodes.
fn move_replica<'a>(
    sets: &mut BTreeMap<GroupId, Vec<&'a NodeInfo>>,
    active: &[&'a NodeInfo],
    counts: &Counts,
    capacities: &mut Capacities,
) -> Option<(NodeId, NodeId)> {
    let pairs = active.iter().rev().flat_map(|from| active.iter().map(move |to| (*from, *to)));
    for (from, to) in pairs
        .filter(|(from, to)| from.role == to.role && count(counts, from) >= count(counts, to) + 2)
    {
        for (group, voters) in sets.iter_mut() {
            let find = |node: &NodeInfo| voters.iter().position(|voter| voter.id == node.id);
            let crowd = |node: &NodeInfo| voters.iter().filter(|voter| voter.dc == node.dc).count();
            if let (Some(at), None) = (find(from), find(to))
                && (to.dc == from.dc || crowd(to) < crowd(from))
                && capacities.judge(to.id, *group, false) == Suitability::Ample
            {
                voters[at] = to;
                capacities.remove(from.id, *group);
                capacities.add(to.id, *group);
                return Some((from.id, to.id));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests;
