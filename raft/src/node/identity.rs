//! The identity of a node's directory, created at its first start.
//!
//! The incarnation is random, so peers can tell a wiped directory from the one that voted. The cluster and
//! the node id are added once, when the node joins a cluster. The number of groups grows with the cluster.
//!
//! ```text
//! 8 "HFNODE01" | 16 incarnation | 16 cluster (zero: none yet) | 8 node | 4 wallet groups | 4 CRC-32C
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use rand::Rng;
use types::layout::{FormatError, Reader, Writer};
use types::{ClusterId, GroupId, Incarnation, NodeId};

use crate::config::WALLET_GROUPS;
use crate::disk;
use crate::log::watermarks::DurableWatermarks;
use crate::wire::{Format, checked, finish_checked};

const MAGIC: &[u8; 8] = b"HFNODE01";
pub(crate) const FILE: &str = "node";
pub(crate) const WATERMARKS: &str = "log-marks";

/// The identity of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Random id, drawn when the directory is created or reset.
    pub incarnation: Incarnation,
    /// The node's id in its cluster; `None` before it joins one.
    pub assignment: Option<Assignment>,
}

/// The id that a cluster has assigned to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub cluster: ClusterId,
    /// The node's id. Ids are never reused.
    pub node: NodeId,
    /// Number of wallet groups that this node has started. Their ids start at 2.
    pub wallet_groups: u32,
}

impl Identity {
    /// Stands for an identity that cannot be read.
    pub(crate) const UNKNOWN: Identity =
        Identity { incarnation: Incarnation::ZERO, assignment: None };
}

impl Assignment {
    /// Encodes a missing assignment.
    pub(crate) const NONE: Assignment =
        Assignment { cluster: ClusterId::ZERO, node: NodeId(0), wallet_groups: 0 };

    /// Validates an assignment that was read from disk or received.
    pub(crate) fn checked(
        cluster: ClusterId,
        node: NodeId,
        wallet_groups: u32,
    ) -> Result<Self, &'static str> {
        if cluster.is_zero() {
            return Err("it names no cluster");
        }
        if !WALLET_GROUPS.contains(&wallet_groups) {
            return Err("a cluster has 1 to 4096 wallet groups");
        }
        Ok(Assignment { cluster, node, wallet_groups })
    }

    /// Every group of the cluster: system, public and wallet groups.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        (0..GroupId::FIRST_WALLET.0.saturating_add(self.wallet_groups)).map(GroupId)
    }
}

/// Draws a new random incarnation.
pub(crate) fn new_incarnation() -> Incarnation {
    let mut incarnation = [0; Incarnation::LEN];
    rand::rng().fill_bytes(&mut incarnation);
    Incarnation::from_bytes(incarnation)
}

/// Why the identity of a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("{action} {path}")]
    Io {
        action: &'static str,
        path: String,
        #[source]
        source: io::Error,
    },
    /// The identity file is damaged or missing.
    #[error("{0} is damaged or missing, and with it the id of this node")]
    Damaged(String),
    /// The directory belongs to another node, or the cluster has given the node's place away.
    #[error("{0}")]
    Refused(String),
}

/// Reads and writes the identity file of one directory.
pub(crate) struct IdentityFile {
    directory: PathBuf,
}

impl IdentityFile {
    pub(crate) fn new(directory: &Path) -> Self {
        IdentityFile { directory: directory.to_owned() }
    }

    /// Path of the log watermarks.
    pub(crate) fn watermarks(&self) -> PathBuf {
        self.directory.join(WATERMARKS)
    }

    /// Reads the identity. Creates it durably if the directory is new.
    pub(crate) fn open(&self) -> Result<Identity, IdentityError> {
        self.load()?.map_or_else(|| self.create(), Ok)
    }

