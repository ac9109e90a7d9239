//! Rows of group 0, which describe the cluster. Nodes are stored as [`types::node::NodeInfo`].

use serde::{Deserialize, Serialize};
use types::ids::{ClusterId, NodeId};

use crate::codec::count;

/// The cluster's identity and settings. Every group has this row; it changes only in group 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRow {
    /// Its permanent id.
    pub cluster: ClusterId,
    /// Number of wallet groups, including those without slots.
    #[serde(deserialize_with = "count::groups")]
    pub wallet_groups: u32,
    /// The regions it serves.
    pub regions: Vec<u8>,
    /// Whether voter sets are allowed with which the loss of one data centre can lose acknowledged writes.
    pub allow_single_dc: bool,
    /// Number of nodes ever registered; the next node gets the next number as its id.
    #[serde(deserialize_with = "count::any")]
    pub nodes: u64,
    /// The current key epoch; 0 before the first.
    pub epoch: u32,
}

/// A format level: see [`crate::formats::Levels`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelRow {
    pub level: u8,
}

/// The desired replicas of a group. Voters and learners are strictly ascending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacementRow {
    /// Incremented with every change; the first is 1.
    #[serde(deserialize_with = "count::any")]
    pub version: u64,
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
}

impl PlacementRow {
    /// Whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// A key epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRow {
    /// A commitment that the nodes' keys must match.
    pub commitment: [u8; 32],
    pub state: EpochState,
    /// When it entered this state, in Unix milliseconds.
    pub since_ms: u64,
}

/// The state of a key epoch. It only moves down this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EpochState {
    /// New data keys are wrapped under it.
    Current,
    /// Still opens data keys that were wrapped under it.
    Retired,
    /// Its key was destroyed, and with it everything that was wrapped under no other key.
    Destroyed,
}

/// A backup, as an operator's program reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRow {
    /// The backup: the hash of its manifest.
    pub backup: [u8; 32],
    /// When it was taken or compared, in Unix milliseconds. Never decreases.
    pub time_ms: u64,
}
