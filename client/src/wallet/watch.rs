//! Watch: follows changes through a stream of pulls, and reconnects when it breaks.
//!
//! A watch can share the profile. It then holds the lock only while it stores a change. When it takes the lock again,
//! it reloads the state that other processes may have changed.

use std::{mem, ops::ControlFlow, time::Duration};

use futures::future::BoxFuture;
use sync::verify::Received;
use tonic::Status;
use types::Entries;

use super::{PullReport, Wallet};
use crate::error::{ClientError, Result};
use crate::fetch;
use crate::local::{Known, MergeReport};
use crate::methods::Frames;
use crate::retry::{Failure, backoff};
use crate::runtime::sleep;

/// Interval of attempts to take the profile back from another process.
const TAKE_BACK_INTERVAL: Duration = Duration::from_millis(20);

/// Progress of a watch between two reports.
#[derive(Default)]
struct Watch {
    source: Source,
    failures: u32,
}

/// Where the next pull comes from.
#[derive(Default)]
enum Source {
    /// A single pull. In a network that blocks streams, the watch polls.
    #[default]
    Pull,
    NewStream,
    /// The first frame answers the request. All later ones are live changes.
    Stream {
        frames: Frames,
        live: bool,
    },
}

impl Wallet {
    /// Lets other processes change the wallet in this profile while this one watches, except while `on_change` runs.
    /// The watch reports their changes like any other. If the future of a shared [`Wallet::watch`] is dropped before
    /// it completes, all further calls fail with [`crate::LocalError::Busy`].
    pub fn share_while_watching(&mut self) {
        self.shares = true;
    }

    /// Pulls, and then stores every change as it arrives. Calls `on_change` for each one until it returns `Break`.
    ///
    /// After a connection failure the watch pulls and opens a new stream, without a limit on retries. Where a network
    /// blocks streams, it polls. Fails with integrity errors and refusals like [`Wallet::pull`], but not while the
    /// cluster is unavailable.
    pub async fn watch(
        &mut self,
        mut on_change: impl FnMut(&PullReport) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut watch = Watch::default();
        loop {
            let report = self.next_change(&mut watch).await?;
            if on_change(&report).is_break() {
                return Ok(());
            }
        }
    }

    /// Waits for the next report with news. Releases a shared wallet meanwhile.
    fn next_change<'a>(&'a mut self, watch: &'a mut Watch) -> BoxFuture<'a, Result<PullReport>> {
        Box::pin(async move {
            loop {
                self.release();
                match self.receive(watch).await {
                    Ok(Some(report))
                        if !report.unchanged || report.merged != MergeReport::default() =>
                    {
                        return Ok(report);
                    }
                    Ok(Some(_)) => {}
                    Ok(None) => {
                        watch.failures += 1;
                        // Up to half a second: where streams do not get through, this loop polls.
                        let pause = backoff(watch.failures) * watch.failures.min(5);
                        sleep(pause).await;
                    }
                    Err(error) => {
                        // Store the refusal now, because the local copy was closed when it arrived.
                        let _ = self.take_back().await;
                        return Err(self.explain_refusal(error));
                    }
                }
            }
        })
    }

    /// Receives and stores one pull. Returns `None` after a failure that a retry can resolve.
    async fn receive(&mut self, watch: &mut Watch) -> Result<Option<PullReport>> {
        let received = match mem::take(&mut watch.source) {
            Source::Pull => {
                watch.source = Source::NewStream;
                match self.fetch(false).await {
                    Err(ClientError::Unavailable(_)) => return Ok(None),
                    received => received?,
                }
            }
            Source::NewStream => {
                let session = match self.take_session().await {
                    Err(ClientError::Unavailable(_)) => return Ok(None),
                    session => session?,
                };
                let request = fetch::request(&session, self.known.as_ref());
                match fetch::watch(&self.client, &session, request).await {
                    Err(status) => return refusal(&status),
                    Ok(frames) => watch.source = Source::Stream { frames, live: false },
                }
                self.session = Some(session);
                return Ok(Some(PullReport { unchanged: true, ..PullReport::default() }));
            }
            Source::Stream { mut frames, live } => {
                // Keep no wallet key in memory during the wait, which can be long.
                self.key = None;
                let received = match fetch::next(&mut frames).await {
                    Err(status) => return refusal(&status),
                    Ok(received) => received?,
                };
                watch.failures = 0;
                let (report, continues) = self.take_turn(received).await?;
                if continues {
                    watch.source = Source::Stream { frames, live: true };
                }
                return Ok(Some(PullReport { live, ..report }));
            }
        };
        Ok(Some(self.take_turn(received).await?.0))
    }

    /// Stores a received pull, unless other processes have changed the head in the meantime. The pull then no longer
    /// fits, and the report contains their changes instead. Also returns whether the next change of the same stream
    /// will fit.
    async fn take_turn(&mut self, received: Received) -> Result<(PullReport, bool)> {
        let head = |known: &Option<Known>| known.as_ref().map(|known| known.head.hash());
        let before = self.take_back().await?;
        self.local.set_refused(false)?;
        self.prepare_keys(&received.links).await?;
        self.save_settings_if_reached()?;
        Ok(match before {
            Some(before) if head(&self.known) != Some(before.head.hash()) => {
                let fits = head(&self.known) == Some(received.head.hash());
                (self.changes_since(&before)?, fits)
            }
            _ => (self.store_pull(received)?, true),
        })
    }

    /// Releases the wallet to other processes if it is shared.
    pub(super) fn release(&mut self) {
        if self.shares {
            self.place.release();
        }
    }

    /// Takes a released wallet back as soon as no other process holds it, and reloads it. Returns the state from
    /// before the release.
    pub(super) async fn take_back(&mut self) -> Result<Option<Known>> {
        while self.place.is_released() {
            match self.place.take_back() {
                Ok(()) => return Ok(mem::replace(&mut self.known, self.local.known()?)),
                Err(error) if error.is_busy() => sleep(TAKE_BACK_INTERVAL).await,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Sorted names of the user's records that differ between the head and `before`.
    pub(super) fn changed_names(&self, before: &Entries) -> Result<Vec<String>> {
        let mut changed = Vec::new();
        for entry in self.known()?.entries.iter() {
            if before.get(&entry.id) != Some(entry)
                && let Some(record) = self.local.at_head(&entry.id)?.and_then(|found| found.record)
                && !record.is_reserved()
            {
                changed.push(record.name);
            }
        }
        changed.sort_unstable();
        Ok(changed)
    }

    /// Reports the changes of other processes since `before`.
    fn changes_since(&self, before: &Known) -> Result<PullReport> {
        let (now, changed) = (self.known()?, self.changed_names(&before.entries)?);
        let is_gone = |id| now.entries.get(id).is_none();
        let removed = before.entries.iter().filter(|entry| is_gone(&entry.id)).count();
        Ok(PullReport { seq: now.head.head().seq, changed, removed, ..PullReport::default() })
    }
}

/// Returns the refusal behind an error, or `None` if the stream can be opened again.
fn refusal<T>(status: &Status) -> Result<Option<T>> {
    match Failure::of(status).map_err(ClientError::from) {
        Err(error) if !error.is_unauthenticated() => Err(error),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests;
