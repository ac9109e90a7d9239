//! Key epochs: their list, the lowest one for new keys, and rewraps.

use store::Reply;
use store::command::SystemCommand;
use store::rows::{Register, Retention};
use test_wallet::{Draft, Edit, device};
use types::{Ciphertext, GroupId, RegisterId};

use crate::restore::{begin, code, deltas_since, finish, restored, rows_of, send};
use crate::support::custody::*;
use crate::support::replica::Replica;

#[test]
fn only_the_next_version_of_the_epochs_is_stored_and_has_a_leaf() {
    let mut group = Replica::fresh(GroupId::PUBLIC);
    for (version, content, expected) in
        [(2, 9, "conflict"), (1, 1, ""), (1, 9, "conflict"), (3, 9, "conflict"), (2, 2, "")]
    {
        assert_eq!(code(group.admin(set_epochs(version, content))), expected);
    }

    let texts: Vec<_> = leaves(&group).into_iter().map(|leaf| leaf.text).collect();
    assert_eq!(texts, ["", "epochs 1", "epochs 2"]);
    let last = group.reader().journal(0).unwrap().registers.pop().unwrap();
    assert_eq!((last.id, last.version), (Register::EPOCHS, 2));
    assert_eq!(code(group_with_wallet().0.admin(set_epochs(1, 1))), "wrong_group");
}

#[test]
fn a_required_epoch_never_falls_and_refuses_new_keys_of_earlier_ones() {
    let (mut group, old) = group_with_wallet();
    for epoch in [3, 2] {
        assert_eq!(group.admin(SystemCommand::RequireEpoch(epoch)), DONE);
    }
    let new = Draft::in_group_from(1_000, vec![device("phone")]);

    assert_eq!(code(group.apply(&described(&new, &[], 2).0)), "stale_epoch");
    assert_eq!(code(group.admin(rewrap(old.wallet, 1, 2))), "stale_epoch");
    assert!(matches!(group.apply(&described(&new, &[], 3).0), Reply::Pushed { .. }));
    push(&mut group, &old, &[Edit::Rotate]);
}

#[test]
fn a_required_epoch_refuses_registers_of_earlier_ones_but_none_in_clear() {
    let mut group = Replica::fresh(GroupId::PUBLIC);
    group.admin(SystemCommand::RequireEpoch(2));
    for (epoch, expected) in [(0, ""), (1, "stale_epoch"), (2, "")] {
        let (id, value) = (RegisterId::from_bytes([epoch; 32]), Ciphertext::new([0, 0, 0, epoch]));
        let swap = SystemCommand::Swap(Register { id, version: 1, value }, Retention::Permanent);
        assert_eq!(code(group.admin(swap)), expected);
    }
}

#[test]
fn a_rewrap_replaces_only_the_key_that_it_has_read() {
    let (mut group, Draft { wallet, .. }) = group_with_wallet();
    let end = group.reader().journal_end().unwrap();

    for (old, new, expected) in [(7, 8, 1), (1, 2, 2), (1, 2, 2), (1, 3, 2)] {
        assert_eq!(group.admin(rewrap(wallet, old, new)), DONE);
        assert_eq!(group.reader().data_key(wallet).unwrap(), Some(wrapped(expected)));
    }
    assert_eq!(group.reader().journal_end().unwrap(), end + 1);

    group.admin(erase(wallet, "opening"));
    assert_eq!(group.admin(rewrap(wallet, 2, 3)), DONE);
    assert_eq!(group.reader().data_key(wallet).unwrap(), None);
    group.check();
}

#[test]
fn an_old_backup_gets_the_latest_key_from_the_journal_in_any_order() {
    let (mut source, draft) = group_with_wallet();
    let (wallet, rows) = (draft.wallet, rows_of(&source));
    push(&mut source, &draft, &[Edit::Add(device("tablet"))]);
    let mut deltas = deltas_since(&source, &rows);
    for old in [1, 2] {
        source.admin(rewrap(wallet, old, old + 1));
        deltas.extend(deltas_since(&source, &rows));
    }

    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let reader = restored(&rows, order.map(|at| deltas[at].clone()).into()).reader();
        assert_eq!(reader.data_key(wallet).unwrap(), Some(wrapped(3)), "{order:?}");
        let min = reader.min_membership(wallet).unwrap().unwrap();
        assert_eq!(min.data_key, wrapped(3), "{order:?}");
    }
}

#[test]
fn a_restore_replaces_the_epochs_that_the_fresh_cluster_has_made() {
    let (mut source, mut fresh) =
        (Replica::fresh(GroupId::PUBLIC), Replica::fresh(GroupId::PUBLIC));
    source.admin(set_epochs(1, 1));
    for command in [set_epochs(1, 8), set_epochs(2, 9), SystemCommand::RequireEpoch(2)] {
        fresh.admin(command);
    }
    let rows = rows_of(&source);

    for step in [begin(), send(&rows, 0), finish(&rows)] {
        assert_eq!(code(fresh.admin(step)), "");
    }

    let journal = |group: &Replica| group.reader().journal(0).unwrap().registers;
    assert_eq!((journal(&fresh), fresh.reader().min_epoch().unwrap()), (journal(&source), 0));
    fresh.check();
}
