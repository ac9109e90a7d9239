//! Lets a command clean up or explain itself when a signal ends it.

use crate::failure::Failure;
use tokio::signal::unix::{SignalKind, signal};

/// Drops `work` and fails at Ctrl-C or SIGTERM.
pub(crate) async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Result<T, Failure> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        result = Box::pin(work) => Ok(result),
        _ = terminate.recv() => Err(Failure::refused("interrupted by SIGTERM")),
        _ = interrupt.recv() => Err(Failure::refused("interrupted by Ctrl-C")),
    }
}
