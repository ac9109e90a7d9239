//! Node settings. The caller that reads them from a file validates them.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use store::formats::Levels;
use types::Role;

pub(crate) mod timing;

pub use timing::{Timing, TimingError};

/// Numbers of wallet groups that a cluster can have.
pub(crate) const WALLET_GROUPS: RangeInclusive<u32> = 1..=4096;

/// Default of [`NodeConfig::proposal_bytes`].
pub const PROPOSAL_BYTES: usize = 128 << 20;

#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The machine's name, as in its certificate.
    pub name: String,
    /// Its data centre, as in its certificate.
    pub dc: String,
    /// Data node or witness.
    pub role: Role,
    /// Address for peers: `host:port`.
    pub peer: String,
    /// Address for clients: `https://host:port`.
    pub endpoint: String,
    /// Directory of the node's identity and log watermarks. Must exist.
    pub directory: PathBuf,
    /// Addresses of other nodes, asked once at startup: `host:port`.
    pub seeds: Vec<String>,
    /// Raft timeouts and snapshot interval.
    pub timing: Timing,
    /// Limit on the bytes of queued and pending commands of all groups.
    pub proposal_bytes: usize,
    /// Format levels that this program supports.
    pub levels: Levels,
    /// Settings for disk checks and repairs.
    pub maintenance: MaintenanceConfig,
}

/// Maintenance settings. They are the same on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaintenanceConfig {
    /// Bytes that the Raft logs of all groups may take together, while no replica lacks their entries.
    pub log_bytes: u64,
    /// Bytes that they may take otherwise. `None` follows the size of the state and the free disk.
    pub lagging_log_bytes: Option<u64>,
    /// Replicas of each wallet group in a cluster of more than five nodes.
    pub replicas: usize,
    /// Bytes above which a group gives slots to a much smaller one; zero: never.
    pub group_bytes: u64,
    /// Number of entries of a group after which its replicas compare their states.
    pub digest_entries: u64,
    /// How often a node rereads its whole state and log; zero: never.
    pub scrub_every: Duration,
    /// How long a node may be away before a spare node of its data centre replaces it; zero: never.
    pub replace_after: Duration,
    /// Bytes that must stay free on the disk, unless `reserve_percent` gives less.
    pub reserve_bytes: u64,
    /// Percentage of the disk that must stay free, unless `reserve_bytes` is less.
    pub reserve_percent: u64,
}

impl Default for MaintenanceConfig {
    fn default() -> Self {
        MaintenanceConfig {
            log_bytes: 64 << 20,
            lagging_log_bytes: None,
            replicas: 3,
            group_bytes: 16 << 30,
            digest_entries: 10_000,
            scrub_every: Duration::from_secs(24 * 3600),
            replace_after: Duration::from_secs(15 * 60),
            reserve_bytes: 1 << 30,
            reserve_percent: 5,
        }
    }
}

#[cfg(test)]
impl NodeConfig {
    /// Settings of a data node, for tests.
    pub(crate) fn test(name: &str, dc: &str, peer: &str, directory: &std::path::Path) -> Self {
        NodeConfig {
            name: name.to_owned(),
            dc: dc.to_owned(),
            role: Role::Data,
            peer: peer.to_owned(),
            endpoint: format!("https://{peer}"),
            directory: directory.to_owned(),
            seeds: Vec::new(),
            timing: Timing::default(),
            proposal_bytes: PROPOSAL_BYTES,
            levels: Levels::OF_THIS_RELEASE,
            maintenance: MaintenanceConfig::default(),
        }
    }
}
