//! Registers: compare-and-swap, expiry and journal.

use std::collections::BTreeMap;

use proptest::prelude::*;
use store::command::{Reply, SystemCommand};
use store::formats::{REGISTER_LEVEL, level_of};
use store::rows::{Register, Retention};
use types::{GroupId, RegisterId};

use crate::support::{admin, replica::Replica};

fn register(id: u8, version: u64, value: u8) -> Register {
    Register { id: RegisterId::from_bytes([id; 32]), version, value: vec![value].into() }
}

/// One command of each kind.
pub(crate) fn commands() -> [SystemCommand; 4] {
    [
        SystemCommand::Swap(register(1, 1, 7), Retention::Temporary),
        SystemCommand::Swap(register(2, 1, 8), Retention::Journaled),
        SystemCommand::Swap(register(2, 2, 9), Retention::Permanent),
        SystemCommand::RestoreRegisters { backup: [3; 32], registers: vec![register(2, 3, 9)] },
    ]
}

#[test]
fn registers_need_their_format_level() {
    assert_eq!(commands().each_ref().map(level_of), [REGISTER_LEVEL; 4]);
}

#[test]
fn a_temporary_register_is_deleted_an_hour_after_its_last_change() {
    let mut replica = Replica::in_memory(GroupId::PUBLIC);
    for (minute, id, version, left) in [
        (0, 1, 1, &[1][..]),
        (0, 2, 1, &[1, 2]),
        (59, 2, 2, &[1, 2]),
        (60, 3, 1, &[2, 3]),
        (200, 4, 1, &[4]),
    ] {
        let swap = SystemCommand::Swap(register(id, version, 0), Retention::Temporary);
        let swap = admin::request(1, 0, swap);
        replica.apply(&admin::changed(swap, |request| request.time_ms = minute * 60_000));
        let exists = |id: &u8| {
            replica.reader().temporary_register(register(*id, 0, 0).id).unwrap().is_some()
        };
        assert_eq!((1..5).filter(exists).collect::<Vec<_>>(), left);
    }
}

proptest! {
    #[test]
    fn only_the_next_version_is_stored_and_the_journal_has_the_last(swaps in prop::collection::vec((0..3_u8, 0..4_u64, 0..2_u8), 0..40)) {
        let (mut replica, mut model) = (Replica::in_memory(GroupId::PUBLIC), BTreeMap::<_, Register>::new());
        for (id, version, value) in swaps {
            let new = register(id, version, value);
            let is_accepted = model.get(&new.id).map_or(version == 1, |old| *old == new || old.version + 1 == version);
            let reply = replica.admin(SystemCommand::Swap(new.clone(), Retention::Journaled));
            prop_assert_eq!(matches!(reply, Reply::System(_)), is_accepted);
            model.extend(is_accepted.then_some((new.id, new)));
        }
        let journal = replica.reader().journal(0).unwrap().registers;
        prop_assert_eq!(journal.into_iter().map(|register| (register.id, register)).collect::<BTreeMap<_, _>>(), model);
        prop_assert_eq!(replica.reader().recount().unwrap(), replica.digest());
    }
}
