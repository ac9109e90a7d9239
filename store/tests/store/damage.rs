//! Damaged bytes are reported by name, and nothing panics.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use store::engine::memory::MemoryEngine;
use store::keys::Key;
use store::{
    Applied, Batch, Column, Command, Durability, Engine, Entry, Fault, Machine, Payload, Policy,
    Position, Reader, Reply,
};
use test_wallet::{Draft, device, locator, record};

use crate::support::admin::bootstrap;
use crate::support::history::{Step, World, step};
use crate::support::replica::{GROUP, pairs};

fn entry(index: u64, command: Vec<u8>) -> Entry {
    let position = Position { term: 1, leader: 1, index };
    Entry { position, payload: Payload::Command(command.into()) }
}

fn empty() -> (Arc<MemoryEngine>, Machine) {
    let engine = Arc::new(MemoryEngine::new());
    (engine.clone(), Machine::open(engine, GROUP).unwrap())
}

/// A wallet group that has applied `steps`.
fn used(steps: &[Step]) -> (Arc<MemoryEngine>, World) {
    let (engine, mut machine) = empty();
    let mut world = World::new();
    let mut commands = vec![world.bootstrap()];
    commands.extend(steps.iter().filter_map(|step| world.take(step)).map(|(command, _)| command));
    let entries: Vec<_> =
        (0..).zip(&commands).map(|(n, command)| entry(n, command.encode().unwrap())).collect();
    machine.apply(&entries).unwrap();
    (engine, world)
}

