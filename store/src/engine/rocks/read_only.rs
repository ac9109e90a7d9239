//! Opens the database of a stopped node without changing a file.

use std::path::Path;

use rocksdb::{DB, DBRecoveryMode};
use tempfile::TempDir;

use super::lock::DirectoryLock;
use super::{Database, Memory, RocksEngine, links, log_chain, open_fault, options, spares};
use crate::engine::Column;
use crate::fault::{Fault, Place};

fn has_damaged_log(directory: &Path) -> bool {
    let opened = RocksEngine::open_log_only(directory, Memory::default());
    let suspect = opened.err().and_then(|fault| fault.suspect());
    suspect.is_some_and(|suspect| suspect.place == Place::AnyFile)
}

fn open_damaged(directory: &Path, memory: Memory) -> Result<DB, rocksdb::Error> {
    log_chain::open(|chain| {
        let (database, columns) = options::open_damaged(directory, memory, chain)?;
        DB::open_cf_descriptors_read_only(&database, directory, columns, false)
    })
}

impl RocksEngine {
    /// Opens only log and votes, the node's promises to its peers, for reading. Fails if they are damaged
    /// themselves.
    pub fn open_log_only(directory: &Path, memory: Memory) -> Result<Self, Fault> {
        let db = log_chain::open(|chain| {
            let (mut database, columns) = options::open(directory, memory, chain)?;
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
        let db = open_damaged(directory, memory).map_err(|cause| open_fault(directory, cause))?;
        Ok(RocksEngine::new(db, lock))
    }

    /// Opens an existing database for reading, and keeps nodes from starting on it. Fails while a node uses it.
    /// Reads intact spares instead of their damaged tables.
    ///
    /// With `skips_damage`, a damaged write-ahead log loses entries, and a lost table fails only the reads that need it.
    pub fn open_read_only(directory: &Path, skips_damage: bool) -> Result<Self, Fault> {
        let lock = DirectoryLock::take(directory)?;
        // If the tables cannot be listed, the next step reports why.
        let tables = open_damaged(directory, Memory::default()).and_then(|db| db.live_files());
        let linked = spares::replace_in_links(directory, &tables.unwrap_or_default())
            .map_err(|cause| links::fault(directory, cause))?;
        let directory = linked.as_ref().map_or(directory, TempDir::path);
        let db = log_chain::open(|chain| {
            let (mut database, columns) = options::open(directory, Memory::default(), chain)?;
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
