//! Activities and erasure of wallets, also in restores, snapshots and moves of slots.

use proptest::collection::vec;
use proptest::prelude::*;
use store::Reply;
use store::command::{SystemCommand, WalletStep};
use store::engine::memory::Crash;
use store::rows::ErasureRow;
use test_wallet::{Draft, Edit, device, record};
use types::{GroupId, Rejection, Slot, WalletId};

use crate::restore::{begin, code, deltas_since, finish, restored, rows_of, send, send_deltas};
use crate::slots::{Leader, wallet_rows};
use crate::support::custody::*;
use crate::support::replica::{GROUP, Replica};

const ERASED: Reply = Reply::Rejected(Rejection::Erased);

/// The table of each row of a wallet.
fn tables(group: &Replica, wallet: WalletId) -> Vec<u8> {
    let rows = wallet_rows(std::slice::from_ref(group)).into_keys();
    rows.filter(|key| key[3..35] == *wallet.as_bytes()).map(|key| key[2]).collect()
}

/// Wallet, membership, last head hash and erasure.
const KEPT: [u8; 4] = [1, 2, 7, 13];

#[test]
fn a_push_and_a_note_each_leave_one_activity_and_one_leaf_however_often_they_are_retried() {
    let (mut group, draft) = group_with_wallet();
    let (wallet, before) = (draft.wallet, leaves(&group).len());
    let (command, _) = described(&draft, &[Edit::Rotate], 1);

    for _ in 0..2 {
        assert!(matches!(group.apply(&command), Reply::Pushed { seq: 3, .. }));
        assert_eq!(group.admin(note(wallet, 2, 77)), DONE);
    }

    assert_eq!(leaves(&group).len(), before + 2);
    let heads = |count| group.reader().activities(wallet, 2, count).unwrap().into_iter();
    assert_eq!(heads(9).map(|(seq, _)| seq).collect::<Vec<_>>(), [2, 2, 3]);
    assert_eq!(heads(1).count(), 2, "a page ends between heads");
    group.check();
}

#[test]
fn a_note_needs_an_id_and_a_wallet_of_this_group() {
    let (mut group, draft) = group_with_wallet();
    let unknown = Draft::in_group_from(1_000, vec![device("phone")]).wallet;
    let mut other = Replica::fresh(GroupId(3));

    assert_eq!(code(group.admin(note(draft.wallet, 2, 0))), "malformed");
    assert_eq!(group.admin(note(unknown, 1, 1)), Reply::Rejected(Rejection::NotFound));
    assert_eq!(other.admin(note(draft.wallet, 2, 1)), Reply::Rejected(Rejection::WrongGroup));
}

#[test]
fn an_erasure_deletes_the_rows_of_one_wallet_and_keeps_its_proof() {
    let (mut group, draft) = group_with_wallet();
    let other = push(&mut group, &Draft::in_group_from(1_000, vec![device("phone")]), &[]).wallet;
    let (wallet, leaf, untouched) =
        (draft.wallet, leaves(&group).len() as u64, tables(&group, other));
    group.admin(SystemCommand::RequireEpoch(4));

    for opening in ["first", "second"] {
        assert_eq!(group.admin(erase(wallet, opening)), DONE);
    }

    let row = ErasureRow { group: GROUP, leaf, opening: "first".into(), epoch: 4, is_purged: true };
    assert_eq!(group.reader().erasure(wallet).unwrap(), Some(row));
    assert_eq!((tables(&group, wallet), tables(&group, other)), (KEPT.into(), untouched));
    assert_eq!(leaves(&group).len() as u64, leaf + 1);
    assert_eq!(group.apply(&described(&draft, &[Edit::Rotate], 4).0), ERASED);
    assert_eq!(group.apply(&described(&Draft::in_group(vec![device("phone")]), &[], 4).0), ERASED);
    assert_eq!(group.admin(note(wallet, 2, 1)), ERASED);
    group.check();
}

