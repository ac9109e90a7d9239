//! Builds a sound database from a damaged one. That stays as it is, except that [`super::spares`] replace their
//! damaged tables first.
//!
//! The new database shares all intact files with the old one. It lacks the damaged tables, and the rows in their key
//! ranges are copied from the old database, with verified checksums. A block that cannot be read may have the newest
//! version of any key in its range, so that whole range is lost.
//!
//! RocksDB cannot drop one of the few newest tables, those of level 0, so the whole column is copied for them. If such a
//! table does not open, every scan fails, and the whole column is lost.
//!
//! A damaged blob file stays until the collector empties it, and only its unreadable rows are lost.
//!
//! Both the check and the copy continue after a restart ([`super::progress`]), and compactions keep what they have done.
//! The check notes its progress in the old directory, and the copy in the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use rocksdb::{DB, LiveFile, Range};

use super::blobs::{self, Usage};
use super::files::{self, Verdict};
use super::findings::{Findings, Suspicion};
use super::links::{self, link_database};
use super::message::table_number;
use super::progress::Progress;
use super::unreadable::DamagedRows;
use super::{
    END, Memory, RocksEngine, all_keys, disk_fault, handle, log_chain, open_fault, options,
    path_of, range_of, spares, tables,
};
use crate::device;
use crate::engine::{Batch, Column, Durability, Engine, EngineView, KeyRange, KeyRanges};
use crate::fault::{DiskError, Fault, Place};

impl RocksEngine {
    /// The names of the files that currently hold a column, as the engine's errors spell them. They show
    /// which column a damaged file belongs to.
    pub fn files(&self, column: Column) -> Result<Vec<String>, Fault> {
        Ok(tables(&self.db, column)?.into_iter().map(|file| file.name).collect())
    }

    /// Declares ranges of the state lost.
    pub fn add_gaps(&self, lost: &KeyRanges) -> Result<(), Fault> {
        self.gaps.change(self, |gaps| gaps.union(lost))
    }
}

/// A checked database.
pub struct Salvage {
    old: RocksEngine,
    memory: Memory,
    findings: Findings,
    /// Has only the columns with damaged tables.
    damaged: BTreeMap<Column, Vec<LiveFile>>,
    /// The numbers of the tables that their spares have replaced.
    pub replaced: Vec<u64>,
}

/// The sound database. Open it again before it serves.
pub struct Salvaged {
    pub engine: RocksEngine,
    /// The ranges that `Log` lacks. Those of `State` are the engine's gaps.
    pub lost_log: KeyRanges,
}

impl Salvage {
    /// Opens a database, and checks its files. Fails with [`crate::Damage::Log`] if its manifest, its write-ahead log or
    /// a whole table of the log is unreadable.
    ///
    /// Here and in the later steps, a fault with a [`crate::Suspect`] is a failed read that the check does not explain.
    pub fn open(directory: &Path, memory: Memory, suspicion: Suspicion) -> Result<Self, Fault> {
        read_changing_files(directory)?;
        let replaced = use_spares(directory, memory)?;
        let old = RocksEngine::inspect(directory, memory)?;
        open_log(&old, memory)?;

        let mut progress = Progress::load(directory, memory);
        progress.step((source(directory), suspicion), || Ok(()))?;
        let findings = Findings::collect(&old, suspicion, &mut progress)?;

        let mut damaged = BTreeMap::new();
        for column in Column::ALL {
            let mut tables = tables(&old.db, column)?;
            tables.retain(|table| findings.tables.contains(&table_number(&table.name)));
            damaged.extend((!tables.is_empty()).then_some((column, tables)));
        }
        Ok(Salvage { old, memory, findings, damaged, replaced })
    }

    /// Makes the next check of a database read its files again, from the device.
    pub fn forget_check(directory: &Path) -> io::Result<()> {
        links::changing_files(directory).iter().for_each(|(path, _)| device::evict(path));
        Progress::remove(directory)
    }

    /// Whether the database can serve as it is.
    pub fn is_intact(&self) -> bool {
        self.findings.tables.is_empty() && self.findings.blob_files.is_empty()
    }

    /// Whether the check has found a table or a body that cannot be read.
    pub fn has_found_loss(&self) -> bool {
        !self.damaged.is_empty() || !self.findings.lost_keys.is_empty() || !self.replaced.is_empty()
    }

