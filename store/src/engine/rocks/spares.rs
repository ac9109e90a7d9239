//! Keeps a spare copy of each table whose loss would cost many more rows than it has.
//!
//! Only a table itself knows which rows it has replaced or deleted, so damage costs all rows of a key range. Keys are
//! hashes, and each sorted run spans nearly all of them: a table of level 0, or a whole other level. Without a spare,
//! the loss of a run of 3 KB would therefore cost the whole state. So would that of a table with the node's votes.
//!
//! `000012.spare` has the bytes of `000012.sst`. The scrub verifies it, and so does the repair or rescue that uses it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, Read};
use std::os::unix::fs::symlink;
use std::path::Path;

use rocksdb::properties::CURRENT_SUPER_VERSION_NUMBER;
use rocksdb::{DB, LiveFile};
use tempfile::TempDir;

use super::files::{Verdict, verify_table};
use super::message::table_number;
use super::{handle, links, path_of};
use crate::engine::Column;

/// A sorted run has spares if the database has this many times its rows. Larger runs would cost too many writes.
const SPARSENESS: u64 = 32;
/// Larger tables of the log may hold entries for an absent node, which a spare would write a third time.
const LOG_TABLE_BYTES_MAX: usize = 1 << 20;
/// One update begins no further copy after this many bytes, because flushes wait for it.
const UPDATE_BYTES: u64 = 64 << 20;
const BUFFER_BYTES: usize = 1 << 20;
const SPARE: &str = "spare";
const UNFINISHED: &str = "unfinished.spare";

#[derive(Default)]
pub(super) struct Spares {
    /// The bytes that new spares may take.
    pub(super) room_bytes: u64,
    /// RocksDB's version of each column's files at the last update.
    version: [Option<u64>; Column::ALL.len()],
    /// The size of the first table that the last update has left for later.
    next_bytes: Option<u64>,
}

impl Spares {
    /// Deletes the spares that no table needs, and copies the tables that lack one, the newest first.
    ///
    /// The node works without spares, so a failed update only waits for the next change of the tables.
    pub(super) fn update(&mut self, db: &DB) {
        let read = |column| db.property_int_value_cf(column, CURRENT_SUPER_VERSION_NUMBER).ok()?;
        let version = Column::ALL.map(|column| handle(db, column).ok().and_then(read));
        if version != self.version || self.next_bytes.is_some_and(|next| next <= self.room_bytes) {
            (self.version, self.next_bytes) = (version, self.copy_tables(db).unwrap_or(None));
        }
    }

    /// The last update of a database that writes spares. RocksDB flushes and compacts until it is stopped.
    pub(super) fn finish(&mut self, db: &DB) {
        if self.room_bytes > 0 {
            db.cancel_all_background_work(true);
            self.update(db);
        }
    }

    /// Makes the next update look for missing spares, even if no table has changed.
    pub(super) fn recheck(&mut self) {
        self.next_bytes = Some(0);
    }

    /// Returns the size of the first table that it leaves for later.
    fn copy_tables(&mut self, db: &DB) -> io::Result<Option<u64>> {
        let tables = sparse_tables(db.live_files().map_err(io::Error::other)?);
        let spare_of = |table| path_of(db.path(), table).with_extension(SPARE);
        let mut missing = BTreeSet::from_iter(tables.iter().map(spare_of));
        for file in fs::read_dir(db.path())? {
            let path = file?.path();
            if path.extension().is_some_and(|end| end == SPARE) && !missing.remove(&path) {
                fs::remove_file(path)?;
            }
        }
        let mut copied_bytes = 0;
        for table in tables.iter().filter(|table| missing.contains(&spare_of(table))) {
            let bytes = table.size as u64;
            if copied_bytes >= UPDATE_BYTES || bytes > self.room_bytes {
                return Ok(Some(bytes));
            }
            // A compaction may have replaced the table.
            links::unless_missing(copy(&path_of(db.path(), table), &spare_of(table)))?;
            self.room_bytes -= bytes;
            copied_bytes += bytes;
        }
        Ok(None)
    }
}

