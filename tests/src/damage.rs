//! Changes to the databases of stopped nodes.

use std::path::{Path, PathBuf};
use store::{
    Batch, Column, Durability, Engine, EngineView,
    engine::rocks::RocksEngine,
    keys::{Key, Prefix},
};
use types::ids::GroupId;

/// The newest file of the write-ahead log.
pub fn write_ahead_log(database: &Path) -> PathBuf {
    let mut files = testkit::files_below(database).unwrap();
    files.retain(|file| file.extension().is_some_and(|end| end == "log"));
    files.pop().expect("a write-ahead log")
}

/// Flushes a database to table files, and returns those of a column, the largest first.
pub fn table_files(database: &Path, column: Column) -> Vec<PathBuf> {
    let engine = RocksEngine::open(database, Default::default()).unwrap();
    for column in Column::ALL {
        engine.flush(column).unwrap();
    }
    let names = engine.files(column).unwrap();
    let files = names.iter().map(|name| database.join(name.trim_start_matches('/')));
    let mut files: Vec<PathBuf> = files.collect();
    files.sort_by_key(|file| std::cmp::Reverse(file.metadata().unwrap().len()));
    files
}

/// The files with the bodies of records.
pub fn blob_files(database: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(database).unwrap().map(|file| file.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|end| end == "blob")).collect()
}

/// Changes a row of a group's state, with a valid checksum: the time that the group's clock has reached. The next
/// push does not notice it; only the digest differs.
pub fn change_row(database: &Path, group: u32) {
    let engine = RocksEngine::open(database, Default::default()).unwrap();
    let key = Key::Counters.encode(Prefix { group: GroupId(group), incarnation: 0 });
    let mut row = engine.get(Column::State, &key).unwrap().expect("the group's counters");
    // A version byte, the marker of an eight-byte number, and its lowest byte.
    assert_eq!(row[..2], [1, 253], "the layout of the row");
    row[2] ^= 1;
    let mut batch = Batch::new();
    batch.put(Column::State, &key, &row);
    engine.write(batch, Durability::Unlogged).unwrap();
    engine.flush(Column::State).unwrap();
}