#[test]
fn a_forgotten_wallet_stays_refused_after_a_move_and_after_restores() {
    let (mut group, draft) = group_with_wallet();
    let (wallet, older) = (draft.wallet, rows_of(&group));
    let forget = || SystemCommand::Wallet(wallet, WalletStep::Forget);
    let due = |group: &Replica| group.reader().wallet_keys(wallet).unwrap().to_forget.len();
    assert_eq!(code(group.admin(forget())), "malformed");
    group.admin(erase(wallet, "opening"));
    assert_eq!(due(&group), 0);
    group.admin(SystemCommand::RequireEpoch(2));
    assert_eq!(due(&group), 1);

    assert_eq!([forget(), forget()].map(|step| group.admin(step)), [DONE, DONE]);

    let from_backup = restored(&rows_of(&group), Vec::new());
    let mut from_journal = restored(&older, deltas_since(&group, &older));
    from_journal.admin(erase(wallet, "complete"));
    from_journal.admin(SystemCommand::RequireEpoch(2));
    assert_eq!((due(&from_journal), from_journal.admin(forget())), (1, DONE));
    let mut groups = [group, Replica::fresh(GroupId(3))];
    let mut leader = Leader::new(&groups, 1, Slot::of(&wallet), 0);
    while leader.step_with(&mut groups, Replica::admin) {}
    let [_, moved] = groups;
    for mut group in [from_backup, from_journal, moved] {
        assert_eq!((tables(&group, wallet), due(&group)), (vec![2, 7, 13], 0));
        assert_eq!(group.reader().counters().unwrap().wallets, 0);
        for draft in [&draft, &Draft::in_group(vec![device("phone")])] {
            assert_eq!(group.apply(&described(draft, &[], 2).0), ERASED);
        }
        group.check();
    }
}

#[test]
fn a_large_wallet_loses_its_key_at_once_and_its_rows_in_bounded_steps() {
    let (mut group, wallet) =
        (Replica::with_records(20), Draft::in_group(vec![device("phone")]).wallet);
    let waiting = |group: &Replica| group.reader().slot_keys(Slot::of(&wallet)).unwrap();

    assert_eq!(group.admin(erase(wallet, "opening")), UNFINISHED);
    assert_eq!((waiting(&group).keys, waiting(&group).erasures), (vec![], vec![wallet]));
    assert!((0..20).any(|_| group.admin(erase(wallet, "opening")) == DONE));

    assert_eq!((tables(&group, wallet), waiting(&group).erasures), (KEPT.into(), vec![]));
    let digest = group.digest();
    group.restart(Crash::Power);
    assert_eq!(group.digest(), digest, "all steps in one batch");
    group.check();
}

#[test]
fn an_erasure_in_the_journal_reaches_an_older_backup() {
    let (mut source, old) = group_with_wallet();
    let (rows, unpushed) = (rows_of(&source), Draft::in_group_from(1_000, vec![device("phone")]));
    push(&mut source, &unpushed, &[]);
    for draft in [&old, &unpushed] {
        source.admin(erase(draft.wallet, "opening"));
    }

    let mut group = restored(&rows, deltas_since(&source, &rows));

    for draft in [&old, &unpushed] {
        let found = group.reader().slot_keys(Slot::of(&draft.wallet)).unwrap();
        assert_eq!((found.keys, found.erasures), (vec![], vec![draft.wallet]));
        assert_eq!(group.apply(&described(draft, &[], 1).0), ERASED);
        assert_eq!(group.admin(erase(draft.wallet, "complete")), DONE);
    }
    assert_eq!(tables(&group, old.wallet), KEPT);
    // The journal of the restored group passes both on.
    let again = restored(&rows, deltas_since(&group, &rows)).reader();
    assert!(
        [old, unpushed].iter().all(|of| again.membership(of.wallet).unwrap().unwrap().erased())
    );
    group.check();
}

/// A restore that is resumed sends the journal again, and a moved wallet is in the journals of two groups.
#[test]
fn a_delta_that_is_older_than_an_erasure_changes_nothing() {
    let (mut source, draft) = group_with_wallet();
    let rows = rows_of(&source);
    push(&mut source, &draft, &[Edit::Add(device("tablet"))]);
    let mut deltas = deltas_since(&source, &rows);
    source.admin(erase(draft.wallet, "opening"));
    deltas.extend(deltas_since(&source, &rows));
    let mut group = Replica::fresh(GROUP);
    for step in [begin(), send(&rows, 0), send_deltas(deltas.clone())] {
        assert_eq!(code(group.admin(step)), "");
    }
    let digest = group.digest();

    assert_eq!(code(group.admin(send_deltas(deltas))), "");

    assert_eq!(group.digest(), digest);
    assert_eq!(code(group.admin(finish(&rows))), "");
}

