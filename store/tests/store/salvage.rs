//! A salvaged database has every readable row, no older version of any row, and gaps for the rest.

use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use proptest::prelude::*;
use store::engine::Direction;
use store::engine::rocks::{Memory, RocksEngine, Salvage, Suspicion, own_bytes};
use store::{Batch, Column, Durability, Engine, EngineView, Fault, Place};
use testkit::wait::block_until;

use crate::blobs::{self, blob_files};
use crate::scrub::counted;
use crate::support::replica::{SMALL, directory};

pub(crate) const ROWS: u16 = 1000;

/// Writes one table file with these rows, and returns it.
pub(crate) fn write_table(
    engine: &RocksEngine,
    at: &Path,
    keys: impl Iterator<Item = u16>,
    version: u8,
) -> PathBuf {
    let mut batch = Batch::new();
    keys.for_each(|key| batch.put(Column::State, &key.to_be_bytes(), &[version; 500]));
    engine.write(batch, Durability::Unlogged).unwrap();
    engine.flush(Column::State).unwrap();
    newest_table(engine, at)
}

fn newest_table(engine: &RocksEngine, at: &Path) -> PathBuf {
    at.join(&engine.files(Column::State).unwrap().into_iter().max().unwrap()[1..])
}

fn number_of(file: &Path) -> u64 {
    file.file_stem().unwrap().to_str().unwrap().parse().unwrap()
}

pub(crate) fn flip(file: &Path, percent: u64) {
    let file = std::fs::File::options().read(true).write(true).open(file).unwrap();
    let (at, mut byte) = (file.metadata().unwrap().len() * percent / 100, [0]);
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1], at).unwrap();
}

pub(crate) fn scrub(engine: &RocksEngine) -> Result<(), Fault> {
    engine.scrub(u64::MAX, &mut || true).map(|next| assert_eq!(next, 0))
}

/// The check that a fault starts.
pub(crate) fn check_of(fault: &Fault) -> Suspicion {
    Suspicion::Check(fault.suspect().unwrap().place)
}

/// Salvages the first damaged file that a scrub finds.
pub(crate) fn salvage_once(damaged: RocksEngine, old: &Path, new: &Path) -> RocksEngine {
    let found = check_of(&scrub(&damaged).unwrap_err());
    drop(damaged);
    drop(Salvage::open(old, SMALL, found).unwrap().copy_to(new).unwrap());
    RocksEngine::open(new, SMALL).unwrap()
}

pub(crate) fn salvaged(damaged: RocksEngine, old: &Path) -> RocksEngine {
    let engine = salvage_once(damaged, old, &old.with_extension("new"));
    scrub(&engine).unwrap();
    engine
}

/// Counts the rows in gaps. All others must have this version.
pub(crate) fn count_lost(view: &dyn EngineView, version: u8) -> usize {
    let is_lost = |key: &u16| match view.get(Column::State, &key.to_be_bytes()) {
        Err(Fault::Gap) => true,
        value => {
            assert_eq!(value.unwrap(), Some(vec![version; 500]), "row {key}");
            false
        }
    };
    (0..ROWS).filter(is_lost).count()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn each_flipped_bit_costs_one_block(places in proptest::collection::btree_set(0..95u64, 1..3), file in 0..2usize) {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, SMALL).unwrap();
        let files = [1, 2].map(|version| write_table(&engine, &old, 0..ROWS, version));
        assert_eq!(count_lost(&engine, 2), 0, "the cache has the blocks now");
        places.iter().for_each(|percent| flip(&files[file], *percent));

        let lost = count_lost(&salvaged(engine, &old), 2);

        prop_assert!((1..=34 * places.len()).contains(&lost), "{lost}");
        prop_assert!(files.iter().all(|file| file.exists()));
    }

    #[test]
    fn no_replaced_or_deleted_row_returns_from_below_a_damaged_block(
        places in proptest::collection::btree_set(prop_oneof![Just(0), Just(96), 0..97u64], 1..4),
        is_compacted: bool,
    ) {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, Memory::default()).unwrap();
        write_table(&engine, &old, 0..ROWS, 1);
        // A compaction keeps both versions for this reader.
        let reader = engine.snapshot();
        let mut batch = Batch::new();
        batch.delete_range(Column::State, &[1], &[2]);
        (0..ROWS).step_by(3).for_each(|key| batch.delete(Column::State, &key.to_be_bytes()));
        engine.write(batch, Durability::Unlogged).unwrap();
        write_table(&engine, &old, (1..ROWS).step_by(3), 2);
        if is_compacted {
            engine.compact(Column::State, &[], &[9]).unwrap();
        }
        let read = |engine: &RocksEngine, key: u16| engine.get(Column::State, &key.to_be_bytes());
        let before = Vec::from_iter((0..ROWS).map(|key| read(&engine, key).unwrap()));
        places.iter().for_each(|percent| flip(&newest_table(&engine, &old), *percent));
        drop(reader);

        let new = salvaged(engine, &old);

        // A failed compaction would fail the next write.
        new.compact(Column::State, &[], &[9]).unwrap();
        write_table(&new, &old, [u16::MAX].into_iter(), 3);
        let mut lost = 0;
        for (key, before) in (0..ROWS).zip(before) {
            match read(&new, key) {
                Err(Fault::Gap) => lost += 1,
                value => prop_assert_eq!(value.unwrap(), before, "row {}", key),
            }
        }
        prop_assert!(lost <= 60 * places.len(), "{lost}");
    }
}

