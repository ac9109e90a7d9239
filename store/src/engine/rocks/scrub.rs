//! Verifies the files of an open database one by one, past all caches.
//!
//! The newest file comes first, so a scrub ends however fast new files appear. If the checksums of a file leave a doubt,
//! a second instance of RocksDB reads the keys in question. Opening that instance also verifies the manifest and the
//! write-ahead log.

use std::ops::ControlFlow;

use rocksdb::DB;

use super::files::{self, StoredFile, Verdict};
use super::{
    Memory, blob_file, disk_fault, handle, links, log_chain, open_fault, options, spares, tables,
    walk,
};
use crate::device;
use crate::engine::{Column, Direction, DiskError, KeyRanges};
use crate::fault::{Fault, Place, Suspect};

const MEMORY: Memory = Memory { block_cache: 4 << 20, write_buffer: 4 << 20 };
/// Bytes of files after which a step ends, so that its caller can store the progress.
const STEP_BYTES: u64 = 1 << 30;

/// See [`crate::Engine::scrub`].
pub(super) fn step(db: &DB, mut below: u64, go_on: &mut dyn FnMut() -> bool) -> Result<u64, Fault> {
    let mut bytes = 0;
    for (&number, file) in files::list(db)?.range(..below).rev() {
        if bytes >= STEP_BYTES || !go_on() {
            return Ok(below);
        }

        let doubtful = match file.verify(db, &mut || _ = go_on())? {
            Verdict::Intact => KeyRanges::default(),
            _ if is_replaced(db, file.place)? => continue,
            Verdict::Doubtful(keys) => keys,
            Verdict::Damaged(reason) if file.table.is_some() => return Err(damage(file, reason)),
            // A lost blob file matters only while a row needs it.
            Verdict::Damaged(_) => {
                let mut keys = Vec::new();
                for table in tables(db, Column::State)? {
                    if !go_on() {
                        return Ok(below);
                    }
                    let pause = &mut || _ = go_on();
                    keys.extend(blob_file::keys_from_table(db, &table, &[number].into(), pause));
                }
                keys.into_iter().collect()
            }
        };
        if !doubtful.is_empty() && read_rows(db, file, &doubtful, go_on)?.is_break() {
            return Ok(below);
        }

        if let Some(table) = &file.table {
            spares::scrub(db.path(), table, &mut || _ = go_on());
        }
        below = number;
        bytes += file.bytes;
    }

    // This comes last, because RocksDB does not name every damaged table that it opens.
    links::changing_files(db.path()).iter().for_each(|(path, _)| device::evict(path));
    open_second_instance(db)?;
    Ok(0)
}

/// Whether a compaction has replaced the file.
fn is_replaced(db: &DB, place: Place) -> Result<bool, Fault> {
    let (Place::Table(number) | Place::BlobFile(number)) = place else { return Ok(false) };
    Ok(!files::list(db)?.contains_key(&number))
}

fn damage(file: &StoredFile, reason: String) -> Fault {
    let source = DiskError::suspected(Suspect { place: file.place, is_corruption: true }, reason);
    Fault::Disk { action: "scrub", column: file.column, source }
}

/// Reads the rows with these keys. Breaks if it was interrupted.
fn read_rows(
    db: &DB,
    file: &StoredFile,
    keys: &KeyRanges,
    go_on: &mut dyn FnMut() -> bool,
) -> Result<ControlFlow<()>, Fault> {
    // RocksDB keeps the files of an open iterator.
    let _pinned = db.raw_iterator_cf(handle(db, file.column)?);
    let second = open_second_instance(db)?;
    device::evict(&file.path);

    let forward = Direction::Forward;
    for mut read in keys.iter().flat_map(|it| options::read_range(&it.start, &it.end, forward)) {
        read.fill_cache(false);
        read.set_readahead_size(256 << 10);
        #[expect(deprecated, reason = "a compaction also fails on a table's deleted ranges")]
        read.set_ignore_range_deletions(file.table.is_some());
        let mut flow = ControlFlow::Continue(());
        let pairs = second.raw_iterator_cf_opt(handle(&second, file.column)?, read);
        let walked = walk(pairs, forward, &mut |_, _| {
            flow = if go_on() { flow } else { ControlFlow::Break(()) };
            flow
        });

        if let Err(cause) = walked {
            let reason = format!("{}: {cause}", file.path.display());
            let fault = disk_fault("scrub", file.column, cause);
            return match fault.suspect().map(|suspect| suspect.place) {
                // The second instance may know a file that is newer than the iterator.
                Some(place) if is_replaced(db, place)? => Ok(ControlFlow::Break(())),
                Some(Place::AnyBlobFile | Place::AnyFile) => Err(damage(file, reason)),
                _ => Err(fault),
            };
        }
        if flow.is_break() {
            return Ok(flow);
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Opens the same directory for reading, with empty caches.
fn open_second_instance(db: &DB) -> Result<DB, Fault> {
    let failed = |cause| open_fault(db.path(), cause);

    db.disable_file_deletions().map_err(failed)?;
    let second = log_chain::open(|chain| {
        let (mut database, columns) = options::open(db.path(), MEMORY, chain)?;
        database.set_max_open_files(options::few_files());
        DB::open_cf_descriptors_read_only(&database, db.path(), columns, false)
    });
    db.enable_file_deletions().map_err(failed)?;
    second.map_err(failed)
}
