//! Frozen formats of disk and wire.
//!
//! `tests/formats/v001_*.hex` were written by version 1 and are never edited. Each line is a name and bytes.
//! The frozen commands are the input: today's code must read them, write the same bytes, and write the frozen
//! rows, snapshots, audit leaves and backups when it applies them. With `FREEZE=1` a missing file is written;
//! the release that begins a new version does this.
//!
//! [`independent`] also reads every frozen value and command. It shares no code with the library that the
//! codec uses, so the data can outlive the library.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use store::command::{MoveStep, SystemCommand, SystemReply};
use store::engine::memory::MemoryEngine;
use store::keys::Key;
use store::{Batch, Column, Command, Durability, Engine, Machine, Payload, Reply};
use types::ids::{GroupId, HeadHash, NodeId, Slot};
use types::rejection::Rejection;

use crate::support::admin;
use crate::support::replica::{GROUP, Replica};
use crate::{backups, restore, slots};

mod archives;
mod bars;
mod custody;
mod expiry;
mod groups;
mod independent;
mod keys;
mod layers;
mod pushes;
mod readers;
mod restore_time;
mod summaries;

type Lines = Vec<(String, Vec<u8>)>;

/// The lines of a frozen file. `today` writes them if they are missing.
fn lines(file: &str, today: &Lines) -> Lines {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/formats").join(file);
    if !path.exists() && std::env::var_os("FREEZE").is_some() {
        let lines = today.iter().map(|(name, bytes)| format!("{name} {}\n", hex::encode(bytes)));
        std::fs::write(&path, lines.collect::<String>()).unwrap();
    }
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{file}: {error}"));
    let lines = text.lines().map(|line| line.split_once(' ').unwrap());
    lines.map(|(name, bytes)| (name.to_owned(), hex::decode(bytes).unwrap())).collect()
}

/// Compares today's output with a frozen file. Names may differ.
fn check(file: &str, today: &Lines) {
    let frozen = lines(file, today);
    for ((name, now), (_, then)) in today.iter().zip(&frozen) {
        assert_eq!(hex::encode(now), hex::encode(then), "{file}: {name}, written today and frozen");
    }
    assert_eq!(today.len(), frozen.len(), "{file}");
}

/// Checks the encoding of a command, adds it to the lines, and applies it. The group must accept it.
fn apply(today: &mut Lines, group: &mut Replica, command: &Command) {
    let bytes = command.encode().unwrap();
    independent::COMMAND.check("command", &bytes);
    assert_eq!(Command::decode(&bytes).unwrap(), *command);
    today.push(("command".to_owned(), bytes));
    let reply = group.apply(command);
    assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
}

fn commands() -> Vec<(String, Command)> {
    let lines = lines("v001_commands.hex", &Vec::new()).into_iter();
    lines.map(|(name, bytes)| (name, Command::decode(&bytes).unwrap())).collect()
}

/// Group 0 and a wallet group after the frozen commands: the first eleven are for group 0, the next four are
/// pushes, and the last four the steps of a restore.
fn groups() -> [Replica; 2] {
    let (mut system, mut wallets) =
        (Replica::in_memory(GroupId::SYSTEM), Replica::in_memory(GROUP));
    let commands = commands();
    wallets.apply(&commands[0].1);
    for (index, (name, command)) in commands.iter().enumerate().take(15) {
        let reply = if index < 11 { system.apply(command) } else { wallets.apply(command) };
        assert!(!matches!(reply, Reply::Rejected(_)), "{name}: {reply:?}");
    }
    wallets.apply_payloads(vec![Payload::Membership(b"a membership".to_vec())]);
    [system, wallets]
}

