//! Placement of a group that every node holds: groups 0 and 1, and all groups of a cluster of up to five nodes.
//!
//! Every node in service is a voter or a learner. Each node can therefore serve reads, and a node that replaces a
//! voter has already caught up. A group has five, three or one voters, depending on the number of nodes. It gets an
//! even number only if no odd number keeps the zero-loss rule, and two voters rather than one, so that acknowledged
//! writes are on two disks. Current voters stay if possible: moving a replica costs more than a better spread is
//! worth.

use std::collections::{BTreeMap, BTreeSet};

use types::{NodeId, NodeInfo, NodeState, Role, zero_loss};

/// The most voters of a group. More would slow down every write and add no safety that matters.
pub(super) const VOTERS_MAX: usize = 5;

/// Placement of one group's replicas. Both lists ascend, and no node is in both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) voters: Vec<NodeId>,
    pub(crate) learners: Vec<NodeId>,
}

/// Plans one group. `present` are its current voters.
///
/// Fails if no voter set keeps the zero-loss rule.
pub(crate) fn place<'a>(
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
    present: &[NodeId],
    allow_single_dc: bool,
) -> Result<Plan, String> {
    let active: Vec<&NodeInfo> =
        nodes.into_iter().filter(|node| node.state == NodeState::Active).collect();
    let most = active.len().min(VOTERS_MAX);
    let (odd, even): (Vec<_>, Vec<_>) = (1..=most).rev().partition(|count| count % 2 == 1);
    let mut choices = odd.iter().chain(&even).map(|count| choose(&active, present, *count));
    let keeps_rule = |voters: &Vec<&NodeInfo>| zero_loss(voters.iter().map(|node| &node.dc));
    let voters = match choices.find(keeps_rule) {
        Some(voters) => voters,
        None if allow_single_dc && most > 0 => {
            let count = if most == 2 { 2 } else { *odd.first().unwrap_or(&most) };
            choose(&active, present, count)
        }
        None => {
            return Err(format!(
                "no set of voters among the {} nodes in service spans enough data centres to survive the loss of one",
                active.len()
            ));
        }
    };
    let voters: BTreeSet<NodeId> = voters.iter().map(|node| node.id).collect();
    let learners = active
        .iter()
        .map(|node| node.id)
        .filter(|id| !voters.contains(id))
        .collect::<BTreeSet<_>>();
    Ok(Plan { voters: voters.into_iter().collect(), learners: learners.into_iter().collect() })
}

/// Chooses `count` nodes, spread over the data centres as evenly as possible. Ties go to current voters,
/// then to data nodes, then to the first of `active`.
pub(super) fn choose<'a>(
    active: &[&'a NodeInfo],
    present: &[NodeId],
    count: usize,
) -> Vec<&'a NodeInfo> {
    let mut left: Vec<&NodeInfo> = active.to_vec();
    let mut in_dc: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen = Vec::with_capacity(count);
    while chosen.len() < count {
        let best = left.iter().enumerate().min_by_key(|(_, node)| {
            let crowd = in_dc.get(node.dc.as_str()).copied().unwrap_or_default();
            (crowd, !present.contains(&node.id), node.role != Role::Data)
        });
        let Some((at, node)) = best.map(|(at, node)| (at, *node)) else { break };
        left.remove(at);
        *in_dc.entry(node.dc.as_str()).or_default() += 1;
        chosen.push(node);
    }
    chosen
}

#[cfg(test)]
mod tests;