#[test]
fn backups_and_snapshots_have_activities_erasures_and_the_required_epoch() {
    let (mut source, draft) = group_with_wallet();
    let erased = push(&mut source, &Draft::in_group_from(1_000, vec![device("phone")]), &[]).wallet;
    source.admin(note(draft.wallet, 1, 7));
    source.admin(erase(erased, "opening"));
    source.admin(SystemCommand::RequireEpoch(2));

    let mut installed = Replica::in_memory(GROUP);
    installed.install(&source);
    let restored = restored(&rows_of(&source), source.reader().journal(0).unwrap().deltas);

    for group in [installed, restored] {
        assert_eq!(group.reader().min_epoch().unwrap(), 2);
        group.check();
        assert!(wallet_rows(&[group]) == wallet_rows(std::slice::from_ref(&source)));
    }
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Step,
    Push,
    Note(u64),
    Rewrap,
    Erase,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        10 => Just(Event::Step),
        3 => Just(Event::Push),
        4 => (1..4_u64).prop_map(Event::Note),
        3 => Just(Event::Rewrap),
        1 => Just(Event::Erase),
    ]
}

proptest! {
    #[test]
    fn notes_rewraps_and_erasures_during_a_move_reach_the_target(events in vec(event(), 0..30)) {
        move_during(&events);
    }
}

/// Compares a group that keeps the wallet with two between which it moves.
fn move_during(events: &[Event]) {
    let ((mut unmoved, mut draft), mut epoch) = (group_with_wallet(), 1);
    let mut groups = [group_with_wallet().0, Replica::fresh(GroupId(3))];
    let wallet = draft.wallet;
    let mut leader = Leader::new(&groups, 1, Slot::of(&wallet), 0);
    for (id, event) in (1..).zip(events) {
        let command = match event {
            Event::Step => {
                leader.step_with(&mut groups, Replica::admin);
                continue;
            }
            Event::Push => {
                let (command, next) = described(&draft, &[Edit::Write(record("a"), vec![2])], 1);
                if groups.iter_mut().any(|to| matches!(to.apply(&command), Reply::Pushed { .. })) {
                    assert!(matches!(unmoved.apply(&command), Reply::Pushed { .. }));
                    draft = next;
                }
                continue;
            }
            Event::Note(seq) => note(wallet, *seq, id),
            Event::Rewrap => rewrap(wallet, epoch, epoch + 1),
            Event::Erase => erase(wallet, "opening"),
        };
        // Each command that takes effect adds a leaf or an entry of the journal.
        let progress =
            |group: &Replica| (leaves(group).len(), group.reader().journal_end().unwrap());
        for group in &mut groups {
            let before = progress(group);
            group.admin(command.clone());
            if progress(group) != before {
                unmoved.admin(command.clone());
                epoch += u32::from(matches!(event, Event::Rewrap));
            }
        }
    }
    while leader.step_with(&mut groups, Replica::admin) {}

    if unmoved.reader().erasure(wallet).unwrap().is_some() {
        assert_eq!(groups[1].reader().data_key(wallet).unwrap(), None);
        assert_eq!(groups[1].admin(erase(wallet, "again")), DONE);
        assert_eq!(groups[1].reader().erasure(wallet).unwrap().unwrap().opening, "opening");
    }
    let rows = |groups: &[Replica]| {
        let mut rows = wallet_rows(groups);
        // An erasure names the log that has its leaf, and only a move counts changes.
        rows.retain(|key, _| !matches!(key[2], 13 | 14));
        rows
    };
    assert!(rows(&groups[..1]).is_empty() && rows(&groups[1..]) == rows(&[unmoved]));
    groups.iter().for_each(Replica::check);
}
