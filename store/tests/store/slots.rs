//! Moves slots between two groups, under pushes and with leaders that overtake each other.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use store::command::{Attempt, MoveStep, SystemCommand, SystemReply, TransferStep};
use store::engine::memory::Crash;
use store::keys::bare;
use store::read::SlotCopy;
use store::rows::{MovesRow, Stage};
use store::{Command, Policy, Reply};
use test_wallet::{Draft, device, locator, member};
use types::ids::{GroupId, Slot};
use types::member::MemberKind;
use types::rejection::Rejection;

use crate::restore::code;
use crate::support::admin;
use crate::support::history::{self, Step, World};
use crate::support::replica::Replica;

/// The leader of a source group, one command at a time. Odd moves go from the first group to the second.
pub(crate) struct Leader {
    attempt: Attempt,
    /// `None` at the end, and after a rejection.
    next: Option<TransferStep>,
    copy: Option<SlotCopy>,
    /// Rounds of copying that have ended. The slot is frozen after the second.
    rounds: u8,
    batches: u64,
}

fn source_of(number: u64) -> usize {
    usize::from(number.is_multiple_of(2))
}

impl Leader {
    pub(crate) fn new(groups: &[Replica; 2], number: u64, slot: Slot, nonce: u64) -> Leader {
        let reader = groups[source_of(number)].reader();
        let (attempt, next) =
            match reader.transfer().unwrap().filter(|row| row.attempt.number == number) {
                Some(row) if !matches!(row.stage, Stage::Sending | Stage::Frozen) => {
                    (row.attempt, TransferStep::Accept(reader.moved_wallets(slot).unwrap()))
                }
                last => {
                    let count = last.map_or(0, |row| row.attempt.count + 1);
                    (Attempt { number, count, nonce, slot }, TransferStep::Start)
                }
            };
        Leader { attempt, next: Some(next), copy: None, rounds: 0, batches: 0 }
    }

    /// Applies the next command. Returns whether there was one.
    pub(crate) fn step_with(
        &mut self,
        groups: &mut [Replica; 2],
        mut apply: impl FnMut(&mut Replica, SystemCommand) -> Reply,
    ) -> bool {
        use TransferStep::*;
        let Some(step) = self.next.take() else { return false };
        let (from, slot) = (source_of(self.attempt.number), self.attempt.slot);
        let group = if matches!(step, Clear | Rows { .. } | Accept(_)) { 1 - from } else { from };
        let reply = apply(&mut groups[group], SystemCommand::Transfer(self.attempt, step.clone()));
        let source = &groups[from];
        if step == Release && reply == Reply::System(SystemReply::Done) {
            let [one, other] = groups.each_ref().map(|group| group.reader().slot_digest(slot));
            assert_eq!(one.unwrap(), other.unwrap(), "a released slot has an equal copy");
        }
        self.next = match (reply, step) {
            (Reply::System(SystemReply::Unfinished), step) => Some(step),
            (Reply::Rejected(_), _) | (_, Delete) => None,
            (_, Start) => Some(Clear),
            (_, Clear | Rows { .. }) => Some(self.next_rows(source)),
            (_, Freeze) => {
                self.copy.as_mut().unwrap().advance(source.reader()).unwrap();
                Some(self.next_rows(source))
            }
            (_, Release) => Some(Accept(source.reader().moved_wallets(slot).unwrap())),
            (_, Accept(_)) => Some(Delete),
        };
        true
    }

    fn next_rows(&mut self, source: &Replica) -> TransferStep {
        let copy =
            self.copy.get_or_insert_with(|| SlotCopy::new(source.reader(), self.attempt.slot));
        loop {
            if let Some(rows) = copy.next_batch(256 << 10).unwrap() {
                self.batches += 1;
                return TransferStep::Rows { batch: self.batches - 1, rows };
            }
            self.rounds += 1;
            match self.rounds {
                1 => copy.advance(source.reader()).unwrap(),
                2 => return TransferStep::Freeze,
                _ => return TransferStep::Release,
            }
        }
    }
}

/// Lets a new leader take move `number` to its end.
pub(crate) fn move_slot(groups: &mut [Replica; 2], number: u64, slot: Slot) {
    let mut leader = Leader::new(groups, number, slot, u64::MAX);
    while leader.step_with(groups, Replica::admin) {}
    assert!(has_ended(groups, number), "a new leader ends every move");
}

