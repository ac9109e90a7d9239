//! Rows for the expiry of histories.

use serde::{Deserialize, Serialize};
use types::{GroupId, HeadHash};

use super::wallet::HeadHashRow;

/// The hashes of consecutive heads. Pack 0 begins with head 1. The row is too small for a blob file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadPackRow(pub [HeadHash; HeadPackRow::HEADS as usize]);

impl HeadPackRow {
    pub const HEADS: u64 = 32;

    /// The number of the pack with this head. No pack has the number for head 0.
    pub(crate) fn number_of(seq: u64) -> u64 {
        seq.wrapping_sub(1) / Self::HEADS
    }

    pub(crate) fn row_of(&self, seq: u64) -> HeadHashRow {
        HeadHashRow { hash: self.0[(seq.wrapping_sub(1) % Self::HEADS) as usize], content: None }
    }
}

/// How far the history of a wallet has expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredRow {
    /// The number of packs.
    pub packs: u64,
    /// The last head whose activity has expired. The activity that says so has taken its place.
    pub notice: u64,
    /// Nothing is left to expire while the wallet stays at this head.
    pub settled: u64,
}

impl ExpiredRow {
    /// The id of that activity.
    pub const NOTICE_ID: u64 = u64::MAX;
}

/// The cluster's running time, and the sizes that the audit logs had along it.
///
/// Monotonic clocks measure that time. The age of an action follows from the number of its leaf, so neither a wall
/// clock nor a flood of later leaves makes it older.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgeRow {
    pub running_ms: u64,
    /// The oldest first.
    pub marks: Vec<AgeMark>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgeMark {
    pub running_ms: u64,
    /// The number of leaves in each wallet group at that time.
    pub leaves: Vec<(GroupId, u64)>,
}

impl AgeRow {
    /// Marks in one retention time.
    pub const MARKS: u64 = 50;

    /// The newest mark that is at least so old.
    pub fn mark_before(&self, retention_ms: u64) -> Option<&AgeMark> {
        let end_ms = self.running_ms.checked_sub(retention_ms)?;
        self.marks.iter().rfind(|mark| mark.running_ms <= end_ms)
    }

    /// Moves on to the time of this mark, and keeps only the marks that the retention time needs.
    pub(crate) fn advance(&mut self, now: &AgeMark, retention_ms: u64) {
        self.running_ms = now.running_ms;
        let next_ms = |last: &AgeMark| last.running_ms.saturating_add(retention_ms / Self::MARKS);
        if self.marks.last().is_none_or(|last| next_ms(last) <= now.running_ms) {
            self.marks.push(now.clone());
        }
        let first_ms = self.mark_before(retention_ms).map_or(0, |mark| mark.running_ms);
        self.marks.retain(|mark| mark.running_ms >= first_ms);
    }
}

impl AgeMark {
    /// 0 for a group that came later.
    pub fn leaves_of(&self, group: GroupId) -> u64 {
        self.leaves.iter().find(|(known, _)| *known == group).map_or(0, |(_, leaves)| *leaves)
    }
}

/// A group's last pass through its wallets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryPassRow {
    /// The running time of the mark with which it began.
    pub mark_ms: u64,
    /// The first slot that is left; the number of slots at its end.
    pub next_slot: u16,
}
