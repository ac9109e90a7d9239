//! The frozen formats of batches and deletions of registers.

use store::Reply;
use store::command::SystemCommand::{self, *};
use store::formats::{RECOVERABLE_LEVEL, level_of};
use store::keys::Key;
use store::rows::{Register, Retention};
use types::{GroupId, RegisterId};

use super::{check, rows};
use crate::support::{admin, replica::Replica};

fn register(id: u8, version: u64) -> Register {
    Register { id: RegisterId::from_bytes([id; 32]), version, value: vec![id].into() }
}

fn apply(group: &mut Replica, command: SystemCommand) {
    let command = admin::request(1, 0, command);
    assert!(matches!(group.apply(&command), Reply::System(_)), "{command:?}");
}

#[test]
fn registers_change_in_batches_and_a_deletion_reaches_a_restore() {
    let [mut group, mut restored] = [1, 1].map(|group| Replica::fresh(GroupId(group)));
    let (mut today, all) = (Vec::new(), [1, 2, 3].map(|id| register(id, 1)));
    for register in &all {
        apply(&mut group, Swap(register.clone(), Retention::Permanent));
    }
    let left = |group: &Replica| group.reader().registers_after(None, 9).unwrap();

    // Each batch skips a register that is not the next version.
    for command in [
        Reseal(vec![register(1, 2), register(2, 3), register(4, 1)]),
        Retire(vec![register(1, 2), register(3, 2)]),
    ] {
        assert_eq!(level_of(&command), RECOVERABLE_LEVEL);
        super::apply(&mut today, &mut group, &admin::request(1, 0, command));
    }

    assert_eq!(left(&group), [register(1, 2), register(2, 1)]);
    today.extend(rows(&group, |key| matches!(key, Key::Register(_) | Key::Temporary(_))));
    let (backup, journal) = ([7; 32], group.reader().journal(0).unwrap().registers);
    today.extend(journal.iter().map(|register| ("fact".to_owned(), register.encode())));
    check("v007_keys.hex", &today);

    apply(&mut restored, BeginRestore { backup });
    apply(&mut restored, RestoreRegisters { backup, registers: all.into() });
    apply(&mut restored, RestoreRegisters { backup, registers: journal });
    assert_eq!(left(&restored), left(&group));
}
