//! Tests of pulls, named after the attack by the server.

use super::*;
use crate::fixtures::{
    Edit, Wallet, device, member, phone, reader, record, record_id, recovery, revoke, sign, wallet,
};
use crate::ids::{MemberId, WalletId};
use crate::member::MemberKind;

fn revoker() -> MemberId {
    member(MemberKind::Revoker, 1).id()
}

/// A held wallet, and the same wallet two commits later.
fn later() -> (Wallet, Wallet) {
    let held = wallet();
    let mut now = held.clone();
    now.commit(phone(), vec![], &[Edit::Write(1), Edit::Remove(2)]);
    now.commit(phone(), vec![now.chain.rotate()], &[Edit::Write(4)]);
    (held, now)
}

/// The reason why a pull from `held` to `now` is refused after this change of it.
fn refusal(held: &Wallet, now: &Wallet, change: impl FnOnce(&mut Pulled)) -> FollowRefused {
    let mut pulled = now.pull(Some(held));
    change(&mut pulled);
    follow(Some(&held.stored()), &pulled).unwrap_err()
}

fn change_head(pulled: &mut Pulled, change: impl FnOnce(&mut Head)) {
    let mut head = *pulled.head.head();
    change(&mut head);
    pulled.head = sign(&head);
}

/// Replaces all entries, with a head that matches them.
fn replace_entries(pulled: &mut Pulled, entries: Entries) {
    change_head(pulled, |head| head.root = entries.root());
    pulled.entries = PulledEntries::All(entries);
}

#[test]
fn a_pull_may_repeat_entries_and_name_removed_ids_that_the_client_never_had() {
    let (held, now) = later();
    let same = follow(Some(&held.stored()), &held.pull(Some(&held))).unwrap();
    assert_eq!((&same.entries, &same.history), (&held.entries, &held.history));
    assert_eq!(same.new_bodies().count(), 0);
    let removed = vec![record_id(2), record_id(77)];
    let mut pulled = now.pull(Some(&held));
    for entries in [
        PulledEntries::Changes { changed: now.entries.clone(), removed },
        PulledEntries::All(now.entries.clone()),
    ] {
        pulled.entries = entries;
        let followed = follow(Some(&held.stored()), &pulled).unwrap();
        assert_eq!(followed.entries, now.entries);
        let new: Vec<_> = followed.new_bodies().map(|entry| entry.id).collect();
        assert!(new.len() == 2 && new.contains(&record_id(1)) && new.contains(&record_id(4)));
    }
}

#[test]
fn g5_rollback_and_fork_are_refused() {
    let (held, now) = later();
    let back = follow(Some(&now.stored()), &held.pull(Some(&held)));
    assert_eq!(back, Err(FollowRefused::Rollback { found: 2, held: 4 }));
    let mut other = held.clone();
    other.commit(device(2).id(), vec![], &[Edit::Write(8)]);
    let mut mine = held.clone();
    mine.commit(phone(), vec![], &[Edit::Write(9)]);
    let beside = follow(Some(&mine.stored()), &other.pull(Some(&held)));
    assert_eq!(beside, Err(FollowRefused::Fork), "another head with the same number");
    for _ in 0..4 {
        other.commit(phone(), vec![], &[Edit::Write(8)]);
    }
    let mut longer = other.pull(Some(&held));
    assert_eq!(follow(Some(&now.stored()), &longer), Err(FollowRefused::Fork));
    longer.between.drain(..2); // As if it continued.
    assert_eq!(follow(Some(&now.stored()), &longer), Err(FollowRefused::Fork));
    for change in [
        (|pulled| pulled.between.clear()) as fn(&mut Pulled),
        |pulled| pulled.between.push(HeadHash::ZERO),
        |pulled| pulled.between[0] = HeadHash::ZERO,
        |pulled| change_head(pulled, |head| head.history = crate::tree::empty_hash()),
    ] {
        assert_eq!(refusal(&held, &now, change), FollowRefused::Fork);
    }
}

