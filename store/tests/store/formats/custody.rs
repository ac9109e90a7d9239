//! The frozen formats of level 6, and the level that its commands need.

use store::Command;
use store::command::SystemCommand;
use store::formats::{AUDIT_LEVEL, FIRST_LEVEL, Levels, level_of};
use store::keys::Key;
use store::rows::Register;
use test_wallet::{Draft, device};
use types::{GroupId, Slot};

use super::{Lines, check, independent, rows};
use crate::restore::{deltas_since, rows_of, send, send_deltas};
use crate::slots::Leader;
use crate::support::admin;
use crate::support::custody::*;
use crate::support::replica::{GROUP, Replica};

fn apply(today: &mut Lines, group: &mut Replica, command: &Command) {
    assert_eq!((Levels::OF_THIS_RELEASE.since)(command), AUDIT_LEVEL, "{command:?}");
    super::apply(today, group, command);
}

fn ask(today: &mut Lines, group: &mut Replica, command: SystemCommand) {
    apply(today, group, &admin::request(1 + today.len() as u64, 0, command));
}

#[test]
fn roles_epochs_activities_and_erasures_need_level_6_and_are_written_as_ever() {
    let [mut system, mut public, mut source, target] =
        [0, 1, 2, 3].map(|group| Replica::fresh(GroupId(group)));
    let (today, draft) = (&mut Vec::new(), Draft::in_group(vec![device("phone")]));
    let wallet = draft.wallet;

    ask(today, &mut system, SystemCommand::Record("read a wallet".into()));
    ask(today, &mut system, change_roles("ada", &["auditor", "support"], true));
    ask(today, &mut system, approve(1, true));
    today.extend(rows(&system, |key| {
        matches!(key, Key::Role(_) | Key::Approvals | Key::AuditLeaf(1..) | Key::Receipt(..))
    }));
    ask(today, &mut public, set_epochs(1, 7));
    today.extend(rows(&public, |key| matches!(key, Key::Register(_) | Key::AuditLeaf(1..))));

    apply(today, &mut source, &described(&draft, &[], 1).0);
    let mut groups = [source, target];
    // A move begins, so that the changes are counted.
    Leader::new(&groups, 1, Slot::of(&wallet), 7).step_with(&mut groups, Replica::admin);
    let source = &mut groups[0];
    ask(today, source, note(wallet, 1, 300));
    ask(today, source, SystemCommand::RequireEpoch(2));
    for command in [rewrap(wallet, 1, 2), erase(wallet, "opening")] {
        let end = source.reader().journal_end().unwrap();
        ask(today, source, command);
        today.extend(rows(source, |key| matches!(key, Key::DataKey(_) | Key::Erasure(_))));
        let delta = source.reader().journal(end).unwrap().deltas[0].encode();
        independent::DELTA.check("delta", &delta);
        today.push(("delta".to_owned(), delta));
    }
    today.extend(rows(source, |key| {
        use Key::*;
        matches!(key, Activity(..) | Touched(_) | MinEpoch | Journal(_) | AuditLeaf(1..))
    }));
    check("v006_custody.hex", today);
}

#[test]
fn a_restore_needs_level_6_for_the_rows_and_deltas_of_that_level_only() {
    let levels = |group: &Replica| {
        [send(&rows_of(group), 0), send_deltas(deltas_since(group, &Vec::new()))]
            .each_ref()
            .map(level_of)
    };
    let mut old = Replica::with_records(1);
    assert_eq!(levels(&old), [FIRST_LEVEL; 2]);
    assert_eq!(levels(&group_with_wallet().0), [AUDIT_LEVEL; 2]);
    old.admin(erase(Draft::in_group(vec![device("phone")]).wallet, "opening"));
    assert_eq!(levels(&old), [AUDIT_LEVEL; 2]);

    let mut rotated = Replica::fresh(GROUP);
    rotated.admin(SystemCommand::RequireEpoch(2));
    assert_eq!(levels(&rotated)[0], AUDIT_LEVEL);

    let registers = vec![Register { id: Register::EPOCHS, version: 1, value: vec![0; 4].into() }];
    let from_journal = SystemCommand::RestoreRegisters { backup: [7; 32], registers };
    assert_eq!(level_of(&from_journal), AUDIT_LEVEL);
}