#[test]
fn the_replacement_of_a_table_of_deletions_can_be_compacted() {
    // The first table loses its only block.
    for (deletions, percent) in [(10, 0), (ROWS, 50)] {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, Memory::default()).unwrap();
        write_table(&engine, &old, 0..ROWS, 1);
        let mut batch = Batch::new();
        (0..deletions).for_each(|key| batch.delete(Column::State, &key.to_be_bytes()));
        engine.write(batch, Durability::Unlogged).unwrap();
        engine.flush(Column::State).unwrap();
        let damaged = newest_table(&engine, &old);
        flip(&damaged, percent);

        let new = salvaged(engine, &old);

        new.compact(Column::State, &[], &[9]).unwrap();
        write_table(&new, &old, [u16::MAX].into_iter(), 3);
        let tables = new.files(Column::State).unwrap();
        assert!(!tables.iter().any(|name| damaged.ends_with(&name[1..])), "{deletions}");
    }
}

#[test]
fn many_damaged_blocks_of_a_table_share_one_compaction() {
    let scratch = directory();
    let old = scratch.path().join("db");
    let engine = RocksEngine::open(&old, Memory::default()).unwrap();
    let table = write_table(&engine, &old, 0..ROWS, 1);
    (0..95).step_by(5).for_each(|percent| flip(&table, percent));

    let new = salvaged(engine, &old);

    // Each flush and each compaction takes a file number.
    let files = number_of(&newest_table(&new, &old)) - number_of(&table);
    assert_eq!(new.gaps().iter().len(), 19);
    assert!(files < 19, "{files}");
}

/// The newest tables have keys from all over the state.
#[test]
fn a_damaged_block_of_a_new_table_costs_one_gap_and_no_more_space_than_estimated() {
    let scratch = directory();
    let old = scratch.path().join("db");
    let engine = RocksEngine::open(&old, Memory::default()).unwrap();
    blobs::write(&engine, 0..ROWS, 1);
    engine.compact(Column::State, &[], &[9]).unwrap();
    flip(&write_table(&engine, &old, (0..ROWS).step_by(2), 2), 50);

    let found = check_of(&scrub(&engine).unwrap_err());

    let new = salvaged(engine, &old);

    let estimated_bytes = Salvage::open(&old, SMALL, found).unwrap().bytes().unwrap();
    let copied_bytes = own_bytes(&old.with_extension("new"));
    assert!(copied_bytes <= estimated_bytes, "{copied_bytes} > {estimated_bytes}");
    assert_eq!(new.gaps().iter().len(), 1);
    assert_eq!(new.get(Column::State, &[0, 1]).unwrap(), Some(vec![1; 8 << 10]));
}

#[test]
fn a_damaged_filter_costs_no_row_and_a_damaged_index_only_those_of_its_partition() {
    // The table ends with 25 KB of filter, 16 KB of index in four partitions, and its properties.
    for (from_end, expected_lost) in [(30_000, 0..1), (9_000, 1..8_000)] {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, Memory::default()).unwrap();
        let keys = || (0..20_000_u32).map(u32::to_be_bytes);
        for version in [1, 2] {
            let mut batch = Batch::new();
            keys().for_each(|key| batch.put(Column::State, &key, &[version; 200]));
            engine.write(batch, Durability::Unlogged).unwrap();
            engine.flush(Column::State).unwrap();
        }
        let flip = |bytes: &mut Vec<u8>| *bytes.iter_mut().nth_back(from_end).unwrap() ^= 1;
        testkit::damage(&newest_table(&engine, &old), flip).unwrap();

        let new = salvaged(engine, &old);

        let is_lost = |key: &[u8; 4]| match new.get(Column::State, key) {
            Err(Fault::Gap) => true,
            value => {
                assert_eq!(value.unwrap(), Some(vec![2; 200]), "row {key:?}");
                false
            }
        };
        let lost = keys().filter(is_lost).count();
        assert!(expected_lost.contains(&lost), "{from_end}: {lost}");
        new.compact(Column::State, &[], &[9]).unwrap();
        write_table(&new, &old, [u16::MAX].into_iter(), 3);
        assert_eq!(keys().filter(is_lost).count(), lost);
    }
}

