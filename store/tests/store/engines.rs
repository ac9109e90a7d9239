//! Both engines keep the same contract: equal steps leave equal pairs, also after a crash.
//!
//! To simulate a power loss, the test copies RocksDB's files while it runs and cuts the last write-ahead log
//! file anywhere after its synced part, also within a record: a disk may have written any part of the rest.
//! Other files stay complete, because RocksDB syncs them before it relies on them.

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use store::engine::Direction;
use store::engine::memory::{Crash, MemoryEngine, Pending};
use store::engine::rocks::RocksEngine;
use store::{Batch, Column, Durability, Engine, EngineView};

use crate::support::replica::{Pairs, SMALL, copy_of, directory, pairs};

/// The pairs of each column.
type Contents = [Pairs; 3];

#[derive(Clone, Debug)]
enum Step {
    Write(Vec<Op>, bool),
    WriteState(Vec<Op>),
    Sync,
    Flush(Column),
    Snapshot,
    /// The process dies.
    Kill,
    /// The machine dies. This many 65,535ths of the unsynced bytes are on its disk.
    Power(u16),
}

#[derive(Clone, Debug)]
enum Op {
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
    DeleteRange(Vec<u8>, Vec<u8>),
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    vec(0..4_u8, 0..4)
}

/// A key that ends just before or after the prefix by which RocksDB filters the files of the state.
fn long_key() -> impl Strategy<Value = Vec<u8>> {
    vec(0..3_u8, 0..3).prop_map(|end| [vec![0; 46], end].concat())
}

fn step() -> impl Strategy<Value = Step> {
    let op = prop_oneof![
        4 => (key(), vec(any::<u8>(), 0..20)).prop_map(|(key, value)| Op::Put(key, value)),
        1 => key().prop_map(Op::Delete),
        1 => (key(), key()).prop_map(|(from, to)| Op::DeleteRange(from, to)),
    ];
    let ops = vec(op, 0..6);
    prop_oneof![
        10 => (ops.clone(), prop::bool::weighted(0.2)).prop_map(|(ops, synced)| Step::Write(ops, synced)),
        5 => ops.prop_map(Step::WriteState),
        1 => Just(Step::Sync),
        1 => prop::sample::select(Column::ALL.to_vec()).prop_map(Step::Flush),
        1 => Just(Step::Snapshot),
        1 => Just(Step::Kill),
        3 => any::<u16>().prop_map(Step::Power),
    ]
}

/// The operations alternate between the columns.
fn batch(ops: &[Op], columns: &[Column]) -> Batch {
    let mut batch = Batch::new();
    for (op, column) in ops.iter().zip(columns.iter().cycle()) {
        match op {
            Op::Put(key, value) => batch.put(*column, key, value),
            Op::Delete(key) => batch.delete(*column, key),
            Op::DeleteRange(from, to) => batch.delete_range(*column, from, to),
        }
    }
    batch
}

/// The current write-ahead log file, and its length.
fn log_file(directory: &Path) -> (PathBuf, u64) {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let last = files.filter(|path| path.extension().is_some_and(|end| end == "log")).max().unwrap();
    let length = fs::metadata(&last).unwrap().len();
    (last, length)
}

fn contents(view: &dyn EngineView) -> Contents {
    Column::ALL.map(|column| pairs(view, column))
}

/// Both engines, and the known contents of the disk.
struct Engines {
    memory: MemoryEngine,
    rocks: RocksEngine,
    directory: tempfile::TempDir,
    /// Snapshots of both engines, and their expected contents.
    pinned: Vec<([Arc<dyn EngineView>; 2], Contents)>,
    /// The log file at the last sync.
    synced: (PathBuf, u64),
    /// The contents of `Log` and `Meta` with 0, 1, 2… of the unsynced batches.
    prefixes: Vec<[Pairs; 2]>,
}

impl Engines {
    fn new() -> Self {
        let directory = directory();
        let rocks = RocksEngine::open(directory.path(), SMALL).unwrap();
        let (synced, prefixes) = (log_file(directory.path()), vec![Default::default()]);
        let (memory, pinned) = (MemoryEngine::new(), Vec::new());
        Engines { memory, rocks, directory, pinned, synced, prefixes }
    }

    fn both(&self, action: impl Fn(&dyn Engine)) {
        action(&self.memory);
        action(&self.rocks);
    }

    fn logged(engine: &dyn Engine) -> [Pairs; 2] {
        [Column::Log, Column::Meta].map(|column| pairs(engine, column))
    }

    fn note_sync(&mut self) {
        self.synced = log_file(self.directory.path());
        self.prefixes = vec![Self::logged(&self.memory)];
    }