#[test]
fn g5_forged_membership_is_refused() {
    let (held, now) = later();
    assert_eq!(refusal(&held, &now, |pulled| pulled.links.clear()), FollowRefused::Links);
    let twice = refusal(&held, &now, |pulled| pulled.links.push(pulled.links[0].clone()));
    assert_eq!(twice, FollowRefused::Link { n: 3, why: LinkRefused::OutOfPlace { expected: 3 } });
    let stranger =
        refusal(&held, &now, |pulled| change_head(pulled, |head| head.signer = device(9).id()));
    assert_eq!(stranger, FollowRefused::SignerInactive { seq: 4 });
    let other = Wallet::new(&[device(5)]);
    assert_eq!(follow(Some(&held.stored()), &other.pull(None)), Err(FollowRefused::OtherWallet));
    let foreign = Pulled { links: other.chain.links.clone(), ..now.pull(None) };
    assert_eq!(follow(None, &foreign), Err(FollowRefused::OtherWallet));
    let mut unkeyed = other.pull(None);
    unkeyed.links.pop();
    let genesis = unkeyed.links[0].hash();
    change_head(&mut unkeyed, |head| (head.links, head.link) = (1, genesis));
    assert_eq!(follow(None, &unkeyed), Err(FollowRefused::NoWalletKey));
}

#[test]
fn g5_altered_swapped_and_rolled_back_records_are_refused() {
    let (held, now) = later();
    let entry = *held.entries.get(&record_id(3)).unwrap();
    let swapped = Entry { body_hash: crate::ids::BodyHash::ZERO, ..entry };
    let swapped = now.entries.with([swapped], []);
    let refused = refusal(&held, &now, |pulled| replace_entries(pulled, swapped));
    assert_eq!(refused, FollowRefused::RecordSwapped { id: record_id(3) });
    let mut newest = now.clone();
    newest.commit(phone(), vec![], &[Edit::Write(1)]);
    let holder = newest.clone();
    newest.commit(phone(), vec![], &[Edit::Write(1)]);
    let old = newest.entries.with([*now.entries.get(&record_id(1)).unwrap()], []);
    let refused = refusal(&holder, &newest, |pulled| replace_entries(pulled, old));
    assert_eq!(refused, FollowRefused::RecordRollback { id: record_id(1) });
    let left_out = refusal(&held, &now, |pulled| {
        pulled.entries = PulledEntries::Changes { changed: Entries::EMPTY, removed: vec![] };
    });
    assert_eq!(left_out, FollowRefused::Root);
}

#[test]
fn between_adjacent_heads_the_rules_of_the_server_hold() {
    let held = wallet();
    let mut now = held.clone();
    now.commit(phone(), vec![], &[Edit::Write(1)]);
    let skipped = Entry { version: 9, ..*now.entries.get(&record_id(1)).unwrap() };
    let skipped = now.entries.with([skipped], []);
    let refused = refusal(&held, &now, |pulled| replace_entries(pulled, skipped));
    assert_eq!(refused, FollowRefused::RecordVersion { id: record_id(1) });
    let mut due = held.clone();
    due.commit(phone(), vec![revoke(device(2).id())], &[Edit::Write(1)]);
    assert_eq!(refusal(&held, &due, |_| {}), FollowRefused::RotationDue);
    let mut erased = held.clone();
    erased.chain.admit(recovery(1).id(), LinkPayload::Erase).unwrap();
    erased.commit_from(held.chain.membership.links(), phone(), &[Edit::Write(1)]);
    assert_eq!(refusal(&held, &erased, |_| {}), FollowRefused::RootNotLeft);
}

#[test]
fn a_body_matches_its_entry() {
    let (held, now) = later();
    let followed = follow(Some(&held.stored()), &now.pull(Some(&held))).unwrap();
    let [id, gone, new] = [1, 2, 4].map(record_id);
    assert!(followed.check_body(&id, &now.bodies[&id]).is_ok());
    let mut altered = now.bodies[&id].clone();
    *altered.last_mut().unwrap() ^= 1;
    let reencrypted = record(now.chain.membership.wallet(), id, 2, 2);
    for (id, body) in [
        (id, &now.bodies[&new]),
        (id, &held.bodies[&id]),
        (id, &reencrypted),
        (id, &altered),
        (gone, &held.bodies[&gone]),
    ] {
        assert_eq!(followed.check_body(&id, body), Err(FollowRefused::Body { id }));
    }
    assert!(matches!(followed.check_body(&id, &[]), Err(FollowRefused::BodyFormat { .. })));
}

