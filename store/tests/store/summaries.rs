//! The summary in a wallet's row answers as the other rows would, and the usual pull needs no other row.

use proptest::prelude::*;
use store::engine::memory::MemoryEngine;
use store::keys::Key;
use store::read::Changes;
use store::rows::RecordVersion;
use store::{Batch, Column, Command, Durability, Engine, Reader, Reply};
use test_wallet::{Draft, Edit, device, record};
use types::{Ciphertext, GroupId, HeadHash, WalletId};

use crate::restore::{deltas_since, restored, rows_of};
use crate::support::custody::{self, erase, group_with_wallet, rewrap, wrapped};
use crate::support::history::{World, step};
use crate::support::replica::{GROUP, Replica};

pub(crate) fn summarized(command: &Command) -> Command {
    Command::SummarizedPush(Box::new(command.push().unwrap().clone()), Ciphertext::new(*b"push"))
}

fn push(group: &mut Replica, draft: &Draft, edits: &[Edit]) -> Draft {
    let (command, next) = custody::described(draft, edits, 1);
    assert!(matches!(group.apply(&summarized(&command)), Reply::Pushed { .. }));
    next
}

fn write(name: &str) -> Edit {
    Edit::Write(record(name), vec![1])
}

/// A state with the wallet's row, and no other.
fn only_the_row_of(group: &Replica) -> Reader {
    let (engine, mut batch) = (MemoryEngine::new(), Batch::new());
    for (key, value) in group.rows() {
        if matches!(Key::decode(&key).unwrap().1, Key::Wallet(_)) {
            batch.put(Column::State, &key, &value);
        }
    }
    engine.write(batch, Durability::Unlogged).unwrap();
    Reader::open(&engine, GROUP).unwrap()
}

