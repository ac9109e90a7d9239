//! Restores a backup into a fresh group: completely, with the group closed meanwhile, and with revocations
//! kept.

use store::command::{Push, SystemCommand, SystemReply};
use store::digest::PairHash;
use store::engine::memory::Crash;
use store::keys::{Key, bare};
use store::{MembershipDelta, Policy, Reply, StateDigest};
use test_wallet::{Draft, Edit, device, locator, member, record};
use types::ids::{GroupId, Slot};
use types::member::{Member, MemberKind};
use types::rejection::Rejection;

use crate::support::admin;
use crate::support::replica::{GROUP, Replica};

const BACKUP: [u8; 32] = [7; 32];
pub(crate) type Rows = Vec<(Vec<u8>, Vec<u8>)>;
type Change = fn(&mut Rows);

/// The rows that a backup has of a group.
pub(crate) fn rows_of(replica: &Replica) -> Rows {
    let rows = replica.rows().into_iter();
    let rows = rows.filter(|(key, _)| Key::decode(key).unwrap().1.is_restored());
    rows.map(|(key, value)| (bare(&key).to_vec(), value)).collect()
}

pub(crate) fn begin() -> SystemCommand {
    SystemCommand::BeginRestore { backup: BACKUP }
}

pub(crate) fn send(rows: &[(Vec<u8>, Vec<u8>)], first: usize) -> SystemCommand {
    let mut bytes = Vec::new();
    for (key, value) in rows {
        store::snapshot::format::push_row(&mut bytes, (key.as_slice(), value.as_slice()));
    }
    SystemCommand::RestoreRows { backup: BACKUP, first: first as u64, rows: bytes }
}

pub(crate) fn send_deltas(deltas: Vec<MembershipDelta>) -> SystemCommand {
    SystemCommand::RestoreDeltas { backup: BACKUP, deltas }
}

pub(crate) fn finish(rows: &Rows) -> SystemCommand {
    let mut digest = StateDigest::default();
    rows.iter().for_each(|(key, value)| digest.add(PairHash::of(key, value)));
    SystemCommand::FinishRestore { backup: BACKUP, rows: rows.len() as u64, digest }
}

/// The code of a rejection; empty for any other reply.
pub(crate) fn code(reply: Reply) -> String {
    match reply {
        Reply::Rejected(rejection) => rejection.code().to_owned(),
        _ => String::new(),
    }
}

fn push(replica: &mut Replica, draft: &Draft, by: &Member, edits: &[Edit]) -> (Push, Draft) {
    let (push, next) = draft.push(by, edits, 5_000 + draft.seq());
    let reply = replica.push(push.clone());
    assert!(matches!(reply, Reply::Pushed { .. }), "{reply:?}");
    (push, next)
}

fn write(name: &str) -> [Edit; 1] {
    [Edit::Write(record(name), vec![3])]
}

/// A group with one wallet of a phone, a tablet and a recovery code, its state, and the rows of its backup.
fn backup() -> (Replica, Draft, Rows) {
    let (mut replica, phone) = (Replica::fresh(GROUP), device("phone"));
    let draft = Draft::in_group(vec![phone, member(MemberKind::RecoveryCode, "code")]);
    let edits = [Edit::Write(record("a"), vec![1; 70_000]), Edit::Add(device("tablet"))];
    let (_, draft) = push(&mut replica, &draft, &phone, &edits);
    let (_, draft) = push(&mut replica, &draft, &phone, &write("b"));
    let rows = rows_of(&replica);
    (replica, draft, rows)
}

/// Membership deltas of a group's journal that are newer than its backup.
pub(crate) fn deltas_since(replica: &Replica, rows: &Rows) -> Vec<MembershipDelta> {
    let entries = rows.iter().filter(|(key, _)| key[..3] == [0xff, 0xff, 41]).count();
    let page = replica.reader().journal(entries as u64).unwrap();
    assert!(!page.more);
    let again = |delta: &MembershipDelta| MembershipDelta::decode(&delta.encode()).unwrap();
    page.deltas.iter().map(again).collect()
}

pub(crate) fn restored(rows: &Rows, deltas: Vec<MembershipDelta>) -> Replica {
    let mut replica = Replica::fresh(GROUP);
    for step in [begin(), send(rows, 0), send_deltas(deltas), finish(rows)] {
        let reply = replica.admin(step);
        assert!(matches!(reply, Reply::System(SystemReply::Restored { .. })), "{reply:?}");
    }
    replica.check();
    replica
}

