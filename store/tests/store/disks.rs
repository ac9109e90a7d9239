//! Damaged files of a RocksDB database are reported, and never taken for missing keys.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use store::engine::rocks::RocksEngine;
use store::{Batch, Column, Durability, Engine, EngineView, Fault, Place};

use crate::support::replica::{SMALL, copy_of, directory, pairs};

fn open(directory: &Path) -> Result<RocksEngine, Fault> {
    RocksEngine::open(directory, SMALL)
}

fn put(engine: &RocksEngine, column: Column, key: u8, value: &[u8]) -> Result<(), Fault> {
    let mut batch = Batch::new();
    batch.put(column, &[key], value);
    let synced = column.is_logged();
    engine.write(batch, if synced { Durability::Synced } else { Durability::Unlogged })
}

/// The files with this extension, oldest first.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> =
        files.filter(|path| path.extension().is_some_and(|end| end == extension)).collect();
    files.sort();
    files
}

fn change(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(file).unwrap();
    change(&mut bytes);
    std::fs::write(file, bytes).unwrap();
}

/// The error that writes to the log get while a table of `damaged` is being compacted.
fn fault_of_a_log_write(damaged: Column) -> Fault {
    // Every table has the same keys, so that a compaction reads all of them.
    let write_table = |engine: &RocksEngine, round: u8| {
        (0..64).try_for_each(|key| put(engine, damaged, key, &[round; 1024]))?;
        engine.flush(damaged)
    };
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    write_table(&engine, 0).unwrap();
    drop(engine);
    // A row stands at the start of a table. A flip in the metadata would already fail the open.
    let tables = files(directory.path(), "sst");
    change(tables.last().unwrap(), |bytes| bytes[100] ^= 0x10);

    let engine = open(directory.path()).unwrap();
    // Enough tables for a compaction, which may start before the last one is written.
    let _ = (1..32).try_for_each(|round| write_table(&engine, round));
    let begun = Instant::now();
    loop {
        if let Err(fault) = put(&engine, Column::Log, 255, b"entry") {
            return fault;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "no compaction met the damage");
        std::thread::yield_now();
    }
}

#[test]
fn damage_found_by_a_compaction_is_reported_with_its_table() {
    for column in [Column::State, Column::Log] {
        let fault = fault_of_a_log_write(column);
        assert!(matches!(fault.suspect().unwrap().place, Place::Table(_)), "{fault:?}");
    }
}

#[test]
fn a_damaged_file_is_a_fault_and_not_a_missing_key() {
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    // Bytes that do not compress, so that the middle of the file is the middle of the value.
    let value: Vec<u8> =
        (0..128_u8).flat_map(|n| types::hash::tagged("holdfast/1 test", &[&[n]])).collect();
    put(&engine, Column::State, 1, &value).unwrap();
    engine.flush(Column::State).unwrap();
    drop(engine);
    change(&files(directory.path(), "sst")[0], |bytes| bytes[2000] ^= 1);
    let fault = open(directory.path()).unwrap().get(Column::State, &[1]).unwrap_err();
    assert_eq!(fault.to_string(), "read the column state");
    assert!(std::error::Error::source(&fault).unwrap().to_string().contains("Corruption"));
}

#[test]
fn a_damaged_log_stops_the_start_unless_only_its_end_is_unfinished() {
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    (0..100).for_each(|n| put(&engine, Column::Log, n, &[n; 1000]).unwrap());
    let (torn, flipped) = (copy_of(directory.path()), copy_of(directory.path()));
    let log = |copy: &Path| {
        let length = |path: &PathBuf| std::fs::metadata(path).unwrap().len();
        files(copy, "log").into_iter().max_by_key(length).unwrap()
    };
    change(&log(torn.path()), |bytes| bytes.truncate(bytes.len() - 500));
    let found = pairs(&open(torn.path()).unwrap(), Column::Log);
    assert!(
        found.contains_key(&[98][..]) && !found.contains_key(&[99][..]),
        "only the last is cut"
    );

    change(&log(flipped.path()), |bytes| {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
    });
    let fault = open(flipped.path()).err().unwrap();
    assert!(fault.to_string().starts_with("open the database in "), "{fault}");
}

