//! How long a node's own syncs take.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Older syncs say nothing about the disk's present speed, and are dropped.
const WINDOW: Duration = Duration::from_secs(10);
/// The most syncs that are kept.
const KEPT: usize = 256;

/// A sync in progress for longer than this counts before it ends.
const STUCK: Duration = Duration::from_secs(1);

/// The last syncs of the log. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct SyncTimes(Arc<Mutex<Times>>);

#[derive(Default)]
struct Times {
    done: VecDeque<(Instant, Duration)>,
    /// Start of the sync in progress.
    under_way: Option<Instant>,
}

impl Times {
    fn keep(&mut self, took: Duration) {
        if self.done.len() == KEPT {
            self.done.pop_front();
        }
        self.done.push_back((Instant::now(), took));
    }
}

impl SyncTimes {
    pub(crate) fn begin(&self) {
        self.0.lock().under_way = Some(Instant::now());
    }

    /// Ends the sync in progress, and returns how long it took.
    pub(crate) fn end(&self) -> Duration {
        let mut times = self.0.lock();
        let took = times.under_way.take().map(|since| since.elapsed()).unwrap_or_default();
        times.keep(took);
        took
    }

    /// The duration of the last sync, or of the one in progress if that is longer. The median follows only after seconds.
    pub(crate) fn latest(&self) -> Option<Duration> {
        let times = self.0.lock();
        let last = times.done.back().filter(|(at, _)| at.elapsed() <= WINDOW);
        last.map(|(_, took)| *took).max(times.under_way.map(|since| since.elapsed()))
    }

    /// The median of the last ten seconds, or the duration of a sync in progress that exceeds it and
    /// [`STUCK`]; `None` if there was no sync.
    pub(crate) fn median(&self) -> Option<Duration> {
        let mut times = self.0.lock();
        while times.done.front().is_some_and(|(at, _)| at.elapsed() > WINDOW) {
            times.done.pop_front();
        }
        let mut took: Vec<Duration> = times.done.iter().map(|(_, took)| *took).collect();
        took.sort_unstable();
        let median = took.get(took.len() / 2).copied();
        median.max(times.under_way.map(|since| since.elapsed()).filter(|long| *long > STUCK))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_sync_is_not_a_slow_disk() {
        let times = SyncTimes::default();
        assert_eq!(times.median(), None);
        let ms = Duration::from_millis;
        for took in [2, 2, 900, 2, 3] {
            times.0.lock().keep(ms(took));
        }
        assert_eq!(times.median().unwrap(), ms(2));
        for _ in 0..6 {
            times.0.lock().keep(ms(400));
        }
        assert_eq!(times.median().unwrap(), ms(400));
    }
}
