//! Rate limits, in total and per key.
//!
//! Uses the generic cell rate algorithm: each key has one instant, at which its full burst is available again.
//! Keys with a full burst are dropped, so memory is bounded by the requests that the total rate admits while one
//! key refills.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Allows `burst` requests at once, then one per `every`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// Requests allowed at once.
    pub burst: u32,
    /// Time until one more request is allowed.
    pub every: Duration,
}

impl Rate {
    /// Counts one request. Returns when the full burst is available again, or how long to wait.
    fn take(&self, refilled_at: Instant, now: Instant) -> Result<Instant, Duration> {
        let next = refilled_at.max(now) + self.every;
        match next.checked_duration_since(now + self.every * self.burst) {
            Some(wait) if wait > Duration::ZERO => Err(wait),
            _ => Ok(next),
        }
    }
}

/// A total rate, and a rate per key.
pub struct KeyedRate<K> {
    total: Rate,
    each: Rate,
    state: Mutex<State<K>>,
}

/// Instants at which the full burst is available again.
struct State<K> {
    /// `None` before the first request.
    total: Option<Instant>,
    keys: HashMap<K, Instant>,
    /// Number of keys at which those with a full burst are dropped.
    sweep_at: usize,
}

/// Smallest number of keys worth a sweep.
const SWEEP_MIN: usize = 1024;

impl<K: Eq + Hash> KeyedRate<K> {
    /// Begins with full bursts.
    pub fn new(total: Rate, each: Rate) -> Self {
        let state = State { total: None, keys: HashMap::new(), sweep_at: SWEEP_MIN };
        Self { total, each, state: Mutex::new(state) }
    }

    /// Without a total rate.
    pub(crate) fn per_key(each: Rate) -> Self {
        Self::new(Rate { burst: u32::MAX, every: Duration::from_nanos(1) }, each)
    }

    /// Counts one request under `key`, or returns how long to wait. A refused request counts nowhere, so that one key
    /// cannot use up the total.
    pub fn take(&self, key: K, now: Instant) -> Result<(), Duration> {
        let mut state = self.state.lock();
        let next = self.each.take(state.keys.get(&key).copied().unwrap_or(now), now)?;
        state.total = Some(self.total.take(state.total.unwrap_or(now), now)?);
        if state.keys.len() >= state.sweep_at {
            state.keys.retain(|_, refilled_at| *refilled_at > now);
            state.sweep_at = SWEEP_MIN.max(2 * state.keys.len());
        }
        state.keys.insert(key, next);
        Ok(())
    }

    /// How long `key` has to wait, if its burst is used up.
    pub fn wait(&self, key: &K, now: Instant) -> Option<Duration> {
        let state = self.state.lock();
        self.each.take(*state.keys.get(key)?, now).err()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn limiter(total: u32, each: u32, every: Duration) -> KeyedRate<u32> {
        KeyedRate::new(Rate { burst: total, every: SECOND }, Rate { burst: each, every })
    }

    #[test]
    fn each_key_has_a_burst_and_then_one_request_per_interval() {
        let (rate, start) = (limiter(100, 3, 10 * SECOND), Instant::now());
        for _ in 0..3 {
            assert_eq!(rate.wait(&1, start), None);
            assert_eq!(rate.take(1, start), Ok(()));
        }
        assert_eq!(rate.take(1, start), Err(10 * SECOND));
        assert_eq!(rate.wait(&1, start), Some(10 * SECOND));
        assert_eq!(rate.wait(&2, start), None);
        assert_eq!(rate.take(2, start), Ok(()), "another key has its own burst");
        assert_eq!(rate.take(1, start + 9 * SECOND), Err(SECOND));
        assert_eq!(rate.take(1, start + 10 * SECOND), Ok(()));
        assert_eq!(rate.take(1, start + 10 * SECOND), Err(10 * SECOND));
    }

    #[test]
    fn the_total_rate_limits_all_keys_together() {
        let (rate, start) = (limiter(5, 3, SECOND), Instant::now());
        for key in 0..5 {
            assert_eq!(rate.take(key, start), Ok(()));
        }
        assert_eq!(rate.take(99, start), Err(SECOND));
        assert_eq!(rate.take(99, start + SECOND), Ok(()));
    }

    #[test]
    fn keys_with_a_full_burst_are_dropped() {
        let (rate, start) = (limiter(1, 1, SECOND), Instant::now());
        for key in 0..10 * SWEEP_MIN as u32 {
            assert_eq!(rate.take(key, start + key * SECOND), Ok(()));
        }
        let kept = rate.state.lock().keys.len();
        assert!(kept <= SWEEP_MIN, "{kept} keys");
    }
}
