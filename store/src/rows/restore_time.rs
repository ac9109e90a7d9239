//! The row of group 0 from which nodes estimate the time of a restore.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The restore of a smaller backup is mostly waiting, so it says nothing about a much larger one.
const TELLING_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreTimeRow {
    /// Size of the last backup.
    pub backup_bytes: u64,
    /// Size of the last backup that passed a drill.
    pub drilled_bytes: u64,
    /// Time in which that drill has verified and restored it.
    pub drilled_ms: u64,
}

impl RestoreTimeRow {
    /// Takes over the rate of a drill, unless its backup is too small for an estimate.
    pub(crate) fn note_drill(&mut self, drilled_bytes: u64, drilled_ms: u64) {
        let next = Self { drilled_bytes, drilled_ms, ..*self };
        if next.estimate().is_some() {
            *self = next;
        }
    }

    /// The time for the last backup, at the rate of the last drill.
    pub fn estimate(&self) -> Option<Duration> {
        let bytes = if self.backup_bytes > 0 { self.backup_bytes } else { self.drilled_bytes };
        if self.drilled_bytes < TELLING_BYTES.min(bytes / 2) {
            return None;
        }
        let ms = (u128::from(self.drilled_ms) * u128::from(bytes))
            .checked_div(self.drilled_bytes.into())?;
        Some(Duration::from_secs(ms.div_ceil(1_000).try_into().unwrap_or(u64::MAX)))
    }
}

#[test]
fn the_estimate_follows_the_last_backup_unless_the_drill_was_too_small() {
    for (backup_mib, drilled_mib, expected_s) in [
        (0, 0, None),
        (5, 0, None),
        (0, 5, Some(10)),
        (10, 5, Some(20)),
        (500, 5, None),
        (6_400, 64, Some(1_000)),
    ] {
        let (backup_bytes, drilled_bytes) = (backup_mib << 20, drilled_mib << 20);
        let row = RestoreTimeRow { backup_bytes, drilled_bytes, drilled_ms: 10_000 };
        assert_eq!(row.estimate(), expected_s.map(Duration::from_secs));
    }
}

#[test]
fn the_drill_of_an_old_small_backup_keeps_the_estimate() {
    let mut row = RestoreTimeRow { backup_bytes: 1 << 30, ..RestoreTimeRow::default() };
    row.note_drill(1 << 30, 9_000);
    row.note_drill(1 << 20, 1_000);
    assert_eq!(row.estimate(), Some(Duration::from_secs(9)));
}
