//! Bodies in blob files: their garbage goes, and their damage costs only the damaged rows.

use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use store::engine::rocks::{Memory, RocksEngine, Salvage};
use store::engine::{Collection, Garbage};
use store::{Batch, Column, Durability, Engine, EngineView, Fault, Place, Policy};
use test_wallet::{Draft, Edit, device, record};
use testkit::wait::block_until;

use crate::salvage::{check_of, flip, salvage_once, salvaged, scrub};
use crate::support::admin;
use crate::support::replica::{GROUP, Replica, SMALL, directory};

const BODY_BYTES: usize = 8 << 10;

pub(crate) fn disk(free_bytes: u64, reserve_bytes: u64) -> Collection<'static> {
    Collection {
        uses_blob_files: true,
        free_bytes,
        reserve_bytes,
        is_paused: false,
        stagger: 0,
        report: &drop,
    }
}

pub(crate) fn write(engine: &RocksEngine, keys: impl IntoIterator<Item = u16>, version: u8) {
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    write_as_before(engine, keys, version);
}

/// Like an earlier release, unless the engine uses blob files already.
fn write_as_before(engine: &RocksEngine, keys: impl IntoIterator<Item = u16>, version: u8) {
    let mut batch = Batch::new();
    for key in keys {
        batch.put(Column::State, &key.to_be_bytes(), &[version; BODY_BYTES]);
    }
    engine.write(batch, Durability::Unlogged).unwrap();
    engine.flush(Column::State).unwrap();
}

fn delete(engine: &RocksEngine, keys: impl Iterator<Item = u16>) {
    let mut batch = Batch::new();
    keys.for_each(|key| batch.delete(Column::State, &key.to_be_bytes()));
    engine.write(batch, Durability::Unlogged).unwrap();
}

/// Two blob files, of which the first is mostly garbage.
fn with_known_garbage(database: &Path) -> RocksEngine {
    let engine = RocksEngine::open(database, Memory::default()).unwrap();
    write(&engine, 0..1_000, 1);
    write(&engine, 100..1_000, 1);
    engine.compact(Column::State, &[], &[0xff]).unwrap();
    engine
}

/// Oldest first.
pub(crate) fn blob_files(database: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(database).unwrap().map(|file| file.unwrap().path());
    let mut files = Vec::from_iter(files.filter(|file| file.extension() == Some("blob".as_ref())));
    files.sort();
    files
}

fn bodies_on_disk(database: &Path) -> u64 {
    let files = blob_files(database);
    files.iter().flat_map(fs::metadata).map(|file| file.len()).sum::<u64>() / BODY_BYTES as u64
}

/// The rows below `end` that are in gaps. All others must have this version.
pub(crate) fn lost(engine: &RocksEngine, end: u16, version: u8) -> Vec<u16> {
    let is_lost = |key: &u16| match engine.get(Column::State, &key.to_be_bytes()) {
        Err(Fault::Gap) => true,
        value => {
            assert!(value.unwrap() == Some(vec![version; BODY_BYTES]), "row {key}");
            false
        }
    };
    (0..end).filter(is_lost).collect()
}

#[test]
fn steady_overwrites_keep_the_disk_below_one_and_a_half_times_the_data() {
    const ROWS: u16 = 6_000;
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    (0..150).for_each(|first| write(&engine, (first..ROWS).step_by(150), 1));
    let mut keys = (0_u32..).map(|number| {
        let hash = types::tagged("holdfast/1 test", &[&number.to_be_bytes()]);
        u16::from_be_bytes([hash[0], hash[1]]) % ROWS
    });

    for _ in 0..300 {
        write(&engine, keys.by_ref().take(40), 1);

        let bodies = || bodies_on_disk(scratch.path());
        let has_collected =
            || engine.collect_garbage(disk(u64::MAX, 0)).is_ok() && bodies() < 9_000;
        block_until(has_collected, || format!("{} bodies are on disk", bodies()));
    }

    assert!(lost(&engine, ROWS, 1).is_empty());
}

/// RocksDB's own compactions wait for twelve flushes.
#[test]
fn garbage_goes_before_a_compaction_has_found_it_and_growth_copies_no_body() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), Memory::default()).unwrap();
    write(&engine, 0..1_000, 1);
    let first = blob_files(scratch.path()).remove(0);
    write(&engine, 1_000..2_000, 2);
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    assert!(first.exists());

    write(&engine, 0..1_000, 2);
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();

    block_until(|| !first.exists(), || "the replaced bodies stay".to_owned());
    assert!(lost(&engine, 2_000, 2).is_empty());
}

