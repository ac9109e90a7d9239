//! Status of a node and its groups, for operators and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::Instant as _;
use types::{ClusterId, GroupId, Incarnation, NodeId, NodeInfo};

use crate::membership::rule;
use crate::raft_types::{Membership, Metrics, StoredMembership};

/// Nodes that have not answered for this long count as unreachable.
pub(crate) const RECENT: Duration = Duration::from_secs(3);

/// The greatest lag, in entries, with which a replica gets a vote or the leadership.
pub(crate) const CAUGHT_UP: u64 = 512;

/// The cluster as seen by one node.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The cluster; `None` before the node joins one.
    pub cluster: Option<ClusterId>,
    /// The node's id; `None` before it joins a cluster.
    pub node: Option<NodeId>,
    pub name: String,
    pub dc: String,
    /// The incarnation of its directory.
    pub incarnation: Incarnation,
    /// Every node ever registered.
    pub nodes: Vec<NodeInfo>,
    pub groups: Vec<GroupStatus>,
    /// Nodes that answered this one within the last three seconds, and this node itself.
    pub heard: BTreeSet<NodeId>,
    /// Whether every majority of each group's voters spans two data centres; if not, the reason.
    pub zero_loss: Result<(), String>,
    /// The repair or forced quorum in progress on this node, if any.
    pub repair: Option<String>,
    /// Whether free disk space is below the reserve.
    pub disk_is_low: bool,
}

/// Status of one group, from its leader, or from this replica if the leader does not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    pub group: GroupId,
    /// The leader, if this node sees that a majority of the voters follows it.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// Index of the last entry in the log.
    pub last: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    /// Index of the last entry that this node applied.
    pub applied_here: Option<u64>,
    /// Whether a voter change is in progress. Both voter sets must then agree.
    pub changing: bool,
    /// Whether every majority of its voters spans two data centres.
    pub spans_two_dcs: bool,
    pub replicas: Vec<ReplicaStatus>,
}

/// One replica of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The node that holds it.
    pub node: NodeId,
    /// The node's data centre.
    pub dc: String,
    /// Whether it is a voter; if not, it is a learner and does not count towards a majority.
    pub voter: bool,
    /// Number of entries behind the leader. `None` if the leader did not answer, or has not heard from the
    /// replica for three seconds.
    pub lag: Option<u64>,
}

/// A group's progress, which its leader knows best.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupView {
    pub(crate) term: u64,
    pub(crate) last: Option<u64>,
    pub(crate) committed: Option<u64>,
    pub(crate) applied: Option<u64>,
    /// Number of entries that each recently heard replica is behind.
    pub(crate) lag: BTreeMap<NodeId, u64>,
}

/// A group's description for nodes without a replica. It includes everything acknowledged before the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupSummary {
    pub(crate) view: GroupView,
    /// The last membership applied.
    pub(crate) membership: StoredMembership,
    /// Number of admin requests applied.
    pub(crate) requests: u64,
}

/// Whether a replica has answered a message that this leader sent at most so long ago.
pub(crate) fn has_answered(leader: &Metrics, id: NodeId, within: Duration) -> bool {
    let last = leader.heartbeat.as_ref().and_then(|heard| heard.get(&id.0)?.as_ref());
    id.0 == leader.id || last.is_some_and(|last| last.elapsed() < within)
}

impl GroupView {
    pub(crate) fn has_caught_up(&self, node: NodeId) -> bool {
        self.lag.get(&node).is_some_and(|lag| *lag <= CAUGHT_UP)
    }

    pub(crate) fn of(metrics: &Metrics) -> Self {
        let end = metrics.last_log_index.map_or(0, |index| index + 1);
        let behind =
            |matched: Option<u64>| end.saturating_sub(matched.map_or(0, |index| index + 1));
        let replication = metrics.replication.iter().flatten();
        GroupView {
            term: metrics.current_term,
            last: metrics.last_log_index,
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            lag: replication
                .filter(|(node, _)| has_answered(metrics, NodeId(**node), RECENT))
                .map(|(node, matched)| (NodeId(*node), behind(matched.map(|id| id.index))))
                .collect(),
        }
    }
}

impl GroupStatus {
    /// Combines a membership with the leader's view.
    pub(crate) fn of(
        group: GroupId,
        leader: Option<NodeId>,
        applied_here: Option<u64>,
        membership: &Membership,
        view: GroupView,
    ) -> Self {
        let sets = membership.get_joint_config();
        let replicas = membership.nodes().map(|(node, replica)| ReplicaStatus {
            node: NodeId(*node),
            dc: replica.dc.clone(),
            voter: sets.iter().any(|set| set.contains(node)),
            lag: view.lag.get(&NodeId(*node)).copied(),
        });
        GroupStatus {
            group,
            leader,
            term: view.term,
            last: view.last,
            committed: view.committed,
            applied: view.applied,
            applied_here,
            changing: sets.len() > 1,
            spans_two_dcs: rule::check(membership, false).is_ok(),
            replicas: replicas.collect(),
        }
    }
}