    /// Reads the identity; `None` if there is none.
    pub(crate) fn load(&self) -> Result<Option<Identity>, IdentityError> {
        let path = self.directory.join(FILE);
        disk::read(&self.directory, FILE, decode).map_err(|source| match source.kind() {
            io::ErrorKind::InvalidData => IdentityError::Damaged(path.display().to_string()),
            _ => io_error("read", &path, source),
        })
    }

    /// Reads the identity, if possible. Creates nothing.
    pub(crate) fn read(&self) -> Option<Identity> {
        self.load().ok()?
    }

    /// Replaces the identity and the watermarks with new ones.
    pub(crate) fn begin(&self, identity: Identity) -> Result<(), IdentityError> {
        for path in [self.directory.join(FILE), self.watermarks()] {
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error("remove", &path, error));
                }
                _ => {}
            }
        }
        let watermarks = self.watermarks();
        DurableWatermarks::create(&watermarks)
            .map_err(|source| io_error("create", &watermarks, source))?;
        self.write(identity)
    }

    /// Writes the identity durably. If the node is in a cluster, first extends the watermark file to one slot per
    /// group, so that a shorter file is known to be truncated.
    pub(crate) fn write(&self, identity: Identity) -> Result<(), IdentityError> {
        if let Some(assignment) = identity.assignment {
            let watermarks = self.watermarks();
            DurableWatermarks::reserve(&watermarks, assignment.groups().count())
                .map_err(|source| io_error("write", &watermarks, source))?;
        }
        let path = self.directory.join(FILE);
        disk::replace(&self.directory, FILE, &encode(&identity))
            .map_err(|source| io_error("write", &path, source))
    }

    fn create(&self) -> Result<Identity, IdentityError> {
        let watermarks = self.watermarks();
        match DurableWatermarks::create(&watermarks) {
            Ok(()) => {}
            // The first start ended before it wrote the identity, so the log is still empty.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && is_new(&watermarks) => {}
            // Watermarks without an identity: this directory was in use.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                let path = self.directory.join(FILE);
                return Err(IdentityError::Damaged(path.display().to_string()));
            }
            Err(source) => return Err(io_error("create", &watermarks, source)),
        }
        let identity = Identity { incarnation: new_incarnation(), assignment: None };
        self.write(identity)?;
        Ok(identity)
    }
}

fn is_new(watermarks: &Path) -> bool {
    fs::metadata(watermarks).is_ok_and(|found| found.len() <= 64)
}

fn io_error(action: &'static str, path: &Path, source: io::Error) -> IdentityError {
    IdentityError::Io { action, path: path.display().to_string(), source }
}

/// Encodes the identity file.
pub(crate) fn encode(identity: &Identity) -> Vec<u8> {
    finish_checked(identity.write(Writer::default().bytes(MAGIC)))
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Identity, FormatError> {
    let mut reader = checked(Identity::NAME, MAGIC, bytes)?;
    let identity = Identity::read(&mut reader)?;
    reader.finish()?;
    Ok(identity)
}

impl Format for Identity {
    const NAME: &'static str = "identity";

    fn write(&self, writer: Writer) -> Writer {
        let assignment = self.assignment.unwrap_or(Assignment::NONE);
        let writer = writer.bytes(self.incarnation).bytes(assignment.cluster);
        writer.u64(assignment.node.0).u32(assignment.wallet_groups)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let incarnation = Incarnation::from_bytes(reader.fixed("incarnation")?);
        let cluster = ClusterId::from_bytes(reader.fixed("cluster")?);
        let (node, wallet_groups) = (NodeId(reader.u64("node")?), reader.u32("wallet groups")?);
        if cluster.is_zero() {
            return Ok(Identity { incarnation, assignment: None });
        }
        let is_possible = WALLET_GROUPS.contains(&wallet_groups);
        reader.require(is_possible, "number of wallet groups", "1 to 4096")?;
        let assignment = Some(Assignment { cluster, node, wallet_groups });
        Ok(Identity { incarnation, assignment })
    }
}

#[cfg(test)]
mod tests;
