//! The loss of a small table costs no row, although its keys span the whole state.

use std::fs;
use std::path::{Path, PathBuf};

use store::engine::rocks::{Memory, RocksEngine, Salvage, own_bytes};
use store::{Batch, Column, Durability, Engine, EngineView};

use crate::blobs::disk;
use crate::salvage::{ROWS, check_of, count_lost, flip, salvaged, scrub, write_table};
use crate::support::replica::{SMALL, directory};

const DAMAGES: [fn(&Path); 5] = [
    |file| fs::remove_file(file).unwrap(),
    |file| fs::write(file, "").unwrap(),
    |file| _ = testkit::damage(file, |bytes| bytes.fill(0)).unwrap(),
    |file| flip(file, 0),
    |file| flip(file, 99),
];

/// All rows have version 2. The returned table has replaced version 1 of the first row and the last.
fn with_small_table(database: &Path, free_bytes: u64) -> (RocksEngine, PathBuf) {
    let engine = RocksEngine::open(database, Memory::default()).unwrap();
    engine.collect_garbage(disk(free_bytes, 1 << 30)).unwrap();
    write_table(&engine, database, 0..ROWS, 1);
    write_table(&engine, database, 1..ROWS - 1, 2);
    let table = write_table(&engine, database, [0, ROWS - 1].into_iter(), 2);
    (engine, table)
}

fn spares(database: &Path) -> Vec<PathBuf> {
    let mut files = testkit::files_below(database).unwrap();
    files.retain(|file| file.extension().is_some_and(|end| end == "spare"));
    files
}

#[test]
fn no_damage_of_small_tables_costs_a_row_or_a_copy_of_the_state() {
    for (number, damage) in DAMAGES.iter().enumerate() {
        let scratch = directory();
        let [old, new] = ["db", "new"].map(|name| scratch.path().join(name));
        let (engine, first) = with_small_table(&old, u64::MAX);
        let second = write_table(&engine, &old, [1, ROWS - 2].into_iter(), 2);
        drop(engine);
        damage(&first);
        damage(&second);
        let fault = RocksEngine::open(&old, SMALL).and_then(|engine| scrub(&engine)).unwrap_err();

        // The first repair is interrupted.
        drop(Salvage::open(&old, SMALL, check_of(&fault)).unwrap());
        drop(Salvage::open(&old, SMALL, check_of(&fault)).unwrap().copy_to(&new).unwrap());

        assert!(own_bytes(&new) < u64::from(ROWS) * 500, "damage {number}");
        let engine = RocksEngine::open(&new, SMALL).unwrap();
        assert_eq!(count_lost(&engine, 2), 0, "damage {number}");
        scrub(&engine).unwrap();
    }
}

#[test]
fn a_reader_of_a_stopped_database_uses_spares_and_changes_no_file() {
    for (number, damage) in DAMAGES.iter().enumerate() {
        let scratch = directory();
        let (engine, table) = with_small_table(scratch.path(), u64::MAX);
        drop(engine);
        damage(&table);
        let read = |file: PathBuf| (fs::read(&file).unwrap(), file);
        let files =
            || Vec::from_iter(testkit::files_below(scratch.path()).unwrap().into_iter().map(read));
        let before = files();

        let engine = RocksEngine::open_read_only(scratch.path(), false).unwrap();

        assert_eq!(count_lost(&engine, 2), 0, "damage {number}");
        drop(engine);
        assert!(files() == before, "damage {number}");
    }
}

#[test]
fn a_damaged_spare_brings_back_no_older_row() {
    for damage in DAMAGES {
        let scratch = directory();
        let old = scratch.path().join("db");
        let (engine, table) = with_small_table(&old, u64::MAX);
        damage(&table.with_extension("spare"));
        flip(&table, 0);

        assert_eq!(count_lost(&salvaged(engine, &old), 2), usize::from(ROWS));
    }
}

#[test]
fn a_spare_waits_for_room_and_goes_with_its_table() {
    let scratch = directory();
    let (engine, table) = with_small_table(scratch.path(), 1 << 30);
    assert!(spares(scratch.path()).is_empty());

    engine.collect_garbage(disk(2 << 30, 1 << 30)).unwrap();
    assert_eq!(spares(scratch.path()), [table.with_extension("spare")]);

    engine.compact(Column::State, &[], &[9]).unwrap();
    engine.collect_garbage(disk(2 << 30, 1 << 30)).unwrap();
    assert!(spares(scratch.path()).is_empty());
}

#[test]
fn a_table_that_is_written_while_the_database_closes_gets_a_spare() {
    let scratch = directory();
    let (engine, _) = with_small_table(scratch.path(), u64::MAX);
    let mut batch = Batch::new();
    batch.put(Column::State, b"last", b"row");
    engine.write(batch, Durability::Unlogged).unwrap();

    drop(engine);

    assert_eq!(spares(scratch.path()).len(), 2);
}

#[test]
fn a_scrub_renews_a_damaged_spare() {
    let scratch = directory();
    let (engine, table) = with_small_table(scratch.path(), u64::MAX);
    engine.collect_garbage(disk(u64::MAX, 0)).unwrap();
    for damage in DAMAGES {
        damage(&table.with_extension("spare"));

        scrub(&engine).unwrap();
        engine.collect_garbage(disk(u64::MAX, 0)).unwrap();

        assert_eq!(fs::read(table.with_extension("spare")).unwrap(), fs::read(&table).unwrap());
    }
}

#[test]
fn small_tables_of_the_other_columns_have_spares_and_a_repair_keeps_the_unused_ones() {
    for (column, damage) in
        [Column::Log, Column::Meta].into_iter().flat_map(|of| DAMAGES.map(|damage| (of, damage)))
    {
        let scratch = directory();
        let [old, new] = ["db", "db.new"].map(|name| scratch.path().join(name));
        let (engine, intact) = with_small_table(&old, u64::MAX);
        let mut batch = Batch::new();
        batch.put(column, b"vote", &[7]);
        engine.write(batch, Durability::Synced).unwrap();
        engine.flush(column).unwrap();
        damage(&old.join(&engine.files(column).unwrap()[0][1..]));

        let engine = salvaged(engine, &old);

        assert_eq!(engine.get(column, b"vote").unwrap(), Some(vec![7]));
        assert!(new.join(intact.with_extension("spare").file_name().unwrap()).exists());
    }
}