fn has_ended(groups: &[Replica; 2], number: u64) -> bool {
    let row = groups[source_of(number)].reader().transfer().unwrap();
    row.is_some_and(|row| (row.attempt.number, row.stage) == (number, Stage::Deleted))
}

fn pair(policy: &Policy) -> [Replica; 2] {
    [2, 3].map(|group| Replica::bootstrapped(GroupId(group), policy.clone()))
}

/// The rows of all wallets, which must be in the groups that own them.
pub(crate) fn wallet_rows(groups: &[Replica]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut all = BTreeMap::new();
    for group in groups {
        let owned = group.reader().slots().unwrap();
        for (key, value) in group.rows() {
            let key = bare(&key).to_vec();
            if let Some(slot) = Slot::new(u16::from_be_bytes([key[0], key[1]])) {
                assert!(
                    owned.has(slot) && all.insert(key, value).is_none(),
                    "a row of slot {slot} is left over"
                );
            }
        }
    }
    all
}

/// The reply of the only group that takes a push.
fn push(groups: &mut [Replica; 2], command: &Command) -> Option<Reply> {
    let replies = groups.each_mut().map(|group| group.apply(command));
    let mut taken =
        replies.into_iter().filter(|reply| *reply != Reply::Rejected(Rejection::WrongGroup));
    let reply = taken.next();
    assert_eq!(taken.next(), None, "two groups own the slot");
    reply
}

#[derive(Clone, Debug)]
enum Event {
    Push(Step),
    /// The newest leader takes a step, or one this many before it.
    Step(usize),
    NewLeader(u32),
    /// An earlier command arrives again.
    Repeat(prop::sample::Index),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        12 => history::step().prop_map(Event::Push),
        10 => Just(Event::Step(0)),
        3 => (1..3_usize).prop_map(Event::Step),
        1 => any::<u32>().prop_map(Event::NewLeader),
        3 => any::<prop::sample::Index>().prop_map(Event::Repeat),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn moves_change_no_reply_and_no_row_of_a_wallet(events in vec(event(), 0..250)) {
        move_back_and_forth(&events);
    }
}

fn move_back_and_forth(events: &[Event]) {
    let (mut world, mut moved, mut unmoved) =
        (World::new(), pair(&Policy::FLOOR), pair(&Policy::FLOOR));
    let members = vec![device("phone"), member(MemberKind::RecoveryCode, "code")];
    let slot = Slot::of(&Draft::new("wallet 0", 0, members).wallet);
    let mut number = if slot.get() < Slot::COUNT / 2 { 1 } else { 2 };
    let (mut leaders, mut sent) = (vec![Leader::new(&moved, number, slot, 0)], Vec::new());
    for event in events {
        match event {
            Event::Push(step) => {
                let Some((command, expected)) = world.take(step) else { continue };
                push(&mut unmoved, &command);
                let reply = push(&mut moved, &command).or_else(|| {
                    move_slot(&mut moved, number, slot);
                    push(&mut moved, &command)
                });
                assert_eq!(reply, Some(expected));
            }
            Event::Step(before) => {
                let at = (leaders.len() - 1).saturating_sub(*before);
                leaders[at].step_with(&mut moved, |group, command| {
                    sent.push((group.reader().group(), command.clone()));
                    group.admin(command)
                });
            }
            Event::NewLeader(random) => {
                let nonce = u64::from(*random) << 16 | leaders.len() as u64;
                leaders.push(Leader::new(&moved, number, slot, nonce));
            }
            Event::Repeat(_) if sent.is_empty() => {}
            Event::Repeat(index) => {
                let (group, command) = index.get(&sent).clone();
                moved[group.0 as usize - 2].admin(command);
            }
        }
        if has_ended(&moved, number) {
            number += 1;
            leaders.push(Leader::new(&moved, number, slot, 0));
        }
    }
    move_slot(&mut moved, number, slot);

    assert!(wallet_rows(&moved) == wallet_rows(&unmoved), "the rows differ");
    for group in &mut moved {
        let (reader, digest) = (group.reader(), group.digest());
        let created =
            world.wallets.iter().filter_map(|(id, wallet)| Some((id, wallet.drafts.last()?)));
        let owned = created.filter(|(id, _)| reader.owns(id).unwrap());
        let expected: Vec<_> = owned.map(|(_, draft)| draft.membership.clone()).collect();
        assert_eq!(reader.counters().unwrap().wallets, expected.len() as u64);
        let journal = reader.journal(0).unwrap().deltas.into_iter().map(|delta| delta.membership);
        assert_eq!(journal.collect::<Vec<_>>(), expected);
        // The whole log in one batch.
        group.restart(Crash::Power);
        assert_eq!(group.digest(), digest);
        group.check();
    }
}