#[test]
fn a_start_deletes_the_blob_file_that_a_kill_has_cut_short() {
    let scratch = directory();
    write(&RocksEngine::open(scratch.path(), SMALL).unwrap(), 0..10, 1);
    let in_use = blob_files(scratch.path());
    fs::write(scratch.path().join("000099.blob"), &fs::read(&in_use[0]).unwrap()[..9_000]).unwrap();

    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();

    assert_eq!(blob_files(scratch.path()), in_use);
    assert!(lost(&engine, 10, 1).is_empty());
}

#[test]
fn files_that_wait_for_their_deletion_do_not_widen_a_pass() {
    let scratch = directory();
    let engine = with_known_garbage(scratch.path());
    let before = blob_files(scratch.path());
    fs::write(scratch.path().join("000001.blob"), []).unwrap();
    fs::write(scratch.path().join("000002.blob"), []).unwrap();

    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();

    block_until(|| !before[0].exists(), || "the garbage stays".to_owned());
    drop(engine);
    assert!(before[1].exists(), "a file without garbage was copied");
}

#[test]
fn the_size_of_a_group_with_many_wallets_counts_their_bodies() {
    let (mut replica, phone) = (Replica::on_disk(GROUP), device("phone"));
    replica.engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    replica.apply(&admin::bootstrap(Policy::default()));
    for number in 0..700 {
        let write = Edit::Write(record("scan"), vec![0; 16_000]);
        let draft = Draft::in_group_from(100 * number, vec![phone]);
        replica.push(draft.push(&phone, &[write], 1_000).0);
    }
    replica.engine.flush(Column::State).unwrap();

    let bytes = replica.reader().size().unwrap();

    assert!((16_000..17_000).contains(&(bytes / 700)), "{bytes}");
}

#[test]
fn the_collection_waits_while_the_disk_lacks_room_for_it() {
    let scratch = directory();
    let engine = with_known_garbage(scratch.path());
    let before = blob_files(scratch.path());

    for free_bytes in [0, 1 << 20] {
        engine.collect_garbage(disk(free_bytes, 0)).unwrap();
        assert_eq!(blob_files(scratch.path()), before);
    }

    engine.collect_garbage(disk(64 << 20, 0)).unwrap();
    block_until(|| !before[0].exists(), || "the garbage stays".to_owned());
}

#[test]
fn automatic_compactions_wait_while_a_full_disk_lacks_room_for_them() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), Memory::default()).unwrap();
    engine.collect_garbage(disk(0, 1 << 20)).unwrap();

    // RocksDB stops the writes at 36 tables in level 0, until its compaction has ended.
    (0..40).for_each(|version| write_as_before(&engine, 0..2, version));

    assert_eq!(blob_files(scratch.path()).len(), 40);
    engine.collect_garbage(disk(u64::MAX, 1 << 20)).unwrap();
    block_until(|| blob_files(scratch.path()).len() == 1, || "no compaction runs".to_owned());
}

#[test]
fn a_deleted_range_needs_room_for_the_tables_that_its_compaction_copies() {
    let scratch = directory();
    let memory = Memory { write_buffer: 1 << 20, ..Memory::default() };
    let engine = RocksEngine::open(scratch.path(), memory).unwrap();
    (1..=2).for_each(|version| write_as_before(&engine, 0..1_280, version));
    engine.compact(Column::State, &[], &[0xff]).unwrap();
    let deleted = vec![1]..vec![3];
    let needed_mib = |kept_mib: u64| {
        engine.compaction_bytes(Column::State, &deleted, kept_mib << 20).unwrap() >> 20
    };

    assert_eq!(needed_mib(10), 2);
    write_as_before(&engine, [0, 1_279], 3);
    assert_eq!([needed_mib(10), needed_mib(6)], [7, 6]);
    let _reader = engine.snapshot();
    assert_eq!(needed_mib(6), 10);
}

