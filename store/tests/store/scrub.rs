//! A scrub reads files in large pieces, and a repair reads only around the damage.

use std::fs;
use std::path::Path;

use proptest::prelude::*;
use store::engine::rocks::{RocksEngine, Salvage, Suspicion};
use store::{Batch, Column, Durability, Engine, Place};
use types::text::with_causes;

use crate::blobs::{blob_files, lost, write};
use crate::salvage::{check_of, flip, salvaged, scrub};
use crate::support::replica::{SMALL, directory};

const ROWS: u16 = 6_000;

/// Sixty blob files, each with bodies from all over the state.
fn filled(database: &Path) -> RocksEngine {
    let engine = RocksEngine::open(database, SMALL).unwrap();
    (0..60).for_each(|first| write(&engine, (first..ROWS).step_by(60), 1));
    engine.compact(Column::State, &[], &[0xff]).unwrap();
    engine
}

/// By how much some work raises a counter of this thread's I/O.
pub(crate) fn counted(name: &str, work: impl FnOnce()) -> u64 {
    let read = || {
        let text = fs::read_to_string("/proc/thread-self/io").unwrap();
        text.lines().find_map(|line| line.strip_prefix(name)?[2..].parse::<u64>().ok()).unwrap()
    };
    let before = read();
    work();
    read() - before
}

#[test]
fn a_scrub_reads_many_bodies_at_once_and_continues_where_it_stopped() {
    let scratch = directory();
    let engine = filled(&scratch.path().join("db"));
    let mut below = u64::MAX;

    let reads = counted("syscr", || {
        while below > 0 {
            let mut is_first = true;
            below = engine.scrub(below, &mut || std::mem::take(&mut is_first)).unwrap();
        }
    });

    // Each of these steps reads one file.
    assert!((60..120).contains(&reads), "{reads} reads");
}

#[test]
fn a_scrub_reads_the_only_blob_file_in_large_pieces_and_checks_its_column() {
    let scratch = directory();
    let database = scratch.path().join("db");
    let engine = RocksEngine::open(&database, Default::default()).unwrap();
    write(&engine, 0..400, 1);
    let [file] = blob_files(&database).try_into().unwrap();

    let reads = counted("syscr", || scrub(&engine).unwrap());
    testkit::damage(&file, |bytes| bytes[8] ^= 1).unwrap();

    assert!(reads < 100, "{reads} reads");
    assert!(scrub(&engine).unwrap_err().damage().is_some());
}

#[test]
fn the_repair_of_a_body_reads_no_newer_blob_file_and_rewrites_no_table() {
    let scratch = directory();
    let old = scratch.path().join("db");
    let engine = filled(&old);
    let tables = engine.files(Column::State).unwrap();
    flip(&blob_files(&old)[7], 50);
    let read = |row: u16| engine.snapshot().get(Column::State, &row.to_be_bytes()).err();
    let faults = [scrub(&engine).unwrap_err(), (0..ROWS).find_map(read).unwrap()];

    let new = salvaged(engine, &old);

    for found in faults.iter().map(check_of) {
        let bytes = counted("rchar", || drop(Salvage::open(&old, SMALL, found).unwrap()));
        // The state has 47 MiB, and the older files 6. The search for the end of the damage reads a fixed amount.
        let older_bytes = if found == Suspicion::Check(Place::AnyBlobFile) { 6 << 20 } else { 0 };
        assert!(bytes < (20 << 20) + older_bytes, "{found:?}: {bytes}");
    }
    assert_eq!(lost(&new, ROWS, 1).len(), 1);
    assert!(tables.iter().all(|table| new.files(Column::State).unwrap().contains(table)));
}

#[test]
fn damage_that_a_collection_meets_is_searched_only_up_to_its_file() {
    let scratch = directory();
    let old = scratch.path().join("db");
    drop(filled(&old));
    flip(&blob_files(&old)[3], 50);

    let found = Suspicion::Check(Place::AnyBlobFile);
    let bytes = counted("rchar", || drop(Salvage::open(&old, SMALL, found).unwrap()));

    assert!(bytes < 24 << 20, "{bytes}");
}