#[test]
fn a_large_slot_moves_in_bounded_steps() {
    let mut groups = [Replica::with_records(40), Replica::fresh(GroupId(3))];
    let (slot, before) =
        (Slot::of(&Draft::in_group(vec![device("phone")]).wallet), wallet_rows(&groups));
    let (mut leader, mut unfinished) = (Leader::new(&groups, 1, slot, 0), 0);
    while leader.step_with(&mut groups, |group, command| {
        assert!(admin::request(0, 0, command.clone()).encode().unwrap().len() < 1 << 20);
        let reply = group.admin(command);
        unfinished += usize::from(reply == Reply::System(SystemReply::Unfinished));
        reply
    }) {}
    assert!(
        unfinished > 5
            && wallet_rows(&groups[1..]) == before
            && wallet_rows(&groups[..1]).is_empty()
    );
    assert!(groups[0].reader().journal(0).unwrap().moved);
    let digest = groups[0].digest();
    groups[0].restart(Crash::Power);
    assert_eq!(groups[0].digest(), digest, "all steps in one batch");
}

#[test]
fn a_locator_leads_to_a_moved_wallet_although_a_stranger_has_filled_it() {
    let (mut groups, phone) = (pair(&Policy::FLOOR), device("phone"));
    let members = vec![phone, member(MemberKind::RecoveryCode, "code")];
    let own = Draft::in_group(members.clone());
    let mut drafts = (0..).map(|n| Draft::new(&format!("stranger {n}"), 0, members.clone()));
    let stranger = drafts.find(|draft| groups[1].reader().owns(&draft.wallet).unwrap()).unwrap();
    groups[0].push(own.push(&phone, &[], 1_000).0);
    groups[1].push(stranger.push(&phone, &[], 1_000).0);

    move_slot(&mut groups, 1, Slot::of(&own.wallet));

    assert_eq!(groups[1].reader().locator(locator("code")).unwrap(), [stranger.wallet, own.wallet]);
}

#[test]
fn one_slot_moves_at_a_time_and_none_during_a_hold() {
    let mut system = Replica::fresh(GroupId::SYSTEM);
    let slot = Slot::new(7).unwrap();
    let begin = |number, to| MoveStep::Begin { number, slot, to: GroupId(to) };
    // A request's number is also its time.
    for (time_ms, step, expected, owner) in [
        (1, begin(1, 1), "no_such_group", 2),
        (2, begin(1, 4), "no_such_group", 2),
        (3, begin(1, 3), "", 2),
        (4, begin(2, 3), "moving", 2),
        (5, MoveStep::Switch { number: 1 }, "", 3),
        (6, MoveStep::End { number: 1 }, "", 3),
        (7, begin(1, 2), "moving", 3),
        (8, MoveStep::Hold(true), "", 3),
        (MovesRow::HOLD_MS + 7, begin(2, 2), "moving", 3),
        (MovesRow::HOLD_MS + 8, begin(2, 2), "", 3),
        (9, MoveStep::Switch { number: 1 }, "", 3),
        (10, MoveStep::End { number: 1 }, "", 3),
        (11, MoveStep::Switch { number: 2 }, "", 2),
    ] {
        let reply = system.apply(&admin::request(time_ms, 0, SystemCommand::Move(step)));
        let found = system.reader().slot_map(1).unwrap().unwrap().group(slot);
        assert_eq!((code(reply), found), (expected.into(), Some(GroupId(owner))), "{step:?}");
    }
    assert_eq!(
        system.reader().slot_map(0).unwrap().unwrap().spans.len(),
        2,
        "spans are joined again"
    );
}
