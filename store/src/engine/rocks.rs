//! RocksDB engine of a node.
//!
//! One database holds all groups of a node. `rocks/options.rs` sets every option that matters to durability
//! and gives the reason, so that an upgrade cannot change a default.
//!
//! A sync is `flush_wal(true)` and not a synced write, so that threads that apply entries do not wait for the
//! disk. `State` is not written to the write-ahead log. It becomes durable when a memtable is written to a
//! file, in the order of writing, as [`super`] guarantees.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rocksdb::properties::CUR_SIZE_ALL_MEM_TABLES;
use rocksdb::{ColumnFamily, DB, DBRawIterator, FlushOptions, LiveFile, WriteBatch, WriteOptions};
use tempfile::TempDir;

use super::{
    Batch, Change, Collection, Column, Direction, DiskError, Durability, Engine, EngineView,
    KeyRange, KeyRanges, Visit, successor,
};
use crate::fault::Fault;

mod blob_file;
mod blobs;
mod collector;
mod compaction;
mod direct_file;
mod files;
mod findings;
mod gaps;
mod group_rows;
mod links;
mod lock;
mod log_chain;
mod message;
mod open_views;
mod options;
mod pace;
mod pinned;
mod progress;
mod rate_limiter;
mod read_only;
mod salvage;
mod scrub;
mod spares;
mod table_file;
mod unreadable;

use collector::Collector;
pub use findings::Suspicion;
use gaps::Gaps;
use group_rows::GroupRows;
pub use links::{link_database, own_bytes};
use lock::DirectoryLock;
use open_views::OpenViews;
pub use options::Memory;
use pace::Pace;
use pinned::Pinned;
pub use salvage::{Salvage, Salvaged};
use spares::Spares;

/// Above every key, and longer than any.
const END: [u8; 72] = [0xff; 72];
/// A flush of the log waits this long for older views. Those of requests are open for milliseconds.
const VIEWS_WAIT_MAX: Duration = Duration::from_secs(1);
/// A smaller buffer of the log is cheaper to write than to wait for.
const VIEWS_WAIT_BYTES_MIN: u64 = 4 << 20;

/// A RocksDB database with the three columns.
pub struct RocksEngine {
    db: Arc<Database>,
    gaps: Gaps,
    group_rows: GroupRows,
    views: OpenViews,
    collector: Mutex<Collector>,
    pace: Pace,
}

/// The lock and the links are dropped after the database has closed.
struct Database {
    db: DB,
    spares: Mutex<Spares>,
    _lock: Option<DirectoryLock>,
    /// Only for a reader that needs spares.
    _links: Option<TempDir>,
}

impl Database {
    fn spares(&self) -> MutexGuard<'_, Spares> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        self.spares().finish(&self.db);
    }
}

impl Deref for Database {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}

impl RocksEngine {
    /// Opens the database in `directory`, and creates it if there is none.
    ///
    /// Fails with [`Fault::Open`] if the directory cannot be used, is open in another process, or is damaged
    /// anywhere but at the unfinished end of the write-ahead log.
    pub fn open(directory: &Path, memory: Memory) -> Result<Self, Fault> {
        Self::open_with_space(directory, memory, u64::MAX, 0)
    }

    /// As [`RocksEngine::open`], on a disk that may lack the space for an overdue compaction.
    pub fn open_with_space(
        directory: &Path,
        memory: Memory,
        free_bytes: u64,
        reserve_bytes: u64,
    ) -> Result<Self, Fault> {
        let lock = DirectoryLock::take(directory)?;
        let opened = log_chain::open_to_serve(|chain| {
            let (mut database, columns) = options::open(directory, memory, chain)?;
            let pace = Pace::start(&mut database);
            Ok((DB::open_cf_descriptors(&database, directory, columns)?, pace))
        });
        let (db, pace) = opened.map_err(|cause| open_fault(directory, cause))?;
        blobs::delete_unused(&db)?;
        let engine = RocksEngine { pace, ..RocksEngine::new(db, lock) };
        engine.gaps.load(&engine)?;
        // A full disk cannot take RocksDB's file of options, and the decision holds without it.
        let _ = engine.collector().decide_compactions(&engine.db, free_bytes, reserve_bytes);
        Ok(engine)
    }