    /// An estimate of the disk space that [`Salvage::copy_to`] and [`Salvage::link`] need, with hard links.
    pub fn bytes(&self) -> Result<u64, Fault> {
        let db = &self.old.db;
        let usage = Usage::of(db)?;
        // Each of the two copies has these files, and writes the entries of the write-ahead log to a table.
        let mut bytes = links::changing_files(db.path()).iter().map(|(_, bytes)| 2 * bytes).sum();
        if self.findings.needs_compaction {
            bytes += usage.table_bytes;
        }

        for (&column, damaged) in &self.damaged {
            let keys = ranges_to_copy(damaged);
            let ranges: Vec<_> = keys.iter().map(|it| Range::new(&it.start, &it.end)).collect();
            let copied_bytes =
                db.get_approximate_sizes_cf(handle(db, column)?, &ranges).iter().sum();
            bytes += copied_bytes;
            if column == Column::State {
                bytes += usage.share_of(copied_bytes);
            }
            // The compaction of the copied rows rewrites each table that it touches.
            for table in tables(db, column)? {
                let KeyRange { start, end } = range_of(&table);
                bytes += if keys.within(&start, &end).is_empty() { 0 } else { table.size as u64 };
            }
        }
        Ok(bytes)
    }

    /// Builds the sound database in `directory`, and makes it durable. Continues an interrupted copy of the same salvage,
    /// and replaces anything else. Fails if rows of `Meta` are lost.
    pub fn copy_to(&self, directory: &Path) -> Result<Salvaged, Fault> {
        if !self.has_all_files(directory).unwrap_or(false) {
            Salvage::discard(directory).map_err(|cause| links::fault(directory, cause))?;
        }
        let mut progress = Progress::load(directory, self.memory);
        let name = (source(self.old.db.path()), &self.findings);
        let to_copy = progress.step(name, || self.link_intact_files(directory))?;
        let engine = self.open_engine(directory)?;

        let mut lost = BTreeMap::new();
        for (&column, ranges) in self.damaged.keys().zip(to_copy) {
            // Older versions may show where a table was dropped.
            progress.step(("delete", column.name()), || delete(&engine, column, &ranges))?;
            let is_damaged = &|place| self.findings.explain(place);
            let rows = DamagedRows { engine: &self.old, column, is_damaged };
            lost.insert(column, rows.read(&ranges, Some(&engine), &mut progress)?);
            // Many new files in level 0 would stop the node's writes.
            ranges.iter().try_for_each(|range| engine.compact(column, &range.start, &range.end))?;
        }
        let mut lost_in = |column| lost.remove(&column).unwrap_or_default();
        if !lost_in(Column::Meta).is_empty() {
            return Err(lost_log(self.old.db.path(), "rows of the column meta are unreadable"));
        }

        let lost_bodies = &self.findings.lost_keys;
        progress.step("lost rows", || delete(&engine, Column::State, lost_bodies))?;
        if self.findings.needs_compaction {
            engine.compact(Column::State, &[], &END)?;
        }
        engine.gaps.load(&engine)?;
        engine.add_gaps(&lost_in(Column::State).union(lost_bodies))?;
        Ok(Salvaged { engine, lost_log: lost_in(Column::Log) })
    }

    /// Links the files of a finished copy into `directory`. Corrections go there, so that the copy outlasts a restart
    /// during them.
    pub fn link(&self, copy: Salvaged, directory: &Path) -> Result<Salvaged, Fault> {
        let from = copy.engine.db.path().to_owned();
        drop(copy.engine);
        link_database(&from, directory)?;
        let engine = self.open_engine(directory)?;
        engine.gaps.load(&engine)?;
        Ok(Salvaged { engine, lost_log: copy.lost_log })
    }

    /// Whether an earlier copy lacks only files that the old database lacks too.
    fn has_all_files(&self, copy: &Path) -> Result<bool, Fault> {
        let incomplete = |db: &DB| -> Result<BTreeSet<u64>, Fault> {
            let files = files::list(db)?.into_iter();
            Ok(files.filter(|(_, file)| !file.is_complete()).map(|(number, _)| number).collect())
        };
        let copy = RocksEngine::inspect(copy, self.memory)?;
        Ok(incomplete(&copy.db)?.is_subset(&incomplete(&self.old.db)?))
    }

    /// Removes a copy, if there is one.
    pub fn discard(directory: &Path) -> io::Result<()> {
        Progress::remove(directory)?;
        links::unless_missing(fs::remove_dir_all(directory))
    }

    /// Returns the key ranges that must be written again, for each damaged column.
    fn link_intact_files(&self, directory: &Path) -> Result<Vec<KeyRanges>, Fault> {
        link_database(self.old.db.path(), directory)?;
        let mut db = self.open_copy(directory)?;
        self.damaged
            .iter()
            .map(|(column, damaged)| self.drop_files(&mut db, *column, damaged))
            .collect()
    }

    fn open_engine(&self, directory: &Path) -> Result<RocksEngine, Fault> {
        let db = self.open_copy(directory)?;
        if Usage::of(&self.old.db)?.blob_files > 0 {
            blobs::enable(&db, 0)?;
        }
        Ok(RocksEngine::new(db, None))
    }

