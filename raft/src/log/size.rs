//! The size of one group's log, and where to cut it.
//!
//! Sizes are counted in memory, for runs of entries. The entries that were in the log at the last start count with
//! the mean size of those appended since.

use std::collections::VecDeque;

/// A run ends when it has this many bytes.
const RUN_BYTES: u64 = 16 << 10;

pub(crate) struct LogSize {
    /// Index of the first entry.
    start: u64,
    /// Index after the last entry that was in the log at the last start.
    counted_from: u64,
    runs: VecDeque<Run>,
    /// Bytes of all runs.
    bytes: u64,
    /// Entries appended since the last start, and their bytes.
    appended: (u64, u64),
}

struct Run {
    /// Index after its last entry.
    end: u64,
    bytes: u64,
}

impl LogSize {
    /// The size of a log with entries from `start` up to `end`.
    pub(crate) fn new(start: u64, end: u64) -> Self {
        let runs = VecDeque::new();
        LogSize { start, counted_from: end, runs, bytes: 0, appended: (0, 0) }
    }

    /// Counts an appended entry.
    pub(crate) fn push(&mut self, index: u64, bytes: u64) {
        match self.runs.back_mut().filter(|run| run.bytes < RUN_BYTES) {
            Some(run) => *run = Run { end: index + 1, bytes: run.bytes + bytes },
            None => self.runs.push_back(Run { end: index + 1, bytes }),
        }
        self.bytes += bytes;
        self.appended = (self.appended.0 + 1, self.appended.1 + bytes);
    }

    /// Forgets the entries from `end` on. A run that is cut keeps its size.
    pub(crate) fn truncate(&mut self, end: u64) {
        (self.start, self.counted_from) = (self.start.min(end), self.counted_from.min(end));
        while let Some(run) = self.runs.pop_back() {
            let start = self.runs.back().map_or(self.counted_from, |before| before.end);
            if start < end {
                self.runs.push_back(Run { end: run.end.min(end), ..run });
                return;
            }
            self.bytes -= run.bytes;
        }
    }

    /// Forgets the entries below `start`. A run counts until its last entry is purged.
    pub(crate) fn purge(&mut self, start: u64) {
        self.start = self.start.max(start);
        self.counted_from = self.counted_from.max(start);
        while self.runs.front().is_some_and(|run| run.end <= start) {
            self.bytes -= self.runs.pop_front().map_or(0, |run| run.bytes);
        }
    }

    /// Estimated bytes of all entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes + (self.counted_from - self.start) * self.mean()
    }

    /// Estimated bytes of the entries below `end`.
    pub(crate) fn bytes_below(&self, end: u64) -> u64 {
        let runs = self.runs.iter().take_while(|run| run.end <= end);
        let older = end.min(self.counted_from).saturating_sub(self.start);
        older * self.mean() + runs.map(|run| run.bytes).sum::<u64>()
    }

    /// Bytes of the entries appended since the last start.
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.bytes
    }

    /// Index of the first entry to keep, so that about `bytes` remain.
    pub(crate) fn first_to_keep(&self, bytes: u64) -> u64 {
        let mut left = bytes;
        for run in self.runs.iter().rev() {
            if run.bytes > left {
                return run.end;
            }
            left -= run.bytes;
        }
        let older = left.checked_div(self.mean()).unwrap_or(u64::MAX);
        self.counted_from.saturating_sub(older).max(self.start)
    }

    fn mean(&self) -> u64 {
        let (entries, bytes) = self.appended;
        bytes.checked_div(entries).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_newest_entries_are_kept() {
        let mut size = LogSize::new(5, 5);
        (5..15).for_each(|index| size.push(index, MIB));
        assert_eq!((size.bytes(), size.first_to_keep(3 * MIB)), (10 * MIB, 12));
        assert_eq!(size.first_to_keep(MIB - 1), 15, "nothing fits");
        size.purge(12);
        assert_eq!((size.bytes(), size.first_to_keep(9 * MIB)), (3 * MIB, 12), "all fit");
        size.truncate(13);
        assert_eq!(size.bytes(), MIB);
        size.truncate(12);
        size.push(12, 7);
        assert_eq!(size.bytes(), 7);
    }

    #[test]
    fn small_entries_share_a_run() {
        let mut size = LogSize::new(0, 0);
        (0..1000).for_each(|index| size.push(index, 1 << 10));
        assert_eq!((size.runs.len(), size.bytes()), (63, 1000 << 10));
        let kept = 1000 - size.first_to_keep(512 << 10);
        assert!((496..=512).contains(&kept), "{kept}");
        size.truncate(10);
        assert_eq!(size.runs.len(), 1);
        size.purge(10);
        assert_eq!(size.bytes(), 0);
    }

    /// A node does not read its whole log at a start.
    #[test]
    fn entries_from_before_the_start_are_estimated() {
        let mut size = LogSize::new(100, 200);
        assert_eq!((size.bytes(), size.first_to_keep(0)), (0, 100), "nothing is known yet");
        size.push(200, 2 * MIB);
        assert_eq!(size.bytes(), 202 * MIB);
        assert_eq!([50, 110, 200, 300].map(|end| size.bytes_below(end) / MIB), [0, 20, 200, 202]);
        assert_eq!(size.first_to_keep(12 * MIB), 195);
        size.purge(195);
        assert_eq!(size.bytes(), 12 * MIB);
        size.truncate(198);
        assert_eq!(size.bytes(), 6 * MIB);
    }
}
