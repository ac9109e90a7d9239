//! Tests of accepted commits, and of the reasons for refusing one. The frozen vectors of `crypto` have more refused
//! commits.

use super::*;
use crate::fixtures::{
    Edit, Wallet, device, member, phone, record, recovery, revoke, sign, wallet,
};
use crate::ids::{LinkHash, MemberId, Root, TreeHash, WalletId};
use crate::member::MemberKind;

mod healing;
mod histories;

fn code() -> MemberId {
    recovery(1).id()
}

type Change<T> = fn(&mut T);

/// Changes a commit's head and signs it again.
fn with_head(commit: &Commit, change: impl FnOnce(&mut Head)) -> Commit {
    let mut head = *commit.head.head();
    change(&mut head);
    Commit { head: sign(&head), ..commit.clone() }
}

#[test]
fn a_wallet_begins_once_and_is_continued_only_where_it_is_stored() {
    let wallet = wallet();
    let first = wallet.first_commit();
    let accepted = accept(None, &first).unwrap();
    assert_eq!(accepted.membership, wallet.chain.membership);
    assert!(accepted.entries.is_empty());
    let next = wallet.clone().commit(phone(), vec![], &[Edit::Write(1)]);
    let other = Wallet::new(&[device(7)]);
    for (stored, commit, refused) in [
        (Some(&wallet), &first, Rejection::Exists.into()),
        (None, &next, Rejection::NotFound.into()),
        (Some(&other), &next, CommitRefused::OtherWallet),
    ] {
        assert_eq!(accept(stored.map(Wallet::stored).as_ref(), commit), Err(refused));
    }
    let mut unkeyed = first;
    unkeyed.links.pop();
    let genesis = unkeyed.links[0].hash();
    let unkeyed = with_head(&unkeyed, |head| (head.links, head.link) = (1, genesis));
    assert_eq!(accept(None, &unkeyed), Err(CommitRefused::NoWalletKey));
}

#[test]
fn a_commit_on_another_head_conflicts_with_the_stored_one() {
    let older = wallet();
    let mut newer = older.clone();
    newer.commit(device(2).id(), vec![], &[Edit::Write(9)]);
    let late = older.clone().commit(phone(), vec![], &[Edit::Write(8)]);
    let (named, stored) = (older.stored().head_hash, newer.stored());
    let (found, found_seq) = (stored.head_hash, stored.head.seq);
    let conflict = Rejection::Conflict { named, found, found_seq };
    assert_eq!(accept(Some(&stored), &late), Err(conflict.into()));
}

#[test]
fn every_field_of_the_head_must_match_the_stored_state() {
    let wallet = wallet();
    let commit = wallet.clone().commit(phone(), vec![], &[Edit::Write(1)]);
    let expected = wallet.heads.len() as u64 + 1;
    let cases: [(Change<Head>, CommitRefused); 8] = [
        (|head| head.seq += 1, CommitRefused::Sequence { expected }),
        (|head| head.seq = u64::MAX, CommitRefused::Sequence { expected }),
        (|head| head.history = TreeHash::ZERO, CommitRefused::History),
        (|head| head.root = Root::ZERO, CommitRefused::Root),
        (|head| head.links += 1, CommitRefused::Links),
        (|head| head.link = LinkHash::ZERO, CommitRefused::Links),
        (|head| head.signer = device(9).id(), Rejection::MemberInactive.into()),
        (|head| head.wallet = WalletId::ZERO, CommitRefused::OtherWallet),
    ];
    for (change, refused) in cases {
        assert_eq!(accept(Some(&wallet.stored()), &with_head(&commit, change)), Err(refused));
    }
    let other_time = with_head(&commit, |head| head.time_s = 0);
    assert!(accept(Some(&wallet.stored()), &other_time).is_ok());
}