    fn open_copy(&self, directory: &Path) -> Result<DB, Fault> {
        let opened = log_chain::open(|chain| {
            let (database, columns) = options::open_damaged(directory, self.memory, chain)?;
            DB::open_cf_descriptors(&database, directory, columns)
        });
        opened.map_err(|cause| open_fault(directory, cause))
    }

    /// Reads one key of the old database. That can succeed in a lost range, if a newer file has the key.
    pub fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        super::gaps::check_key(&self.old_gaps()?, column, key)?;
        self.old.get(column, key)
    }

    fn old_gaps(&self) -> Result<KeyRanges, Fault> {
        let gaps = super::gaps::Gaps::default();
        gaps.load(&self.old)?;
        Ok(KeyRanges::clone(&gaps.get()))
    }

    /// Removes files from the new database. Returns the key ranges that must be written again.
    fn drop_files(
        &self,
        db: &mut DB,
        column: Column,
        files: &[LiveFile],
    ) -> Result<KeyRanges, Fault> {
        let failed = |cause| disk_fault("drop a file of", column, cause);
        for file in files {
            if let (Some(first), Some(last)) = (&file.start_key, &file.end_key) {
                db.delete_file_in_range_cf(handle(db, column)?, first, last).map_err(failed)?;
            }
        }
        let is_damaged = |left: &LiveFile| files.iter().any(|file| file.name == left.name);
        if !tables(db, column)?.iter().any(is_damaged) {
            return Ok(ranges_to_copy(files));
        }
        db.drop_cf(column.name()).map_err(failed)?;
        let options = options::of_damaged_column(column, self.memory).map_err(failed)?;
        db.create_cf(column.name(), &options).map_err(failed)?;
        Ok(all_keys())
    }
}

/// Returns the numbers of the tables that their spares have replaced. A fault names only the first damaged table, and
/// a second one would fail the scans of the salvage, so this checks all that have a spare.
fn use_spares(directory: &Path, memory: Memory) -> Result<Vec<u64>, Fault> {
    let locked = RocksEngine::inspect(directory, memory)?;
    let tables = locked.db.live_files().map_err(|cause| open_fault(directory, cause))?;
    spares::replace_damaged(directory, &tables).map_err(|cause| links::fault(directory, cause))
}

/// RocksDB reads these files whole when it opens a database, and cannot do without a part of them.
fn read_changing_files(directory: &Path) -> Result<(), Fault> {
    for (path, _) in links::changing_files(directory) {
        device::read_through(&path).map_err(|cause| links::fault(&path, cause))?;
    }
    let identity = directory.join("IDENTITY");
    if device::read_through(&identity).is_err_and(|error| device::is_damage(&error)) {
        links::unless_missing(fs::remove_file(&identity))
            .map_err(|cause| links::fault(&identity, cause))?;
    }
    Ok(())
}

/// Verifies the manifest and the write-ahead log, and opens the tables of `Log` and `Meta`.
fn open_log(old: &RocksEngine, memory: Memory) -> Result<(), Fault> {
    let directory = old.db.path();
    let Err(fault) = RocksEngine::open_log_only(directory, memory) else { return Ok(()) };
    if let Some(Place::Table(number)) = fault.suspect().map(|suspect| suspect.place)
        && let Some(table) = files::list(&old.db)?.remove(&number).and_then(|file| file.table)
        && let Ok(Verdict::Damaged(reason)) =
            files::verify_table(&path_of(directory, &table), &table, &mut || ())
    {
        return Err(lost_log(directory, reason));
    }
    Err(fault)
}

fn lost_log(path: &Path, reason: impl ToString) -> Fault {
    Fault::Open { path: path.display().to_string(), source: DiskError::damage(reason.to_string()) }
}

/// Progress holds only for the same release and the same old database.
fn source(database: &Path) -> (&'static str, BTreeMap<String, u64>) {
    (env!("CARGO_PKG_VERSION"), links::listing(database))
}

/// Deletes the ranges durably, unless the column is empty.
fn delete(engine: &RocksEngine, column: Column, ranges: &KeyRanges) -> Result<(), Fault> {
    if engine.files(column)?.is_empty() {
        return Ok(());
    }
    let mut batch = Batch::new();
    ranges.iter().for_each(|range| batch.delete_range(column, &range.start, &range.end));
    engine.write(batch, Durability::unsynced(column))?;
    engine.flush(column)
}

fn ranges_to_copy(damaged: &[LiveFile]) -> KeyRanges {
    if damaged.iter().any(|table| table.level == 0) {
        return all_keys();
    }
    damaged.iter().map(range_of).collect()
}