    fn take(&mut self, step: &Step) -> Result<(), TestCaseError> {
        match step {
            Step::Write(ops, synced) => {
                let durability = if *synced { Durability::Synced } else { Durability::Buffered };
                let columns = [Column::Log, Column::Meta];
                self.both(|engine| engine.write(batch(ops, &columns), durability).unwrap());
                if *synced {
                    self.note_sync();
                } else if self.memory.pending().logged == self.prefixes.len() {
                    self.prefixes.push(Self::logged(&self.memory));
                }
            }
            Step::WriteState(ops) => self.both(|engine| {
                engine.write(batch(ops, &[Column::State]), Durability::Unlogged).unwrap();
            }),
            Step::Sync => {
                self.both(|engine| engine.sync().unwrap());
                self.note_sync();
            }
            Step::Flush(column) => {
                if column.is_logged() {
                    self.take(&Step::Sync)?;
                }
                self.both(|engine| engine.flush(*column).unwrap());
            }
            Step::Snapshot => {
                let views = [self.memory.snapshot(), self.rocks.snapshot()];
                self.pinned.push((views, contents(&self.memory)));
            }
            Step::Kill => {
                self.memory.crash(Crash::Process);
                self.reopen(copy_of(self.directory.path()));
            }
            Step::Power(part) => {
                let copy = copy_of(self.directory.path());
                self.lose_power(copy.path(), *part);
                self.reopen(copy);
                let found = Self::logged(&self.rocks);
                let left = self.prefixes.iter().rposition(|prefix| *prefix == found);
                prop_assert!(left.is_some(), "a prefix of the writes, with all synced ones");
                let left = Pending { logged: left.unwrap_or_default(), unlogged: 0 };
                self.memory.crash_leaving(Crash::Power, left);
                self.prefixes = vec![found];
            }
        }
        let present = contents(&self.memory);
        prop_assert_eq!(&present, &contents(&self.rocks));
        for crash in [Crash::Process, Crash::Power] {
            let left = self.memory.left_by(crash);
            for (column, pairs) in Column::ALL.into_iter().zip(&present) {
                for key in pairs.keys() {
                    let after = self.memory.after(crash, column, key);
                    prop_assert_eq!(after, left.get(column, key).unwrap());
                }
            }
        }
        Ok(())
    }

    /// Cuts the log in a copy of the directory somewhere after its synced part.
    fn lose_power(&self, copy: &Path, part: u16) {
        let (path, length) = log_file(self.directory.path());
        let kept = if path == self.synced.0 { self.synced.1 } else { 0 };
        let end = kept + (length - kept) * u64::from(part) / u64::from(u16::MAX);
        let file = copy.join(path.file_name().unwrap());
        File::options().write(true).open(file).unwrap().set_len(end).unwrap();
    }

    fn reopen(&mut self, copy: tempfile::TempDir) {
        self.pinned.clear();
        self.rocks = RocksEngine::open(copy.path(), SMALL).unwrap();
        self.directory = copy;
        // The replay wrote the old log into tables and began a new one.
        self.synced = log_file(self.directory.path());
    }
}

proptest! {
    // Some hundred crashes, each of which opens RocksDB again. `PROPTEST_CASES` asks for more.
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn both_engines_hold_the_same_after_writes_and_crashes(steps in vec(step(), 1..40)) {
        let mut engines = Engines::new();
        for step in &steps {
            engines.take(step)?;
        }
        for (views, expected) in &engines.pinned {
            prop_assert_eq!(&contents(&*views[0]), expected);
            prop_assert_eq!(&contents(&*views[1]), expected);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn a_scan_visits_the_keys_between_its_bounds(keys in btree_set(key(), 0..12), from in key(), to in key()) {
        let engines = Engines::new();
        let ops: Vec<_> = keys.iter().map(|key| Op::Put(key.clone(), Vec::new())).collect();
        let within: Vec<_> = keys.iter().filter(|key| from <= **key && **key < to).cloned().collect();
        engines.both(|engine| {
            engine.write(batch(&ops, &[Column::Log]), Durability::Buffered).unwrap();
            let mut seen = Vec::new();
            let visit = &mut |key: &[u8], _: &[u8]| {
                seen.push(key.to_vec());
                ControlFlow::Continue(())
            };
            engine.scan(Column::Log, &from, &to, Direction::Forward, visit).unwrap();
            assert_eq!(seen, within);
        });
    }

    #[test]
    fn filters_hide_no_key_from_a_scan(
        files in vec(vec((long_key(), prop::bool::weighted(0.8)), 1..4), 1..4),
        ranges in vec((long_key(), long_key()), 20),
    ) {
        let engines = Engines::new();
        for file in files {
            let op = |(key, is_put)| if is_put { Op::Put(key, Vec::new()) } else { Op::Delete(key) };
            let ops: Vec<_> = file.into_iter().map(op).collect();
            engines.both(|engine| {
                engine.flush(Column::State).unwrap();
                engine.write(batch(&ops, &[Column::State]), Durability::Unlogged).unwrap();
            });
        }
        for (from, to) in ranges {
            for direction in [Direction::Forward, Direction::Reverse] {
                let [expected, found] = [engines.memory.snapshot(), engines.rocks.snapshot()].map(|view| {
                    let mut seen = Vec::new();
                    let visit = &mut |key: &[u8], _: &[u8]| {
                        seen.push(key.to_vec());
                        ControlFlow::Continue(())
                    };
                    view.scan(Column::State, &from, &to, direction, visit).unwrap();
                    seen
                });
                prop_assert_eq!(found, expected);
            }
        }
    }
}

#[test]
#[should_panic(expected = "write the column state as Buffered")]
fn a_column_is_written_only_with_its_own_durability() {
    let ops = [Op::Delete(Vec::new())];
    let _ = MemoryEngine::new().write(batch(&ops, &[Column::State]), Durability::Buffered);
}
