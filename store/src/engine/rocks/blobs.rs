//! Blob files: they keep the bodies of records out of the state's compactions.
//!
//! A flush writes large values to a blob file, and the tables only point to them. A replaced value stays there as
//! garbage, until [`super::collector`] frees it.

use std::collections::BTreeSet;
use std::fs;

use rocksdb::{DB, properties};

use super::{blob_file, disk_fault, handle};
use crate::engine::Column;
use crate::fault::Fault;

/// The files of the state.
#[derive(Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) table_bytes: u64,
    pub(super) blob_files: u64,
    pub(super) blob_bytes: u64,
    /// A replaced value counts only once a compaction has merged its two versions.
    pub(super) garbage_bytes: u64,
}

impl Usage {
    pub(super) fn of(db: &DB) -> Result<Self, Fault> {
        let state = handle(db, Column::State)?;
        let read = |name: &str| match db.property_int_value_cf(state, name) {
            Ok(value) => Ok(value.unwrap_or(0)),
            Err(cause) => Err(disk_fault("measure", Column::State, cause)),
        };
        Ok(Usage {
            table_bytes: read(properties::LIVE_SST_FILES_SIZE.as_str())?,
            blob_files: read("rocksdb.num-blob-files")?,
            blob_bytes: read("rocksdb.live-blob-file-size")?,
            garbage_bytes: read("rocksdb.live-blob-file-garbage-size")?,
        })
    }

    pub(super) fn live_blob_bytes(&self) -> u64 {
        self.blob_bytes.saturating_sub(self.garbage_bytes)
    }

    /// The live values to which so many bytes of tables point, on average.
    pub(super) fn share_of(&self, table_bytes: u64) -> u64 {
        let share = table_bytes as f64 / self.table_bytes.max(1) as f64;
        (self.live_blob_bytes() as f64 * share.min(1.0)) as u64
    }
}

/// Number and size of each blob file in use, the oldest first. RocksDB's C interface lists them only in this text. The
/// directory also has files that wait for their deletion.
pub(super) fn files(db: &DB) -> Result<Vec<(u64, u64)>, Fault> {
    let text = db.property_value_cf(handle(db, Column::State)?, properties::SSTABLES);
    let text = text.map_err(|cause| disk_fault("list", Column::State, cause))?.unwrap_or_default();
    let describe = |line: &str| {
        let field =
            |name: &str| line.split(' ').skip_while(|word| *word != name).nth(1)?.parse().ok();
        field("blob_file_number:").zip(field("total_blob_bytes:"))
    };
    Ok(text.lines().filter_map(describe).collect())
}

/// Deletes the blob files that are not in use. RocksDB keeps those without a footer for ever, and a kill or a full disk
/// leaves such files. Call it before [`enable`], while no new file is being written.
pub(super) fn delete_unused(db: &DB) -> Result<(), Fault> {
    let in_use = files(db)?.into_iter().map(|(number, _)| blob_file::path(db.path(), number));
    let in_use = BTreeSet::from_iter(in_use);
    // The list comes from a text, whose form another version of RocksDB may change.
    if (in_use.len() as u64) < Usage::of(db)?.blob_files {
        return Ok(());
    }
    for path in fs::read_dir(db.path()).into_iter().flatten().flatten().map(|file| file.path()) {
        if path.extension().is_some_and(|end| end == "blob") && !in_use.contains(&path) {
            // The next start tries again.
            let _ = fs::remove_file(path);
        }
    }
    Ok(())
}

/// Lets flushes and compactions write blob files, until the database closes. Compactions also copy the live values out
/// of so many of the oldest files.
pub(super) fn enable(db: &DB, oldest_files: usize) -> Result<(), Fault> {
    let share = match oldest_files {
        0 => 0.0,
        // RocksDB rounds the number of files down.
        files => ((files as f64 + 0.5) / Usage::of(db)?.blob_files as f64).min(1.0),
    };
    let options = [
        ("enable_blob_files", "true"),
        ("enable_blob_garbage_collection", "true"),
        ("blob_garbage_collection_age_cutoff", &share.to_string()),
    ];
    db.set_options_cf(handle(db, Column::State)?, &options)
        .map_err(|cause| disk_fault("configure", Column::State, cause))
}