/// A new log file begins when a column is flushed. The old one is needed until all columns are flushed. Of
/// two such files, the first loses its last records, so that it ends as if they had never been written.
#[test]
fn an_earlier_file_of_the_log_without_its_end_stops_the_start() {
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    let write = |n: u8| {
        put(&engine, Column::Meta, n, &[n]).unwrap();
        put(&engine, Column::Log, n, &[n; 300]).unwrap();
    };
    (0..20).for_each(write);
    let first = |directory: &Path| files(directory, "log").remove(0);
    let end = std::fs::metadata(first(directory.path())).unwrap().len() as usize;
    write(20);
    engine.flush(Column::Meta).unwrap();
    (21..40).for_each(write);
    let [complete, zeroed, cut] = std::array::from_fn(|_| copy_of(directory.path()));
    assert_eq!(files(complete.path(), "log").len(), 2);
    assert_eq!(pairs(&open(complete.path()).unwrap(), Column::Log).len(), 40);

    change(&first(zeroed.path()), |bytes| bytes[end..].fill(0));
    change(&first(cut.path()), |bytes| bytes.truncate(end));
    for copy in [zeroed, cut] {
        let fault = open(copy.path()).err().expect("entries are missing");
        assert!(fault.suspect().unwrap().is_corruption, "{fault}");
        assert!(RocksEngine::open_log_only(copy.path(), SMALL).is_err(), "nor is the log complete");
    }
}

/// After failed writes, a link may skip a file. A link to a file that is gone must not pass for that.
#[test]
fn a_lost_file_in_the_middle_of_the_log_stops_the_start() {
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    for n in 0..3 {
        put(&engine, Column::Log, n, &[n]).unwrap();
        put(&engine, Column::Meta, n, &[n]).unwrap();
        engine.flush(Column::Meta).unwrap();
    }
    let copy = copy_of(directory.path());

    std::fs::remove_file(&files(copy.path(), "log")[1]).unwrap();

    let fault = open(copy.path()).err().expect("an entry is missing");
    assert!(fault.suspect().unwrap().is_corruption, "{fault}");
}

#[test]
fn the_layout_of_tables_is_pinned_beside_the_other_options() {
    let directory = directory();
    drop(open(directory.path()).unwrap());

    let mut files = testkit::files_below(directory.path()).unwrap();
    files.retain(|file| file.to_str().unwrap().contains("OPTIONS-"));
    let options = std::fs::read_to_string(files.iter().max().unwrap()).unwrap();
    let (_, of_state) = options.split_once("BlockBasedTable \"state\"").unwrap();
    let (of_state, _) = of_state.split_once('[').unwrap();

    for option in [
        "format_version=6",
        "checksum=kXXH3",
        "index_block_restart_interval=1",
        "data_block_index_type=kDataBlockBinarySearch",
        "separate_key_value_in_data_block=false",
        "uniform_cv_threshold=-1",
        "partition_filters=true",
        "block_size=4096",
    ] {
        assert!(of_state.contains(option), "{option}: {of_state}");
    }
}

/// The process that created it ended before there was a log.
#[test]
fn a_database_that_was_never_written_to_may_have_no_log() {
    let directory = directory();
    drop(open(directory.path()).unwrap());
    files(directory.path(), "log").iter().for_each(|log| std::fs::remove_file(log).unwrap());
    let engine = open(directory.path()).unwrap();
    assert!(Column::ALL.into_iter().all(|column| pairs(&engine, column).is_empty()));
}

#[test]
fn a_directory_is_open_in_one_place_at_a_time() {
    let directory = directory();
    let engine = open(directory.path()).unwrap();
    let snapshot = engine.snapshot();
    assert!(open(directory.path()).is_err());
    drop(engine);
    assert!(open(directory.path()).is_err(), "a snapshot keeps its database open");
    drop(snapshot);
    open(directory.path()).unwrap();
}

/// Otherwise two programs delete the same old info log, and the slower one takes the missing file for damage.
#[test]
fn a_refused_open_changes_no_file() {
    let directory = directory();
    let _engine = open(directory.path()).unwrap();
    let names = || -> BTreeSet<_> {
        let files = std::fs::read_dir(directory.path()).unwrap();
        files.map(|file| file.unwrap().file_name()).collect()
    };
    let before = names();
    let fault = open(directory.path()).err().expect("it is open");
    assert_eq!(names(), before);
    assert_eq!(fault.damage(), None);
}