    fn new(db: DB, _lock: Option<DirectoryLock>) -> Self {
        RocksEngine::of(Database { db, spares: Mutex::default(), _lock, _links: None })
    }

    fn of(database: Database) -> Self {
        RocksEngine {
            db: Arc::new(database),
            gaps: Gaps::default(),
            group_rows: GroupRows::default(),
            views: OpenViews::default(),
            collector: Mutex::new(Collector::new()),
            pace: Pace::default(),
        }
    }

    /// Whether `directory` contains a database, recognized by its `CURRENT` file.
    pub fn is_in(directory: &Path) -> bool {
        directory.join("CURRENT").is_file()
    }
}

impl EngineView for RocksEngine {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        gaps::check_key(&self.gaps.get(), column, key)?;
        let value = self.db.get_cf_opt(handle(&self.db, column)?, key, &options::read());
        value.map_err(|cause| disk_fault("read", column, cause))
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        gaps::scan_to_gap(
            &self.gaps.get(),
            column,
            (from, to),
            direction,
            visit,
            |from, to, visit| {
                let Some(options) = options::read_range(from, to, direction) else { return Ok(()) };
                let pairs = self.db.raw_iterator_cf_opt(handle(&self.db, column)?, options);
                walk(pairs, direction, visit).map_err(|cause| disk_fault("scan", column, cause))
            },
        )
    }

    fn gaps(&self) -> KeyRanges {
        KeyRanges::clone(&self.gaps.get())
    }
}

impl Engine for RocksEngine {
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault> {
        batch.check(durability);
        let Some(column) = batch.changes().first().map(Change::column) else { return Ok(()) };
        let closed = gaps::check_batch(&self.gaps.get(), &batch)?;
        let mut options = WriteOptions::default();
        options.disable_wal(durability == Durability::Unlogged);
        let converted = self.convert(&batch)?;
        self.pace.count_written(converted.size_in_bytes());
        self.group_rows
            .around(&batch, || self.db.write_opt(converted, &options))
            .map_err(|cause| disk_fault("write", column, cause))?;
        if !closed.is_empty() {
            self.gaps.change(self, |gaps| gaps.without(&closed))?;
        }
        if durability == Durability::Synced { self.sync() } else { Ok(()) }
    }

    fn sync(&self) -> Result<(), Fault> {
        self.db.flush_wal(true).map_err(|cause| disk_fault("sync", Column::Log, cause))
    }

    fn flush(&self, column: Column) -> Result<(), Fault> {
        if column == Column::Log && self.buffered_bytes_of(column) >= VIEWS_WAIT_BYTES_MIN {
            self.views.await_closed(VIEWS_WAIT_MAX);
        }
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db
            .flush_cf_opt(handle(&self.db, column)?, &options)
            .map_err(|cause| disk_fault("flush", column, cause))?;
        self.db.spares().update(&self.db);
        Ok(())
    }

    fn compact(&self, column: Column, from: &[u8], to: &[u8]) -> Result<(), Fault> {
        let _hurry = self.pace.hurry();
        // RocksDB reports a failure at the next write.
        self.db.compact_range_cf(handle(&self.db, column)?, Some(from), Some(to));
        Ok(())
    }

    fn compaction_bytes(
        &self,
        column: Column,
        deleted: &KeyRange,
        kept_bytes: u64,
    ) -> Result<u64, Fault> {
        compaction::needed_bytes(&self.db, column, deleted, kept_bytes)
    }

    fn buffered_bytes(&self) -> u64 {
        self.buffered_bytes_of(Column::State)
    }

    fn collect_garbage(&self, collection: Collection<'_>) -> Result<(), Fault> {
        // The other half is for the writes until the next step.
        self.db.spares().room_bytes =
            collection.free_bytes.saturating_sub(collection.reserve_bytes) / 2;
        self.db.spares().update(&self.db);
        self.collector().step(&self.db, &self.pace, collection)
    }

