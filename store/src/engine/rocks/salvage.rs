//! Salvages log and votes from a database whose state is damaged.
//!
//! Only the columns `Log` and `Meta` are opened, which needs no file of `State`, and copied into a new
//! database. The checksum of every block is verified, so the copy is exact or fails.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use rocksdb::DB;

use super::{Database, Memory, RocksEngine, disk_fault, open_fault, options};
use crate::engine::{Batch, Column, Direction, Durability, Engine, EngineView};
use crate::fault::Fault;

/// Size at which a batch of copied values is written.
const BATCH_BYTES: usize = 4 << 20;
/// Above every key of `Log` and `Meta`.
const END: [u8; 16] = [0xff; 16];

impl RocksEngine {
    /// The names of the files that currently hold a column, as the engine's errors spell them. They show
    /// which column a damaged file belongs to.
    pub fn files(&self, column: Column) -> Result<Vec<String>, Fault> {
        let files = self.db.live_files().map_err(|cause| disk_fault("list", column, cause))?;
        let own = files.into_iter().filter(|file| file.column_family_name == column.name());
        Ok(own.map(|file| file.name).collect())
    }

    /// Opens only log and votes, the node's promises to its peers, for reading. Fails if they are damaged
    /// themselves.
    pub fn open_log_only(directory: &Path, memory: Memory) -> Result<Self, Fault> {
        let db = options::open(directory, memory).and_then(|(mut database, columns)| {
            database.create_if_missing(false);
            let kept = columns.into_iter().filter(|column| column.name() != Column::State.name());
            DB::open_cf_descriptors_read_only(&database, directory, kept, false)
        });
        let db = db.map_err(|cause| open_fault(directory, cause))?;
        Ok(RocksEngine { db: Arc::new(Database { db, _lock: None }) })
    }

    /// Copies log and votes of the database in `from` into a new database in `to`, which has no state, and
    /// makes the copy durable.
    pub fn salvage(from: &Path, to: &Path, memory: Memory) -> Result<(), Fault> {
        let old = RocksEngine::open_log_only(from, memory)?;
        let new = RocksEngine::open(to, memory)?;
        for column in [Column::Log, Column::Meta] {
            copy(&old, &new, column)?;
            new.flush(column)?;
        }
        new.sync()
    }
}

fn copy(from: &RocksEngine, to: &RocksEngine, column: Column) -> Result<(), Fault> {
    let (mut batch, mut bytes, mut written) = (Batch::new(), 0, Ok(()));
    from.scan(column, &[], &END, Direction::Forward, &mut |key, value| {
        batch.put(column, key, value);
        bytes += value.len();
        if bytes >= BATCH_BYTES {
            written = to.write(std::mem::take(&mut batch), Durability::Buffered);
            bytes = 0;
        }
        if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    written?;
    to.write(batch, Durability::Buffered)
}