#[test]
fn intact_files_of_other_key_ranges_are_not_copied() {
    for is_missing in [false, true] {
        let scratch = directory();
        let old = scratch.path().join("db");
        let engine = RocksEngine::open(&old, SMALL).unwrap();
        let [damaged, intact] = [0..300, 300..ROWS].map(|keys| write_table(&engine, &old, keys, 1));
        engine.compact(Column::State, &[0], &[9]).unwrap();
        if is_missing {
            std::fs::remove_file(damaged).unwrap()
        } else {
            flip(&damaged, 50)
        }

        let new = salvaged(engine, &old);

        let lost = count_lost(&new, 1);
        assert!(if is_missing { lost == 300 } else { (1..=34).contains(&lost) }, "{lost}");
        assert!(new.files(Column::State).unwrap().iter().any(|name| intact.ends_with(&name[1..])));
    }
}

/// Each process is killed when it has written a quarter of the data.
#[test]
fn a_copy_of_the_whole_state_ends_despite_repeated_kills() {
    const NAME: &str = "salvage::a_copy_of_the_whole_state_ends_despite_repeated_kills";
    const BODIES: u16 = 8_000;
    const BYTES: u64 = BODIES as u64 * (8 << 10);
    if let Some(old) = env::var_os("SALVAGE_IN").map(PathBuf::from) {
        let salvage = Salvage::open(&old, SMALL, Suspicion::Rewrite(Place::AnyFile)).unwrap();
        salvage.copy_to(&old.with_extension("new")).unwrap();
        return;
    }
    let scratch = directory();
    let old = scratch.path().join("db");
    let engine = RocksEngine::open(&old, Memory::default()).unwrap();
    blobs::write(&engine, 0..BODIES, 1);
    blobs::write(&engine, 0..10, 1);
    drop(engine);
    flip(&blob_files(&old)[0], 10);
    let finishes = |_| {
        let mut child = Command::new(env::current_exe().unwrap());
        child.args(["--exact", NAME]).env("SALVAGE_IN", &old).stdout(Stdio::null());
        let mut child = child.spawn().unwrap();
        let counters = format!("/proc/{}/io", child.id());
        let written_bytes = || {
            let text = fs::read_to_string(&counters).ok()?;
            text.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<u64>().ok())
        };
        block_until(
            || written_bytes() > Some(BYTES / 4) || child.try_wait().unwrap().is_some(),
            || "the salvage hangs".into(),
        );
        child.kill().unwrap();
        child.wait().unwrap().success()
    };

    let kills = (0..20).position(finishes);

    assert!(kills.is_some(), "no process has finished the copy");
    let new = old.with_extension("new");
    assert!(own_bytes(&new) > BYTES * 9 / 10, "the damage has needed no copy");
    assert_eq!(blobs::lost(&RocksEngine::open(&new, SMALL).unwrap(), BODIES, 1).len(), 1);
}

#[test]
fn a_finished_copy_outlasts_its_corrections_but_not_the_loss_of_a_file() {
    let scratch = directory();
    let [old, copy, new] = ["db", "copy", "new"].map(|name| scratch.path().join(name));
    blobs::write(&RocksEngine::open(&old, SMALL).unwrap(), 0..ROWS, 1);
    let salvage = || {
        let salvage = Salvage::open(&old, SMALL, Suspicion::Rewrite(Place::AnyFile)).unwrap();
        let engine = salvage.link(salvage.copy_to(&copy).unwrap(), &new).unwrap().engine;
        assert_eq!(blobs::lost(&engine, ROWS, 1), [0; 0]);
        blobs::write(&engine, 0..10, 2);
    };
    let write_times = || {
        Vec::from_iter(
            blob_files(&copy).iter().map(|file| file.metadata().unwrap().modified().unwrap()),
        )
    };
    salvage();
    let written = write_times();

    salvage();

    assert_eq!(write_times(), written);
    for end in ["CURRENT", ".sst", ".blob"] {
        let files = testkit::files_below(&copy).unwrap();
        fs::remove_file(files.iter().rfind(|file| file.to_str().unwrap().ends_with(end)).unwrap())
            .unwrap();
        salvage();
    }
}

