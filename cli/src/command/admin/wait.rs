//! Repeats a check until it passes or a deadline is missed.

use crate::failure::Failure;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_millis(250);

/// Repeats `check` while it returns an obstacle, `Ok(Err(_))`. A [`Failure`] ends the wait at once.
///
/// The deadline also ends a check that hangs. The error then names the goal and the last obstacle, with exit code 3.
pub(super) async fn until<T>(
    goal: &str,
    deadline_s: u64,
    check: impl AsyncFn() -> Result<Result<T, String>, Failure>,
) -> Result<T, Failure> {
    let mut obstacle = "no node has answered".to_owned();
    let checks = async {
        loop {
            match check().await? {
                Ok(reached) => return Ok(reached),
                Err(reason) => obstacle = reason,
            }
            sleep(INTERVAL).await;
        }
    };
    // With a deadline of 0, a node still gets a second to answer.
    let deadline_s = deadline_s.max(1);
    let outcome = timeout(Duration::from_secs(deadline_s), checks).await;
    outcome.unwrap_or_else(|_| {
        Err(Failure::unavailable(format!("waited {deadline_s} s in vain for {goal}: {obstacle}")))
    })
}
