//! Reads of a stolen device, with a session from before its revocation.
//!
//! A reader accepts everything that a node sends. The product's client would stop by itself once it learns of its
//! revocation, and would hide a node that still serves it.

use super::{Access, DEADLINES};
use client::{ClientError, Endpoint, ExportedSession, Refusal, Unavailable, tls::Trust};
use proto::{
    convert::detail_of,
    v1::{
        PullReply, PullRequest, error_detail::Retry, pull_reply::Part,
        wallets_client::WalletsClient,
    },
};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;
use tonic::{Request, Status, Streaming, metadata::MetadataValue, transport::Channel};
use types::{SignedHead, ids::MemberId};

/// Maximum time between two messages of a watch.
const SILENCE: Duration = Duration::from_secs(120);

/// A session of a device at one node.
#[derive(Clone)]
pub(super) struct Reader {
    wallets: WalletsClient<Channel>,
    session: Arc<ExportedSession>,
    /// The last head that it got.
    held: Option<SignedHead>,
}

impl Reader {
    /// Connects to a node.
    pub(super) fn new(
        access: &Access,
        node: usize,
        session: Arc<ExportedSession>,
    ) -> Result<Reader, ClientError> {
        let endpoint = Endpoint::parse(&access.endpoints[node])?;
        let trust = match access.ca_pem.as_bytes() {
            [] => Trust::system()?,
            ca_pem => Trust::from_pem(ca_pem)?,
        };
        let channel = trust.channel(&endpoint, DEADLINES.connect)?;
        Ok(Reader { wallets: WalletsClient::new(channel), session, held: None })
    }

    /// Pulls once. With `at_least`, the node may answer without asking the leader.
    pub(super) async fn pull(&mut self, at_least: bool) -> Result<(), ClientError> {
        let request = self.request("Pull", at_least)?;
        let mut frames = in_time(DEADLINES.attempt, self.wallets.pull(request)).await?.into_inner();
        loop {
            match next(&mut frames, DEADLINES.attempt).await?.part {
                Some(Part::End(_)) => return Ok(()),
                part => self.shown(part)?,
            };
        }
    }

    /// Watches until the node ends that, and calls `notify` with the number of each head.
    pub(super) async fn watch(&mut self, mut notify: impl FnMut(u64)) -> Result<(), ClientError> {
        let request = self.request("Watch", false)?;
        let mut frames =
            in_time(DEADLINES.attempt, self.wallets.watch(request)).await?.into_inner();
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

/// Error of a read without an answer: nothing was changed.
fn unanswered(last: impl ToString) -> ClientError {
    let (seconds, last) = (DEADLINES.attempt.as_secs(), last.to_string());
    Unavailable::NotDone { seconds, last }.into()
}
