//! Opens the database of a stopped node without changing a file.

use std::path::Path;

use rocksdb::{DB, DBRecoveryMode, LiveFile};
use tempfile::TempDir;

use super::lock::DirectoryLock;
use super::{Database, Memory, RocksEngine, links, open_fault, options, spares};
use crate::fault::{Fault, Place};

fn has_damaged_log(directory: &Path) -> bool {
    let opened = RocksEngine::open_log_only(directory, Memory::default());
    let suspect = opened.err().and_then(|fault| fault.suspect());
    suspect.is_some_and(|suspect| suspect.place == Place::AnyFile)
}

fn list_tables(directory: &Path) -> Result<Vec<LiveFile>, rocksdb::Error> {
    let (database, columns) = options::open_damaged(directory, Memory::default())?;
    DB::open_cf_descriptors_read_only(&database, directory, columns, false)?.live_files()
}

impl RocksEngine {
    /// Opens an existing database for reading, and keeps nodes from starting on it. Fails while a node uses it.
    /// Reads intact spares instead of their damaged tables.
    ///
    /// With `skips_damage`, a damaged write-ahead log loses entries, and a lost table fails only the reads that need it.
    pub fn open_read_only(directory: &Path, skips_damage: bool) -> Result<Self, Fault> {
        let lock = DirectoryLock::take(directory)?;
        // If the tables cannot be listed, the next step reports why.
        let linked =
            spares::replace_in_links(directory, &list_tables(directory).unwrap_or_default())
                .map_err(|cause| links::fault(directory, cause))?;
        let directory = linked.as_ref().map_or(directory, TempDir::path);
        let db = options::open(directory, Memory::default()).and_then(|(mut database, columns)| {
            database.create_if_missing(false);
            database.set_max_open_files(options::few_files());
            if skips_damage {
                // Without these checks, RocksDB would continue after a hole in its write-ahead log.
                database.set_paranoid_checks(has_damaged_log(directory));
                database.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
            }
            DB::open_cf_descriptors_read_only(&database, directory, columns, false)
        });
        let db = db.map_err(|cause| open_fault(directory, cause))?;
        let engine = RocksEngine::of(Database {
            db,
            spares: Default::default(),
            _lock: lock,
            _links: linked,
        });
        engine.gaps.load(&engine)?;
        Ok(engine)
    }
}
