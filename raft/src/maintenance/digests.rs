//! Replicas compare the digests of their states, which each of them keeps at the same log positions.
//!
//! Replicas apply batches of different lengths, so every batch ends at the next multiple of
//! `repair.digest_entries`, and the digest there is kept in memory.
//!
//! A group's leader asks the other replicas. If a majority of the voters has the same digest, every
//! replica with another digest is fenced, even the leader. Without such a majority it is unknown which
//! state is right: the leader logs an error, and no node is fenced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use store::{Position, StateDigest};
use tokio::time::Instant;
use types::{GroupId, NodeId};

use crate::maintenance::fencing::fence;
use crate::node::Inner;
use crate::node::group::Group;
use crate::state_machine::checkpoints::Checkpoints;
use crate::transport::messages::ControlKind;

/// Interval between checks for new digests.
const INTERVAL: Duration = Duration::from_secs(1);
/// Interval between comparisons at the same position once all replicas were equal. A replica may have started again
/// since, and applied the entries once more.
const AGAIN: Duration = Duration::from_secs(10);
/// Time limit for a replica's answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    Equal,
    /// These nodes have another state than a majority of the voters.
    Odd(BTreeSet<NodeId>),
    /// The states differ, and no majority of the voters agrees.
    Unclear,
}

/// Finds the replicas whose digest differs from that of a majority of the voters.
fn find_odd(found: &BTreeMap<NodeId, StateDigest>, voters: &BTreeSet<NodeId>) -> Verdict {
    let mut votes: BTreeMap<[u8; 32], usize> = BTreeMap::new();
    for (_, digest) in found.iter().filter(|(node, _)| voters.contains(node)) {
        *votes.entry(digest.to_bytes()).or_default() += 1;
    }
    let majority = voters.len() / 2 + 1;
    let right = votes.iter().find(|(_, count)| **count >= majority).map(|(digest, _)| *digest);
    let differ = found.values().any(|digest| Some(digest) != found.values().next());
    match right {
        _ if !differ => Verdict::Equal,
        None => Verdict::Unclear,
        Some(right) => {
            let odd = found.iter().filter(|(_, digest)| digest.to_bytes() != right);
            Verdict::Odd(odd.map(|(node, _)| *node).collect())
        }
    }
}

pub(super) fn start(node: &Arc<Inner>) {
    let equal: Arc<Mutex<BTreeMap<GroupId, (Position, Instant)>>> = Arc::default();
    node.env.tasks.repeat(INTERVAL, node.clone(), move |node| {
        let equal = equal.clone();
        async move {
            for group in node.groups.all().values().filter(|group| group.raft.is_leader()) {
                let last = group.state.checkpoints.lock().0.back().copied();
                let Some((at, digest)) = last else { continue };
                let known = equal.lock().get(&group.id).copied();
                if known.is_some_and(|(known, since)| known == at && since.elapsed() < AGAIN) {
                    continue;
                }
                if compare(&node, group, at, digest).await {
                    equal.lock().insert(group.id, (at, Instant::now()));
                }
            }
        }
    });
}

/// Compares the digests at one position. Returns whether all replicas have the same.
async fn compare(node: &Inner, group: &Group, at: Position, digest: StateDigest) -> bool {
    let cluster = &node.env.cluster;
    let Some(own) = cluster.id() else { return false };
    let (voters, replicas) = {
        let report = group.report();
        let seen = report.now();
        let membership = seen.membership_config.membership();
        let voters: BTreeSet<NodeId> = membership.voter_ids().map(NodeId).collect();
        let all: Vec<NodeId> = membership.nodes().map(|(id, _)| NodeId(*id)).collect();
        (voters, all)
    };
    let others = replicas.into_iter().filter(|id| *id != own && !cluster.is_excluded(*id));
    let others: Vec<NodeId> = others.collect();
    let asked = others.iter().map(|id| async move {
        let asked = node.peers.ask(*id, group.id, ControlKind::Checkpoints, TIMEOUT).await;
        let checkpoints: Checkpoints = asked.ok()?;
        Some((*id, checkpoints.at(at)?))
    });
    let mut found: BTreeMap<NodeId, StateDigest> =
        join_all(asked).await.into_iter().flatten().collect();
    found.insert(own, digest);
    match find_odd(&found, &voters) {
        Verdict::Equal => return found.len() > others.len(),
        Verdict::Unclear => {
            node.env.metrics.digests_unclear.inc();
            tracing::error!(group = %group.id, entry = at.index, "replicas hold different states, and no majority agrees on one");
        }
        Verdict::Odd(odd) => {
            for id in odd {
                let reason = format!(
                    "its state of group {} after entry {} differs from the majority's",
                    group.id, at.index
                );
                fence(node, id, &reason).await;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::ids;

    fn digests(list: &[(u64, u8)]) -> BTreeMap<NodeId, StateDigest> {
        let digest = |byte| StateDigest::from_bytes([byte; 32]);
        list.iter().map(|(node, byte)| (NodeId(*node), digest(*byte))).collect()
    }

    #[test]
    fn replicas_that_differ_from_a_majority_of_the_voters_are_odd() {
        let voters = ids(&[1, 2, 3]);
        let find_odd = |list: &[(u64, u8)]| find_odd(&digests(list), &voters);
        assert_eq!(find_odd(&[(1, 7), (2, 7), (3, 7)]), Verdict::Equal);
        assert_eq!(find_odd(&[(1, 7)]), Verdict::Equal, "no other replica to compare with");
        assert_eq!(find_odd(&[(1, 7), (2, 7), (3, 8)]), Verdict::Odd(ids(&[3])));
        assert_eq!(
            find_odd(&[(1, 8), (2, 7), (3, 7)]),
            Verdict::Odd(ids(&[1])),
            "the leader itself"
        );
        assert_eq!(find_odd(&[(1, 7), (3, 8)]), Verdict::Unclear);
        assert_eq!(find_odd(&[(1, 7), (2, 8), (3, 9)]), Verdict::Unclear);
        // Learners have no vote in the comparison, but are checked too.
        assert_eq!(find_odd(&[(1, 7), (2, 7), (3, 7), (4, 8)]), Verdict::Odd(ids(&[4])));
        assert_eq!(find_odd(&[(1, 7), (4, 8), (5, 8), (6, 8)]), Verdict::Unclear);
    }
}
