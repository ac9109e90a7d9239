//! The conditions on logs and memberships under which a forced quorum loses no acknowledged write.

use std::collections::{BTreeMap, BTreeSet};

use types::NodeId;

use crate::force_quorum::survey::LogStatus;
use crate::membership::rule::is_majority;
use crate::raft_types::Membership;

/// The survivor with the most advanced log, and the latest membership in that log. Only voters are
/// considered, because votes commit entries.
pub(super) fn most_advanced(
    logs: &BTreeMap<NodeId, LogStatus>,
) -> Result<(NodeId, Membership), String> {
    // A node may learn of its vote from an entry that the others lack, so its own log decides whether it
    // votes.
    let voters =
        logs.iter().filter(|(id, log)| log.membership.voter_ids().any(|voter| voter == id.0));
    let best = voters.max_by_key(|(_, log)| log.last);
    // A deleted replica left in a committed change. A log that ends before its log has missed that change.
    let mut deleted = logs.iter().filter(|(_, log)| log.membership.nodes().next().is_none());
    if let Some((id, _)) =
        deleted.find(|(_, log)| best.is_some_and(|(_, best)| best.last < log.last))
    {
        return Err(format!(
            "it has moved from node {id} to nodes that would be lost. Bring one of them back, or restore a backup"
        ));
    }
    best.map(|(id, log)| (*id, log.membership.clone()))
        .ok_or_else(|| "no surviving node is a voter".to_owned())
}

/// Checks that every majority of every voter set contains a survivor. If the lost nodes were a majority of a
/// set, they may have committed entries that no survivor has.
pub(super) fn check_no_loss(
    membership: &Membership,
    survivors: &BTreeSet<u64>,
) -> Result<(), String> {
    for set in membership.get_joint_config() {
        let lost: Vec<u64> = set.difference(survivors).copied().collect();
        if lost.len() > set.len() / 2 {
            return Err(format!(
                "of its voters {set:?}, {lost:?} would be lost, which is a majority: they may have acknowledged \
                 writes that no other node has. Bring one of them back, or restore a backup"
            ));
        }
    }
    Ok(())
}

/// Whether the survivors are a majority of every set, so that the group continues by itself.
pub(super) fn continues(membership: &Membership, survivors: &BTreeSet<u64>) -> bool {
    is_majority(membership, |id| survivors.contains(&id.0))
}

#[cfg(test)]
mod tests;