/// Two lines for each row: its key and its value. Their values are also read independently.
fn rows(replica: &Replica, wanted: impl Fn(&Key) -> bool) -> Lines {
    let rows =
        replica.rows().into_iter().map(|(key, value)| (Key::decode(&key).unwrap().1, key, value));
    let lines = rows.filter(|(key, ..)| wanted(key)).flat_map(|(kind, key, value)| {
        independent::row(&kind).check(kind.kind(), &value);
        let name = kind.kind().replace(' ', "_");
        [(format!("key_of_{name}"), key), (name, value)]
    });
    lines.collect()
}

#[test]
fn commands_are_read_and_written_as_ever() {
    let today = commands().into_iter().map(|(name, command)| (name, command.encode().unwrap()));
    let today: Lines = today.collect();
    check("v001_commands.hex", &today);
    today.iter().for_each(|(name, bytes)| independent::COMMAND.check(name, bytes));
}

#[test]
fn replies_are_read_and_written_as_ever() {
    let [one, two, three] = [1, 2, 3].map(|byte| HeadHash::from_bytes([byte; 32]));
    let (code, message) = ("voters".into(), "every majority must span two data centres".into());
    let rejections = [
        Rejection::NotFound,
        Rejection::Exists,
        Rejection::Conflict { named: one, found: two, found_seq: 300 },
        Rejection::MemberInactive,
        Rejection::RotationDue,
        Rejection::QuotaFull { what: "records".into(), limit: 10_000 },
        Rejection::WrongGroup,
        Rejection::RequestReused,
        Rejection::TooOld,
        Rejection::Erased,
        Rejection::Refused { code, message },
    ];
    let mut replies = vec![
        Reply::Nothing,
        Reply::Pushed { seq: 70_000, head: three },
        Reply::System(SystemReply::Done),
        Reply::System(SystemReply::Registered { node: NodeId(4) }),
        Reply::System(SystemReply::Placed { version: 2 }),
        Reply::System(SystemReply::Restored { rows: 300, finished: true }),
    ];
    replies.extend(rejections.map(Reply::Rejected));
    let today: Lines = replies.iter().map(|reply| (format!("{reply:?}"), reply.encode())).collect();
    check("v001_replies.hex", &today);
    for ((_, bytes), reply) in today.iter().zip(&replies) {
        assert_eq!(Reply::decode(bytes).unwrap(), *reply);
    }
}

#[test]
fn rows_are_read_and_written_as_ever() {
    let groups = groups();
    let today: Lines = groups.iter().flat_map(|group| rows(group, |_| true)).collect();
    check("v001_rows.hex", &today);
    let tables: BTreeSet<_> = today.chunks(2).map(|row| row[0].1[14]).collect();
    assert_eq!(tables.len(), 27, "all but those of restores, levels and moves");

    let engine = Arc::new(MemoryEngine::new());
    let mut batch = Batch::new();
    today.chunks(2).for_each(|row| batch.put(Column::State, &row[0].1, &row[1].1));
    engine.write(batch, Durability::Unlogged).unwrap();
    for group in &groups {
        let machine = Machine::open(engine.clone(), group.reader().group()).unwrap();
        assert_eq!(machine.digest(), group.digest());
        assert_eq!(machine.reader().unwrap().recount().unwrap(), group.digest());
    }
}

#[test]
fn rows_of_a_restore_are_written_as_ever() {
    let [_, wallets] = groups();
    let mut backup = Replica::in_memory(GROUP);
    let commands = commands();
    backup.apply(&commands[0].1);
    backup.apply(&commands[11].1);
    let deltas = wallets.reader().journal(backup.reader().journal_end().unwrap()).unwrap().deltas;
    let restored = restore::restored(&restore::rows_of(&backup), deltas);
    let today = rows(&restored, |key| matches!(key, Key::MinMembership(_) | Key::Restore));
    check("v001_restore.hex", &today);
    assert_eq!(today.len(), 4);
}