#[test]
fn a_change_between_adjacent_heads_is_encrypted_under_the_current_generation() {
    let id = record_id(1);
    let mut held = wallet();
    held.commit(phone(), vec![held.chain.rotate()], &[]);
    let mut now = held.clone();
    now.commit(phone(), vec![], &[Edit::Write(1)]);
    let encrypted_under = |now: &Wallet, generation| {
        let body = record(now.chain.membership.wallet(), id, now.entries.version(&id), generation);
        let entry = RecordHeader::parse(&body).unwrap().entry();
        let mut pulled = now.pull(Some(&held));
        replace_entries(&mut pulled, now.entries.with([entry], []));
        follow(Some(&held.stored()), &pulled).unwrap().check_body(&id, &body).map(drop)
    };
    let stale = Err(FollowRefused::BodyGeneration { id });
    let adjacent = [1, 2, 3].map(|generation| encrypted_under(&now, generation));
    assert_eq!(adjacent, [stale.clone(), Ok(()), stale.clone()]);
    now.commit(phone(), vec![], &[]);
    let distant = [1, 2, 3].map(|generation| encrypted_under(&now, generation));
    assert_eq!(distant, [Ok(()), Ok(()), stale]);
}

#[test]
fn heads_not_signed_by_a_device_leave_the_records_back_to_one_that_is() {
    let held = wallet();
    let mut now = held.clone();
    now.commit(phone(), vec![], &[Edit::Write(1)]);
    now.commit(revoker(), vec![revoke(device(2).id())], &[]);
    now.commit(revoker(), vec![], &[]);
    for holder in [Some(&held), None] {
        let (stored, pulled) = (holder.map(Wallet::stored), now.pull(holder));
        assert!(follow(stored.as_ref(), &pulled).is_ok());
        for missing in 0..2 {
            let short = Pulled { trail: pulled.trail[..missing].to_vec(), ..pulled.clone() };
            assert_eq!(follow(stored.as_ref(), &short), Err(FollowRefused::TrailMissing));
        }
        let mut swapped = pulled.clone();
        swapped.trail.swap(0, 1);
        assert_eq!(follow(stored.as_ref(), &swapped), Err(FollowRefused::TrailMissing));
    }
    // No trail is needed back to the held head.
    let mut next = now.clone();
    next.commit(revoker(), vec![], &[]);
    let alone = Pulled { trail: vec![], ..next.pull(Some(&now)) };
    assert!(follow(Some(&now.stored()), &alone).is_ok());
}

#[test]
fn g5_a_member_that_is_no_device_changes_no_record() {
    let held = wallet();
    let mut now = held.clone();
    for edits in [&[Edit::Write(1)][..], &[]] {
        now.commit(revoker(), vec![], edits);
        assert_eq!(refusal(&held, &now, |_| {}), FollowRefused::RootNotLeft);
        assert_eq!(follow(None, &now.pull(None)), Err(FollowRefused::RootNotLeft));
    }
    for change in [
        (|head| head.links = 9) as fn(&mut Head),
        |head| head.links = 0,
        |head| head.link = LinkHash::ZERO,
        |head| head.wallet = WalletId::ZERO,
    ] {
        let mut now = held.clone();
        let mut middle = now.head(phone());
        change(&mut middle);
        now.push(middle);
        now.commit(revoker(), vec![], &[]);
        assert_eq!(refusal(&held, &now, |_| {}), FollowRefused::Links);
    }
}

#[test]
fn a_head_of_a_reader_is_refused_by_nodes_and_devices_also_behind_that_of_a_code() {
    let mut held = wallet();
    held.commit(phone(), vec![held.chain.add(reader())], &[]);
    let forged = FollowRefused::SignerInactive { seq: held.stored().head.seq + 1 };

    for edits in [&[Edit::Write(1)][..], &[]] {
        let mut now = held.clone();
        let commit = now.commit(reader().id(), vec![], edits);

        let accepted = crate::accept(Some(&held.stored()), &commit);
        assert_eq!(accepted, Err(crate::Rejection::MemberInactive.into()));
        assert_eq!(refusal(&held, &now, |_| {}), forged);
        assert_eq!(follow(None, &now.pull(None)), Err(forged.clone()));
        let readers_head = now.pull(None).head;
        now.commit(revoker(), vec![], &[]);
        assert_eq!(refusal(&held, &now, |pulled| pulled.trail = vec![readers_head]), forged);
    }
}
