//! Reads the files of an open database past all caches.
//!
//! RocksDB's C interface cannot verify a file or bypass the block cache. So a second instance reads a linked copy of
//! the database. Opening it also verifies the manifest and the write-ahead log.

use std::path::Path;

use rocksdb::DB;

use super::links::link_for_reading;
use super::{END, Memory, disk_error, disk_fault, handle, open_fault, options, walk};
use crate::engine::{Column, Direction, DiskError, Visit};
use crate::fault::Fault;

const MEMORY: Memory = Memory { block_cache: 4 << 20, write_buffer: 4 << 20 };

pub(super) fn scan_files(
    db: &DB,
    column: Column,
    from: &[u8],
    visit: &mut Visit<'_>,
) -> Result<(), Fault> {
    let copy = db.path().with_extension("scrub");
    let failed = |cause| disk_fault("scrub", column, cause);
    db.disable_file_deletions().map_err(failed)?;
    let linked = link_for_reading(db.path(), &copy);
    db.enable_file_deletions().map_err(failed)?;
    let scanned = linked.and_then(|()| match scan(&copy, column, from, true, visit) {
        // Some file systems have no direct I/O.
        Err(fault) if fault.damage().is_none() => scan(&copy, column, from, false, visit),
        scanned => scanned,
    });
    // If this fails, the next scrub removes the copy.
    let _ = std::fs::remove_dir_all(&copy);
    scanned
}

fn scan(
    copy: &Path,
    column: Column,
    from: &[u8],
    is_direct: bool,
    visit: &mut Visit<'_>,
) -> Result<(), Fault> {
    let db = options::open(copy, MEMORY).and_then(|(mut database, columns)| {
        database.set_max_open_files(options::few_files());
        database.set_use_direct_reads(is_direct);
        DB::open_cf_descriptors_read_only(&database, copy, columns, false)
    });
    let db = db.map_err(|cause| open_fault(copy, cause))?;
    let Some(mut read) = options::read_range(from, &END, Direction::Forward) else { return Ok(()) };
    read.fill_cache(false);
    read.set_readahead_size(256 << 10);
    #[expect(
        deprecated,
        reason = "a scan skips deleted ranges, but a compaction fails on their damage"
    )]
    read.set_ignore_range_deletions(true);
    walk(db.raw_iterator_cf_opt(handle(&db, column)?, read), Direction::Forward, visit).map_err(
        |cause| {
            // The message names the original file, because the copy is about to go.
            let text = cause.as_ref().replace(".scrub/", "/");
            let source = if disk_error(cause).is_damage() {
                DiskError::damage(text)
            } else {
                DiskError::new(text)
            };
            Fault::Disk { action: "scrub", column, source }
        },
    )
}