#[test]
fn moves_of_slots_are_written_as_ever() {
    let [mut system, source] = groups();
    let mut target = Replica::in_memory(GroupId(3));
    target.apply(&commands()[0].1);
    let Command::Push(push) = &commands()[11].1 else { panic!("the first push") };
    let (slot, mut pair) = (Slot::of(&push.wallet()), [source, target]);
    let mut today =
        vec![("unfinished".to_owned(), Reply::System(SystemReply::Unfinished).encode())];
    let mut step_of_move = |replica: &mut Replica, command: SystemCommand| {
        let bytes = admin::request(1, 0, command.clone()).encode().unwrap();
        independent::COMMAND.check("a step", &bytes);
        today.push(("command".to_owned(), bytes));
        let reply = replica.admin(command);
        assert!(matches!(reply, Reply::System(_)), "{reply:?}");
        today.extend(rows(replica, |key| {
            matches!(key, Key::Moves | Key::SlotMap(_) | Key::Transfer | Key::Slots)
        }));
        reply
    };
    let (number, to) = (1, GroupId(3));
    for step in [
        MoveStep::Begin { number, slot, to },
        MoveStep::Switch { number },
        MoveStep::End { number },
        MoveStep::Hold(true),
    ] {
        step_of_move(&mut system, SystemCommand::Move(step));
    }
    // The first leader fails after its first rows, so that the second has some to clear.
    for steps in [3, usize::MAX] {
        let mut leader = slots::Leader::new(&pair, number, slot, 7);
        (0..steps).all(|_| leader.step_with(&mut pair, &mut step_of_move));
    }
    check("v003_slots.hex", &today);
}

#[test]
fn registers_are_read_and_written_as_ever() {
    let (mut replica, mut today) = (Replica::in_memory(GroupId::PUBLIC), Vec::new());
    for command in crate::registers::commands() {
        today.push(("command".to_owned(), admin::request(1, 0, command.clone()).encode().unwrap()));
        replica.admin(command);
    }
    today.extend(rows(&replica, |key| !matches!(key, Key::Applied)));
    check("v004_registers.hex", &today);
}

#[test]
fn the_schedule_is_read_and_written_as_ever() {
    let (mut replica, mut today) = (Replica::fresh(GroupId::SYSTEM), Vec::new());
    for command in crate::schedule::commands() {
        let bytes = admin::request(1, 0, command.clone()).encode().unwrap();
        independent::COMMAND.check("command", &bytes);
        today.push(("command".to_owned(), bytes));
        replica.admin(command);
    }
    today.extend(rows(&replica, |key| matches!(key, Key::Schedule)));
    check("v005_schedule.hex", &today);
}

#[test]
fn snapshots_are_read_and_written_as_ever() {
    let groups = groups();
    let frames = groups.iter().flat_map(Replica::frames);
    check("v001_snapshot.hex", &frames.map(|frame| ("frame".into(), frame)).collect());
    for group in &groups {
        let mut other = Replica::in_memory(group.reader().group());
        other.install(group);
        other.check();
    }
}

#[test]
fn audit_leaves_and_backups_are_read_and_written_as_ever() {
    let groups = groups();
    let readers = groups.each_ref().map(Replica::reader);
    let leaves =
        readers.iter().flat_map(|reader| (0..).map_while(move |n| reader.audit_leaf(n).unwrap()));
    check("v001_audit.hex", &leaves.map(|leaf| ("leaf".into(), leaf)).collect());
    let files = backups::files(&groups);
    check("v001_backup.hex", &files);
    backups::read_frozen(&files);
}

#[test]
fn an_independent_reader_finds_the_numbers_of_an_entry() {
    let [_, wallets] = groups();
    let entries = rows(&wallets, |key| matches!(key, Key::Entry(..)));
    let key = Key::decode(&entries[0].1).unwrap().1;
    let numbers = entries.chunks(2).map(|row| independent::row(&key).numbers(&row[1].1).unwrap());
    // Version, size and sequence number of the records `a` and `c`.
    assert_eq!(numbers.collect::<BTreeSet<_>>(), [vec![1, 40, 4], vec![2, 40, 2]].into());
}
