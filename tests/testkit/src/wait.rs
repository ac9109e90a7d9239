//! Waiting for a condition. Each function polls it, and panics at the time limit.
//!
//! Limits count real time. A paused tokio clock advances with each poll, and does not use them up.

use std::time::{Duration, Instant};

/// Time limit for an expected state, on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_millis(10);

/// Waits until a condition holds, for at most [`PATIENCE`].
pub async fn eventually(what: &str, holds: impl AsyncFnMut() -> bool) {
    within(PATIENCE, what, holds).await;
}

/// Waits until a condition holds, for at most `limit`.
pub async fn within(limit: Duration, what: &str, mut holds: impl AsyncFnMut() -> bool) {
    poll(limit, what, async || holds().await.then_some(())).await;
}

/// Waits until `look` returns a value, for at most [`PATIENCE`].
pub async fn until<T>(what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
    poll(PATIENCE, what, look).await
}

/// As [`eventually`], for tests without a runtime. `problem` describes the state at the time limit.
#[track_caller]
pub fn block_until(mut holds: impl FnMut() -> bool, problem: impl FnOnce() -> String) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < PATIENCE, "after {PATIENCE:?}: {}", problem());
        std::thread::sleep(INTERVAL);
    }
}

async fn poll<T>(limit: Duration, what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < limit, "not within {limit:?}: {what}");
        tokio::time::sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "not within 30ms: a leader")]
    async fn a_condition_that_never_holds_fails_the_test() {
        within(Duration::from_millis(30), "a leader", async || false).await;
    }
}
