//! Replicas that apply the same log end with the same bytes, regardless of crashes and snapshots in between.

use proptest::collection::vec;
use proptest::prelude::*;
use store::engine::memory::Crash;
use store::{Command, Payload, Reply};
use test_wallet::{Draft, device};

use crate::support::history::{Step, World, step, write};
use crate::support::replica::{GROUP, Replica};

#[derive(Clone, Debug)]
enum Event {
    /// Commands that `steady` applies one by one and `crashing` as one run.
    Run(Vec<Step>),
    Flush,
    Crash(Crash),
    Snapshot,
    Payload(Payload),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        8 => vec(step(), 1..8).prop_map(Event::Run),
        1 => Just(Event::Flush),
        2 => prop_oneof![Just(Crash::Process), Just(Crash::Power)].prop_map(Event::Crash),
        1 => Just(Event::Snapshot),
        1 => Just(Event::Payload(Payload::Blank)),
        1 => vec(any::<u8>(), 0..40).prop_map(|bytes| Event::Payload(Payload::Membership(bytes))),
    ]
}

fn check(mut crashing: Replica, events: &[Event]) -> Result<(), TestCaseError> {
    let (mut world, mut steady) = (World::new(), Replica::in_memory(GROUP));
    prop_assert_eq!(steady.apply(&world.bootstrap()), crashing.apply(&world.bootstrap()));
    for event in events {
        match event {
            Event::Run(steps) => {
                let commands = steps.iter().filter_map(|step| world.take(step));
                let commands: Vec<_> = commands.map(|(command, _)| command).collect();
                let replies: Vec<_> =
                    commands.iter().map(|command| steady.apply(command)).collect();
                prop_assert_eq!(crashing.apply_all(&commands), replies);
            }
            Event::Flush => {
                let position = crashing.machine().flush().unwrap();
                prop_assert_eq!(position, steady.machine().applied().position);
            }
            Event::Crash(crash) => crashing.restart(*crash),
            Event::Snapshot => crashing.install(&steady),
            Event::Payload(payload) => {
                for replica in [&mut steady, &mut crashing] {
                    assert_eq!(replica.apply_payloads(vec![payload.clone()]), [Reply::Nothing]);
                }
            }
        }
        prop_assert_eq!(steady.digest(), crashing.digest());
        prop_assert_eq!(steady.machine().applied(), crashing.machine().applied());
    }
    steady.check();
    crashing.check();
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn replicas_agree_when_one_crashes(events in vec(event(), 1..24)) {
        check(Replica::in_memory(GROUP), &events)?;
    }

    /// A machine keeps rows in memory between two runs. One that is opened before each run has none.
    #[test]
    fn rows_in_memory_change_nothing(runs in vec(vec(step(), 1..8), 1..24)) {
        let mut world = World::new();
        let [mut kept, mut reopened] = [(); 2].map(|()| Replica::in_memory(GROUP));
        prop_assert_eq!(kept.apply(&world.bootstrap()), reopened.apply(&world.bootstrap()));
        for steps in &runs {
            let commands = steps.iter().filter_map(|step| world.take(step));
            let commands: Vec<_> = commands.map(|(command, _)| command).collect();
            reopened.reopen();
            prop_assert_eq!(kept.apply_all(&commands), reopened.apply_all(&commands));
            prop_assert_eq!(kept.rows(), reopened.rows());
        }
        kept.check();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

    #[test]
    fn replicas_agree_when_one_is_on_disk(events in vec(event(), 1..16)) {
        check(Replica::on_disk(GROUP), &events)?;
    }
}

/// The replica has the wallet's first state in memory when the snapshot arrives.
#[test]
fn a_snapshot_replaces_the_rows_in_memory() {
    let phone = device("phone");
    let mut draft = Draft::in_group(vec![phone]);
    let [first, second, third] = [1_000, 2_000, 3_000].map(|time_ms| {
        let (push, next) = draft.push(&phone, &[], time_ms);
        draft = next;
        Command::Push(Box::new(push))
    });
    let [mut ahead, mut behind] = [(); 2].map(|()| Replica::fresh(GROUP));
    assert_eq!(ahead.apply(&first), behind.apply(&first));
    ahead.apply(&second);
    behind.install(&ahead);
    for replica in [&mut ahead, &mut behind] {
        assert!(matches!(replica.apply(&third), Reply::Pushed { seq: 3, .. }));
        replica.check();
    }
    assert_eq!(ahead.digest(), behind.digest());
}

#[test]
fn a_flushed_state_needs_no_log() {
    let (mut world, mut replica) = (World::new(), Replica::on_disk(GROUP));
    replica.apply(&world.bootstrap());
    for wallet in 0..3 {
        replica.apply(&world.take(&write(wallet, 0)).unwrap().0);
    }
    let durable = replica.machine().flush().unwrap();
    assert_eq!(durable, replica.machine().applied().position);
    let digest = replica.digest();
    replica.forget_log();
    replica.restart(Crash::Process);
    assert_eq!(replica.machine().applied().position, durable);
    assert_eq!(replica.digest(), digest);
    replica.check();
}
