//! Opens the database of a stopped node without changing a file.

use std::path::Path;

use rocksdb::{DB, DBRecoveryMode};

use super::lock::DirectoryLock;
use super::message::Message;
use super::{Memory, RocksEngine, open_fault, options};
use crate::fault::Fault;

fn has_damaged_log(directory: &Path) -> bool {
    let opened = RocksEngine::open_log_only(directory, Memory::default());
    matches!(opened, Err(Fault::Open { source, .. }) if Message::parse(&source.to_string()).tables.is_empty())
}

impl RocksEngine {
    /// Opens an existing database for reading, and keeps nodes from starting on it. Fails while a node uses it.
    ///
    /// With `skips_damage`, a damaged write-ahead log loses entries, and a lost table fails only the reads that need it.
    pub fn open_read_only(directory: &Path, skips_damage: bool) -> Result<Self, Fault> {
        let lock = DirectoryLock::take(directory)?;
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
        let engine = RocksEngine::new(db, lock);
        engine.gaps.load(&engine)?;
        Ok(engine)
    }
}
