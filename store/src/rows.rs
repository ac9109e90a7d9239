//! Values of the state: one type per table of [`crate::keys::Key`].
//!
//! `codec.rs` encodes them, version byte first. New fields need a new version: see [`crate::formats`].

use std::ops::Range;

use serde::{Deserialize, Serialize};
use types::Membership;

use crate::codec::{self, DecodeError, count};

mod access;
mod archives;
mod bars;
mod expiry;
mod group;
mod register;
mod restore_time;
mod schedule;
mod slots;
mod summary;
mod switch;
mod system;
mod wallet;

#[cfg(test)]
mod tests;

pub use access::{Approval, Grant, RoleRow};
pub use archives::{
    ArchiveFacts, ArchiveNote, ArchivesRow, BackupFacts, EpochRange, JournalFacts, JournalOffsets,
};
pub use bars::{Bar, Bars, StaffId, StaffKind};
pub use expiry::{AgeMark, AgeRow, ExpiredRow, ExpiryPassRow, HeadPackRow};
pub use group::{
    AppliedRow, AuditLeafRow, GroupCountersRow, JournalRow, LocatorRow, MembershipAt, ReceiptRow,
    RestoreRow, RowSequence,
};
pub use register::{ExpiryRow, Register, Retention};
pub use restore_time::RestoreTimeRow;
pub use schedule::{Schedule, ScheduleChange, ScheduleRow, TaskRun};
pub use slots::{
    GroupPlan, GroupsRow, MovesRow, SlotMapRow, SlotMove, SlotSpan, SlotsRow, Stage, TransferRow,
};
pub(crate) use summary::RecentCommit;
pub use summary::{RecordVersion, WalletSummary};
pub use switch::Switch;
pub use system::{BackupRow, ClusterRow, EpochRow, EpochState, LevelRow, PlacementRow};
pub use wallet::{
    EntryRow, ErasureRow, HeadHashRow, LinkRow, MinMembershipRow, RemovalRow, TombstoneRow,
    WalletRow,
};

/// Encodes a wallet's members as they are stored, for a node without a replica.
pub fn encode_membership(membership: &Membership) -> Vec<u8> {
    codec::encode(membership)
}

pub fn decode_membership(bytes: &[u8]) -> Result<Membership, DecodeError> {
    codec::decode(bytes)
}

/// The range of numbers that a numbered table holds, of which only the newest are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Numbers")]
pub struct Ring {
    /// The oldest number that is kept.
    pub first: u64,
    /// The next number, which is also how many were ever assigned.
    pub next: u64,
}

/// A decoded ring whose order is not checked yet.
#[derive(Deserialize)]
struct Numbers {
    first: u64,
    #[serde(deserialize_with = "count::any")]
    next: u64,
}

impl TryFrom<Numbers> for Ring {
    type Error = &'static str;

    fn try_from(Numbers { first, next }: Numbers) -> Result<Self, Self::Error> {
        if first <= next {
            Ok(Ring { first, next })
        } else {
            Err("a ring that ends before it begins")
        }
    }
}

impl Ring {
    pub(crate) fn is_empty(&self) -> bool {
        self.first == self.next
    }

    /// Assigns the next number.
    pub(crate) fn push(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// Drops the oldest numbers above `limit` and returns them: at most two per call, so that no single entry
    /// pays for a lowered limit.
    pub(crate) fn trim(&mut self, limit: u64) -> Range<u64> {
        let dropped = (self.next - self.first).saturating_sub(limit).min(2);
        self.first += dropped;
        self.first - dropped..self.first
    }
}