#[test]
fn a_record_has_the_next_version_under_the_current_generation() {
    let mut wallet = wallet();
    wallet.commit(phone(), vec![wallet.chain.rotate()], &[]);
    let id = wallet.entries.iter().next().unwrap().id;
    let empty = wallet.clone().commit(phone(), vec![], &[]);
    let with_record = |owner: WalletId, version, generation| {
        let envelope = record(owner, id, version, generation);
        let entry = RecordHeader::parse(&envelope).unwrap().entry();
        let commit = Commit { envelopes: vec![envelope.into()], ..empty.clone() };
        let root = wallet.entries.with([entry], []).root();
        accept(Some(&wallet.stored()), &with_head(&commit, |head| head.root = root)).map(drop)
    };
    let owner = wallet.chain.membership.wallet();
    assert_eq!(with_record(owner, 2, 2), Ok(()));
    assert_eq!(with_record(WalletId::ZERO, 2, 2), Err(CommitRefused::RecordWallet { id }));
    for version in [1, 3, u64::MAX] {
        assert_eq!(
            with_record(owner, version, 2),
            Err(CommitRefused::RecordVersion { id, stored: 1 })
        );
    }
    for generation in [1, 3, u32::MAX] {
        assert_eq!(
            with_record(owner, 2, generation),
            Err(CommitRefused::RecordGeneration { id, due: 2 })
        );
    }
    let removed = Commit { removed: vec![RecordId::ZERO], ..empty.clone() };
    let refused = Err(CommitRefused::RemovedAbsent { id: RecordId::ZERO });
    assert_eq!(accept(Some(&wallet.stored()), &removed), refused);
}

#[test]
fn no_record_changes_while_a_rotation_is_due() {
    let before = wallet();
    let mut due = before.clone();
    let alone = due.commit(phone(), vec![revoke(device(2).id())], &[]);
    assert!(accept(Some(&before.stored()), &alone).is_ok());
    let empty = due.clone().commit(phone(), vec![], &[]);
    assert!(accept(Some(&due.stored()), &empty).is_ok());
    for edits in [[Edit::Write(1)], [Edit::Write(9)], [Edit::Remove(2)]] {
        let together = before.clone().commit(phone(), vec![revoke(device(2).id())], &edits);
        let after = due.clone().commit(phone(), vec![], &edits);
        for (stored, commit) in [(&before, together), (&due, after)] {
            let refused = accept(Some(&stored.stored()), &commit);
            assert_eq!(refused, Err(Rejection::RotationDue.into()));
        }
        let rotated = due.clone().commit(phone(), vec![due.chain.rotate()], &edits);
        assert!(accept(Some(&due.stored()), &rotated).is_ok());
    }
}

#[test]
fn the_signer_is_a_member_after_the_links_and_only_a_device_changes_records() {
    let before = wallet();
    let by = |signer, author, link: LinkPayload, edits: &[Edit]| {
        let mut wallet = before.clone();
        wallet.chain.admit(author, link).unwrap();
        accept(Some(&before.stored()), &wallet.commit_from(2, signer, edits)).map(drop)
    };
    let add = before.chain.add(device(3));
    assert_eq!(by(device(3).id(), phone(), add, &[Edit::Write(1)]), Ok(()));
    let revoked = by(device(2).id(), phone(), revoke(device(2).id()), &[]);
    assert_eq!(revoked, Err(Rejection::MemberInactive.into()));
    for signer in [code(), member(MemberKind::Revoker, 1).id()] {
        assert_eq!(by(signer, signer, revoke(phone()), &[]), Ok(()));
        let change = before.clone().commit(signer, vec![], &[Edit::Write(1)]);
        assert_eq!(accept(Some(&before.stored()), &change), Err(CommitRefused::RootNotLeft));
    }
    assert_eq!(by(phone(), code(), LinkPayload::Erase, &[]), Ok(()));
    let erased = by(phone(), code(), LinkPayload::Erase, &[Edit::Remove(1)]);
    assert_eq!(erased, Err(CommitRefused::RootNotLeft));
}
