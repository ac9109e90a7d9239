//! The record of backups and journals, the trimming of a group's journal, and the keys that a backup needs.

use proptest::collection::vec;
use proptest::prelude::*;
use store::backup::{GroupExport, KeyUse};
use store::command::SystemCommand;
use store::keys::Key;
use store::rows::{ArchiveNote, BackupFacts, EpochRange, JournalFacts, JournalOffsets};
use test_wallet::{Draft, Edit, device};
use types::{GroupId, WrappedKey};

use crate::support::custody::{DONE, erase, group_with_wallet, rewrap};
use crate::support::replica::{GROUP, Replica};

/// A backup at this position, whose journal continues there too.
pub(crate) fn backup(position: u8, time_ms: u64, is_scheduled: bool) -> SystemCommand {
    let (epochs, journal) =
        (EpochRange { first: 1, last: 2 }, JournalOffsets(vec![0, position.into()]));
    let facts = BackupFacts { backup: [position; 32], position: position.into(), epochs, journal };
    SystemCommand::NoteArchive { is_scheduled, note: ArchiveNote::Backup { facts, time_ms } }
}

pub(crate) fn drill(position: u8, has_passed: bool, is_scheduled: bool) -> SystemCommand {
    let note = ArchiveNote::Drill { backup: [position; 32], has_passed, time_ms: 300 };
    SystemCommand::NoteArchive { is_scheduled, note }
}

pub(crate) fn journal(end: u64, is_scheduled: bool) -> SystemCommand {
    let facts = JournalFacts { time_ms: 400, ends: JournalOffsets(vec![0, end]) };
    SystemCommand::NoteArchive { is_scheduled, note: ArchiveNote::Journal(facts) }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_newest_backup_is_the_last_in_the_log_whatever_the_clocks_say(
        notes in vec((1..40_u8, any::<u64>(), any::<bool>(), 0..50_u64), 1..12),
    ) {
        let mut group = Replica::fresh(GroupId::SYSTEM);
        for &(position, time_ms, is_scheduled, end) in &notes {
            group.admin(backup(position, time_ms, is_scheduled));
            group.admin(journal(end, is_scheduled));

            let archives = group.reader().archives().unwrap();
            let kept_from = archives.kept_from(GROUP, is_scheduled);
            prop_assert!(kept_from <= end, "an entry is trimmed only once it is archived");
            prop_assert!(kept_from < archives.newest().unwrap().1.position);
        }

        let newest = [notes.iter().map(|note| note.0).max().unwrap(); 32];
        prop_assert_eq!(group.reader().archives().unwrap().newest().unwrap().1.backup, newest);
        prop_assert_eq!(group.reader().backup(false).unwrap().unwrap().backup, newest);
        group.check();
    }
}

#[test]
fn a_failed_drill_marks_the_newest_backup_until_a_drill_passes_or_another_is_taken() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    for (command, is_damaged, drilled) in [
        (backup(1, 0, true), false, None),
        (drill(1, true, true), false, Some(1)),
        (backup(2, 0, true), false, Some(1)),
        (drill(1, false, false), false, Some(1)),
        (drill(2, false, false), true, Some(1)),
        (drill(2, true, false), false, Some(1)),
        (drill(2, false, true), true, Some(1)),
        (backup(3, 0, true), false, Some(1)),
    ] {
        assert_eq!(group.admin(command.clone()), DONE);
        let found = group.reader().archives().unwrap().scheduled;
        assert_eq!(
            (found.is_damaged, found.drilled),
            (is_damaged, drilled.map(|at| [at; 32])),
            "{command:?}"
        );
    }
}

#[test]
fn trimming_deletes_old_entries_of_the_journal_but_never_the_last() {
    let (mut group, draft) = group_with_wallet();
    (1..5).for_each(|epoch| drop(group.admin(rewrap(draft.wallet, epoch, epoch + 1))));
    let entries = |group: &Replica| {
        let keys = group.rows().into_keys().map(|key| Key::decode(&key).unwrap().1);
        keys.filter(|key| matches!(key, Key::Journal(_))).count()
    };
    let page = group.reader().journal(3).unwrap();

    for (before, start) in [(3, 3), (1, 3)] {
        assert_eq!(group.admin(SystemCommand::TrimJournal(before)), DONE);
        assert_eq!((group.reader().journal_start().unwrap(), entries(&group)), (start, 2));
        assert_eq!(group.reader().journal(3).unwrap(), page);
    }
    group.admin(SystemCommand::TrimJournal(u64::MAX));

    assert_eq!((group.reader().journal_start().unwrap(), entries(&group)), (4, 1));
    group.check();
}

#[test]
fn the_sample_of_keys_follows_the_journal_in_any_order() {
    let (mut group, draft) = group_with_wallet();
    let mut export = GroupExport::of(GROUP);
    for frame in group.frames() {
        export.frame(&frame).unwrap();
    }
    let epochs =
        |keys: &KeyUse| Vec::from_iter(keys.samples().map(|(_, key)| WrappedKey::epoch_of(key)));
    let deltas = [rewrap(draft.wallet, 1, 2), rewrap(draft.wallet, 2, 3), erase(draft.wallet, "")]
        .map(|command| {
            group.admin(command);
            group.reader().journal(0).unwrap().deltas.remove(0)
        });
    assert_eq!(
        (export.keys().epochs, epochs(export.keys())),
        (EpochRange { first: 1, last: 1 }, vec![1])
    );

    for (order, expected) in [(&[0, 1][..], vec![3]), (&[1, 0], vec![3]), (&[2, 1, 0], vec![])] {
        let mut keys = export.keys().clone();
        order.iter().for_each(|at| keys.add_delta(&deltas[*at]));
        assert_eq!(epochs(&keys), expected);
    }
}

#[test]
fn a_backup_keeps_the_whole_journal_of_a_group_that_was_added_later() {
    let [old, new] = [vec![3, 5], vec![4, 9, 7]].map(store::rows::JournalOffsets);

    for lowest in [old.lowest(&new), new.lowest(&old)] {
        assert_eq!([1, 2, 3].map(|group| lowest.of(GroupId(group))), [3, 5, 0]);
    }
}

#[test]
fn wallets_with_long_chains_of_links_take_several_pages_of_the_journal() {
    let mut group = Replica::fresh(GROUP);
    for number in 0..100 {
        let phone = device(&format!("phone {number}"));
        let (mut push, _) = Draft::in_group(vec![phone]).push(&phone, &[Edit::Rotate], 1);
        push.links[0].sealed = vec![7; 60_000].into();
        assert_eq!(crate::restore::code(group.push(push)), "");
    }

    let first = group.reader().journal(0).unwrap();
    let second = group.reader().journal(first.next).unwrap();

    assert_eq!(
        [first, second].map(|page| (page.deltas.len(), page.more)),
        [(50, true), (50, false)]
    );
}
