//! Shows long uploads and downloads in a terminal.

use crate::output::Output;
use client::Progress;
use std::{
    fmt,
    io::{IsTerminal, stderr},
    pin::pin,
    sync::{Mutex, PoisonError},
    time::Duration,
};

const INTERVAL: Duration = Duration::from_millis(500);

type Source = Box<dyn Fn() -> Vec<Progress> + Send>;

/// One line on standard error, about the wallet or client that the command has opened last.
#[derive(Default)]
pub(super) struct ProgressLine(Mutex<Option<Source>>);

impl fmt::Debug for ProgressLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProgressLine")
    }
}

impl ProgressLine {
    pub(super) fn follow(&self, source: impl Fn() -> Vec<Progress> + Send + 'static) {
        if stderr().is_terminal() {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(source));
        }
    }

    /// Updates the line while a command waits.
    pub(super) async fn show_during<T>(
        &self,
        command: impl Future<Output = T>,
        output: &Output,
    ) -> T {
        let mut command = pin!(command);
        loop {
            if let Ok(result) = tokio::time::timeout(INTERVAL, &mut command).await {
                output.status_line(None);
                return result;
            }
            let source = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            output.status_line(source.as_ref().and_then(|source| source().pop()).map(describe));
        }
    }
}

fn describe(Progress { is_upload, bytes, total_bytes, .. }: Progress) -> String {
    let total = total_bytes.map(|total| format!(" of {}", total / 1000)).unwrap_or_default();
    format!("{} {}{total} kB", if is_upload { "sent" } else { "received" }, bytes / 1000)
}