#[test]
fn a_damaged_header_or_footer_costs_only_reads_of_that_blob_file() {
    // The magic number, the column in the first file that a scrub reads, and the footer.
    for (index, offset) in [(7_u16, Some(0)), (59, Some(8)), (7, None)] {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = filled(&old);
        let file = &blob_files(&old)[usize::from(index)];
        let at = offset.unwrap_or(file.metadata().unwrap().len() as usize - 1);
        testkit::damage(file, |bytes| bytes[at] ^= 1).unwrap();
        let found = check_of(&scrub(&engine).unwrap_err());

        let new = salvaged(engine, &old);

        let bytes = counted("rchar", || drop(Salvage::open(&old, SMALL, found).unwrap()));
        assert!(bytes < 10 << 20, "{bytes}");
        assert_eq!(lost(&new, ROWS, 1), Vec::from_iter((index..ROWS).step_by(60)));
        let reads = counted("syscr", || scrub(&new).unwrap());
        assert!(reads < 1_000, "{reads} reads");
    }
}

#[test]
fn missing_and_truncated_blob_files_cost_no_read_of_the_other_bodies() {
    let scratch = directory();
    let old = scratch.path().join("db");
    let engine = filled(&old);
    let files = blob_files(&old);
    fs::remove_file(&files[7]).unwrap();
    testkit::truncate(&files[30], 500);
    let found = check_of(&scrub(&engine).unwrap_err());

    let new = salvaged(engine, &old);

    let bytes = counted("rchar", || drop(Salvage::open(&old, SMALL, found).unwrap()));
    assert!(bytes < 10 << 20, "{bytes}");
    let expected = (0..ROWS).filter(|key| [7, 30].contains(&(key % 60)));
    assert_eq!(lost(&new, ROWS, 1), Vec::from_iter(expected));
}

#[test]
fn a_missing_file_of_replaced_bodies_costs_a_scrub_no_read_of_the_other_bodies() {
    let scratch = directory();
    let database = scratch.path().join("db");
    let engine = filled(&database);
    write(&engine, (7..ROWS).step_by(60), 2);
    fs::remove_file(&blob_files(&database)[7]).unwrap();

    let reads = counted("syscr", || scrub(&engine).unwrap());

    assert!(reads < 1_000, "{reads} reads");
}

#[test]
fn damage_of_a_replaced_body_stops_no_node() {
    let scratch = directory();
    let database = scratch.path().join("db");
    let engine = filled(&database);
    write(&engine, 2_800..3_200, 1);

    flip(&blob_files(&database)[7], 50);

    scrub(&engine).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Half of the cases are near the end, which has the filter, the index and the footer.
    #[test]
    fn a_flipped_bit_anywhere_in_a_table_is_found(
        rows in prop_oneof![0..3u32, 5_000..9_000u32],
        column in proptest::sample::select(&[Column::State, Column::Log][..]),
        from_end in prop_oneof![0..20_000usize, any::<usize>()],
    ) {
        let scratch = directory();
        let database = scratch.path().join("db");
        let engine = RocksEngine::open(&database, Default::default()).unwrap();
        let mut batch = Batch::new();
        batch.delete_range(column, &[1], &[2]);
        (0..rows).for_each(|key| batch.put(column, &key.to_be_bytes(), &[7; 200]));
        let durability = if column == Column::Log { Durability::Synced } else { Durability::Unlogged };
        engine.write(batch, durability).unwrap();
        engine.flush(column).unwrap();
        scrub(&engine).unwrap();
        let table = engine.files(column).unwrap().remove(0);

        testkit::damage(&database.join(&table[1..]), |bytes| {
            let at = bytes.len() - 1 - from_end % bytes.len();
            bytes[at] ^= 1;
        }).unwrap();

        let fault = scrub(&engine).unwrap_err();
        prop_assert!(fault.damage().is_some() && with_causes(&fault).contains(&table));
    }

    #[test]
    fn zeros_in_a_blob_file_cost_only_the_damaged_bodies(at in 30..200_000usize, length in 40..30_000usize) {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, SMALL).unwrap();
        (0..2).for_each(|first| write(&engine, (first..60).step_by(2), 1));
        testkit::damage(&blob_files(&old)[0], |bytes| bytes[at..at + length].fill(0)).unwrap();

        let lost = lost(&salvaged(engine, &old), 60, 1);

        let row = |offset: usize| 2 * ((offset - 30) / (32 + 2 + 8_192)) as u16;
        prop_assert!(lost.iter().all(|key| key % 2 == 0 && (row(at)..=row(at + length)).contains(key)));
    }
}
