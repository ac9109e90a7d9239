//! Reads entries that are partly on disk and partly in the cache.
//!
//! One read returns consecutive entries that were in the log at the same time. The disk is read without a
//! lock; if the log is truncated or purged meanwhile, the read starts again. Any other hole is damage and
//! ends the node.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;
use store::engine::Direction;
use store::{Column, Damage, Engine, Fault};
use types::{FormatError, GroupId};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::fatal::{End, FatalSignal};
use crate::log::open::SharedLog;
use crate::log::{entry, keys};
use crate::raft_types::Entry;

/// Maximum number of attempts when the log is truncated or purged during a read.
const READ_TRIES: usize = 8;

impl SharedLog {
    /// Returns the log's entries from `start` up to `end`: as many as fit into `limit_bytes`, but at least
    /// one. Damage ends the node, and the next start repairs it.
    pub(crate) async fn read(
        &self,
        start: u64,
        end: u64,
        limit_bytes: usize,
        fatal: &FatalSignal,
    ) -> io::Result<Vec<Entry>> {
        for _ in 0..READ_TRIES {
            let (start, disk_end, newer, epoch) = {
                let cache = self.cache.lock();
                let start = start.max(cache.start_index());
                let end = end.min(cache.end_index());
                let first = cache.first_index();
                if start >= end {
                    return Ok(Vec::new());
                }
                if start >= first {
                    return Ok(cache.read(start, end, limit_bytes));
                }
                let newer =
                    if end > first { cache.read(first, end, limit_bytes) } else { Vec::new() };
                (start, end.min(first), newer, cache.epoch())
            };
            let (engine, group) = (self.engine.clone(), self.group);
            let older = run_blocking(engine.blocks(), move || {
                disk_entries(engine.as_ref(), group, start, disk_end, limit_bytes)
            });
            let mut entries = older.await?.map_err(|error| self.refuse(error, fatal))?;
            // After a truncation, the result could mix entries of two leaders; after a purge, the first
            // entries may be missing.
            let (truncated, purged) = {
                let cache = self.cache.lock();
                (cache.epoch() != epoch, cache.start_index() > start)
            };
            let follows = |(at, entry): (usize, &Entry)| entry.log_id.index == start + at as u64;
            let is_complete = !entries.is_empty() && entries.iter().enumerate().all(follows);
            if truncated || (purged && !is_complete) {
                continue;
            }
            if !is_complete {
                return Err(self.refuse(ReadError::Hole, fatal));
            }
            if start + entries.len() as u64 == disk_end {
                entries.extend(newer);
                let mut bytes = 0;
                let fits = entries.iter().take_while(|entry| {
                    bytes += entry::weight(entry);
                    bytes <= limit_bytes
                });
                let fits = fits.count().max(1);
                entries.truncate(fits);
            }
            return Ok(entries);
        }
        Err(io::Error::other("the log was purged or truncated during each of several reads"))
    }

    fn refuse(&self, error: ReadError, fatal: &FatalSignal) -> io::Error {
        if error.is_damage() {
            let found = format!("the log of group {}: {}", self.group, with_causes(&error));
            fatal.end(End::Damaged(Damage::Log, found));
        }
        io::Error::other(error)
    }
}

/// Why entries cannot be read from disk.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    /// An engine fault, which the engine wrapper has already reported to the node.
    #[error(transparent)]
    Engine(#[from] Fault),
    #[error("an entry cannot be decoded")]
    Entry(#[source] FormatError),
    #[error("a key is not that of an entry")]
    Key,
    #[error("entries between the purged and the last one are missing")]
    Hole,
}

impl ReadError {
    /// Whether the error is damage that is not reported elsewhere.
    fn is_damage(&self) -> bool {
        match self {
            ReadError::Engine(_) => false,
            ReadError::Entry(error) => !error.is_update(),
            ReadError::Key | ReadError::Hole => true,
        }
    }
}

/// Reads entries from `start` up to `end` from the engine: as many as fit into `limit_bytes`, but at least
/// one.
pub(super) fn disk_entries(
    engine: &dyn Engine,
    group: GroupId,
    start: u64,
    end: u64,
    limit_bytes: usize,
) -> Result<Vec<Entry>, ReadError> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut failed = None;
    let mut visit = |key: &[u8], value: &[u8]| {
        let decoded = match keys::index(key) {
            Some(index) => {
                entry::decode_entry(index, Bytes::copy_from_slice(value)).map_err(ReadError::Entry)
            }
            None => Err(ReadError::Key),
        };
        match decoded {
            Ok(entry) => {
                bytes += entry::weight(&entry);
                if bytes > limit_bytes && !entries.is_empty() {
                    return ControlFlow::Break(());
                }
                entries.push(entry);
                if bytes < limit_bytes { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            }
            Err(error) => {
                failed = Some(error);
                ControlFlow::Break(())
            }
        }
    };
    let (from, to) = (keys::entry(group, start), keys::entry(group, end));
    engine.scan(Column::Log, &from, &to, Direction::Forward, &mut visit)?;
    match failed {
        Some(error) => Err(error),
        None => Ok(entries),
    }
}

#[cfg(test)]
mod tests;
