//! Measures how long a leader's entries have waited without any progress.

use std::time::Duration;

use tokio::time::Instant;

/// The state of a group whose entries wait for a majority.
#[derive(PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) term: u64,
    pub(crate) committed: Option<u64>,
    /// How much of the committed log each voter has. A voter that the majority needs may still be catching up.
    pub(crate) stored: Vec<Option<u64>>,
}

/// The last progress, and since when it is unchanged.
#[derive(Default)]
pub(crate) struct CommitWait(Option<(Progress, Instant)>);

impl CommitWait {
    /// Notes the present progress; `None` ends the wait.
    pub(crate) fn note(&mut self, progress: Option<Progress>) {
        let before = self.0.as_ref().map(|(progress, _)| progress);
        if before != progress.as_ref() {
            self.0 = progress.map(|progress| (progress, Instant::now()));
        }
    }

    pub(crate) fn duration(&self) -> Duration {
        self.0.as_ref().map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }
}
