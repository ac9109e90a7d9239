//! Rows of the group itself.

use serde::{Deserialize, Serialize};
use types::ids::WalletId;

use super::Ring;
use crate::codec::{blob, count};
use crate::command::SystemReply;
use crate::digest::StateDigest;
use crate::entry::{Applied, Position};

/// The last entry and membership applied. Written with every batch; the only row that the digest leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedRow {
    pub position: Option<Position>,
    pub membership: Option<MembershipAt>,
    /// The digest of all other rows.
    pub digest: StateDigest,
}

impl From<AppliedRow> for Applied {
    fn from(row: AppliedRow) -> Self {
        let membership = row.membership.map(|at| (at.position, at.bytes));
        Applied { position: row.position, membership }
    }
}

/// A membership of the group, encoded by the `raft` crate and not decoded here, and its position in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipAt {
    pub position: Position,
    #[serde(with = "blob")]
    pub bytes: Vec<u8>,
}

/// The group's clock and counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupCountersRow {
    /// The time of the last audit leaf, in Unix milliseconds.
    pub time_ms: u64,
    /// Number of audit leaves.
    #[serde(deserialize_with = "count::any")]
    pub leaves: u64,
    /// Number of wallets.
    #[serde(deserialize_with = "count::any")]
    pub wallets: u64,
    /// The receipts that are kept; `next` is the number of admin requests ever applied.
    pub receipts: Ring,
}

/// The receipt of an admin request: the hash of the command, and the reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiptRow {
    pub content: [u8; 32],
    pub reply: SystemReply,
}

/// An audit leaf, in the format of [`crate::audit`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLeafRow {
    #[serde(with = "blob")]
    pub bytes: Vec<u8>,
}

/// The wallets that ever had a member with a locator, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocatorRow {
    pub wallets: Vec<WalletId>,
}

/// A journal entry: links that were added to a wallet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalRow {
    pub wallet: WalletId,
    /// The number of the first added link.
    pub first: u32,
    /// The wallet's number of links after it.
    pub links: u32,
}

/// Rows that arrived in ascending order: see [`crate::snapshot`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowSequence {
    #[serde(deserialize_with = "count::any")]
    pub count: u64,
    pub digest: StateDigest,
    /// The key of the last row, without prefix.
    #[serde(with = "blob")]
    pub last: Vec<u8>,
}

/// The progress of a restore from a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRow {
    /// The backup: the hash of its manifest.
    pub backup: [u8; 32],
    pub restored: RowSequence,
    /// How many wallets still have a minimum membership.
    pub min_memberships: u64,
    /// Whether the restore is complete. The group is closed until then.
    pub finished: bool,
}
