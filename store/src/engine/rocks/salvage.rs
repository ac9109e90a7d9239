//! Builds a sound database from a damaged one. That stays as it is, except that [`super::spares`] replace their
//! damaged tables first.
//!
//! The new database shares all intact table files with the old one. It lacks the damaged blocks, and the rows in their
//! key ranges are copied from the old database, with verified checksums. A block that cannot be read may have the
//! newest version of any key in its range, so that whole range is lost.
//!
//! A table of the state stays if zeros can replace its damaged blocks ([`super::table_repair`]). Other damaged tables are
//! dropped, and their whole key range is copied. RocksDB cannot drop one of the few newest tables, those of level 0, so
//! the whole column is copied for them. If such a table does not open, every scan fails, and the whole column is lost.
//!
//! A damaged blob file stays until the collector empties it, and only its unreadable rows are lost. If the file is lost
//! as a whole, the tables name those rows. A compaction then removes all pointers to the file.
//!
//! Both the search and the copy continue after a restart ([`super::progress`]), and compactions keep what they have done.
//! The search notes its progress in the old directory, and the copy in the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use rocksdb::{DB, LiveFile};

use super::blobs::{self, Usage};
use super::links::{self, link_database, unshared_bytes};
use super::lock::DirectoryLock;
use super::message::Message;
use super::progress::Progress;
use super::table_repair::TableRepair;
use super::unreadable::LostRows;
use super::{
    END, Memory, RocksEngine, all_keys, disk_fault, handle, open_fault, options, path_of, range_of,
    spares, tables,
};
use crate::engine::{Batch, Column, Durability, Engine, EngineView, KeyRange, KeyRanges};
use crate::fault::Fault;

impl RocksEngine {
    /// The names of the files that currently hold a column, as the engine's errors spell them. They show
    /// which column a damaged file belongs to.
    pub fn files(&self, column: Column) -> Result<Vec<String>, Fault> {
        Ok(tables(&self.db, column)?.into_iter().map(|file| file.name).collect())
    }

    /// Opens only log and votes, the node's promises to its peers, for reading. Fails if they are damaged
    /// themselves.
    pub fn open_log_only(directory: &Path, memory: Memory) -> Result<Self, Fault> {
        let db = options::open(directory, memory).and_then(|(mut database, columns)| {
            database.create_if_missing(false);
            let kept = columns.into_iter().filter(|column| column.name() != Column::State.name());
            DB::open_cf_descriptors_read_only(&database, directory, kept, false)
        });
        Ok(RocksEngine::new(db.map_err(|cause| open_fault(directory, cause))?, None))
    }

    /// Opens a database for reading despite damaged files, and changes none. Its gaps look empty, and its log may lack
    /// entries, so it must not serve.
    pub fn inspect(directory: &Path, memory: Memory) -> Result<Self, Fault> {
        let lock = DirectoryLock::take(directory)?;
        let db = options::open_damaged(directory, memory).and_then(|(database, columns)| {
            DB::open_cf_descriptors_read_only(&database, directory, columns, false)
        });
        Ok(RocksEngine::new(db.map_err(|cause| open_fault(directory, cause))?, lock))
    }

    /// Declares ranges of the state lost.
    pub fn add_gaps(&self, lost: &KeyRanges) -> Result<(), Fault> {
        self.gaps.change(self, |gaps| gaps.union(lost))
    }
}

/// A damaged database.
pub struct Salvage {
    old: RocksEngine,
    memory: Memory,
    /// The text of the fault.
    found: String,
    /// Has only the columns with damaged tables.
    damaged: BTreeMap<Column, DamagedTables>,
    lost_rows: LostRows,
    /// The numbers of the tables that their spares have replaced.
    pub replaced: BTreeSet<u64>,
}

#[derive(Default)]
struct DamagedTables {
    repaired: Vec<TableRepair>,
    dropped: Vec<LiveFile>,
}

