//! A survivor's record of a forced quorum, in the file `recovery` of its directory.
//!
//! ```text
//! 8 "HFRECO01" | 32 plan | 2 × 4+n operator | 8 driver | 1 restores the rule
//!   | 2 survivors | 8 each | 2 lost | 8 each | 1 decided | if decided: 4 memberships
//!     | each: 4 group | 8 node | 8 term | 4+n position (0: the log is empty) | 4+n membership
//!   | 4 CRC-32C
//! ```
//!
//! The file exists until the lost nodes are fenced and the permission for a single data centre is
//! withdrawn. An unreadable file counts as damage of the node's promises, like damaged votes: the node
//! leaves the cluster.

use std::path::Path;
use std::{fmt, io};

use bytes::Bytes;
use types::layout::{FormatError, Problem, Reader, Writer};
use types::{GroupId, NodeId};

use crate::disk;
use crate::membership::registry::NodeRegistry;
use crate::raft_types::{LogId, Membership};
use crate::wire::{
    bounds, checked, decode as decode_value, encode as encode_value, finish_checked, list,
};

/// Name of the file. It is part of the format, like the tags with this word in hashes.
pub(crate) const FILE: &str = "recovery";
const MAGIC: &[u8; 8] = b"HFRECO01";

/// A forced quorum: the survivors, the lost nodes, and the operators who approved it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ForcedQuorum {
    /// Id of the approved plan.
    pub(crate) plan: [u8; 32],
    /// The operators who approved the plan.
    pub(crate) operators: [String; 2],
    /// The survivor that decides.
    pub(crate) driver: NodeId,
    /// Whether the zero-loss rule was in force, and must be restored when possible.
    pub(crate) restores_rule: bool,
    pub(crate) survivors: Vec<NodeId>,
    pub(crate) lost: Vec<NodeId>,
    /// `None` until the driver knows that every survivor ignores the lost nodes.
    pub(crate) memberships: Option<Vec<ForcedMembership>>,
}

/// An entry that makes the survivors the membership of a group.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ForcedMembership {
    pub(crate) group: GroupId,
    /// The node whose log gets the entry: the one with the most advanced log.
    pub(crate) node: NodeId,
    /// Term of the entry. No leader ever had it.
    pub(crate) term: u64,
    /// The log's last entry when it was chosen. The log must not be shorter.
    pub(crate) after: Option<LogId>,
    pub(crate) membership: Membership,
}

impl ForcedQuorum {
    /// Reads the forced quorum from a node's directory, if there is one.
    pub(crate) fn load(directory: &Path) -> io::Result<Option<Self>> {
        disk::read(directory, FILE, ForcedQuorum::decode)
    }

    /// Stores the forced quorum durably, in place of an earlier one.
    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        disk::replace(directory, FILE, &self.encode())
    }

    /// Deletes the forced quorum after it is complete.
    pub(crate) fn remove(directory: &Path) -> io::Result<()> {
        disk::remove(directory, FILE)
    }

    /// Whether every member of the cluster is either a survivor or lost, and the driver is a survivor.
    pub(crate) fn covers(&self, registry: &NodeRegistry) -> bool {
        let either = |id: &NodeId| self.survivors.contains(id) != self.lost.contains(id);
        self.survivors.contains(&self.driver)
            && self.survivors.iter().chain(&self.lost).all(either)
            && registry.members().all(|node| either(&node.id))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let [first, second] = &self.operators;
        let writer = Writer::default().bytes(MAGIC).bytes(self.plan).sized(first).sized(second);
        let mut writer = writer.u64(self.driver.0).flag(self.restores_rule);
        for nodes in [&self.survivors, &self.lost] {
            writer = writer.u16(nodes.len() as u16);
            writer = nodes.iter().fold(writer, |writer, node| writer.u64(node.0));
        }
        writer = writer.flag(self.memberships.is_some());
        if let Some(memberships) = &self.memberships {
            writer = writer.u32(memberships.len() as u32);
            for forced in memberships {
                writer = writer.u32(forced.group.0).u64(forced.node.0).u64(forced.term);
                writer = writer.sized(encode_position(forced.after.as_ref()));
                writer = writer.sized(encode_value(&forced.membership));
            }
        }
        finish_checked(writer)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = checked("forced quorum", MAGIC, bytes)?;
        let plan = reader.fixed("plan")?;
        let operators = [operator(&mut reader)?, operator(&mut reader)?];
        let driver = NodeId(reader.u64("driver")?);
        let restores_rule = reader.flag("rule")?;
        let (survivors, lost) = (nodes(&mut reader)?, nodes(&mut reader)?);
        let is_decided = reader.flag("decision")?;
        let memberships = if is_decided { Some(memberships(&mut reader)?) } else { None };
        reader.finish()?;
        Ok(ForcedQuorum { plan, operators, driver, restores_rule, survivors, lost, memberships })
    }
}

impl fmt::Display for ForcedQuorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lost: Vec<String> = self.lost.iter().map(NodeId::to_string).collect();
        let stage = match &self.memberships {
            None => "every survivor restarts and then ignores the lost nodes",
            Some(_) if self.restores_rule => "it ends when the voters span data centres again",
            Some(_) => "it ends when the lost nodes are fenced",
        };
        // Operators' scripts match these words in the status.
        write!(f, "recovery without nodes {}: {stage}", lost.join(", "))
    }
}

/// Encodes the last position of a log; an empty log has no bytes.
pub(crate) fn encode_position(at: Option<&LogId>) -> Bytes {
    at.map(encode_value).unwrap_or_default()
}

/// The reverse of [`encode_position`].
pub(crate) fn decode_position(bytes: &[u8]) -> Result<Option<LogId>, FormatError> {
    if bytes.is_empty() { Ok(None) } else { decode_value(bytes).map(Some) }
}

fn operator(reader: &mut Reader<'_>) -> Result<String, FormatError> {
    let problem = Problem::Value { field: "operator", allowed: "UTF-8" };
    let name = str::from_utf8(reader.sized("operator")?);
    name.map(str::to_owned).map_err(|_| reader.error(problem))
}

fn nodes(reader: &mut Reader<'_>) -> Result<Vec<NodeId>, FormatError> {
    list(reader, "number of nodes", |reader| reader.u64("node").map(NodeId))
}

fn memberships(reader: &mut Reader<'_>) -> Result<Vec<ForcedMembership>, FormatError> {
    let mut memberships = Vec::new();
    for _ in 0..reader.u32("number of memberships")? {
        memberships.push(ForcedMembership {
            group: GroupId(reader.u32("group")?),
            node: NodeId(reader.u64("node")?),
            term: bounds::read(reader, "term")?,
            after: decode_position(reader.sized("position")?)?,
            membership: decode_value(reader.sized("membership")?)?,
        });
    }
    Ok(memberships)
}