#[test]
fn a_check_of_the_whole_state_is_repeated_only_after_a_change_of_the_files() {
    let scratch = directory();
    let old = scratch.path().join("db");
    let write = |version| blobs::write(&RocksEngine::open(&old, SMALL).unwrap(), 0..ROWS, version);
    let search = || drop(Salvage::open(&old, SMALL, Suspicion::Check(Place::AnyBlobFile)).unwrap());
    write(1);

    let [first, second] = [(); 2].map(|()| counted("rchar", search));
    write(2);
    let after_change = counted("rchar", search);

    assert!(second < first / 10 && after_change > first / 2, "{first}, {second}, {after_change}");
}

#[test]
fn a_check_keeps_intact_files_whatever_the_error_has_named() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    blobs::write(&engine, 0..100, 1);
    let files = [newest_table(&engine, scratch.path()), blob_files(scratch.path()).remove(0)];
    let [table, blob_file] = files.map(|file| number_of(&file));
    drop(engine);

    for place in
        [Place::Table(table), Place::BlobFile(blob_file), Place::AnyBlobFile, Place::AnyFile]
    {
        let salvage = Salvage::open(scratch.path(), SMALL, Suspicion::Check(place)).unwrap();

        assert!(salvage.is_intact(), "{place:?}");
    }
}

#[test]
fn a_copy_that_meets_unchecked_damage_reports_it_instead_of_losing_rows() {
    let scratch = directory();
    let [old, new] = ["db", "new"].map(|name| scratch.path().join(name));
    let engine = RocksEngine::open(&old, SMALL).unwrap();
    let [unchecked, named] = [1, 2].map(|version| write_table(&engine, &old, 0..ROWS, version));
    drop(engine);
    flip(&unchecked, 20);
    flip(&named, 70);
    let salvage = Salvage::open(&old, SMALL, Suspicion::Check(Place::Table(number_of(&named))));

    let fault = salvage.unwrap().copy_to(&new).err().unwrap();

    assert_eq!(fault.suspect().unwrap().place, Place::Table(number_of(&unchecked)));
}

#[test]
fn a_gap_refuses_reads_and_writes_until_a_batch_replaces_its_range() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    write_table(&engine, scratch.path(), 0..ROWS, 1);
    engine.add_gaps(&(vec![0, 7], vec![0, 8]).into()).unwrap();
    let pinned = engine.snapshot();
    for direction in [Direction::Forward, Direction::Reverse] {
        let scan = |flow| pinned.scan(Column::State, &[0], &[9], direction, &mut |_, _| flow);
        assert!(scan(ControlFlow::Continue(())).unwrap_err().is_gap());
        scan(ControlFlow::Break(())).unwrap();
    }
    let put = |mut batch: Batch| {
        batch.put(Column::State, &[0, 7], &[1; 500]);
        engine.write(batch, Durability::Unlogged)
    };
    assert!(put(Batch::new()).unwrap_err().is_gap());

    let mut batch = Batch::new();
    batch.delete_range(Column::State, &[0, 7], &[0, 8]);
    put(batch).unwrap();

    assert_eq!((count_lost(&*pinned, 1), count_lost(&engine, 1)), (1, 0));
    drop((pinned, engine));
    assert_eq!(count_lost(&RocksEngine::open(scratch.path(), SMALL).unwrap(), 1), 0);
}

/// The scrub reads files that flushes, compactions and the write-ahead log are changing.
#[test]
fn a_busy_database_shows_no_damage() {
    let scratch = directory();
    let path = scratch.path().join("db");
    let engine = RocksEngine::open(&path, SMALL).unwrap();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            for round in 0..40 {
                for key in 0..50 {
                    let mut batch = Batch::new();
                    batch.put(Column::Log, &[key], &[round; 20_000]);
                    engine.write(batch, Durability::Buffered).unwrap();
                }
                engine.sync().unwrap();
                write_table(&engine, &path, 0..100, round);
            }
        });
        while !writer.is_finished() {
            scrub(&engine).unwrap();
        }
    });
}