/// The sound database. Open it again before it serves.
pub struct Salvaged {
    pub engine: RocksEngine,
    /// The ranges that `Log` lacks. Those of `State` are the engine's gaps.
    pub lost_log: KeyRanges,
}

impl Salvage {
    /// Whether the text of a fault names a table file.
    pub fn names_table(found: &str) -> bool {
        !Message::parse(found).tables.is_empty()
    }

    /// Opens the database in which a fault with this text was `found`. Fails if its manifest or its write-ahead log is
    /// damaged, or if a file of the log is missing.
    pub fn open(directory: &Path, memory: Memory, found: &str) -> Result<Self, Fault> {
        let replaced = use_spares(directory, memory)?;
        let old = RocksEngine::inspect(directory, memory)?;
        RocksEngine::open_log_only(directory, memory)?;
        let mut progress = Progress::load(directory, memory);
        progress.step((source(directory), found), || Ok(()))?;
        let (text, mut found) = (found.to_owned(), Message::parse(found));
        let lost_rows = match found.concerns_blobs {
            true => old.lost_in_blob_files(&mut found, &mut progress)?,
            false => LostRows::default(),
        };
        found.tables.retain(|table| !replaced.contains(table));
        found.is_anywhere &= replaced.is_empty();
        let is_damaged = |file: &LiveFile| {
            found.is_anywhere || found.names_table(&file.name) || !is_complete(directory, file)
        };
        let mut damaged: BTreeMap<_, DamagedTables> = BTreeMap::new();
        for column in Column::ALL {
            for file in tables(&old.db, column)?.into_iter().filter(is_damaged) {
                let damaged = damaged.entry(column).or_default();
                let plan =
                    || (column == Column::State).then(|| TableRepair::plan(directory, &file));
                match progress.step(("table", &file.name), || Ok(plan().flatten()))? {
                    Some(repair) => damaged.repaired.push(repair),
                    None => damaged.dropped.push(file),
                }
            }
        }
        Ok(Salvage { old, memory, found: text, damaged, lost_rows, replaced })
    }

    /// An estimate of the bytes that [`Salvage::copy_to`] writes.
    pub fn bytes(&self) -> Result<u64, Fault> {
        let usage = Usage::of(&self.old.db)?;
        let mut bytes = if self.lost_rows.needs_compaction { usage.table_bytes } else { 0 };
        for (column, damaged) in &self.damaged {
            let ranges = damaged.ranges_to_copy();
            bytes += damaged.repaired.iter().map(|repair| repair.file_bytes).sum::<u64>();
            for file in tables(&self.old.db, *column)? {
                let KeyRange { start, end } = range_of(&file);
                let copied =
                    if ranges.within(&start, &end).is_empty() { 0 } else { file.size as u64 };
                bytes += copied + if *column == Column::State { usage.share_of(copied) } else { 0 };
            }
        }
        Ok(bytes + unshared_bytes(self.old.db.path()))
    }