#[test]
fn a_restored_group_is_complete_and_takes_pushes() {
    let (mut source, draft, rows) = backup();
    let mut replica = restored(&rows, Vec::new());
    let (then, now) = (source.reader(), replica.reader());
    let wallet = draft.wallet;
    assert_eq!(then.stored(wallet).unwrap(), now.stored(wallet).unwrap());
    assert_eq!(then.links(wallet, 0).unwrap(), now.links(wallet, 0).unwrap());
    assert_eq!(now.locator(locator("code")).unwrap(), [wallet]);
    assert_eq!(now.body(wallet, record("a")).unwrap(), then.body(wallet, record("a")).unwrap());
    let (before, after) = (then.counters().unwrap(), now.counters().unwrap());
    assert_eq!((after.wallets, after.leaves), (1, before.leaves + 1), "the last step is recorded");
    for leaf in 0..before.leaves {
        assert_eq!(then.audit_leaf(leaf).unwrap(), now.audit_leaf(leaf).unwrap());
    }
    push(&mut replica, &draft, &device("phone"), &write("c"));
    push(&mut source, &draft, &device("phone"), &write("c"));
    replica.restart(Crash::Process);
    replica.check();
}

#[test]
fn rows_come_in_steps_that_may_be_repeated_and_split_anywhere() {
    let (_, _, rows) = backup();
    let mut replica = Replica::fresh(GROUP);
    replica.admin(begin());
    let reply = |rows, finished| Reply::System(SystemReply::Restored { rows, finished });
    for last in 0..rows.len() {
        // Each step restores one more row than the last, and may repeat rows from before.
        for first in [last, last.saturating_sub(2)] {
            let found = replica.admin(send(&rows[first..=last], first));
            assert_eq!(found, reply(last as u64 + 1, false));
        }
    }
    let all = rows.len() as u64;
    assert_eq!(replica.admin(begin()), reply(all, false));
    assert_eq!(replica.admin(finish(&rows)), reply(all, true));
    assert_eq!(replica.admin(finish(&rows)), reply(all, true));
    let kept = |replica: &Replica| {
        let mut rows = rows_of(replica);
        // Only counters, audit log and receipts differ, in the times of the requests.
        rows.retain(|(key, _)| !matches!(key[..3], [0xff, 0xff, 33 | 37 | 38 | 39 | 40]));
        rows
    };
    assert_eq!(kept(&replica), kept(&restored(&rows, Vec::new())));
}

#[test]
fn a_restored_row_that_replaces_another_keeps_the_digest_right() {
    let (source, _, rows) = backup();
    let mut replica = Replica::fresh(GROUP);
    replica.admin(begin());
    // These write the rows of the journal and of locators, which the backup has too.
    assert_eq!(code(replica.admin(send_deltas(deltas_since(&source, &Rows::new())))), "");

    assert_eq!(code(replica.admin(send(&rows, 0))), "");

    replica.check();
}

#[test]
fn a_group_is_closed_until_its_restore_is_finished() {
    let (_, draft, rows) = backup();
    let mut replica = Replica::fresh(GROUP);
    assert_eq!(code(replica.admin(send(&rows, 0))), "not_restoring");
    replica.admin(begin());
    assert!(replica.reader().restoring().unwrap());
    replica.admin(send(&rows, 0));
    let (late, _) = draft.push(&device("phone"), &write("c"), 9_000);
    assert_eq!(code(replica.push(late.clone())), "restoring");
    assert_eq!(code(replica.admin(SystemCommand::SetPolicy(Policy::default()))), "restoring");
    replica.admin(finish(&rows));
    assert!(!replica.reader().restoring().unwrap());
    assert!(matches!(replica.push(late), Reply::Pushed { .. }));
}

