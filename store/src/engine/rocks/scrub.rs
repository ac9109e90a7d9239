//! Verifies the files of an open database one by one, past all caches.
//!
//! The newest file comes first, so a scrub ends however fast new files appear. If the checksums of a file leave a doubt,
//! a second instance of RocksDB reads the keys in question from a linked copy. Opening that instance also verifies the
//! manifest and the write-ahead log.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use rocksdb::{DB, LiveFile};

use super::blob_file::{self, BlobChecker};
use super::direct_file::DirectFile;
use super::links::link_for_reading;
use super::message::table_number;
use super::table_file::{self, TableError};
use super::{
    Memory, all_keys, blobs, disk_error, disk_fault, handle, open_fault, options, path_of,
    range_of, tables, walk,
};
use crate::engine::{Column, Direction, DiskError, KeyRanges};
use crate::fault::Fault;

const MEMORY: Memory = Memory { block_cache: 4 << 20, write_buffer: 4 << 20 };
/// Bytes of files after which a step ends, so that its caller can store the progress.
const STEP_BYTES: u64 = 1 << 30;

struct ListedFile {
    path: PathBuf,
    column: Column,
    bytes: u64,
    /// `None` for a blob file.
    table: Option<LiveFile>,
}

/// See [`crate::Engine::scrub`].
pub(super) fn step(db: &DB, mut below: u64, go_on: &mut dyn FnMut() -> bool) -> Result<u64, Fault> {
    let (mut bytes, blobs) = (0, BlobChecker::new(db)?);
    for (number, file) in list(db)?.range(..below).rev() {
        if bytes >= STEP_BYTES || !go_on() {
            return Ok(below);
        }
        let mut suspect = match file.suspect_keys(&blobs, &mut || _ = go_on()) {
            // A compaction has replaced it.
            Err(_) if !list(db)?.contains_key(number) => continue,
            Err(error) => file.judge(error)?,
            Ok(suspect) => suspect,
        };
        if suspect == all_keys() {
            let (mut keys, lost) = (Vec::new(), [*number].into());
            for table in tables(db, Column::State)? {
                if !go_on() {
                    return Ok(below);
                }
                keys.extend(blob_file::keys_from_table(db, &table, &lost, &mut || _ = go_on()));
            }
            suspect = keys.into_iter().collect();
        }
        if !suspect.is_empty() && !with_copy(db, &mut |copy| file.read(copy, &suspect, go_on))? {
            return Ok(below);
        }
        if let Some(table) = &file.table {
            super::spares::scrub(db.path(), table, &mut || _ = go_on());
        }
        (below, bytes) = (*number, bytes + file.bytes);
    }
    // Last, because RocksDB does not name every damaged table that it opens.
    with_copy(db, &mut |_| Ok(true))?;
    Ok(0)
}

fn list(db: &DB) -> Result<BTreeMap<u64, ListedFile>, Fault> {
    let mut files = BTreeMap::new();
    for (number, bytes) in blobs::files(db)? {
        let path = blob_file::path(db.path(), number);
        files.insert(number, ListedFile { path, column: Column::State, bytes, table: None });
    }
    for column in Column::ALL {
        for table in tables(db, column)? {
            let path = path_of(db.path(), &table);
            let (number, bytes) = (table_number(&table.name), table.size as u64);
            files.insert(number, ListedFile { path, column, bytes, table: Some(table) });
        }
    }
    Ok(files)
}

impl ListedFile {
    fn suspect_keys(
        &self,
        blobs: &BlobChecker,
        pause: &mut dyn FnMut(),
    ) -> Result<KeyRanges, TableError> {
        let mut file = DirectFile::open(&self.path, pause)?;
        match self.table {
            Some(_) => table_file::verify(&mut file, self.bytes).map(|()| KeyRanges::default()),
            None => Ok(blobs.suspect_keys(&mut file, self.bytes)?),
        }
    }

    /// Turns an error into a fault, or into keys that RocksDB should try to read.
    fn judge(&self, error: TableError) -> Result<KeyRanges, Fault> {
        let text = format!("{}: {error}", self.path.display());
        let source = match (error, &self.table) {
            (TableError::Io(error), _) if error.kind() != io::ErrorKind::NotFound => {
                DiskError::new(text)
            }
            (_, None) => return Ok(all_keys()),
            (TableError::UnknownFormat, Some(table)) => {
                return Ok(KeyRanges::from_iter([range_of(table)]));
            }
            _ => DiskError::damage(text),
        };
        Err(Fault::Disk { action: "scrub", column: self.column, source })
    }

    /// Returns false if it was interrupted.
    fn read(
        &self,
        copy: &DB,
        keys: &KeyRanges,
        go_on: &mut dyn FnMut() -> bool,
    ) -> Result<bool, Fault> {
        let (column, forward) = (self.column, Direction::Forward);
        for mut read in keys.iter().flat_map(|it| options::read_range(&it.start, &it.end, forward))
        {
            read.fill_cache(false);
            read.set_readahead_size(256 << 10);
            #[expect(deprecated, reason = "a compaction also fails on a table's deleted ranges")]
            read.set_ignore_range_deletions(self.table.is_some());
            let mut flow = ControlFlow::Continue(());
            let pairs = copy.raw_iterator_cf_opt(handle(copy, column)?, read);
            let walked = walk(pairs, forward, &mut |_, _| {
                flow = if go_on() { flow } else { ControlFlow::Break(()) };
                flow
            });
            walked.map_err(|cause| {
                // The message names the original files, because the copy is about to go.
                let text = format!("{}: {cause}", self.path.display()).replace(".scrub/", "/");
                Fault::Disk { action: "scrub", column, source: disk_error(text) }
            })?;
            if flow.is_break() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn with_copy(db: &DB, read: &mut dyn FnMut(&DB) -> Result<bool, Fault>) -> Result<bool, Fault> {
    let copy = db.path().with_extension("scrub");
    let failed = |cause| disk_fault("scrub", Column::State, cause);
    db.disable_file_deletions().map_err(failed)?;
    let linked = link_for_reading(db.path(), &copy);
    db.enable_file_deletions().map_err(failed)?;
    let outcome = linked.and_then(|()| match open(&copy, true).and_then(|copy| read(&copy)) {
        // Some file systems have no direct I/O.
        Err(fault) if fault.damage().is_none() => read(&open(&copy, false)?),
        outcome => outcome,
    });
    // If this fails, the next scrub removes the copy.
    let _ = std::fs::remove_dir_all(&copy);
    outcome
}

fn open(copy: &Path, is_direct: bool) -> Result<DB, Fault> {
    let db = options::open(copy, MEMORY).and_then(|(mut database, columns)| {
        database.set_max_open_files(options::few_files());
        database.set_use_direct_reads(is_direct);
        DB::open_cf_descriptors_read_only(&database, copy, columns, false)
    });
    db.map_err(|cause| open_fault(copy, cause))
}
