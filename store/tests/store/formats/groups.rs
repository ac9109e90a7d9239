//! New groups and the slots of a restore: their rules, and their frozen formats.

use store::Policy;
use store::command::GroupStep::*;
use store::command::SystemCommand::{Groups, Move, RestoreSlots};
use store::command::{MoveStep, RestoredSlots, SystemCommand};
use store::formats::{GROWTH_LEVEL, level_of};
use store::keys::Key;
use store::rows::SlotMapRow;
use types::{GroupId, Slot};

use super::{Lines, check, rows};
use crate::restore::{begin, code, rows_of, send};
use crate::support::{admin, replica::Replica};

const NEW: GroupId = GroupId(4);

fn apply(today: &mut Lines, group: &mut Replica, command: SystemCommand) {
    assert_eq!(level_of(&command), GROWTH_LEVEL);
    super::apply(today, group, &admin::request(100 + today.len() as u64, 0, command));
}

fn all_slots_to(owner: GroupId) -> SystemCommand {
    let map = SlotMapRow::of_owners(Slot::all().map(|_| owner));
    RestoreSlots(RestoredSlots { backup: [7; 32], moves: 0, map })
}

fn move_to(to: GroupId) -> SystemCommand {
    Move(MoveStep::Begin { number: 1, slot: Slot::default(), to })
}

#[test]
fn a_new_group_is_planned_initialized_and_published_as_ever() {
    let mut today = Vec::new();
    let mut system = Replica::fresh(GroupId::SYSTEM);
    let mut new = Replica::in_memory(NEW);
    let cluster = system.reader().cluster().unwrap().unwrap();

    for step in [
        Plan { wallet_groups: 9 },
        Cancel,
        Target { from: None, to: Some(3) },
        Plan { wallet_groups: 3 },
    ] {
        apply(&mut today, &mut system, Groups(step));
    }
    today.extend(rows(&system, |key| matches!(key, Key::Groups)));
    for (policy, min_epoch) in [(Policy::FLOOR, 5), (Policy::default(), 6)] {
        let step = Initialize { cluster: cluster.clone(), policy, min_epoch };
        apply(&mut today, &mut new, Groups(step));
    }
    apply(&mut today, &mut system, Groups(Publish { wallet_groups: 3 }));
    apply(&mut today, &mut system, all_slots_to(NEW));

    assert_eq!(new.reader().policy().unwrap(), Policy::FLOOR);
    assert_eq!(new.reader().min_epoch().unwrap(), 5);
    assert_eq!(new.reader().slots().unwrap().spans, []);
    today.extend(rows(&system, |key| {
        matches!(key, Key::Groups | Key::Cluster | Key::Placement(NEW) | Key::SlotMap(_))
    }));
    check("v008_groups.hex", &today);
}

#[test]
fn no_slot_moves_to_a_group_before_its_own_plan_is_published() {
    let mut system = Replica::fresh(GroupId::SYSTEM);
    for step in [Plan { wallet_groups: 3 }, Plan { wallet_groups: 4 }, Publish { wallet_groups: 4 }]
    {
        assert_eq!(code(system.admin(Groups(step))), "");
        assert_eq!(code(system.admin(move_to(NEW))), "no_such_group");
    }

    system.admin(Groups(Publish { wallet_groups: 3 }));

    assert_eq!(code(system.admin(move_to(NEW))), "");
}

#[test]
fn the_end_of_one_resize_does_not_end_the_next() {
    let mut system = Replica::fresh(GroupId::SYSTEM);
    system.admin(Groups(Target { from: None, to: Some(5) }));

    assert_eq!(code(system.admin(Groups(Target { from: Some(3), to: None }))), "moving");
    assert_eq!(code(system.admin(Groups(Target { from: Some(5), to: Some(0) }))), "malformed");
    assert_eq!(system.reader().groups().unwrap().target, Some(5));
}

#[test]
fn a_restore_changes_slots_only_while_a_group_is_closed_and_empty() {
    let [mut system, mut group] = [0, 2].map(|id| Replica::fresh(GroupId(id)));
    let backup = rows_of(&group);
    assert_eq!(code(group.admin(all_slots_to(GroupId(2)))), "not_restoring");

    group.admin(begin());
    group.admin(all_slots_to(GroupId(2)));
    group.admin(send(&backup, 0));

    assert_eq!(code(group.admin(all_slots_to(GroupId(3)))), "not_empty");
    let owned = group.reader().slots().unwrap();
    assert!(Slot::all().all(|slot| owned.has(slot)));
    assert_eq!(code(system.admin(all_slots_to(NEW))), "malformed");
    system.admin(move_to(GroupId(3)));
    assert_eq!(code(system.admin(all_slots_to(GroupId(2)))), "moving");
}