#[test]
fn rows_that_are_not_the_backups_are_refused_and_change_nothing() {
    let (_, _, rows) = backup();
    let mut replica = Replica::fresh(GROUP);
    replica.admin(begin());
    let changes: [(&str, Change); 4] = [
        ("out of order", |rows| rows.swap(0, 1)),
        ("a truncated value", |rows| rows[0].1.truncate(3)),
        ("a row of the cluster", |rows| rows[0].0 = vec![0xff, 0xff, 48]),
        ("an unknown table", |rows| rows[0].0[2] = 200),
    ];
    for (name, change) in changes {
        let (mut changed, before) = (rows.clone(), replica.digest());
        change(&mut changed);
        assert_eq!(code(replica.admin(send(&changed, 0))), "malformed", "{name}");
        assert_eq!(replica.digest(), before, "{name}");
    }
    assert_eq!(code(replica.admin(send(&rows[1..], 1))), "restore_gap");
    replica.admin(send(&rows[..2], 0));
    assert_eq!(code(replica.admin(finish(&rows))), "restore_differs");
    let other = SystemCommand::BeginRestore { backup: [8; 32] };
    assert_eq!(code(replica.admin(other)), "not_empty");
}

#[test]
fn a_group_that_is_not_fresh_is_refused_with_the_reason() {
    let (mut wallets, ..) = backup();
    let mut requests = Replica::fresh(GROUP);
    let policy = |n| admin::request(n, 0, SystemCommand::SetPolicy(Policy::default()));
    requests.apply_all(&(1..=4_096).map(policy).collect::<Vec<_>>());
    for (group, reason) in
        [(&mut wallets, "holds 1 wallets"), (&mut requests, "has 4097 audit leaves")]
    {
        let Reply::Rejected(refused) = group.admin(begin()) else { panic!("it is not fresh") };
        assert_eq!(refused.code(), "not_empty");
        assert!(refused.to_string().contains(reason), "{refused}");
    }
}

#[test]
fn a_revocation_after_the_backup_stays_in_force() {
    let (mut source, draft, rows) = backup();
    let (phone, tablet) = (device("phone"), device("tablet"));
    let revoke = [Edit::Revoke(tablet.id()), Edit::Rotate];
    let (revocation, after) = push(&mut source, &draft, &phone, &revoke);
    let deltas = deltas_since(&source, &rows);
    let mut replica = restored(&rows, deltas.clone());
    let wallet = draft.wallet;
    let members = replica.reader().membership(wallet).unwrap().unwrap();
    assert!(!members.member(&tablet.id()).unwrap().is_active());
    let by = |member: &Member| draft.push(member, &write("z"), 9_000).0;
    assert_eq!(replica.push(by(&tablet)), Reply::Rejected(Rejection::MemberInactive));
    assert_eq!(code(replica.push(by(&phone))), "behind_journal");
    // The restored group's own journal reports the same.
    let own = replica.reader().journal(0).unwrap().deltas;
    assert_eq!(own[0].membership, deltas[0].membership);
    assert_eq!(own[0].links, source.reader().links(wallet, own[0].first).unwrap());

    // The push that made the revocation is accepted, and the wallet is as it was.
    assert!(matches!(replica.push(revocation), Reply::Pushed { .. }));
    assert_eq!(replica.reader().min_membership(wallet).unwrap(), None);
    push(&mut replica, &after, &phone, &write("z"));
    replica.check();

    // Without the journal, the revocation is forgotten.
    push(&mut restored(&rows, Vec::new()), &draft, &tablet, &write("z"));
}

/// A restored group whose journal knows that the tablet is revoked, and a push of the tablet.
fn restored_with_revocation() -> (Replica, Push) {
    let (mut source, draft, rows) = backup();
    let tablet = device("tablet");
    push(&mut source, &draft, &device("phone"), &[Edit::Revoke(tablet.id()), Edit::Rotate]);
    (restored(&rows, deltas_since(&source, &rows)), draft.push(&tablet, &write("z"), 9_000).0)
}

#[test]
fn a_revocation_from_the_journal_survives_a_second_restore() {
    let (first, late) = restored_with_revocation();
    let (rows, mut second) = (rows_of(&first), Replica::fresh(GROUP));
    for step in [begin(), send(&rows, 0), finish(&rows)] {
        assert_eq!(code(second.admin(step)), "");
    }
    assert_eq!(second.push(late), Reply::Rejected(Rejection::MemberInactive));
}

#[test]
fn a_revocation_from_the_journal_moves_with_its_slot() {
    let (source, late) = restored_with_revocation();
    let mut groups = [source, Replica::fresh(GroupId(3))];
    crate::slots::move_slot(&mut groups, 1, Slot::of(&late.wallet()));
    assert_eq!(groups[1].push(late), Reply::Rejected(Rejection::MemberInactive));
    assert_eq!(groups[0].reader().restore().unwrap().unwrap().min_memberships, 0);
}

