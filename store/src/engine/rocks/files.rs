//! Lists the tables and blob files of a database, and verifies them on the device. The scrub and the repair both ask
//! here whether a file is damaged.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{DB, LiveFile};

use super::direct_file::DirectFile;
use super::message::table_number;
use super::table_file::{self, TableError};
use super::{blob_file, blobs, path_of, range_of, tables};
use crate::device;
use crate::engine::{Column, KeyRanges};
use crate::fault::{DiskError, Fault, Place};

pub(super) struct StoredFile {
    pub(super) path: PathBuf,
    pub(super) column: Column,
    pub(super) place: Place,
    /// The size of a table, or of the records in a blob file.
    pub(super) bytes: u64,
    /// `None` for a blob file.
    pub(super) table: Option<LiveFile>,
}

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) enum Verdict {
    Intact,
    /// Only RocksDB can tell whether the rows with these keys are readable.
    Doubtful(KeyRanges),
    /// The file is missing, truncated or unreadable, or it is a table with a wrong checksum. The text says which.
    Damaged(String),
}

/// The files by their numbers.
pub(super) fn list(db: &DB) -> Result<BTreeMap<u64, StoredFile>, Fault> {
    let mut files = BTreeMap::new();
    for (number, bytes) in blobs::files(db)? {
        let path = blob_file::path(db.path(), number);
        let place = Place::BlobFile(number);
        files.insert(number, StoredFile { path, column: Column::State, place, bytes, table: None });
    }
    for column in Column::ALL {
        for table in tables(db, column)? {
            let number = table_number(&table.name);
            let path = path_of(db.path(), &table);
            let place = Place::Table(number);
            let bytes = table.size as u64;
            files.insert(number, StoredFile { path, column, place, bytes, table: Some(table) });
        }
    }
    Ok(files)
}

impl StoredFile {
    /// Whether the file is there, and has its length.
    pub(super) fn is_complete(&self) -> bool {
        let length = if self.table.is_some() { self.bytes } else { blob_file::length(self.bytes) };
        self.path.metadata().is_ok_and(|on_disk| on_disk.len() == length)
    }

    /// Fails only if the whole disk does.
    pub(super) fn verify(&self, db: &DB, pause: &mut dyn FnMut()) -> Result<Verdict, Fault> {
        let verdict = match &self.table {
            Some(table) => verify_table(&self.path, table, pause),
            None => self.verify_blob_file(blob_file::column_id(db)?, pause),
        };
        verdict.map_err(|cause| {
            let source = DiskError::new(format!("{}: {cause}", self.path.display()));
            Fault::Disk { action: "verify", column: self.column, source }
        })
    }

    fn verify_blob_file(&self, column_id: u64, pause: &mut dyn FnMut()) -> io::Result<Verdict> {
        let mut doubtful = None;
        let verdict = judge(&self.path, || {
            doubtful = None;
            let mut file = DirectFile::open(&self.path, pause)?;
            let keys = blob_file::suspect_keys(&mut file, self.bytes, column_id)?;
            if keys.is_empty() {
                return Ok(Verdict::Intact);
            }
            doubtful = Some(keys);
            Err(io::ErrorKind::InvalidData.into())
        })?;
        Ok(doubtful.map_or(verdict, Verdict::Doubtful))
    }
}

/// Verifies the file of a table, or its spare.
pub(super) fn verify_table(
    path: &Path,
    table: &LiveFile,
    pause: &mut dyn FnMut(),
) -> io::Result<Verdict> {
    judge(path, || {
        let mut file = DirectFile::open(path, pause)?;
        match table_file::verify(&mut file, table.size as u64) {
            Ok(()) => Ok(Verdict::Intact),
            Err(TableError::Io(error)) => Err(error),
            Err(TableError::UnknownFormat) => {
                file.read_all()?;
                Ok(Verdict::Doubtful([range_of(table)].into_iter().collect()))
            }
            Err(damage) => Err(io::Error::new(io::ErrorKind::InvalidData, damage)),
        }
    })
}

fn judge(path: &Path, read: impl FnMut() -> io::Result<Verdict>) -> io::Result<Verdict> {
    match device::confirm(path, read) {
        Err(error) if device::is_damage(&error) => {
            Ok(Verdict::Damaged(format!("{}: {error}", path.display())))
        }
        verdict => verdict,
    }
}