/// Reads everything. Only that it returns matters, not the result.
fn read_all(reader: &Reader, world: &World) -> Result<(), Fault> {
    reader.applied()?;
    reader.counters()?;
    reader.policy()?;
    reader.slots()?;
    reader.journal(0)?;
    reader.restore()?;
    reader.locator(locator("code"))?;
    reader.cluster()?;
    reader.nodes()?;
    reader.placements()?;
    reader.epochs()?;
    let size = reader.audit_size()?.min(100);
    reader.audit_root(size)?;
    types::tree::inclusion_proof(reader.audit_subtrees(), 0, size)?;
    for wallet in world.wallets.keys() {
        reader.stored(*wallet)?;
        reader.data_key(*wallet)?;
        reader.links(*wallet, 0)?;
        reader.changes_since(*wallet, 0)?;
        reader.changes_since(*wallet, 2)?;
        reader.head_hashes(*wallet, 1, u64::MAX)?;
        reader.trail(*wallet)?;
        for name in 0..24 {
            let record = record(&name.to_string());
            reader.body(*wallet, record)?;
            reader.was_removed(*wallet, record)?;
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// A byte of any row changes, or its end is lost. The digest shows it, and reading the row or applying
    /// commands on it gives an error or a reply, never a panic.
    #[test]
    fn a_damaged_row_is_found(
        steps in prop::collection::vec(step(), 5..30),
        row: Index,
        byte: Index,
        change in prop_oneof![(1..=u8::MAX).prop_map(Some), Just(None)],
    ) {
        let (engine, mut world) = used(&steps);
        let (key, mut value) = row.get(&pairs(&*engine, Column::State).into_iter().collect::<Vec<_>>()).clone();
        let at = byte.index(value.len());
        match change {
            Some(flip) => value[at] ^= flip,
            None => value.truncate(at),
        }
        let mut batch = Batch::new();
        batch.put(Column::State, &key, &value);
        engine.write(batch, Durability::Unlogged).unwrap();

        let reader = Reader::open(&*engine, GROUP).unwrap();
        let (_, key) = Key::decode(&key).unwrap();
        let found = read_all(&reader, &world);
        match reader.digest() {
            // The digest does not cover the row with the position; the engine's checksums guard it.
            Ok(_) if key == Key::Applied => {}
            Ok(digest) => prop_assert_ne!(digest, reader.recount().unwrap()),
            Err(fault) => prop_assert_eq!((fault.to_string(), key), ("decode the applied position in the column state".into(), Key::Applied)),
        }
        if change.is_none() && key != Key::Applied {
            // A truncated row never decodes.
            let unread = matches!(key, Key::HeadHash(..) | Key::TombstoneOrder(..) | Key::AuditLeaf(_) | Key::AuditNode(..) | Key::Receipt(..) | Key::ReceiptOrder(_));
            match found {
                Err(fault) => prop_assert_eq!(fault.to_string(), format!("decode {} in the column state", key.kind())),
                Ok(()) => prop_assert!(unread, "{} was read", key.kind()),
            }
        }
        if let Ok(mut machine) = Machine::open(engine, GROUP) {
            let next = machine.applied().position.map_or(0, |position| position.index.wrapping_add(1));
            for (command, _) in steps.iter().filter_map(|step| world.take(step)) {
                if next < u64::MAX {
                    let _ = machine.apply(&[entry(next, command.encode().unwrap())]);
                }
            }
        }
    }

    #[test]
    fn cut_or_flipped_commands_are_refused_or_other_commands(
        steps in prop::collection::vec(step(), 1..4),
        byte: Index,
        flip in 1..=u8::MAX,
    ) {
        let mut world = World::new();
        let begin = world.bootstrap().encode().unwrap();
        for (command, _) in steps.iter().filter_map(|step| world.take(step)) {
            let bytes = command.encode().unwrap();
            prop_assert_eq!(&Command::decode(&bytes).unwrap(), &command);
            let at = byte.index(bytes.len());
            prop_assert!(Command::decode(&bytes[..at]).is_err());
            prop_assert!(Command::decode(&[&bytes[..], &[0]].concat()).is_err());
            let mut flipped = bytes.clone();
            flipped[at] ^= flip;
            if let Ok(other) = Command::decode(&flipped) {
                // A longer encoding of a number decodes to the same value; any other change gives another
                // command.
                prop_assert!(other != command || other.encode().unwrap() != flipped);
                empty().1.apply(&[entry(0, begin.clone()), entry(1, flipped)]).unwrap();
            }
        }
    }

    #[test]
    fn any_bytes_are_a_command_or_an_error(bytes: Vec<u8>) {
        let _ = Command::decode(&bytes);
        let _ = Command::decode(&[&[1], &bytes[..]].concat());
    }
}

#[test]
fn a_command_of_a_newer_release_stops_the_node_and_moves_nothing() {
    let (engine, mut machine) = empty();
    let mut newer = bootstrap(Policy::default()).encode().unwrap();
    newer[0] = 2;
    let fault = machine.apply(&[entry(0, vec![1, 9]), entry(1, newer.clone())]).unwrap_err();
    assert_eq!(fault.to_string(), "read the command of entry 0 of group 2");
    let fault = machine.apply(&[entry(4, newer)]).unwrap_err();
    assert_eq!(fault.to_string(), "read the command of entry 4 of group 2");
    let cause = std::error::Error::source(&fault).unwrap().to_string();
    assert_eq!(cause, "version 2 is newer than this release, which reads up to 1");
    assert_eq!(machine.applied(), Applied::default());
    assert!(pairs(&*engine, Column::State).is_empty());
}

#[test]
fn a_run_that_fails_leaves_no_rows_in_memory() {
    let (_, mut machine) = empty();
    machine.apply(&[entry(0, bootstrap(Policy::default()).encode().unwrap())]).unwrap();
    let phone = device("phone");
    let (push, _) = Draft::in_group(vec![phone]).push(&phone, &[], 1_000);
    let push = entry(1, Command::Push(Box::new(push)).encode().unwrap());
    machine.apply(&[push.clone(), entry(2, vec![2])]).unwrap_err();
    assert!(matches!(machine.apply(&[push]).unwrap()[..], [Reply::Pushed { seq: 1, .. }]));
    let reader = machine.reader().unwrap();
    assert_eq!(reader.counters().unwrap().wallets, 1);
    assert_eq!(reader.recount().unwrap(), machine.digest());
}

#[test]
fn entries_out_of_order_stop_the_node() {
    let (_, mut machine) = empty();
    let blank = |term, index| {
        let position = Position { term, leader: 1, index };
        Entry { position, payload: Payload::Blank }
    };
    machine.apply(&[blank(2, 7), blank(2, 8)]).unwrap();
    for (wrong, found) in [(blank(2, 8), "2-1-8"), (blank(2, 10), "2-1-10"), (blank(1, 9), "1-1-9")]
    {
        let fault = machine.apply(&[wrong]).unwrap_err();
        assert_eq!(fault.to_string(), format!("entry {found} given after 2-1-8"));
    }
    machine.apply(&[blank(3, 9)]).unwrap();
}

#[test]
fn rows_without_a_position_are_not_taken_for_a_state() {
    let (engine, _) = used(&[]);
    let mut batch = Batch::new();
    for key in pairs(&*engine, Column::State).keys() {
        if Key::decode(key).unwrap().1 == Key::Applied {
            batch.delete(Column::State, key);
        }
    }
    engine.write(batch, Durability::Unlogged).unwrap();
    let fault = Machine::open(engine, GROUP).err().unwrap();
    let expected = "the applied position does not fit the rest of the state of group 2";
    assert_eq!(fault.to_string(), expected);
}
