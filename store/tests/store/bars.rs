//! Bars of staff: one operator always remains, and a restore keeps them.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use store::Reply;
use store::command::{SystemCommand, SystemReply};
use store::rows::{Bars, Register, StaffId, StaffKind};
use types::GroupId;

use crate::restore::{begin, code, finish, rows_of, send};
use crate::support::custody::DONE;
use crate::support::replica::Replica;

pub(crate) fn certificate(name: &str) -> StaffId {
    StaffId { name: name.into(), kind: StaffKind::Certificate }
}

pub(crate) fn login(name: &str) -> StaffId {
    StaffId { name: name.into(), kind: StaffKind::Login }
}

pub(crate) fn change(by: &StaffId, staff: &[StaffId], is_barred: bool) -> SystemCommand {
    SystemCommand::ChangeBars { by: by.clone(), staff: staff.to_vec(), is_barred }
}

fn barred(group: &Replica) -> BTreeSet<StaffId> {
    group.reader().bars().unwrap().0.into_keys().collect()
}

fn send_registers(registers: Vec<Register>) -> SystemCommand {
    SystemCommand::RestoreRegisters { backup: [7; 32], registers }
}

#[test]
fn a_restore_joins_the_bars_of_backup_journal_and_new_cluster() {
    let [mut lost, mut new] = [GroupId::PUBLIC; 2].map(Replica::fresh);
    let ada = certificate("ada");
    lost.admin(change(&ada, &[login("early"), login("lifted")], true));
    let rows = rows_of(&lost);
    lost.admin(change(&ada, &[login("late")], true));
    lost.admin(change(&ada, &[login("lifted")], false));
    let journal = lost.reader().journal(1).unwrap().registers;
    assert_eq!(journal.len(), 1, "a page has the list once");
    new.admin(change(&ada, &[login("own")], true));

    for step in [begin(), send(&rows, 0), begin(), send_registers(journal)] {
        assert_eq!(code(new.admin(step)), "");
        assert_eq!(barred(&new), BTreeSet::from([login("own")]));
    }
    assert_eq!(code(new.admin(finish(&rows))), "");

    assert_eq!(barred(&new), BTreeSet::from(["early", "late", "own"].map(login)));
    new.check();
}

#[test]
fn a_restore_with_malformed_bars_is_refused() {
    let mut group = Replica::fresh(GroupId::PUBLIC);
    let rows = rows_of(&group);
    let malformed = Register { id: Register::BARS, version: 1, value: vec![0; 5].into() };
    for step in [begin(), send(&rows, 0), send_registers(vec![malformed])] {
        group.admin(step);
    }

    assert_eq!(code(group.admin(finish(&rows))), "malformed");
    assert!(barred(&group).is_empty());
}

#[test]
fn the_list_is_limited_and_no_sweep_of_registers_deletes_it() {
    let (mut group, ada) = (Replica::fresh(GroupId::PUBLIC), certificate("ada"));
    let all = Vec::from_iter((0..Bars::MAX).map(|number| login(&number.to_string())));
    assert_eq!(group.admin(change(&ada, &all, true)), DONE);
    let stored = group.reader().register(Register::BARS).unwrap().unwrap();

    assert_eq!(code(group.admin(change(&ada, &[login("more")], true))), "refused");
    group.admin(SystemCommand::Retire(vec![Register { version: 2, ..stored }]));

    assert_eq!(barred(&group).len(), Bars::MAX);
}

proptest! {
    #[test]
    fn bars_follow_their_model_and_always_leave_a_certificate(
        steps in vec((0..4_usize, vec(0..4_usize, 1..3), any::<bool>()), 0..24)
    ) {
        let people = [certificate("ada"), certificate("bob"), login("ada"), login("eve")];
        let (mut group, mut model) = (Replica::fresh(GroupId::PUBLIC), BTreeSet::<StaffId>::new());
        for (by, staff, is_barred) in steps {
            let is_guarded = is_barred && staff.iter().any(|at| *at == by || (by >= 2 && *at < 2));
            let staff = Vec::from_iter(staff.into_iter().map(|at| people[at].clone()));
            let reply = group.admin(change(&people[by], &staff, is_barred));
            if is_guarded || model.contains(&people[by]) {
                prop_assert!(!code(reply).is_empty());
            } else {
                let before = model.clone();
                model.retain(|id| !staff.contains(id));
                model.extend(staff.into_iter().filter(|_| is_barred));
                let expected = if model == before { SystemReply::Unchanged } else { SystemReply::Done };
                prop_assert_eq!(reply, Reply::System(expected));
            }
            prop_assert_eq!(barred(&group), model.clone());
            prop_assert!(!(model.contains(&people[0]) && model.contains(&people[1])));
        }
        group.check();
    }
}
