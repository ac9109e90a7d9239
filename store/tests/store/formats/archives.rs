//! The frozen formats of level 7 for backups, journals and approved attempts.

use store::Caller;
use store::backup::Manifest;
use store::command::SystemCommand;
use store::formats::{RECOVERABLE_LEVEL, level_of};
use store::keys::Key;
use store::rows::EpochRange;
use types::{ClusterId, GroupId, RequestId};

use super::{Lines, check, rows};
use crate::archives::{backup, drill, journal};
use crate::backups::export;
use crate::restore::{rows_of, send};
use crate::support::admin;
use crate::support::custody::{group_with_wallet, rewrap};
use crate::support::replica::Replica;

fn ask(today: &mut Lines, group: &mut Replica, person: &str, command: SystemCommand) {
    assert_eq!(level_of(&command), RECOVERABLE_LEVEL, "{command:?}");
    let command = admin::request(1 + today.len() as u64, 0, command);
    let command = admin::changed(command, |request| request.caller = Caller::named(person));
    super::apply(today, group, &command);
}

#[test]
fn archives_trimmed_journals_and_grants_need_level_7_and_are_written_as_ever() {
    let (today, mut system) = (&mut Vec::new(), Replica::fresh(GroupId::SYSTEM));
    let approval =
        SystemCommand::ApproveAttempt { action: [1; 32], by_certificate: true, text: "a".into() };
    for command in [
        backup(1, 100, false),
        backup(2, 200, true),
        drill(2, true, true),
        journal(300, true),
        approval.clone(),
    ] {
        ask(today, &mut system, "ada", command);
    }
    ask(today, &mut system, "bob", approval);
    ask(today, &mut system, "bob", SystemCommand::EndAttempt(RequestId::ZERO));
    today.extend(rows(&system, |key| matches!(key, Key::Archives | Key::Backup(_) | Key::Grants)));

    let (mut wallets, draft) = group_with_wallet();
    wallets.admin(rewrap(draft.wallet, 1, 2));
    ask(today, &mut wallets, "ada", SystemCommand::TrimJournal(1));
    today.extend(rows(&wallets, |key| matches!(key, Key::JournalStart | Key::Journal(_))));
    assert_eq!(level_of(&send(&rows_of(&wallets), 0)), RECOVERABLE_LEVEL);

    let groups =
        (0..3).map(GroupId).map(|group| export(group, &Replica::fresh(group).frames()).unwrap().1);
    let manifest = Manifest {
        cluster: ClusterId::from_bytes([7; 16]),
        created_ms: 1,
        before: [8; 32],
        release: "0.1.0".into(),
        wallet_groups: 1,
        groups: groups.collect(),
        epochs: Some(EpochRange { first: 2, last: 3 }),
    };
    let bytes = manifest.encode();
    assert_eq!(Manifest::parse(&bytes).unwrap(), manifest);
    assert!((0..bytes.len()).all(|cut| Manifest::parse(&bytes[..cut]).is_err()));
    today.push(("manifest".to_owned(), bytes));
    check("v007_archives.hex", today);
}
