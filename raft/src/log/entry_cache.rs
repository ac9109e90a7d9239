//! In-memory cache of the newest entries of one group's log.
//!
//! Entries must be readable as soon as they are appended, before they are on disk. Replication and apply also
//! read from this cache, so in normal operation they do not read the disk. The cache has a limit in bytes,
//! but evicts only entries that the engine already has.

use std::collections::VecDeque;

use crate::log::entry::weight;
use crate::log::size::LogSize;
use crate::raft_types::{Entry, LogId};

/// The cached entries and the bounds of the log.
pub(crate) struct EntryCache {
    entries: VecDeque<Entry>,
    bytes: usize,
    pub(super) limit_bytes: usize,
    last: Option<LogId>,
    purged: Option<LogId>,
    /// Index of the log's first entry, in the cache or on disk.
    start: u64,
    /// Entries below this index can be read from the engine.
    written: u64,
    /// Number of truncations. A batch queued before a truncation must not mark later entries as written.
    epoch: u64,
    /// Of all entries, also those that are not cached.
    size: LogSize,
}

impl EntryCache {
    /// Creates an empty cache for a log on disk that ends at `last`.
    pub(crate) fn new(last: Option<LogId>, purged: Option<LogId>, limit_bytes: usize) -> Self {
        let (written, start) = (next_index(last), next_index(purged));
        let (entries, size) = (VecDeque::new(), LogSize::new(start, written.max(start)));
        EntryCache { entries, bytes: 0, limit_bytes, last, purged, start, written, epoch: 0, size }
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        self.last
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    pub(crate) fn size(&self) -> &LogSize {
        &self.size
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Index of the first cached entry, or the next index if the cache is empty.
    pub(crate) fn first_index(&self) -> u64 {
        self.entries.front().map_or(next_index(self.last), |entry| entry.log_id.index)
    }

    /// Index of the first entry that has not been purged.
    pub(crate) fn start_index(&self) -> u64 {
        self.start
    }

    /// Index after the last entry.
    pub(crate) fn end_index(&self) -> u64 {
        next_index(self.last)
    }

    /// Appends an entry. An empty log may start at any index.
    pub(crate) fn push(&mut self, entry: Entry) {
        if self.start == self.end_index() {
            self.start = entry.log_id.index;
        }
        self.last = Some(entry.log_id);
        self.size.push(entry.log_id.index, weight(&entry) as u64);
        self.bytes += weight(&entry);
        self.entries.push_back(entry);
    }

    /// Returns entries from `start` up to `end`: as many as fit into `limit_bytes`, but at least one. `start`
    /// must not be below [`EntryCache::first_index`].
    pub(crate) fn read(&self, start: u64, end: u64, limit_bytes: usize) -> Vec<Entry> {
        let skip = start.saturating_sub(self.first_index()) as usize;
        let count = end.saturating_sub(start) as usize;
        let mut bytes = 0;
        let mut entries = Vec::new();
        for entry in self.entries.iter().skip(skip).take(count) {
            bytes += weight(entry);
            if bytes > limit_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    /// Marks entries below `index` as readable from the engine, unless the log was truncated since `epoch`.
    pub(crate) fn written(&mut self, epoch: u64, index: u64) {
        if epoch == self.epoch {
            self.written = self.written.max(index);
            self.evict();
        }
    }

    /// Removes the entries after `after`.
    pub(crate) fn truncate_after(&mut self, after: Option<LogId>) {
        let keep = next_index(after);
        while self.entries.back().is_some_and(|entry| entry.log_id.index >= keep) {
            if let Some(entry) = self.entries.pop_back() {
                self.bytes -= weight(&entry);
            }
        }
        self.last = after.max(self.purged);
        self.start = self.start.min(self.end_index());
        self.written = self.written.min(keep);
        self.size.truncate(keep);
        self.epoch += 1;
    }

    /// Drops the entries up to `upto`. A log that ended earlier ends there from now on: a snapshot has replaced the
    /// missing entries.
    pub(crate) fn purge(&mut self, upto: LogId) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index <= upto.index) {
            if let Some(entry) = self.entries.pop_front() {
                self.bytes -= weight(&entry);
            }
        }
        self.purged = self.purged.max(Some(upto));
        self.start = self.start.max(upto.index + 1);
        self.size.purge(upto.index + 1);
        if self.last < Some(upto) {
            self.last = Some(upto);
            self.written = self.written.max(upto.index + 1);
        }
    }

    fn evict(&mut self) {
        while self.bytes > self.limit_bytes
            && self.entries.front().is_some_and(|entry| entry.log_id.index < self.written)
        {
            if let Some(entry) = self.entries.pop_front() {
                self.bytes -= weight(&entry);
            }
        }
    }
}

fn next_index(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

#[cfg(test)]
mod tests;
