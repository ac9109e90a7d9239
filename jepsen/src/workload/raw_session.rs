//! Requests of a stolen or rogue device to one node, without the SDK.
//!
//! A raw session accepts everything that the node sends. The SDK would stop by itself once it learns of its revocation,
//! and would hide a node that still serves it.

use super::{Access, DEADLINES};
use client::{ClientError, Deadlines, Endpoint, ExportedSession, Refusal, Unavailable};
use proto::{
    convert::detail_of,
    v1::{
        PullReply, PullRequest, PushRequest, error_detail::Retry, pull_reply::Part,
        wallets_client::WalletsClient,
    },
};
use std::{sync::Arc, time::Duration};
use sync::verify::Received;
use tokio::time::timeout;
use tonic::{Request, Status, Streaming, metadata::MetadataValue, transport::Channel};
use types::{Commit, HeadHash, MemberId, SignedHead, SignedLink, commit::RecordHeader};

/// Maximum time between two messages of a watch.
const SILENCE: Duration = Duration::from_secs(120);

/// A session of a device at one node.
#[derive(Clone)]
pub(super) struct RawSession {
    wallets: WalletsClient<Channel>,
    session: Arc<ExportedSession>,
    deadlines: Deadlines,
    /// The last head that it got.
    held: Option<SignedHead>,
}

impl RawSession {
    /// Connects to a node.
    pub(super) fn new(
        access: &Access,
        node: usize,
        session: Arc<ExportedSession>,
        deadlines: Deadlines,
    ) -> Result<RawSession, ClientError> {
        let endpoint = Endpoint::parse(&access.endpoints[node])?;
        let channel = access.trust()?.channel(&endpoint, deadlines.connect)?;
        Ok(RawSession { wallets: WalletsClient::new(channel), session, deadlines, held: None })
    }

    /// Pulls once. With `at_least`, the node may answer without asking the leader.
    pub(super) async fn pull(&mut self, at_least: bool) -> Result<(), ClientError> {
        let request = self.request("Pull", at_least)?;
        let mut frames =
            in_time(self.deadlines.attempt, self.wallets.pull(request)).await?.into_inner();
        loop {
            match next(&mut frames, self.deadlines.attempt).await?.part {
                Some(Part::End(_)) => return Ok(()),
                part => self.shown(part)?,
            };
        }
    }

    /// Pulls the whole wallet. It must be the first read of this session.
    pub(super) async fn pull_all(&mut self) -> Result<Received, ClientError> {
        let request = self.request("Pull", false)?;
        let mut frames =
            in_time(self.deadlines.attempt, self.wallets.pull(request)).await?.into_inner();
        self.shown(next(&mut frames, self.deadlines.attempt).await?.part)?;
        let head = self.held.ok_or_else(|| unanswered("an answer without a start"))?;
        let (mut received, mut entries) = (Received::new(head, true), Vec::new());
        loop {
            match next(&mut frames, self.deadlines.attempt).await?.part {
                Some(Part::Trail(trail)) => {
                    for head in &trail.heads {
                        received.trail.push(SignedHead::try_from(head)?);
                    }
                }
                Some(Part::Link(link)) => received.links.push(SignedLink::try_from(&link)?),
                Some(Part::HeadHashes(bytes)) => {
                    let hashes = bytes.as_chunks().0.iter().copied();
                    received.head_hashes.extend(hashes.map(HeadHash::from_bytes));
                }
                Some(Part::Envelope(bytes)) => {
                    entries.push(RecordHeader::parse(&bytes).map_err(unanswered)?.entry());
                }
                Some(Part::End(_)) => break,
                _ => {}
            }
        }
        entries.sort_unstable_by_key(|entry| entry.id);
        received.entries = Some(entries);
        Ok(received)
    }

    /// Sends a commit once. It may have taken effect unless it is refused.
    pub(super) async fn push(&mut self, commit: &Commit) -> Result<(), ClientError> {
        let request = PushRequest { commit: Some(commit.into()), receipt: false };
        in_time(self.deadlines.overall, self.wallets.push(request)).await.map(drop)
    }

    /// Watches until the node ends that, and calls `notify` with the number of each head.
    pub(super) async fn watch(&mut self, mut notify: impl FnMut(u64)) -> Result<(), ClientError> {
        let request = self.request("Watch", false)?;
        let mut frames =
            in_time(self.deadlines.attempt, self.wallets.watch(request)).await?.into_inner();
        loop {
            let frame = next(&mut frames, SILENCE).await?;
            self.shown(frame.part)?.into_iter().for_each(&mut notify);
        }
    }

    fn request(&self, method: &str, at_least: bool) -> Result<Request<PullRequest>, ClientError> {
        let held = self.held.as_ref();
        let mut request = Request::new(PullRequest {
            wallet: self.session.wallet.as_bytes().to_vec().into(),
            seq: held.map_or(0, |head| head.head().seq),
            head: held.map_or_else(Vec::new, |head| head.hash().as_bytes().to_vec()).into(),
            links: held.map_or(0, |head| head.head().links),
            at_least,
        });
        let proof = self.session.proof("POST", &format!("/holdfast.v1.Wallets/{method}"))?;
        let token = format!("DPoP {}", self.session.token);
        for (name, value) in [("authorization", token), ("dpop", proof)] {
            let value = MetadataValue::try_from(value).map_err(unanswered)?;
            request.metadata_mut().insert(name, value);
        }
        Ok(request)
    }

    /// Number of the head in a part of an answer.
    fn shown(&mut self, part: Option<Part>) -> Result<Option<u64>, ClientError> {
        let Some(Part::Start(start)) = part else { return Ok(None) };
        let head = start.head.as_ref().ok_or_else(|| unanswered("a start without a head"))?;
        let head = SignedHead::try_from(head).map_err(unanswered)?;
        let seq = head.head().seq;
        self.held = Some(head);
        Ok(Some(seq))
    }
}

async fn next(
    frames: &mut Streaming<PullReply>,
    within: Duration,
) -> Result<PullReply, ClientError> {
    in_time(within, frames.message()).await?.ok_or_else(|| unanswered("the answer was cut off"))
}

/// Waits for an answer, and translates the error of a node into the client's.
async fn in_time<T>(
    within: Duration,
    answer: impl Future<Output = Result<T, Status>>,
) -> Result<T, ClientError> {
    let Ok(answer) = timeout(within, answer).await else { return Err(unanswered("too slow")) };
    answer.map_err(|status| {
        let Some(detail) = detail_of(&status) else { return unanswered(status) };
        match detail.code.as_str() {
            "member_inactive" | "denied" => Refusal::NotActive(MemberId::ZERO).into(),
            "session" | "proof" | "challenge" => refused("unauthenticated", detail.message),
            code if detail.retry() == Retry::Never => refused(code, detail.message),
            _ => unanswered(detail.message),
        }
    })
}

fn refused(code: &str, message: String) -> ClientError {
    Refusal::Cluster { code: code.to_owned(), message, found: None }.into()
}

/// Error of a request without an answer.
fn unanswered(last: impl ToString) -> ClientError {
    let (seconds, last) = (DEADLINES.attempt.as_secs(), last.to_string());
    Unavailable::NotDone { seconds, last }.into()
}
