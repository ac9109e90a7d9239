//! The watch loop: stores the changes that a stream of pulls brings, and opens another stream when it breaks.
//!
//! Between two streams it pulls once, which finds a node that answers. So it polls in a network that blocks streams.

use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use sync::verify::Received;
use tokio::sync::watch;
use tonic::{Code, Status};

use super::{Core, finish_sync};
use crate::client::{Client, Retries};
use crate::deadline::Deadline;
use crate::error::{Class, ClientError, Result, Unavailable, Usage};
use crate::fetch::{self, Held};
use crate::local::{Known, MergeReport};
use crate::retry::{Failure, backoff};
use crate::runtime::{Instant, sleep};
use crate::wallet::records::Records;
use crate::wallet::records::store::PullReport;

/// Shorter failures, such as the election of a leader, are not reported.
const OFFLINE_AFTER: Duration = Duration::from_secs(1);
/// After a silent stream, the watch is offline unless a node shows a sign of life so soon.
const PROBE_SILENCE: Duration = Duration::from_secs(2);

/// News of a [`Follower`].
#[derive(Clone)]
pub(crate) enum Progress {
    /// The local copy has caught up. The first frame of a stream answers the request, and all later ones are live.
    Stored { is_live: bool },
    /// The network, the storage or the keys keep failing.
    Offline(Arc<ClientError>),
}

impl Progress {
    /// A failure of the storage, the keys or the network path, which needs the user.
    pub(crate) fn local_failure(&self) -> Option<ClientError> {
        let Self::Offline(error) = self else { return None };
        let is_remote = matches!(**error, ClientError::Unavailable(_) | ClientError::Refused(_));
        (!is_remote && !error.is_busy()).then(|| error.duplicate())
    }
}

/// Where the next change comes from.
#[derive(Default)]
pub(crate) enum Source {
    #[default]
    Pull,
    /// A pull that gives up early.
    Probe,
    NewStream,
    Stream {
        frames: fetch::Changes,
        held: Held,
        is_live: bool,
    },
}

pub(crate) struct Follower {
    core: Core,
    clients: watch::Receiver<Client>,
    source: Source,
    /// Pulls since a stream last delivered a frame.
    pulls: u32,
    failing_since: Option<Instant>,
    /// Failures in a row that a proxy, a firewall or a login page has caused.
    blocked: u32,
}

impl Follower {
    pub(crate) fn new(core: &Core, source: Source) -> Self {
        let mut clients = core.exchange.connection.client.subscribe();
        let mut core = core.view();
        core.exchange.client = clients.borrow_and_update().with_retries(Retries::EachNodeOnce);
        Self { core, clients, source, pulls: 0, failing_since: None, blocked: 0 }
    }

    /// Waits for news. Fails only if a retry cannot succeed.
    pub(crate) async fn next(&mut self) -> Result<Progress> {
        loop {
            let mut clients = self.clients.clone();
            let next_pull_heals = !matches!(self.source, Source::Pull | Source::Probe)
                && self.core.healing.is_allowed();
            let round = match select(pin!(clients.changed()), Box::pin(self.round())).await {
                Either::Left(_) => None,
                Either::Right((round, _)) => Some(round),
            };
            match round {
                None => *self = Self::new(&self.core, Source::NewStream),
                Some(Ok(None)) => {}
                Some(Ok(Some(stored))) => {
                    self.failing_since = None;
                    self.blocked = 0;
                    return Ok(stored);
                }
                Some(Err(error))
                    if next_pull_heals && matches!(error.code(), "rollback" | "not_found") => {}
                Some(Err(error))
                    if is_blocked(&error) && self.core.exchange.has_untried_settings() =>
                {
                    return Err(error);
                }
                Some(Err(error)) if !is_passing(&error) => return Err(error),
                Some(Err(error)) => {
                    self.blocked =
                        if is_blocked(&error) { self.blocked.saturating_add(1) } else { 0 };
                    let since = self.failing_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= OFFLINE_AFTER {
                        return Ok(Progress::Offline(Arc::new(error)));
                    }
                }
            }
        }
    }

