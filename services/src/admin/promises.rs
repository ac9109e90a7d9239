//! Decides whether the cluster now guarantees zero loss (G1) and self-healing (G9), and whether its repairs have ended.
//!
//! A promise holds only on [`Evidence`]. G1 depends on the memberships, which are unknown without a majority: the other
//! nodes may have changed them. G9 also needs every voter to have applied all that was committed before the request.

use proto::admin::Promise;
use raft::GroupStatus;
use types::NodeState;

use super::evidence::{Evidence, voters};

/// Whether the loss of one data centre loses no acknowledged write.
pub(super) fn zero_loss(evidence: &Evidence) -> Promise {
    match (&evidence.status.zero_loss, evidence.lost_groups()) {
        (Ok(()), Some(_)) => {
            unknown("no majority confirms the voters; the last known ones span two data centres")
        }
        (Err(_), Some(_)) => unknown("no majority confirms the voters"),
        (Ok(()), None) => {
            held("every majority of every group's voters spans at least two data centres")
        }
        (Err(reason), None) => broken(reason),
    }
}

/// Whether no repair runs on any node. `repairs` are the known ones of other nodes.
pub(super) fn repaired(evidence: &Evidence, repairs: &[String]) -> Promise {
    let mut active = evidence.status.nodes.iter().filter(|node| node.state == NodeState::Active);
    if let Some(repair) = repairs.first().or(evidence.status.repair.as_ref()) {
        broken(repair)
    } else if let Some(silent) = active.find(|node| !evidence.described.contains_key(&node.id)) {
        unknown(format!("node {} has not answered", silent.name))
    } else if let Some(reason) = evidence.lost_groups() {
        unknown(reason)
    } else {
        held("every node answers, and none is being repaired or replaced")
    }
}

/// Whether the cluster survives the next node failure without an operator.
pub(super) fn self_healing(evidence: &Evidence) -> Promise {
    let status = &evidence.status;
    let fault = evidence
        .lost_groups()
        .or_else(|| key_trouble(evidence))
        .or_else(|| impaired(evidence))
        .or_else(|| evidence.broken_link())
        .or_else(|| status.groups.iter().find_map(|group| weakened(evidence, group)));
    // A voter is often behind because of an obstacle.
    let reasons = Vec::from_iter(fault.into_iter().chain(evidence.obstacles().next().cloned()));
    if !reasons.is_empty() {
        return broken(reasons.join("; "));
    }
    for group in &status.groups {
        let voters = voters(group).count();
        if voters < 3 {
            return broken(format!(
                "group {} has {voters} voters: the loss of one stops writes until it is back; add a node with \
                 `holdfast cluster add` and `holdfast admin join`",
                group.group
            ));
        }
    }
    if let Some((id, _)) = evidence.described.iter().find(|(_, node)| !node.opens_unattended) {
        let name = evidence.name(*id);
        return broken(format!("node {name} needs a person to open its epoch key when it starts"));
    }
    if let Some(reason) = evidence.refusing_nodes().or_else(|| short_of_room(evidence)) {
        return broken(reason);
    }
    if evidence.is_stale() {
        return unknown("this node is behind the others; ask one of them");
    }
    held(
        "every group survives the loss of a node, and every node that answers opens its epoch key by itself",
    )
}

/// Describes the first node that lacks the cluster's key, although it waits for no operator.
fn key_trouble(evidence: &Evidence) -> Option<String> {
    let mut nodes = evidence.described.iter();
    if let Some((id, _)) = nodes.clone().find(|(_, node)| node.has_other_key) {
        return Some(format!(
            "node {} has another key than the cluster; move its key file aside, copy that of a node which \
             serves, and restart it",
            evidence.name(*id)
        ));
    }
    let (id, _) = nodes.find(|(_, node)| node.locked && node.opens_unattended)?;
    let name = evidence.name(*id);
    Some(format!("node {name} cannot open the cluster's key; see `holdfast admin keys status`"))
}

/// Describes the first node that answers, but has no sound copy or no working disk.
fn impaired(evidence: &Evidence) -> Option<String> {
    evidence.conditions().find_map(|(name, node)| {
        if node.disk_stalled {
            return Some(format!("the disk of node {name} is stalled; repair or replace it"));
        }
        let fault = [&node.divergence, &node.repair].into_iter().find(|text| !text.is_empty())?;
        Some(format!("node {name}: {fault}"))
    })
}

/// Describes the first group that has no voter with room to spare.
fn short_of_room(evidence: &Evidence) -> Option<String> {
    let mut shortages = evidence.status.groups.iter().filter_map(|group| evidence.shortage(group));
    let (_, shortage) = shortages.find(|(spare, _)| *spare <= 0)?;
    Some(format!("the loss of another node stops pushes: {shortage}"))
}

/// Describes a voter of a group that could not replace another one now, a silent one first.
fn weakened(evidence: &Evidence, group: &GroupStatus) -> Option<String> {
    let (able, weak): (Vec<_>, Vec<_>) =
        voters(group).partition(|voter| evidence.behind(group, *voter) == Some(0));
    let first = *weak.iter().min_by_key(|voter| evidence.behind(group, **voter).is_some())?;
    let majority = (weak.len() + able.len()) / 2 + 1;
    let effect = match able.len().saturating_sub(majority) {
        0 => "the loss of one more node stops writes".to_owned(),
        spare => format!("writes survive the loss of {spare} more, and no further one"),
    };
    let (name, behind) = (evidence.name(first), evidence.behind(group, first));
    let group = group.group;
    Some(match behind {
        // So few voters survive no loss, even after they have caught up.
        Some(_) if weak.len() + able.len() < 3 => return None,
        Some(lag) => format!(
            "node {name} is {lag} entries behind in group {group}: until it has caught up, {effect}"
        ),
        None => format!(
            "node {name} does not answer in group {group}: {effect}; start it again or repair its network, or let \
             another node join and run `holdfast admin remove {name}`"
        ),
    })
}

pub(super) fn held(reason: impl Into<String>) -> Promise {
    Promise { held: true, ..broken(reason) }
}

pub(super) fn broken(reason: impl Into<String>) -> Promise {
    Promise { held: false, reason: reason.into(), unknown: false }
}

pub(super) fn unknown(reason: impl Into<String>) -> Promise {
    Promise { unknown: true, ..broken(reason) }
}

#[cfg(test)]
mod tests;
