//! Storage engine: three ordered columns, atomic batches, and a choice of durability for each batch.
//!
//! Two engines implement this contract and are tested against each other: [`rocks::RocksEngine`] for nodes,
//! and [`memory::MemoryEngine`] for models and simulation, which also simulates crashes.
//!
//! | column | write-ahead log | survives a process crash | survives a power loss |
//! |---|---|---|---|
//! | `Log`, `Meta` | yes | all writes | writes up to the last sync, and a prefix of the later ones |
//! | `State` | no | writes up to the last flush, and a prefix of the later ones | the same |
//!
//! Batches are atomic. The prefix follows the order of writing within `State`, and within `Log` and `Meta`
//! together; there is no order between the two. That is enough, because Raft keeps every entry in the log
//! until the state that it produced is flushed.
//!
//! All functions fail with [`Fault::Disk`]. After a failed write, sync or flush it is unknown what is written
//! or durable: the node must stop.
//!
//! A *gap* is a key range of `State` whose rows were lost to damage. Reads and writes there fail with [`Fault::Gap`]
//! and change nothing. A batch closes a gap by deleting its range, and may then write the right rows.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::fault::Fault;

mod batch;
pub(crate) mod column;
pub mod memory;
mod ranges;
pub mod rocks;

pub use crate::fault::DiskError;
pub use batch::{Batch, Change};
pub use column::Column;
pub use ranges::{KeyRange, KeyRanges, successor};

/// When a batch becomes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Written to the write-ahead log; durable after the next [`Engine::sync`]. For `Log` and `Meta`.
    Buffered,
    /// Written to the write-ahead log; durable on return, with all buffered writes before it. For `Log` and
    /// `Meta`.
    Synced,
    /// Not written to the write-ahead log; durable after the next [`Engine::flush`]. For `State`.
    Unlogged,
}

impl Durability {
    /// The way to write a column without waiting for the disk.
    pub(crate) fn unsynced(column: Column) -> Self {
        if column.is_logged() { Durability::Buffered } else { Durability::Unlogged }
    }
}

/// The direction of a scan: forward begins with the lowest key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Reverse,
}

/// Callback that a scan calls for each pair; [`ControlFlow::Break`] ends the scan.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// The inputs of one step of the garbage collection.
#[derive(Clone, Copy)]
pub struct Collection<'a> {
    /// Whether the cluster's format allows blob files.
    pub uses_blob_files: bool,
    pub free_bytes: u64,
    /// The free bytes at which pushes stop.
    pub reserve_bytes: u64,
    /// During a pause, a pass runs only if the disk is short of room.
    pub is_paused: bool,
    /// From 0 to 2. Replicas with a higher number begin their passes earlier.
    pub stagger: u64,
    /// Called before the step, and at the end of a pass.
    pub report: &'a dyn Fn(Garbage),
}

/// The replaced and deleted values in blob files.
#[derive(Clone, Copy, Debug)]
pub struct Garbage {
    /// Found by compactions.
    pub known_bytes: u64,
    /// The garbage if each value since the last pass has replaced another.
    pub possible_bytes: u64,
    pub is_pass_running: bool,
}

/// Read access to an engine's current data, or to a snapshot of it. Every block read has its checksum verified.
pub trait EngineView: Send + Sync {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault>;

    /// Calls `visit` for every pair with `from <= key < to`, as of one moment. Before an error, `visit` may
    /// have been called for some pairs.
    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault>;

    /// An estimate of the bytes that the pairs with `from <= key < to` take outside blob files. It may lack the latest
    /// writes.
    fn size(&self, column: Column, from: &[u8], to: &[u8]) -> Result<u64, Fault> {
        let mut bytes = 0;
        self.scan(column, from, to, Direction::Forward, &mut |key, value| {
            bytes += (key.len() + value.len()) as u64;
            ControlFlow::Continue(())
        })?;
        Ok(bytes)
    }

    /// The share of the state's blob files that corresponds to [`EngineView::size`].
    fn blob_size(&self, _from: &[u8], _to: &[u8]) -> Result<u64, Fault> {
        Ok(0)
    }

    /// The gaps of the state.
    fn gaps(&self) -> KeyRanges {
        KeyRanges::default()
    }

    /// Whether calls may block on a device and therefore belong on threads that may block.
    fn blocks(&self) -> bool {
        true
    }
}

/// Read and write access to the three columns.
pub trait Engine: EngineView {
    /// Writes a batch atomically.
    ///
    /// # Panics
    /// If `durability` does not fit a column of the batch: [`Durability::Unlogged`] is for `State`, the other
    /// two are for `Log` and `Meta`.
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault>;

    /// Makes all previous writes to `Log` and `Meta` durable.
    fn sync(&self) -> Result<(), Fault>;

    /// Writes the column to files, so that all previous writes to it are durable, and waits for it.
    fn flush(&self, column: Column) -> Result<(), Fault>;

    /// Frees the disk space of deleted keys with `from <= key < to` now, and waits for it.
    fn compact(&self, _column: Column, _from: &[u8], _to: &[u8]) -> Result<(), Fault> {
        Ok(())
    }

    /// Estimates the free space that [`Engine::compact`] needs for a range whose keys are all deleted. The
    /// whole column has at most `kept_bytes` that are not deleted.
    fn compaction_bytes(
        &self,
        _column: Column,
        _deleted: &KeyRange,
        _kept_bytes: u64,
    ) -> Result<u64, Fault> {
        Ok(0)
    }

    /// The bytes of `State` that are only in memory. Its next flush needs them on the disk.
    fn buffered_bytes(&self) -> u64 {
        0
    }

    /// Takes a step of the garbage collection, which can last seconds. Call it at least once a second. It also turns
    /// blob files on, and decides whether the disk has space for spare tables and for compactions of `State`.
    fn collect_garbage(&self, _collection: Collection<'_>) -> Result<(), Fault> {
        Ok(())
    }

    /// Verifies some of the files with numbers below this one, past all caches. A scrub begins at `u64::MAX`, continues
    /// at the returned number, and ends at 0. `go_on` is called often, and may pause, or end the call early.
    fn scrub(&self, _below: u64, _go_on: &mut dyn FnMut() -> bool) -> Result<u64, Fault> {
        Ok(0)
    }

    /// Takes a snapshot, which async tasks may read too. Its space cannot be reclaimed until it is dropped.
    fn snapshot(&self) -> Arc<dyn EngineView>;
}
