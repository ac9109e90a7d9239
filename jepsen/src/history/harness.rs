//! Events that the harness itself writes: the run, the faults, the groups of wallets, and the nodes' reports.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Options of the run: the value of the first event, op `run`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    /// Seed of the plan and the workloads.
    pub seed: u64,
    /// Name as on the command line: `none`, `partition`, `kill`, ….
    pub nemesis: String,
    /// All planned faults. Empty with the nemesis `none`.
    pub plan: Vec<Planned>,
    /// Network of the run: `namespaces`, `loopback`, or `none` for a cluster that existed before.
    pub network: String,
    /// The commit of the sources.
    pub commit: String,
    /// Names of all nodes.
    pub nodes: Vec<String>,
    /// Those of the nodes that are witnesses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub witnesses: Vec<String>,
    /// Added round trip between data centres.
    pub round_trip_ms: u64,
    /// Workloads that the history must contain.
    pub workloads: Vec<String>,
}

impl Run {
    /// The nodes that serve clients.
    pub(crate) fn data_nodes(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| !self.witnesses.contains(node)).cloned().collect()
    }
}

/// A planned fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Planned {
    /// Name of the fault: the op of its events.
    pub fault: String,
    /// Time and target, for people.
    #[serde(flatten)]
    pub more: Map<String, Value>,
}

/// State of a fault: the value of a nemesis event whose op is the fault's name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// Phase of the fault.
    pub phase: Phase,
    /// Whether it is really installed.
    pub state: State,
    /// Why it is not installed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Affected nodes, or links as `from>to`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
    /// When its injection began, in nanoseconds like `time`. Its event is written when it is in place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// Observed effects, each counted since its start.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub felt: BTreeMap<String, u64>,
    /// Operator requests that failed while it was active: the error text, and how often it came.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<String, u64>,
    /// Behaviour of nodes that must not occur.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrong: Vec<String>,
}

impl FaultEvent {
    /// An installed fault in this phase, without any detail.
    pub fn new(phase: Phase) -> FaultEvent {
        FaultEvent { phase, ..FaultEvent::default() }
    }
}

/// Phase of one fault, or of all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// One fault begins.
    #[default]
    Start,
    /// One fault was removed.
    Stop,
    /// All faults were removed. From here on the harness leaves the cluster alone. Op `heal`.
    Heal,
    /// Every group has a leader, every node serves, and the digests of all replicas are equal. Op `heal`.
    Healed,
}

/// Whether a planned fault is installed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It is installed.
    #[default]
    Installed,
    /// This machine cannot inject it.
    Skipped,
    /// It met a cluster that it could not harm, or it is unknown how far it came.
    Unclear,
    /// An operator request that it needs was refused or timed out. No part of it is in place.
    Refused,
}

/// Leader of a group as reported by a node: the value of an event with op `leader`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// The group's number.
    pub group: u64,
    /// The leader's name; `null` without a leader.
    pub node: Option<String>,
    /// The leader's term.
    pub term: u64,
}

/// Voters of a group as reported by a node: the value of an event with op `voters`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Voters {
    pub(crate) group: u64,
    pub(crate) nodes: BTreeSet<String>,
}

/// A period in which the harness did not run: the value of the event with op `starved` at its end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Starved {
    /// When the timer was due, in nanoseconds like `time`.
    pub(crate) since: u64,
}

/// The probes of a node, and pulls from it at the same time: the value of an event with op `probe`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The node's name.
    pub node: String,
    /// When the requests began, in nanoseconds like `time`.
    pub since: u64,
    /// Whether `/readyz` said yes; `null` without an answer.
    pub ready: Option<bool>,
    /// The same for `/livez`.
    pub live: Option<bool>,
    /// Number of wallet groups in which the pull succeeded.
    pub served: usize,
    /// Number of the other wallet groups.
    pub failed: usize,
}

/// The status of the cluster as reported by a node: the value of an event with op `status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node's name.
    pub node: String,
    /// When the request began, in nanoseconds like `time`.
    pub since: u64,
    /// Whether it promised that the cluster survives the loss of a node.
    pub self_healing: bool,
    /// The nodes that vote in some group.
    pub voters: BTreeSet<String>,
    /// The nodes that lead some group.
    pub leaders: BTreeSet<String>,
}

/// Group of a wallet: the value of an event with op `wallet`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WalletGroup {
    /// The wallet's key in the history.
    pub key: String,
    /// Number of its group.
    pub group: u64,
}