#[test]
fn a_paused_collection_reports_its_garbage_and_frees_it_only_on_a_disk_that_is_short_of_room() {
    let scratch = directory();
    let engine = with_known_garbage(scratch.path());
    let step = |room_bytes: u64| {
        let reports = RefCell::new(Vec::new());
        let report = &|garbage: Garbage| {
            reports.borrow_mut().push((garbage.known_bytes >> 20, garbage.is_pass_running));
        };
        let disk = disk((64 << 20) + room_bytes, 64 << 20);
        engine.collect_garbage(Collection { is_paused: true, report, ..disk }).unwrap();
        reports.take()
    };

    assert_eq!(step(64 << 20), [(7, false)]);
    assert_eq!(step(6 << 20), [(7, true), (0, false)]);
}

#[test]
fn a_disk_at_its_reserve_is_freed_of_garbage_that_is_a_tenth_of_the_data() {
    const RESERVE_BYTES: u64 = 16 << 20;
    for garbage in ["known", "from before a restart", "deleted in the write buffer"] {
        let scratch = directory();
        let mut engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
        (0..20).for_each(|first| write(&engine, (first..7_000).step_by(20), 1));
        engine.compact(Column::State, &[], &[0xff]).unwrap();
        match garbage {
            "known" => {
                write(&engine, 6_300..7_000, 1);
                engine.compact(Column::State, &[], &[0xff]).unwrap();
            }
            "from before a restart" => {
                write(&engine, 6_300..7_000, 1);
                drop(engine);
                engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
            }
            _ => {
                drop(engine);
                engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
                delete(&engine, 6_300..7_000);
            }
        }

        let bodies = || bodies_on_disk(scratch.path());
        let expected = bodies() - 100;
        let collect = || engine.collect_garbage(disk(RESERVE_BYTES, RESERVE_BYTES)).is_ok();
        block_until(|| collect() && bodies() < expected, || format!("{garbage}: {}", bodies()));

        assert!(lost(&engine, 6_300, 1).is_empty());
    }
}

#[test]
fn deleted_bodies_leave_an_idle_disk_also_behind_files_without_garbage() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    write(&engine, 0..500, 1);
    (500..530).for_each(|first| write(&engine, (first..3_500).step_by(30), 1));

    delete(&engine, 1_000..3_500);
    engine.flush(Column::State).unwrap();

    let bodies = || bodies_on_disk(scratch.path());
    let has_collected = || engine.collect_garbage(disk(u64::MAX, 0)).is_ok() && bodies() < 1_550;
    block_until(has_collected, || format!("{} bodies are on disk", bodies()));
    assert!(lost(&engine, 1_000, 1).is_empty());
}

fn with_many_small_rows(database: &Path) -> RocksEngine {
    let engine = RocksEngine::open(database, Memory::default()).unwrap();
    let mut batch = Batch::new();
    (0..=u16::MAX).for_each(|key| batch.put(Column::State, &key.to_be_bytes(), &[1]));
    engine.write(batch, Durability::Unlogged).unwrap();
    engine.compact(Column::State, &[], &[0xff; 3]).unwrap();
    engine
}

#[test]
fn the_wait_of_a_few_deletions_outlasts_a_restart() {
    let scratch = directory();
    let engine = with_many_small_rows(scratch.path());
    delete(&engine, 0..1_000);
    engine.flush(Column::State).unwrap();
    let tables = engine.files(Column::State).unwrap();
    drop(engine);
    let searches_after_hours = |hours| {
        for table in &tables {
            let file = fs::File::open(scratch.path().join(&table[1..])).unwrap();
            file.set_modified(SystemTime::now() - Duration::from_hours(hours)).unwrap();
        }
        let engine = RocksEngine::open(scratch.path(), Memory::default()).unwrap();
        // Each restart adds a small table.
        for key in 0..3 {
            delete(&engine, key..key + 1);
            engine.flush(Column::State).unwrap();
        }
        let before = engine.files(Column::State).unwrap();
        engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
        engine.files(Column::State).unwrap() != before
    };

    assert_eq!([23, 25].map(searches_after_hours), [false, true]);
}

