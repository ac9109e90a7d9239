//! Audit log: one leaf per push or admin request, in a Merkle tree per group.
//!
//! A leaf is 58 bytes, big-endian:
//!
//! ```text
//! "HFal" ‖ fmt 01 ‖ kind u8 ‖ group u32 ‖ number u64 ‖ time_ms u64 ‖ token 32
//! ```
//!
//! * `kind`: 1 a push, 2 an admin request;
//! * `group`, `number`: the group whose log it is, and the leaf's index in it, from 0;
//! * `time_ms`: the group's clock when the command was applied, in Unix milliseconds; it never decreases;
//! * `token`: for a push, a MAC of its head hash under a key of the wallet, so that only holders of this key
//!   can find the wallet's leaves or tell which leaves belong together; for an admin request, a hash of
//!   caller and request id.
//!
//! The tree follows RFC 6962: a leaf hashes as `SHA-256(00 ‖ leaf)`, a node as `SHA-256(01 ‖ left ‖ right)`.
//! The hash of every complete subtree is stored, so a proof costs a few reads however long the log is.
//! Applying a command writes its leaf in the same batch. A retry has no effect and adds no leaf. Of the steps
//! of a restore, only the last has one, and of the move of a slot only the steps in group 0.
//!
//! Two admin requests have no leaf, because they are not log entries: `transfer` and `unlock`. The node's own log
//! names their operator.

use serde::{Deserialize, Serialize};
use types::ids::GroupId;
use types::layout::{FormatError, Reader, Writer};

const MAGIC: &[u8; 4] = b"HFal";

/// The proposer's part of a leaf; `apply` adds the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLeaf {
    /// Lets the holder of the right key find the leaf of a command. It tells others nothing.
    pub token: [u8; 32],
}

/// The kind of command that a leaf records, with its number in the leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditKind {
    Push = 1,
    AdminRequest = 2,
}

/// A leaf as stored in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    pub kind: AuditKind,
    pub group: GroupId,
    pub number: u64,
    pub time_ms: u64,
    pub token: [u8; 32],
}

impl AuditRecord {
    /// Length in bytes.
    pub const LEN: usize = 58;

    /// Encodes the leaf: the bytes that the tree hashes.
    pub fn encode(&self) -> Vec<u8> {
        Writer::with_capacity(Self::LEN)
            .magic(MAGIC)
            .u8(self.kind as u8)
            .u32(self.group.0)
            .u64(self.number)
            .u64(self.time_ms)
            .bytes(self.token)
            .finish()
    }

    /// Fails if the bytes are not exactly one leaf, or have a newer format or kind.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("audit leaf", bytes);
        reader.magic(MAGIC)?;
        let kind = match reader.u8("kind")? {
            1 => AuditKind::Push,
            2 => AuditKind::AdminRequest,
            other => return Err(reader.unknown("kind", other.into(), 2)),
        };
        let record = AuditRecord {
            kind,
            group: GroupId(reader.u32("group")?),
            number: reader.u64("number")?,
            time_ms: reader.u64("time")?,
            token: reader.fixed("token")?,
        };
        reader.finish()?;
        Ok(record)
    }
}
