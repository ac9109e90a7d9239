//! The row of group 0 that describes the archives: their newest backups, and how far their journals reach.
//!
//! Backups are ordered by the log position of group 0 in them. Times are only shown.

use serde::{Deserialize, Serialize};
use types::GroupId;

/// One journal offset for each group from 1 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalOffsets(pub Vec<u64>);

/// The lowest and the highest key epoch under which a backup has data. Both are 0 if it has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRange {
    pub first: u32,
    pub last: u32,
}

/// The facts about a backup that decide whether it restores the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFacts {
    /// The hash of its manifest.
    pub backup: [u8; 32],
    /// The last entry of group 0 in it.
    pub position: u64,
    pub epochs: EpochRange,
    /// Where the journal continues it.
    pub journal: JournalOffsets,
}

/// How far a journal reaches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalFacts {
    /// When its last round began, in Unix milliseconds.
    pub time_ms: u64,
    pub ends: JournalOffsets,
}

/// The archives of the schedule, or those of the operators.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveFacts {
    pub newest: Option<BackupFacts>,
    /// Whether the last drill of the newest backup has failed.
    pub is_damaged: bool,
    /// The last backup that passed a drill.
    pub drilled: Option<[u8; 32]>,
    pub journal: Option<JournalFacts>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivesRow {
    pub manual: ArchiveFacts,
    pub scheduled: ArchiveFacts,
    /// Where the journal continues the backup before the newest.
    pub previous: JournalOffsets,
}

/// A report about an archive. Repeating one changes nothing. The order of the variants is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveNote {
    Backup {
        facts: BackupFacts,
        time_ms: u64,
    },
    Drill {
        backup: [u8; 32],
        has_passed: bool,
        time_ms: u64,
    },
    Journal(JournalFacts),
    /// Of a backup that was taken, or with its time of one that a drill has restored.
    Size {
        bytes: u64,
        restore_ms: Option<u64>,
    },
}

impl JournalOffsets {
    /// The offset of a group; 0 for an unknown one.
    pub fn of(&self, group: GroupId) -> u64 {
        let index = group.0.checked_sub(GroupId::PUBLIC.0);
        index.and_then(|index| self.0.get(index as usize)).copied().unwrap_or_default()
    }

    /// The lower offset of each group. A backup that is older than a group needs all of that group's journal.
    pub fn lowest(&self, other: &JournalOffsets) -> JournalOffsets {
        JournalOffsets(self.0.iter().zip(&other.0).map(|(own, other)| *own.min(other)).collect())
    }

    /// The number of entries that `other` has beyond these offsets.
    pub fn behind(&self, other: &JournalOffsets) -> u64 {
        let groups = (GroupId::PUBLIC.0..).map(GroupId).zip(&other.0);
        groups.fold(0, |sum, (group, end)| end.saturating_sub(self.of(group)).saturating_add(sum))
    }
}

impl EpochRange {
    /// Extends the range to an epoch. 0 stands for data in clear.
    pub fn include(&mut self, epoch: u32) {
        if epoch > 0 {
            self.first = if self.first == 0 { epoch } else { self.first.min(epoch) };
            self.last = self.last.max(epoch);
        }
    }

    /// Whether some of the data is lost once this epoch and those before it are destroyed.
    pub fn needs(self, epoch: u32) -> bool {
        (1..=epoch).contains(&self.first)
    }
}

impl std::fmt::Display for EpochRange {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.first, self.last) {
            (0, _) => formatter.pad("none"),
            (first, last) if first == last => formatter.pad(&first.to_string()),
            (first, last) => formatter.pad(&format!("{first}-{last}")),
        }
    }
}

impl ArchivesRow {
    /// The archives with the newest backup, and that backup.
    pub fn newest(&self) -> Option<(&ArchiveFacts, &BackupFacts)> {
        let all = [&self.manual, &self.scheduled].into_iter();
        all.filter_map(|archive| Some((archive, archive.newest.as_ref()?)))
            .max_by_key(|(_, backup)| backup.position)
    }

    /// The journals, that of the schedule first.
    pub fn journals(&self) -> impl Iterator<Item = &JournalFacts> {
        self.scheduled.journal.iter().chain(&self.manual.journal)
    }

    /// The offset from which a group keeps its own journal: no entry goes before it is archived, and a journal that
    /// begins anew still continues the last two backups.
    pub fn kept_from(&self, group: GroupId, has_schedule: bool) -> u64 {
        let archive = if has_schedule { &self.scheduled } else { &self.manual };
        let archived = archive.journal.as_ref().map_or(0, |journal| journal.ends.of(group));
        let newest = archive.newest.as_ref().map_or(0, |backup| backup.journal.of(group));
        archived.min(newest).min(self.previous.of(group))
    }
}