    /// Returns `None` if a stream has opened or broken.
    async fn round(&mut self) -> Result<Option<Progress>> {
        let is_live = match mem::take(&mut self.source) {
            Source::Pull => {
                self.source = Source::NewStream;
                self.pulls = self.pulls.saturating_add(1);
                self.pull().await?;
                false
            }
            Source::Probe => {
                self.source = Source::NewStream;
                Deadline::of_silence(PROBE_SILENCE).scope(self.pull()).await?;
                false
            }
            Source::NewStream => return self.open_stream().await,
            Source::Stream { mut frames, held, is_live } => {
                let received = match frames.next().await {
                    Ok(received) => received?,
                    Err(status) => {
                        self.failing_since.get_or_insert_with(Instant::now);
                        if status.code() == Code::DeadlineExceeded {
                            self.source = Source::Probe;
                        }
                        return self.broken(&status);
                    }
                };
                let head = received.head;
                let next =
                    Held { head: Some((head.head().seq, head.hash())), links: head.head().links };
                self.store(held, received).await?;
                self.flush().await?;
                self.source = Source::Stream { frames, held: next, is_live: true };
                self.pulls = 0;
                is_live
            }
        };
        finish_sync(&self.core.exchange);
        // Keep no wallet key in memory during the wait, which can be long.
        self.core.exchange.forget_key();
        Ok(Some(Progress::Stored { is_live }))
    }

    async fn open_stream(&mut self) -> Result<Option<Progress>> {
        if self.pulls > 0 {
            let failures = self.pulls - 1;
            // Up to half a second between polls. Up to five seconds between failures, so that thousands of watches do
            // not flood a cluster that returns.
            let factor_max = if self.failing_since.is_some() { 50 } else { 5 };
            let pause = backoff(failures) * failures.clamp(1, factor_max);
            // A proxy may lock an account after many wrong passwords.
            let blocked = Duration::from_secs(self.blocked.min(30).into());
            sleep(pause.max(blocked)).await;
        }
        self.core.exchange.resume().await?;
        let held = Held::of(self.core.exchange.known()?);
        let session = self.core.exchange.take_session().await?;
        match fetch::watch(&self.core.exchange.client, &session, held.request(&session)).await {
            Ok(frames) => self.source = Source::Stream { frames, held, is_live: false },
            Err(status) => return self.broken(&status),
        }
        Ok(None)
    }

    /// Stores the changes after `held`. Other calls may have moved the head since.
    async fn store(&mut self, held: Held, received: Received) -> Result<()> {
        let exchange = &mut self.core.exchange;
        exchange.resume().await?;
        let seq = received.head.head().seq;
        if held.head.map(|(_, hash)| hash) == exchange.records.head_hash() {
            exchange.prepare_keys(&received.links).await?;
            exchange.store(received).await?;
            self.core.healing.take_events(exchange);
        } else if exchange.records.local.find_head(seq)? != Some(received.head.hash()) {
            self.pull().await?;
        }
        Ok(())
    }

    /// A store that fails may undo the change, so the watch is offline until it has fetched the change again.
    async fn flush(&mut self) -> Result<()> {
        Ok(self.core.records().local.flush().await?)
    }

    /// Shares no pull with other calls, because the client of a watch gives up sooner than theirs.
    async fn pull(&mut self) -> Result<()> {
        let Core { exchange, healing, .. } = &mut self.core;
        exchange.resume().await?;
        let mut pulled = exchange.pull().await;
        if healing.heal_if_lost(exchange).await? {
            pulled = exchange.pull().await;
            healing.take_events(exchange);
        }
        pulled?;
        self.flush().await
    }

    /// Fails with the refusal behind the end of a stream, if there is one.
    fn broken(&mut self, status: &Status) -> Result<Option<Progress>> {
        Failure::of(status)
            .map(|_| None)
            .map_err(|refusal| self.core.exchange.explain_refusal(refusal.into()))
    }
}

/// Reports the changes since `seen`, and all merges since the last report. Returns `None` if there are none.
pub(crate) fn news_since(
    records: &Records,
    seen: &Known,
    live: bool,
) -> Result<Option<PullReport>> {
    let report = records.report_since(seen)?;
    let merged = records.local.take_merged()?;
    let has_news = !report.unchanged || merged != MergeReport::default();
    Ok(has_news.then_some(PullReport { merged, live, ..report }))
}

/// Whether a watch outlasts this error.
pub(crate) fn is_passing(error: &ClientError) -> bool {
    error.class() == Class::Unavailable || error.is_unauthenticated() || is_blocked(error)
}

/// Whether the network keeps the device from the cluster. A phone may be in another network a minute later.
fn is_blocked(error: &ClientError) -> bool {
    // The codes of nodes are in lower case. These come from a proxy that speaks gRPC.
    matches!(error, ClientError::Usage(Usage::Connection { .. }))
        || matches!(error.code(), "PermissionDenied" | "Unimplemented")
}

/// The message of a call also names its deadline, which a watch does not have.
pub(crate) fn reason(error: &ClientError) -> String {
    match error {
        ClientError::Unavailable(Unavailable::NotDone { last, .. }) => last.clone(),
        error => types::text::with_causes(error),
    }
}

#[cfg(test)]
mod tests;
