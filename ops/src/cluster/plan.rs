//! Plan of a cluster: its nodes, and the checks before any file is written.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    str::FromStr,
};

/// Default public port of a node on its own host.
pub const PUBLIC_PORT: u16 = 7600;
/// Default peer port of a node on its own host.
pub const PEER_PORT: u16 = 7601;

/// A planned node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodePlan {
    /// Unique in the cluster.
    pub name: String,
    /// Data centre.
    pub dc: String,
    /// IP address or DNS name.
    pub host: String,
    /// Settings that differ from the cluster's, by dotted key.
    pub overrides: Overrides,
}

/// Settings by dotted key, such as `raft.snapshot_entries`.
pub type Overrides = BTreeMap<String, toml::Value>;

/// Why a plan is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PlanError(pub(crate) String);

impl FromStr for NodePlan {
    type Err = PlanError;

    fn from_str(text: &str) -> Result<NodePlan, PlanError> {
        let parts: Vec<&str> = text.split(',').map(str::trim).collect();
        let &[name, dc, host] = parts.as_slice() else {
            let example = "write NAME,DC,HOST, for example a,north,10.0.0.1";
            return Err(PlanError(format!("this is not a node; {example}")));
        };
        NodePlan::new(name, dc, host)
    }
}

impl NodePlan {
    /// Creates a plan for one node.
    ///
    /// # Errors
    /// A name is invalid.
    pub fn new(name: &str, dc: &str, host: &str) -> Result<NodePlan, PlanError> {
        check_name("the node name", name)?;
        check_name("the data centre", dc)?;
        check_host(host)?;
        let [name, dc, host] = [name, dc, host].map(str::to_owned);
        Ok(NodePlan { name, dc, host, overrides: Overrides::new() })
    }

    /// Returns `HOST:PORT`, with brackets around an IPv6 address.
    pub fn authority(&self, port: u16) -> String {
        match self.host.parse::<IpAddr>() {
            Ok(IpAddr::V6(address)) => format!("[{address}]:{port}"),
            _ => format!("{}:{port}", self.host),
        }
    }
}

/// Checks the nodes of a plan together: there is one at least, names are unique and, unless `allow_single_dc` is true,
/// no data centre holds a majority of the voters.
pub(super) fn check(nodes: &[NodePlan], allow_single_dc: bool) -> Result<(), PlanError> {
    let mut names = BTreeSet::new();
    let mut dcs: BTreeMap<&str, usize> = BTreeMap::new();
    for node in nodes {
        if !names.insert(&node.name) {
            return Err(PlanError(format!(
                "two nodes are named {:?}; names are unique",
                node.name
            )));
        }
        *dcs.entry(&node.dc).or_default() += 1;
    }
    let Some((dc, &voters)) = dcs.iter().max_by_key(|(_, count)| **count) else {
        return Err(PlanError("a cluster needs at least one node; add --node NAME,DC,HOST".into()));
    };
    let all = nodes.len();
    if voters > all / 2 && !allow_single_dc {
        return Err(PlanError(format!(
            "data centre {dc:?} has {voters} of {all} nodes: its loss would stop the cluster and could lose acknowledged \
             writes; spread the nodes so that no data centre holds a majority, or accept this with --allow-single-dc"
        )));
    }
    Ok(())
}

/// Checks that a text is an IP address or a DNS name.
pub(super) fn check_host(host: &str) -> Result<(), PlanError> {
    // A DNS name may be longer than each of its labels.
    let is_long_name =
        host.len() <= 253 && host.split('.').all(|label| check_name("", label).is_ok());
    if is_long_name || host.parse::<IpAddr>().is_ok() {
        Ok(())
    } else {
        check_name("the host", host)
    }
}

/// Checks that a name is safe in certificates, URLs and paths.
pub(super) fn check_name(what: &str, name: &str) -> Result<(), PlanError> {
    let is_valid = (1..=63).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
        && name.as_bytes()[0].is_ascii_alphanumeric();
    if is_valid {
        return Ok(());
    }
    let rule = "use 1 to 63 letters, digits, '-' and '.', beginning with a letter or a digit";
    Err(PlanError(format!("{what} {name:?} is invalid; {rule}")))
}
