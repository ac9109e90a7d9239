//! The interface of a system in the comparison.

use crate::workload::Workload;
use futures::future::LocalBoxFuture;
use ops::load::{Figures, Load};
use std::path::Path;
use std::time::{Duration, Instant};

/// Concurrent writes while a system is filled.
pub(crate) const FILL_AT_ONCE: usize = 256;
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Time limit for a start or an election.
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(90);

pub(crate) type Step<'a, T = ()> = LocalBoxFuture<'a, anyhow::Result<T>>;

/// A filled cluster of three nodes, with its clients.
pub(crate) trait System {
    fn pids(&self) -> Vec<u32>;

    fn directories(&self) -> Vec<&Path>;

    /// Waits for leaders after a pause or a restart.
    fn wait_ready(&mut self) -> Step<'_>;

    /// Restarts the nodes with their data, each behind a delaying proxy at its peer address.
    fn restart_with_delay(&mut self) -> Step<'_>;

    /// Deletes the replaced values, if the system does not do that by itself.
    fn compact(&self) -> Step<'_> {
        Box::pin(async { Ok(()) })
    }

    /// Returns `None` for a workload that this system does not run.
    fn run(&self, workload: Workload, load: Load) -> Step<'_, Option<Figures>>;
}

/// Repeats `attempt` until it succeeds. Returns its last error after [`READY_WITHIN`].
pub(crate) async fn until_ok<T>(
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let since = Instant::now();
    loop {
        match attempt().await {
            Err(_) if since.elapsed() < READY_WITHIN => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            result => return result,
        }
    }
}