    /// Builds the sound database in `directory`, and makes it durable. Continues an interrupted copy of the same salvage,
    /// and replaces anything else. Fails if rows of `Meta` are lost.
    pub fn copy_to(&self, directory: &Path) -> Result<Salvaged, Fault> {
        if !self.has_all_files(directory).unwrap_or(false) {
            Salvage::discard(directory).map_err(|cause| links::fault(directory, cause))?;
        }
        let mut progress = Progress::load(directory, self.memory);
        let plan = Vec::from_iter(self.damaged.iter().map(|(column, damaged)| {
            let dropped = Vec::from_iter(damaged.dropped.iter().map(|file| &file.name));
            (column.name(), &damaged.repaired, dropped)
        }));
        let name = (source(self.old.db.path()), &self.found, plan, &self.lost_rows);
        let to_copy = progress.step(name, || self.link_intact_files(directory))?;
        let engine = self.open_engine(directory)?;
        let mut lost = BTreeMap::new();
        for (&column, ranges) in self.damaged.keys().zip(to_copy) {
            // Older versions may show where a block or a file was dropped.
            progress.step(("delete", column.name()), || delete(&engine, column, &ranges))?;
            let unreadable =
                self.old.read_around_damage(column, &ranges, Some(&engine), &mut progress)?;
            lost.insert(column, KeyRanges::from_iter(unreadable.keys));
            // Many new files in level 0 would stop the node's writes.
            ranges.iter().try_for_each(|range| engine.compact(column, &range.start, &range.end))?;
        }
        progress.step("lost rows", || delete(&engine, Column::State, &self.lost_rows.keys))?;
        if self.lost_rows.needs_compaction {
            engine.compact(Column::State, &[], &END)?;
        }
        let mut lost_in = |column| lost.remove(&column).unwrap_or_default();
        engine.gaps.load(&engine)?;
        engine.add_gaps(&lost_in(Column::State).union(&self.lost_rows.keys))?;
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
        let db = &RocksEngine::inspect(copy, self.memory)?.db;
        let tables = Column::ALL.into_iter().map(|column| tables(db, column));
        let tables = tables.collect::<Result<Vec<_>, _>>()?;
        Ok(tables.iter().flatten().all(|table| is_complete(copy, table))
            && blobs::incomplete(db)?.is_subset(&blobs::incomplete(&self.old.db)?))
    }

    /// Removes a copy, if there is one.
    pub fn discard(directory: &Path) -> io::Result<()> {
        Progress::remove(directory)?;
        links::unless_missing(fs::remove_dir_all(directory))
    }

    /// Returns the key ranges that must be written again, for each damaged column.
    fn link_intact_files(&self, directory: &Path) -> Result<Vec<KeyRanges>, Fault> {
        link_database(self.old.db.path(), directory)?;
        for repair in self.damaged.values().flat_map(|damaged| &damaged.repaired) {
            repair
                .write(self.old.db.path(), directory)
                .map_err(|cause| links::fault(directory, cause))?;
        }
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
        options::open_damaged(directory, self.memory)
            .and_then(|(database, columns)| DB::open_cf_descriptors(&database, directory, columns))
            .map_err(|cause| open_fault(directory, cause))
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
        damaged: &DamagedTables,
    ) -> Result<KeyRanges, Fault> {
        let files = &damaged.dropped;
        let failed = |cause| disk_fault("drop a file of", column, cause);
        for file in files {
            if let (Some(first), Some(last)) = (&file.start_key, &file.end_key) {
                db.delete_file_in_range_cf(handle(db, column)?, first, last).map_err(failed)?;
            }
        }
        let is_damaged = |left: &LiveFile| files.iter().any(|file| file.name == left.name);
        if !tables(db, column)?.iter().any(is_damaged) {
            return Ok(damaged.ranges_to_copy());
        }
        db.drop_cf(column.name()).map_err(failed)?;
        db.create_cf(column.name(), &options::of_damaged_column(column, self.memory))
            .map_err(failed)?;
        Ok(all_keys())
    }
}

/// Returns the numbers of the tables that their spares have replaced. A fault names only the first damaged table, and
/// a second one would fail the scans of the salvage, so this checks all that have a spare.
fn use_spares(directory: &Path, memory: Memory) -> Result<BTreeSet<u64>, Fault> {
    let locked = RocksEngine::inspect(directory, memory)?;
    let tables = locked.db.live_files().map_err(|cause| open_fault(directory, cause))?;
    spares::replace_damaged(directory, &tables).map_err(|cause| links::fault(directory, cause))
}

fn is_complete(database: &Path, table: &LiveFile) -> bool {
    path_of(database, table).metadata().is_ok_and(|on_disk| on_disk.len() == table.size as u64)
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

impl DamagedTables {
    fn ranges_to_copy(&self) -> KeyRanges {
        let range = |file: &LiveFile| {
            if file.level == 0 { Vec::new()..END.to_vec() } else { range_of(file) }
        };
        let repaired = self.repaired.iter().flat_map(|repair| repair.keys.iter().cloned());
        self.dropped.iter().map(range).chain(repaired).collect()
    }
}
