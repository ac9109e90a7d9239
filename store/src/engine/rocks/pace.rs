//! Spreads flushes and compactions over time, so that they leave the cores to requests.
//!
//! At full speed, each takes a core for up to seconds, and causes the slowest pushes. So they may write only a multiple
//! of the bytes that the node itself writes. A restore or a catch-up thereby raises their rate at once. They have no
//! limit while the node writes nothing, which includes a stall, and while they free room.
//!
//! RocksDB's own tuning cannot tell a garbage collection from a restore, and doubles the time of the latter.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rocksdb::Options;

use super::rate_limiter::RateLimiter;

const UPDATES_PER_S: u64 = 10;
/// Steady pushes need about one byte of background work for each written byte, and a restore up to two.
const WRITTEN_FACTOR: u64 = 5;
/// The lowest rate. It takes about a sixth of a core.
const MIN_MIB_PER_S: u32 = 32;
/// The rate that stands for no limit.
const MAX_MIB_PER_S: u32 = 4_096;
/// The part of the rate that remains after an update, so that the last flush of a burst is still fast.
const KEPT_PERCENT: u64 = 90;

/// The pace of one database. The default has no effect.
#[derive(Default)]
pub(super) struct Pace {
    /// Bytes since the last update. The thread ends when they are dropped.
    written_bytes: Arc<AtomicU64>,
    /// Each [`Hurry`] has a clone.
    hurries: Arc<()>,
}

/// Lifts the limit while it lives.
pub(super) struct Hurry {
    _share: Arc<()>,
}

impl Pace {
    /// Paces the database that opens with these options.
    pub(super) fn start(options: &mut Options) -> Self {
        let pace = Pace::default();
        let limiter = RateLimiter::add_to(options, MAX_MIB_PER_S);
        let written_bytes = Arc::downgrade(&pace.written_bytes);
        let hurries = Arc::downgrade(&pace.hurries);

        let follow = move || {
            let mut demand = Demand::default();
            while let Some(bytes) = written_bytes.upgrade().map(|it| it.swap(0, Ordering::Relaxed))
            {
                let is_hurried = hurries.strong_count() > 1;
                limiter.set_rate(demand.update(bytes, is_hurried));
                // The writes may be waiting for a flush.
                if bytes == 0 {
                    limiter.wake();
                }
                thread::sleep(Duration::from_millis(1_000 / UPDATES_PER_S));
            }
        };
        // Without the thread, the database only lacks its limit.
        let _ = thread::Builder::new().name("pace".to_owned()).spawn(follow);
        pace
    }

    pub(super) fn count_written(&self, bytes: usize) {
        self.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn hurry(&self) -> Hurry {
        Hurry { _share: self.hurries.clone() }
    }
}

/// The rate that the recent writes call for.
#[derive(Default)]
struct Demand {
    bytes_per_s: u64,
}

impl Demand {
    /// Takes the bytes of the last interval, and returns the limit for the next one in MiB/s.
    fn update(&mut self, written_bytes: u64, is_hurried: bool) -> u32 {
        let kept = self.bytes_per_s * KEPT_PERCENT / 100;
        self.bytes_per_s = kept.max(written_bytes * UPDATES_PER_S * WRITTEN_FACTOR);

        if written_bytes == 0 || is_hurried {
            return MAX_MIB_PER_S;
        }
        let mib_per_s = u32::try_from(self.bytes_per_s >> 20).unwrap_or(MAX_MIB_PER_S);
        mib_per_s.clamp(MIN_MIB_PER_S, MAX_MIB_PER_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_rises_with_the_writes_at_once_and_falls_slowly() {
        let mut demand = Demand::default();

        let rates = [100, 1 << 20, 10 << 20, 100, 100].map(|bytes| demand.update(bytes, false));

        assert_eq!(rates, [MIN_MIB_PER_S, 50, 500, 450, 405]);
    }

    #[test]
    fn there_is_no_limit_without_writes_or_in_a_hurry() {
        let mut demand = Demand::default();

        assert_eq!(demand.update(0, false), MAX_MIB_PER_S);
        assert_eq!(demand.update(100, true), MAX_MIB_PER_S);
        assert_eq!(demand.update(100, false), MIN_MIB_PER_S);
    }
}