#[test]
fn a_wallet_that_no_backup_has_is_known_by_the_journal() {
    let (mut source, _, rows) = backup();
    let new = Draft::in_group_from(1_000, vec![device("smartwatch")]);
    let (create, _) = push(&mut source, &new, &device("smartwatch"), &write("y"));
    let mut replica = restored(&rows, deltas_since(&source, &rows));
    assert_eq!(replica.reader().wallet(new.wallet).unwrap(), None);
    assert!(replica.reader().membership(new.wallet).unwrap().is_some());
    assert!(matches!(replica.push(create), Reply::Pushed { .. }));
    assert_eq!(replica.reader().min_membership(new.wallet).unwrap(), None);
    assert_eq!(replica.reader().counters().unwrap().wallets, 2);
}

#[test]
fn an_older_or_repeated_delta_changes_nothing_and_a_missing_one_is_noticed() {
    let (mut source, draft, rows) = backup();
    let (phone, tablet) = (device("phone"), device("tablet"));
    let (_, draft) = push(&mut source, &draft, &phone, &[Edit::Add(device("clock"))]);
    let older = deltas_since(&source, &rows);
    push(&mut source, &draft, &phone, &[Edit::Revoke(tablet.id()), Edit::Rotate]);
    let newer = deltas_since(&source, &rows);
    let end = source.reader().journal_end().unwrap();
    let only_last = source.reader().journal(end - 1).unwrap().deltas;

    let mut replica = Replica::fresh(GROUP);
    replica.admin(begin());
    replica.admin(send(&rows, 0));
    assert_eq!(code(replica.admin(send_deltas(only_last.clone()))), "journal_gap");
    for deltas in [&older, &only_last, &newer, &older, &newer] {
        assert_eq!(code(replica.admin(send_deltas(deltas.clone()))), "");
    }
    let min = replica.reader().min_membership(draft.wallet).unwrap().unwrap();
    assert_eq!((&min.membership, &min.links), (&newer[0].membership, &newer[0].links));
    assert_eq!(replica.reader().restore().unwrap().unwrap().min_memberships, 1);

    let mut cut = newer[0].clone();
    cut.links.pop();
    assert_eq!(code(replica.admin(send_deltas(vec![cut]))), "malformed");
    assert_eq!(code(replica.admin(finish(&rows))), "");
}

/// The deltas before a refused one stay applied, so they must also stay in force.
#[test]
fn a_refused_delta_does_not_disable_those_before_it() {
    let (mut source, draft, rows) = backup();
    let (tablet, smartwatch) = (device("tablet"), device("smartwatch"));
    push(&mut source, &draft, &device("phone"), &[Edit::Revoke(tablet.id()), Edit::Rotate]);
    let revoked = deltas_since(&source, &rows);
    // The journal of a second wallet, without its beginning.
    let (_, new) =
        push(&mut source, &Draft::in_group_from(1_000, vec![smartwatch]), &smartwatch, &[]);
    let end = source.reader().journal_end().unwrap();
    push(&mut source, &new, &smartwatch, &[Edit::Rotate]);
    let gap = source.reader().journal(end).unwrap().deltas;

    let mut replica = Replica::fresh(GROUP);
    replica.admin(begin());
    replica.admin(send(&rows, 0));
    let refused = send_deltas([revoked.clone(), gap].concat());
    assert_eq!(code(replica.admin(refused)), "journal_gap");
    assert_eq!(code(replica.admin(send_deltas(revoked))), "");
    replica.admin(finish(&rows));
    let late = draft.push(&tablet, &write("z"), 9_000).0;
    assert_eq!(replica.push(late), Reply::Rejected(Rejection::MemberInactive));
}

#[test]
fn an_erased_wallet_stays_erased() {
    let (mut source, draft, rows) = backup();
    push(&mut source, &draft, &member(MemberKind::RecoveryCode, "code"), &[Edit::Erase]);
    let mut replica = restored(&rows, deltas_since(&source, &rows));
    let (late, _) = draft.push(&device("phone"), &write("z"), 9_000);
    assert_eq!(replica.push(late), Reply::Rejected(Rejection::Erased));
}
