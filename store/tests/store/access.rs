//! Roles, approvals by two people, and leaves with a text.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use store::audit::{AuditKind, AuditRecord};
use store::command::SystemCommand;
use store::{Caller, Command, Reply};
use types::GroupId;

use crate::restore::code;
use crate::support::admin;
use crate::support::custody::{DONE, UNFINISHED, approve, change_roles, leaves};
use crate::support::replica::Replica;

const HOUR_MS: u64 = 3_600_000;

/// A new request of this person at this time.
fn request(group: &Replica, person: &str, time_ms: u64, command: SystemCommand) -> Command {
    let after = group.reader().requests().unwrap();
    admin::changed(admin::request(after, after, command), |request| {
        (request.caller, request.time_ms) = (Caller::named(person), time_ms);
    })
}

fn ask(group: &mut Replica, person: &str, time_ms: u64, command: SystemCommand) -> Reply {
    group.apply(&request(group, person, time_ms, command))
}

#[test]
fn an_action_needs_two_different_people_within_an_hour_each_time() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    for (person, time_ms, action, by_certificate, expected, why) in [
        ("ada", 0, 1, false, UNFINISHED, "the first"),
        ("ada", 1, 1, false, UNFINISHED, "the same person"),
        ("bob", 2, 2, false, UNFINISHED, "another action"),
        ("bob", 3, 1, true, UNFINISHED, "a certificate may belong to the first person"),
        ("bob", HOUR_MS, 1, false, DONE, "the second"),
        ("eve", HOUR_MS, 1, false, UNFINISHED, "the approval is used up"),
        ("ada", 2 * HOUR_MS, 1, false, UNFINISHED, "the first approval has expired"),
    ] {
        let reply = ask(&mut group, person, time_ms, approve(action, by_certificate));
        assert_eq!(reply, expected, "{why}");
    }
    group.check();
}

#[test]
fn a_grant_lasts_for_the_hour_of_its_first_approval_or_until_its_attempt_ends() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    let approval = || SystemCommand::ApproveAttempt {
        action: [1; 32],
        by_certificate: true,
        text: String::new(),
    };
    assert_eq!(ask(&mut group, "ada", 5, approval()), UNFINISHED);
    assert_eq!(group.reader().grants().unwrap(), []);

    assert_eq!(ask(&mut group, "bob", HOUR_MS, approval()), DONE);

    let [grant] = group.reader().grants().unwrap()[..] else { panic!("not one grant") };
    assert_eq!(grant.caller, Caller::named("bob"));
    assert_eq!([HOUR_MS + 4, HOUR_MS + 5].map(|now_ms| grant.holds_at(now_ms)), [true, false]);
    ask(&mut group, "node", HOUR_MS, SystemCommand::EndAttempt(grant.request));
    assert_eq!(group.reader().grants().unwrap(), []);
    group.check();
}

#[test]
fn an_approval_ends_with_its_certificate() {
    let until =
        |ends_ms| SystemCommand::ApproveUntil { action: [1; 32], ends_ms, text: String::new() };
    let now_ms = 5 * HOUR_MS;
    for (later_ms, expected) in [(9, DONE), (10, UNFINISHED)] {
        let mut group = Replica::fresh(GroupId::SYSTEM);
        assert_eq!(ask(&mut group, "ada", now_ms, until(now_ms + 10)), UNFINISHED);

        assert_eq!(ask(&mut group, "bob", now_ms + later_ms, until(u64::MAX)), expected);
    }
}

#[test]
fn a_retried_approval_gets_its_first_reply_and_has_no_effect() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    let first = request(&group, "ada", 1, approve(1, false));
    group.apply(&first);
    let second = request(&group, "bob", 2, approve(1, false));
    group.apply(&second);
    let digest = group.digest();

    assert_eq!(group.apply_all(&[first, second]), [UNFINISHED, DONE]);
    assert_eq!(group.digest(), digest);
}

#[test]
fn the_open_approvals_of_one_person_are_limited_and_block_no_other() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    for action in 0..=u8::MAX {
        assert_eq!(ask(&mut group, "ada", 1, approve(action, false)), UNFINISHED);
    }

    assert_eq!(code(ask(&mut group, "ada", 1, approve(0, true))), "too_often");
    assert_eq!(ask(&mut group, "bob", 1, approve(0, true)), UNFINISHED);
    assert_eq!(ask(&mut group, "ada", 1, approve(0, true)), DONE);
}

#[test]
fn roles_add_up_and_the_last_revocation_removes_the_row() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    for (change, is_granted, expected) in [
        (&["auditor"][..], true, &["auditor"][..]),
        (&["auditor", "support"], true, &["auditor", "support"]),
        (&["auditor", "issuer"], false, &["support"]),
        (&["support"], false, &[]),
    ] {
        assert_eq!(group.admin(change_roles("ada", change, is_granted)), DONE);
        let row = group.reader().roles(Caller::named("ada")).unwrap();
        assert_eq!(group.reader().all_roles().unwrap(), row.as_slice());
        assert_eq!(row.is_none(), expected.is_empty());
        assert_eq!(row.map(|row| row.roles).unwrap_or_default(), expected);
    }
}

#[test]
fn an_event_has_one_leaf_with_its_text_of_limited_length() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    let text = "ä".repeat(AuditRecord::TEXT_MAX / 2);
    let event = request(&group, "ada", 1, SystemCommand::Record(text.clone()));

    assert_eq!(group.apply_all(&[event.clone(), event]), [DONE, DONE]);
    assert_eq!(code(group.admin(SystemCommand::Record(text.clone() + "a"))), "malformed");

    let [_, leaf] = &leaves(&group)[..] else { panic!("the bootstrap and the event") };
    assert_eq!((leaf.kind, &leaf.text), (AuditKind::Event, &text));
    let bytes = leaf.encode();
    assert!((0..bytes.len()).all(|cut| AuditRecord::parse(&bytes[..cut]).is_err()));
}

proptest! {
    /// A step without an action revokes a role of the person.
    #[test]
    fn only_the_open_approval_of_another_person_completes_an_action(
        steps in vec((0..3_usize, 0..5_u64, prop::option::weighted(0.85, (0..2_u8, any::<bool>()))), 0..40)
    ) {
        let (mut group, mut open, mut now_ms) = (Replica::fresh(GroupId::SYSTEM), BTreeMap::new(), 0);
        for (person, wait, action) in steps {
            let person = ["ada", "bob", "eve"][person];
            now_ms += wait * HOUR_MS / 10;
            let Some(action) = action else {
                ask(&mut group, "root", now_ms, change_roles(person, &["operator"], false));
                open.retain(|_, (first, _)| *first != person);
                continue;
            };
            let is_second = open.remove(&action).is_some_and(|(first, time_ms)| first != person && now_ms - time_ms < HOUR_MS);
            open.extend((!is_second).then_some((action, (person, now_ms))));
            let reply = ask(&mut group, person, now_ms, approve(action.0, action.1));
            prop_assert_eq!(reply, if is_second { DONE } else { UNFINISHED });
        }
        group.check();
    }
}
