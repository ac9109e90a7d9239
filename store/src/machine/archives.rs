//! Records backups, drills and the reach of journals, and trims a group's own journal once it is archived.

use super::error::Outcome;
use super::guards;
use super::nodes::cluster;
use super::view::View;
use crate::command::SystemReply;
use crate::keys::Key;
use crate::rows::{ArchiveNote, ArchivesRow, BackupRow, RestoreTimeRow};
use types::GroupId;

/// Journal entries that one command deletes.
const TRIM_MAX: u64 = 4_096;

pub(super) fn note(view: &mut View<'_>, is_scheduled: bool, note: &ArchiveNote) -> Outcome {
    cluster(view)?;
    let mut row: ArchivesRow = view.get(&Key::Archives)?.unwrap_or_default();
    let newest = row.newest().map(|(_, newest)| newest.clone());
    let archive = if is_scheduled { &mut row.scheduled } else { &mut row.manual };
    match note {
        ArchiveNote::Backup { facts, time_ms } => {
            if archive.newest.as_ref().is_none_or(|known| known.position < facts.position) {
                (archive.newest, archive.is_damaged) = (Some(facts.clone()), false);
            }
            if newest.as_ref().is_none_or(|known| known.position < facts.position) {
                row.previous = newest.map(|known| known.journal).unwrap_or_default();
                view.put(&Key::Backup(0), &BackupRow { backup: facts.backup, time_ms: *time_ms });
            }
        }
        &ArchiveNote::Drill { backup, has_passed, time_ms } => {
            if has_passed {
                archive.drilled = Some(backup);
                view.put(&Key::Backup(1), &BackupRow { backup, time_ms });
            }
            // An operator may verify a scheduled backup.
            for archive in [&mut row.manual, &mut row.scheduled] {
                if archive.newest.as_ref().is_some_and(|newest| newest.backup == backup) {
                    archive.is_damaged = !has_passed;
                }
            }
        }
        ArchiveNote::Journal(facts) => archive.journal = Some(facts.clone()),
        &ArchiveNote::Size { bytes, restore_ms } => {
            let mut time: RestoreTimeRow = view.get(&Key::RestoreTime)?.unwrap_or_default();
            match restore_ms {
                Some(ms) => time.note_drill(bytes, ms),
                None => time.backup_bytes = bytes,
            }
            view.put(&Key::RestoreTime, &time);
        }
    }
    view.put(&Key::Archives, &row);
    Ok(SystemReply::Done)
}

/// Deletes entries before this offset. The last entry stays, so that every page of the journal has one.
pub(super) fn trim_journal(view: &mut View<'_>, before: u64) -> Outcome {
    guards::check_open(view)?;
    let start: u64 = view.get(&Key::JournalStart)?.unwrap_or_default();
    let end: u64 = view.get(&Key::JournalEnd)?.unwrap_or_default();
    let wanted = before.min(end.saturating_sub(1));
    let next = wanted.min(start.saturating_add(TRIM_MAX));
    let key = if view.group() == GroupId::PUBLIC { Key::RegisterJournal } else { Key::Journal };
    (start..next).for_each(|offset| view.delete(&key(offset)));
    if next > start {
        view.put(&Key::JournalStart, &next);
    }
    Ok(if next < wanted { SystemReply::Unfinished } else { SystemReply::Done })
}