/// The tables that need a spare, the newest first.
fn sparse_tables(mut tables: Vec<LiveFile>) -> Vec<LiveFile> {
    let run_of = |table: &LiveFile| {
        let number = (table.level == 0).then(|| table_number(&table.name));
        (table.column_family_name.clone(), table.level, number)
    };
    let mut rows = BTreeMap::<_, u64>::new();
    for table in &tables {
        *rows.entry(run_of(table)).or_default() += table.num_entries;
    }
    let all_rows: u64 = rows.values().sum();
    tables.retain(|table| rows[&run_of(table)] < all_rows / SPARSENESS);
    tables.retain(|table| {
        table.column_family_name != Column::Log.name() || table.size <= LOG_TABLE_BYTES_MAX
    });
    tables.sort_by_cached_key(|table| Reverse(table_number(&table.name)));
    tables
}

fn copy(table: &Path, spare: &Path) -> io::Result<()> {
    let unfinished = spare.with_file_name(UNFINISHED);
    // Between two values of the type `File`, XFS and Btrfs would share the sectors instead of copying them.
    let from: &mut dyn Read = &mut File::open(table)?;
    let mut to = BufWriter::with_capacity(BUFFER_BYTES, File::create(&unfinished)?);
    io::copy(from, &mut to)?;
    to.into_inner()?.sync_data()?;
    fs::rename(unfinished, spare)
}

fn is_damaged(path: &Path, table: &LiveFile, pause: &mut dyn FnMut()) -> io::Result<bool> {
    Ok(matches!(verify_table(path, table, pause)?, Verdict::Damaged(_)))
}

/// Deletes the spare of a table if it is damaged.
pub(super) fn scrub(database: &Path, table: &LiveFile, pause: &mut dyn FnMut()) {
    let spare = path_of(database, table).with_extension(SPARE);
    if is_damaged(&spare, table, pause).unwrap_or(false) {
        // Most tables have none. After another failure, the next scrub tries again.
        let _ = fs::remove_file(spare);
    }
}

/// The tables that are damaged, and whose spares are not.
fn needing_spares<'a>(database: &Path, tables: &'a [LiveFile]) -> io::Result<Vec<&'a LiveFile>> {
    let mut found = Vec::new();
    for table in tables {
        let path = path_of(database, table);
        let spare = path.with_extension(SPARE);
        let is_damaged = |path| is_damaged(path, table, &mut || ());
        if spare.exists() && is_damaged(&path)? && !is_damaged(&spare)? {
            found.push(table);
        }
    }
    Ok(found)
}

/// Replaces each damaged table of a closed database with its spare, if that is intact. Returns their numbers.
pub(super) fn replace_damaged(database: &Path, tables: &[LiveFile]) -> io::Result<Vec<u64>> {
    let mut replaced = Vec::new();
    for table in needing_spares(database, tables)? {
        let path = path_of(database, table);
        fs::rename(path.with_extension(SPARE), &path)?;
        File::open(database)?.sync_all()?;
        replaced.push(table_number(&table.name));
    }
    Ok(replaced)
}

/// As [`replace_damaged`], in a temporary folder of links to the files of the database, which stays as it is.
///
/// Returns `None` if no table needs its spare.
pub(super) fn replace_in_links(
    database: &Path,
    tables: &[LiveFile],
) -> io::Result<Option<TempDir>> {
    let damaged = needing_spares(database, tables)?;
    if damaged.is_empty() {
        return Ok(None);
    }
    link(database, &damaged).map(Some).map_err(|cause| {
        io::Error::other(format!(
            "link its spares: {cause}; set TMPDIR to a writable directory with free space"
        ))
    })
}

fn link(database: &Path, damaged: &[&LiveFile]) -> io::Result<TempDir> {
    let links = TempDir::with_prefix("holdfast-")?;
    for file in fs::read_dir(fs::canonicalize(database)?)? {
        let file = file?;
        symlink(file.path(), links.path().join(file.file_name()))?;
    }
    for link in damaged.iter().map(|table| path_of(links.path(), table)) {
        fs::rename(link.with_extension(SPARE), link)?;
    }
    Ok(links)
}
