//! Measures clusters under load. The tests measure times, so they run one at a time.

#![allow(clippy::unwrap_used, reason = "tests")]

mod control;
mod demo;
mod overload;
mod restarts;
mod slow_follower;

use std::fmt::Debug;
use tokio::sync::{Mutex, MutexGuard};

/// Waits until no other test of this program runs.
async fn run_alone() -> MutexGuard<'static, ()> {
    static RUNNING: Mutex<()> = Mutex::const_new(());
    RUNNING.lock().await
}

/// Asserts that the median of an odd number of rounds is within a bound. Ends once more than half of them are.
async fn assert_median<T: PartialOrd + Debug>(
    rounds: usize,
    bound: T,
    mut measure: impl AsyncFnMut() -> T,
) {
    let mut values = Vec::new();
    while values.iter().filter(|value| **value <= bound).count() <= rounds / 2 {
        assert!(values.len() < rounds, "the median of {values:?} is above {bound:?}");
        values.push(measure().await);
    }
}
