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
use tonic::Status;

use crate::client::{Client, Retries};
use crate::error::{Class, ClientError, Result, Unavailable, Usage};
use crate::fetch::{self, Held};
use crate::local::{Known, MergeReport};
use crate::retry::{Failure, backoff};
use crate::runtime::{Instant, sleep};
use crate::wallet::{PullReport, Wallet};

/// Shorter failures, such as the election of a leader, are not reported.
const OFFLINE_AFTER: Duration = Duration::from_secs(1);

/// News of a [`Follower`].
#[derive(Clone)]
pub(in crate::wallet) enum Progress {
    /// The local copy has caught up. The first frame of a stream answers the request, and all later ones are live.
    Stored { is_live: bool },
    /// The network, the storage or the keys keep failing.
    Offline(Arc<ClientError>),
}

impl Progress {
    /// A failure of the storage, the keys or the network path, which needs the user.
    pub(in crate::wallet) fn local_failure(&self) -> Option<ClientError> {
        let Self::Offline(error) = self else { return None };
        let is_remote = matches!(**error, ClientError::Unavailable(_) | ClientError::Refused(_));
        (!is_remote && !error.is_busy()).then(|| error.duplicate())
    }
}

/// Where the next change comes from.
#[derive(Default)]
pub(in crate::wallet) enum Source {
    #[default]
    Pull,
    NewStream,
    Stream {
        frames: fetch::Changes,
        held: Held,
        is_live: bool,
    },
}

pub(in crate::wallet) struct Follower {
    wallet: Wallet,
    clients: watch::Receiver<Client>,
    source: Source,
    /// Pulls since a stream last delivered a frame.
    pulls: u32,
    failing_since: Option<Instant>,
    /// Failures in a row that a proxy, a firewall or a login page has caused.
    blocked: u32,
}

impl Follower {
    pub(in crate::wallet) fn new(wallet: &Wallet, source: Source) -> Self {
        let mut clients = wallet.connection.client.subscribe();
        let mut wallet = wallet.view();
        wallet.client = clients.borrow_and_update().with_retries(Retries::EachNodeOnce);
        Self { wallet, clients, source, pulls: 0, failing_since: None, blocked: 0 }
    }

    /// Waits for news. Fails only if a retry cannot succeed.
    pub(in crate::wallet) async fn next(&mut self) -> Result<Progress> {
        loop {
            let mut clients = self.clients.clone();
            let next_pull_heals =
                !matches!(self.source, Source::Pull) && self.wallet.healing.is_allowed();
            let round = match select(pin!(clients.changed()), Box::pin(self.round())).await {
                Either::Left(_) => None,
                Either::Right((round, _)) => Some(round),
            };
            match round {
                None => *self = Self::new(&self.wallet, Source::NewStream),
                Some(Ok(None)) => {}
                Some(Ok(Some(stored))) => {
                    (self.failing_since, self.blocked) = (None, 0);
                    return Ok(stored);
                }
                Some(Err(error))
                    if next_pull_heals && matches!(error.code(), "rollback" | "not_found") => {}
                Some(Err(error)) if is_blocked(&error) && self.wallet.has_untried_settings() => {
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
                (self.source, self.pulls) = (Source::NewStream, self.pulls.saturating_add(1));
                self.wallet.resume().await?;
                self.wallet.refresh().await?;
                false
            }
            Source::NewStream => return self.open_stream().await,
            Source::Stream { mut frames, held, is_live } => {
                let received = match frames.next().await {
                    Ok(received) => received?,
                    Err(status) => return self.broken(&status),
                };
                let head = received.head;
                let next =
                    Held { head: Some((head.head().seq, head.hash())), links: head.head().links };
                self.store(held, received).await?;
                (self.source, self.pulls) =
                    (Source::Stream { frames, held: next, is_live: true }, 0);
                is_live
            }
        };
        self.wallet.finish_sync();
        // Keep no wallet key in memory during the wait, which can be long.
        self.wallet.forget_key();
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
        self.wallet.resume().await?;
        let held = Held::of(self.wallet.known()?);
        let session = self.wallet.take_session().await?;
        match fetch::watch(&self.wallet.client, &session, held.request(&session)).await {
            Ok(frames) => self.source = Source::Stream { frames, held, is_live: false },
            Err(status) => return self.broken(&status),
        }
        Ok(None)
    }

    /// Stores the changes after `held`. Other calls may have moved the head since.
    async fn store(&mut self, held: Held, received: Received) -> Result<()> {
        let wallet = &mut self.wallet;
        wallet.resume().await?;
        let (own, seq) = (wallet.known()?.head, received.head.head().seq);
        if held.head.is_some_and(|(_, hash)| hash == own.hash()) {
            wallet.prepare_keys(&received.links).await?;
            wallet.store(received).await?;
        } else if seq > own.head().seq
            || wallet.local.head_hash(seq).ok() != Some(received.head.hash())
        {
            wallet.refresh().await?;
        }
        Ok(())
    }

    /// Fails with the refusal behind the end of a stream, if there is one.
    fn broken(&mut self, status: &Status) -> Result<Option<Progress>> {
        Failure::of(status)
            .map(|_| None)
            .map_err(|refusal| self.wallet.explain_refusal(refusal.into()))
    }
}

impl Wallet {
    /// Reports the changes since `seen`, and all merges since the last report. Returns `None` if there are none.
    pub(in crate::wallet) fn report_since(
        &self,
        seen: &Known,
        live: bool,
    ) -> Result<Option<PullReport>> {
        let report = self.changes_since(seen)?;
        let merged = self.local.take_merged()?;
        let has_news = !report.unchanged || merged != MergeReport::default();
        Ok(has_news.then_some(PullReport { merged, live, ..report }))
    }
}

/// Whether a watch outlasts this error.
pub(in crate::wallet) fn is_passing(error: &ClientError) -> bool {
    error.class() == Class::Unavailable || error.is_unauthenticated() || is_blocked(error)
}

/// Whether the network keeps the device from the cluster. A phone may be in another network a minute later.
fn is_blocked(error: &ClientError) -> bool {
    // The codes of nodes are in lower case. These come from a proxy that speaks gRPC.
    matches!(error, ClientError::Usage(Usage::Connection { .. }))
        || matches!(error.code(), "PermissionDenied" | "Unimplemented")
}

/// The message of a call also names its deadline, which a watch does not have.
pub(in crate::wallet) fn reason(error: &ClientError) -> String {
    match error {
        ClientError::Unavailable(Unavailable::NotDone { last, .. }) => last.clone(),
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests;