    fn scrub(&self, below: u64, go_on: &mut dyn FnMut() -> bool) -> Result<u64, Fault> {
        scrub::step(&self.db, below, go_on).inspect(|_| self.db.spares().recheck())
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        Arc::new(Pinned::new(Arc::clone(&self.db), self.gaps.get(), &self.group_rows, &self.views))
    }
}

impl RocksEngine {
    fn collector(&self) -> MutexGuard<'_, Collector> {
        self.collector.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn buffered_bytes_of(&self, column: Column) -> u64 {
        let read = |family| self.db.property_int_value_cf(family, CUR_SIZE_ALL_MEM_TABLES).ok()?;
        handle(&self.db, column).ok().and_then(read).unwrap_or(0)
    }

    fn convert(&self, batch: &Batch) -> Result<WriteBatch, Fault> {
        // RocksDB adds to each change a tag, the column and two lengths.
        let bytes = batch.size_bytes() + 16 * batch.changes().len();
        let mut converted = WriteBatch::with_capacity_bytes(bytes);
        for change in batch.changes() {
            let handle = handle(&self.db, change.column())?;
            match change {
                Change::Put { key, value, .. } => converted.put_cf(handle, key, value),
                Change::Delete { key, .. } => converted.delete_cf(handle, key),
                Change::DeleteRange { from, to, .. } => converted.delete_range_cf(handle, from, to),
            }
        }
        Ok(converted)
    }
}

fn handle(db: &DB, column: Column) -> Result<&ColumnFamily, Fault> {
    // `open` names every column, so a missing one was dropped while the database was open.
    db.cf_handle(column.name()).ok_or_else(|| Fault::Disk {
        action: "find",
        column,
        source: DiskError::new("the column is not in the database"),
    })
}

fn tables(db: &DB, column: Column) -> Result<Vec<LiveFile>, Fault> {
    let mut files = db.live_files().map_err(|cause| disk_fault("list", column, cause))?;
    files.retain(|file| file.column_family_name == column.name());
    Ok(files)
}

fn all_keys() -> KeyRanges {
    (Vec::new(), END.to_vec()).into()
}

fn path_of(database: &Path, table: &LiveFile) -> PathBuf {
    database.join(table.name.trim_start_matches('/'))
}

fn range_of(table: &LiveFile) -> KeyRange {
    table.start_key.clone().unwrap_or_default()
        ..table.end_key.as_deref().map_or(END.to_vec(), successor)
}

fn walk(
    mut pairs: DBRawIterator<'_>,
    direction: Direction,
    visit: &mut Visit<'_>,
) -> Result<(), rocksdb::Error> {
    match direction {
        Direction::Forward => pairs.seek_to_first(),
        Direction::Reverse => pairs.seek_to_last(),
    }
    while let Some((key, value)) = pairs.item() {
        if visit(key, value).is_break() {
            return Ok(());
        }
        match direction {
            Direction::Forward => pairs.next(),
            Direction::Reverse => pairs.prev(),
        }
    }
    // An iterator that met an error looks like one at its end.
    pairs.status()
}

fn disk_fault(action: &'static str, column: Column, cause: rocksdb::Error) -> Fault {
    Fault::Disk { action, column, source: disk_error(cause.into_string()) }
}

fn open_fault(directory: &Path, cause: rocksdb::Error) -> Fault {
    let mut text = cause.into_string();
    let logs = options::log_files(directory);
    // RocksDB names every damaged file except those of the write-ahead log.
    if !text.contains('/') && !logs.is_empty() {
        text += &format!(" (the write-ahead log is in {})", logs.join(", "));
    }
    Fault::Open { path: directory.display().to_string(), source: disk_error(text) }
}

fn disk_error(text: String) -> DiskError {
    match message::suspect_in(&text) {
        Some(suspect) => DiskError::suspected(suspect, text),
        None => DiskError::new(text),
    }
}
