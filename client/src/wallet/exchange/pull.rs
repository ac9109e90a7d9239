//! Pull: fetches the changes after the known head, verifies them, and stores them.

use std::time::Duration;

use futures::{FutureExt, future::BoxFuture};
use proto::v1;
use sync::verify::{Received, Verified, verify};
use types::prefer::Prefer;
use types::{FollowRefused, HeadHash, SignedHead, SignedLink};

use super::Exchange;
use crate::error::{Result, Violation};
use crate::fetch::{self, FOR_DEVICE, Held};
use crate::runtime::Instant;
use crate::span;
use crate::wallet::records::Records;
use crate::wallet::records::sent::SentRecords;
use crate::wallet::records::store::PullReport;

/// A pull with more records, links and signed heads, or with more bytes, is verified on another thread.
const INLINE_ITEMS_MAX: usize = 64;
const INLINE_BYTES_MAX: usize = 256 << 10;
/// Note with the number and the hash of the head that a pairing has shown this device.
const FIRST_HEAD_NOTE: &str = "first head";

impl Exchange {
    /// Brings the local copy up to the cluster's head. The results of its merge stay stored until they are reported.
    pub(crate) fn pull(&mut self) -> BoxFuture<'_, Result<PullReport>> {
        Box::pin(async move {
            let held = self.held()?;
            let first_seq = first_head(&self.records)?.map_or(0, |(seq, _)| seq);
            let mut prefer = FOR_DEVICE.with_head(first_seq);
            prefer.commit_wait_ms = self.commit_wait().map(|wait| wait.as_millis() as u64);
            let fetched = self.fetch(held, false, prefer).await;

            let is_lost = |(seq, _): &(u64, HeadHash)| match &fetched {
                Ok(received) => received.head.head().seq < *seq,
                Err(error) => error.is_not_found(),
            };
            if let Some((seq, _)) = held.head.filter(is_lost) {
                self.events.lost_seq = Some(seq);
            }
            self.store(fetched?).await
        })
    }

    /// How long the next pull may wait in the leader's queue of writers. After two lost races, the leader may hold the
    /// other commits back for this call, which must then not wait for them.
    fn commit_wait(&self) -> Option<Duration> {
        let time = self.client.deadlines.attempt.min(self.client.deadline().left());
        (self.will_commit && self.lost_races < 2).then_some(time / 4)
    }

    /// Waits for a pull that begins after this call. Returns its report if this call has made it.
    pub(crate) async fn catch_up(&mut self) -> Result<Option<PullReport>> {
        // Reads must not wait for a pull that stands in a queue.
        if self.will_commit {
            self.resume().await?;
            return self.pull().await.map(Some);
        }
        let connection = self.connection.clone();
        let wallet = self.wallet();
        let patience: Duration = self.client.deadlines.attempt / 2;
        let is_downloading = || connection.moved_within(wallet, patience).any(|it| !it.is_upload);

        let since = Instant::now();
        let duty = connection.pulls.join(patience, is_downloading).await;
        span::note_wait(since);
        let duty = duty?;

        self.resume().await?;
        let Some(duty) = duty else { return Ok(None) };
        let report = self.pull().await?;
        duty.succeed();
        Ok(Some(report))
    }

    /// Like [`Exchange::pull`], from one node that may be up to a second behind the cluster.
    pub(crate) async fn pull_at_least(&mut self) -> Result<PullReport> {
        let held = self.held()?;
        let received = self.fetch(held, true, FOR_DEVICE).await?;
        self.store(received).await
    }

    /// Takes over the head of the local copy, as the start of a pull.
    pub(crate) fn held(&mut self) -> Result<Held> {
        self.records.reload()?;
        Ok(self.records.known_if_any().map(Held::of).unwrap_or_default())
    }

    /// Fetches the whole wallet, unverified.
    pub(crate) async fn fetch_whole(&mut self, prefer: Prefer) -> Result<Received> {
        self.fetch(Held::default(), false, prefer).await
    }

    /// Fetches the changes after a head, unverified.
    pub(crate) async fn fetch_since(&mut self, held: Held) -> Result<Received> {
        self.fetch(held, false, FOR_DEVICE).await
    }

    pub(super) async fn fetch(
        &mut self,
        held: Held,
        at_least: bool,
        prefer: Prefer,
    ) -> Result<Received> {
        let request = v1::PullRequest { at_least, ..held.request_of(self.wallet()) };
        let received = match self.open_in_pull(&request, prefer).boxed().await? {
            Some(received) => received,
            None => {
                let received = self.read_in_session(move |client, session| {
                    let request = request.clone();
                    Box::pin(async move { fetch::pull(client, session, &request, prefer).await })
                });
                received.boxed().await?
            }
        };
        self.note_answer().await;

        self.prepare_keys(&received.links).await?;
        self.prepare_old_keys(&received).await?;
        Ok(received)
    }

    /// Fetches the links from number `from` on, unverified.
    pub(crate) async fn fetch_links(&mut self, from: u32) -> Result<Vec<SignedLink>> {
        self.read_in_session(move |client, session| {
            Box::pin(fetch::links(client, session, from, FOR_DEVICE))
        })
        .await
    }

    /// Verifies and stores the changes after the known head.
    pub(crate) async fn store(&mut self, received: Received) -> Result<PullReport> {
        let items = received.envelopes.len() + received.links.len() + received.trail.len();
        let bytes: usize = received.envelopes.iter().map(|envelope| envelope.len()).sum();
        let report = if items > INLINE_ITEMS_MAX || bytes > INLINE_BYTES_MAX {
            self.run_blocking(move |exchange| exchange.verify_and_store(&received)).await?
        } else {
            self.verify_and_store(&received)?
        };

        self.records.reload()?;
        self.events.pulled_seq = Some(report.seq);
        Ok(report)
    }

    fn verify_and_store(&mut self, received: &Received) -> Result<PullReport> {
        if self.records.head_hash() == Some(received.head.hash()) {
            return Ok(PullReport {
                seq: self.records.seq(),
                unchanged: true,
                ..Default::default()
            });
        }

        let before = self.records.known().ok().cloned();
        let links = self.records.links()?;
        let verified = verify(self.wallet(), before.as_deref(), &links, self.reader(), received);
        let mut verified = verified.map_err(|error| self.explain_refusal(error.into()))?;
        self.check_revocations(&verified.known)?;
        if first_head(&self.records)?.is_some_and(|(seq, hash)| received.head_at(seq) != Some(hash))
        {
            return Err(Violation::from(FollowRefused::Fork).into());
        }

        if !self.records.reload()? {
            return self.merge(verified);
        }
        // Another call has moved the head meanwhile.
        let mut report = PullReport { seq: self.records.seq(), ..PullReport::default() };
        if self.records.skip_stored(&mut verified)? {
            report = self.merge(verified)?;
        }
        before.map_or(Ok(report), |before| self.records.report_since(&before))
    }

    /// Stores verified changes after the known head, and merges the local changes into them.
    pub(crate) fn merge(&mut self, verified: Verified) -> Result<PullReport> {
        let sent = match self.records.confirmed_by(&verified)? {
            Some(commit) => Some(SentRecords::new(&commit, &self.decrypt(&commit)?)),
            None => None,
        };
        self.note_gaps(&verified)?;
        self.note_bad_grant(&verified)?;
        self.records.merge(verified, sent)
    }
}

/// Makes the first pull of a new device refuse a history that lacks this head.
pub(crate) fn require_first_head(records: &Records, head: &SignedHead) -> Result<()> {
    Ok(records.local.set_note(FIRST_HEAD_NOTE, &(head.head().seq, head.hash().as_bytes()))?)
}

/// The head that the first pull must contain, while there has been none.
pub(crate) fn first_head(records: &Records) -> Result<Option<(u64, HeadHash)>> {
    if records.known_if_any().is_some() {
        return Ok(None);
    }
    let noted: Option<(u64, [u8; 32])> = records.local.note(FIRST_HEAD_NOTE)?;
    Ok(noted.map(|(seq, hash)| (seq, HeadHash::from_bytes(hash))))
}