/// Each flush also has rows of all other slots, so its compaction would rewrite every table.
#[test]
fn slots_that_move_away_during_pushes_do_not_each_rewrite_the_tables() {
    let scratch = directory();
    let engine = with_many_small_rows(scratch.path());
    let tables = || engine.files(Column::State).unwrap();
    let table = tables().remove(0);
    let move_away = |slot: u16| {
        delete(&engine, 1_000 * slot..1_000 * (slot + 1));
        write(&engine, [0, u16::MAX], 1);
        scrub(&engine).unwrap();
    };

    (1..=5).for_each(move_away);
    assert!(tables().contains(&table));

    (6..=10).for_each(move_away);
    assert!(!tables().contains(&table), "the deleted rows stay");
}

#[test]
fn a_compaction_moves_earlier_bodies_out_of_the_tables_and_keeps_the_size() {
    let scratch = directory();
    let engine = RocksEngine::open(scratch.path(), SMALL).unwrap();
    write_as_before(&engine, 0..100, 1);
    assert_eq!(bodies_on_disk(scratch.path()), 0);

    write(&engine, [50], 1);
    engine.compact(Column::State, &[], &[0xff]).unwrap();

    assert_eq!(bodies_on_disk(scratch.path()), 100);
    assert!(engine.snapshot().blob_size(&[], &[0xff]).unwrap() > 40 * BODY_BYTES as u64);
    drop(engine);
    assert!(lost(&RocksEngine::open_read_only(scratch.path(), false).unwrap(), 100, 1).is_empty());
}

#[test]
fn a_damaged_blob_file_costs_only_its_unreadable_rows() {
    for damage in ["body", "header", "column", "end", "missing", "body and table"] {
        let scratch = directory();
        let mut old = scratch.path().join("db");
        let mut engine = RocksEngine::open(&old, SMALL).unwrap();
        (0..10).for_each(|first| write(&engine, (first..50).step_by(10), 1));
        engine.compact(Column::State, &[], &[0xff]).unwrap();
        write(&engine, [60], 1);
        engine.compact(Column::State, &[0, 60], &[0xff]).unwrap();
        let last_table = old.join(&engine.files(Column::State).unwrap().iter().max().unwrap()[1..]);
        let files = blob_files(&old);
        scrub(&engine).unwrap();
        match damage {
            "header" => flip(&files[3], 0),
            "column" => drop(testkit::damage(&files[3], |bytes| bytes[8] ^= 1).unwrap()),
            "end" => {
                fs::File::options().write(true).open(&files[3]).unwrap().set_len(9_000).unwrap()
            }
            "missing" => fs::remove_file(&files[3]).unwrap(),
            _ => flip(&files[3], 50),
        }
        if damage.ends_with("table") {
            flip(&last_table, 1);
            let between = scratch.path().join("between");
            (engine, old) = (salvage_once(engine, &old, &between), between);
        }

        let new = salvaged(engine, &old);

        let expected = if damage.starts_with("body") { &[23][..] } else { &[3, 13, 23, 33, 43] };
        assert_eq!(lost(&new, 50, 1), expected, "{damage}");
        assert_eq!(new.gaps().contains(&[0, 60]), damage.ends_with("table"));
        assert!(old.with_extension("new").join(files[0].file_name().unwrap()).exists(), "shared");
    }
}

#[test]
fn damage_that_the_collection_meets_is_salvaged() {
    let scratch = directory();
    let [old, new] = ["db", "new"].map(|name| scratch.path().join(name));
    let engine = RocksEngine::open(&old, SMALL).unwrap();
    write(&engine, 0..1_500, 1);
    write(&engine, (0..1_500).filter(|key| key % 10 != 1), 1);
    engine.compact(Column::State, &[], &[0xff]).unwrap();
    let damaged = blob_files(&old).remove(0);
    flip(&damaged, 1);
    let append = || {
        let mut batch = Batch::new();
        batch.put(Column::Log, &[1], &[]);
        engine.write(batch, Durability::Buffered)
    };

    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    block_until(|| append().is_err(), || "the damage was not met".to_owned());

    let fault = append().unwrap_err();
    assert_eq!(fault.suspect().unwrap().place, Place::AnyBlobFile);
    drop(engine);
    drop(Salvage::open(&old, SMALL, check_of(&fault)).unwrap().copy_to(&new).unwrap());
    let engine = RocksEngine::open(&new, SMALL).unwrap();
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    block_until(|| !new.join(damaged.file_name().unwrap()).exists(), || "it stays".to_owned());
    assert_eq!(lost(&engine, 1_500, 1), [1]);
}