fn assert_same_answers(summarized: &Reader, plain: &Reader, wallet: WalletId) {
    let Some(stored) = plain.stored(wallet).unwrap() else { return };
    let current = stored.row.head.head().seq;
    for seq in 0..=current + 1 {
        let answers = [summarized, plain].map(|reader| {
            let hashes =
                [seq + 1, current].map(|last| reader.head_hashes(wallet, seq, last).unwrap());
            (reader.changes_since(wallet, seq).unwrap(), hashes)
        });
        assert_eq!(answers[0], answers[1], "since head {seq} of {current}");
    }
    assert_eq!(summarized.data_key(wallet).unwrap(), plain.data_key(wallet).unwrap());
    for member in stored.membership.members() {
        assert!(member.is_active() || !summarized.is_listed_member(wallet, member.id).unwrap());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Some pushes come from a leader that does not know the new format level yet.
    #[test]
    fn a_summary_changes_no_answer(
        steps in prop::collection::vec((step(), prop::bool::weighted(0.9)), 1..60),
    ) {
        let mut world = World::new();
        let mut pairs = [GroupId(2), GroupId(3)].map(|group| [group; 2].map(Replica::in_memory));
        pairs.iter_mut().flatten().for_each(|group| drop(group.apply(&world.bootstrap())));

        for (step, is_summarized) in &steps {
            let Some((older, _)) = world.take(step) else { continue };
            let command = if *is_summarized { summarized(&older) } else { older.clone() };
            for [group, plain] in &mut pairs {
                prop_assert_eq!(group.apply(&command), plain.apply(&older));
                assert_same_answers(&group.reader(), &plain.reader(), older.push().unwrap().wallet());
            }
        }
        pairs.iter().flatten().for_each(Replica::check);
    }
}

#[test]
fn a_pull_of_the_last_four_commits_needs_only_the_row_of_the_wallet() {
    let (mut group, mut draft) = group_with_wallet();
    let (wallet, held) = (draft.wallet, draft.seq());
    let mut hashes = Vec::new();
    for edit in [write("c"), write("d"), write("c"), Edit::Remove(record("d"))] {
        draft = push(&mut group, &draft, &[edit]);
        hashes.push(draft.head.unwrap().hash());
    }

    let reader = only_the_row_of(&group);

    let changed = vec![RecordVersion { id: record("c"), version: 2 }];
    let expected = Changes::Since { changed, removed: vec![record("d")] };
    assert_eq!(reader.changes_since(wallet, held).unwrap(), expected);
    assert_eq!(reader.head_hashes(wallet, held + 1, draft.seq()).unwrap(), hashes);
    assert_eq!(reader.data_key(wallet).unwrap(), Some(wrapped(1)));
    assert!(reader.is_listed_member(wallet, device("phone").id()).unwrap());
    assert!(!reader.is_listed_member(wallet, device("stranger").id()).unwrap());
}

#[test]
fn the_row_of_a_large_wallet_stays_small() {
    let (mut group, draft) = group_with_wallet();
    let devices = Vec::from_iter((0..40).map(|number| Edit::Add(device(&number.to_string()))));
    let mut draft = push(&mut group, &draft, &devices);

    for records in [1, 100, 4, 4, 4, 4, 16] {
        let writes = Vec::from_iter((0..records).map(|number| write(&number.to_string())));
        draft = push(&mut group, &draft, &writes);

        let mut rows = group.rows().into_iter();
        let row = rows.find(|(key, _)| matches!(Key::decode(key).unwrap().1, Key::Wallet(_)));
        assert!(row.unwrap().1.len() < 1_200, "after {records} records");
    }
}

#[test]
fn a_device_with_a_head_that_a_healing_only_named_gets_all_entries() {
    let (mut group, draft) = group_with_wallet();
    let draft = push(&mut group, &draft, &[write("c")]);
    let (phone, lost) = (device("phone"), [HeadHash::from_bytes([9; 32])]);
    let (healing, healed) = draft.heal(&phone, &phone, &[], &lost, 5_000);
    group.apply(&summarized(&Command::Push(Box::new(healing))));
    let last = push(&mut group, &healed, &[write("d")]);

    let reader = group.reader();

    let changes = reader.changes_since(draft.wallet, draft.seq() + 1).unwrap();
    assert_eq!(changes, Changes::All(last.entries));
    assert_eq!(reader.head_hashes(draft.wallet, draft.seq() + 1, draft.seq() + 1).unwrap(), lost);
}

#[test]
fn no_row_keeps_a_data_key_after_its_rewrap_or_erasure() {
    let (mut group, draft) = group_with_wallet();
    let wallet = push(&mut group, &draft, &[write("c")]).wallet;
    let copies = |group: &Replica, epoch| {
        let key = wrapped(epoch);
        let has_key =
            |row: &&Vec<u8>| row.windows(key.as_bytes().len()).any(|bytes| bytes == key.as_bytes());
        group.rows().values().filter(has_key).count()
    };

    group.admin(rewrap(wallet, 1, 2));
    assert_eq!([copies(&group, 1), copies(&group, 2)], [0, 2]);

    group.admin(erase(wallet, "opening"));
    assert_eq!(copies(&group, 2), 0);
    assert!(!group.reader().is_listed_member(wallet, device("phone").id()).unwrap());
    group.check();
}

#[test]
fn a_revocation_and_a_rewrap_in_the_journal_overrule_the_summary_in_a_backup() {
    let (mut source, draft) = group_with_wallet();
    let (wallet, tablet) = (draft.wallet, device("tablet"));
    let draft = push(&mut source, &draft, &[Edit::Add(tablet)]);
    let rows = rows_of(&source);
    push(&mut source, &draft, &[Edit::Revoke(tablet.id())]);
    source.admin(rewrap(wallet, 1, 2));

    let reader = restored(&rows, deltas_since(&source, &rows)).reader();

    assert!(restored(&rows, Vec::new()).reader().is_listed_member(wallet, tablet.id()).unwrap());
    assert!(!reader.is_listed_member(wallet, tablet.id()).unwrap());
    assert_eq!(reader.data_key(wallet).unwrap(), Some(wrapped(2)));
}
