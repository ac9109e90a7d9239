//! Opens sessions: the client requests a challenge, and a member of the wallet signs it.

use std::sync::Arc;
use std::time::Duration;

use crypto::{MemberKeys, es256::SoftwareKey};
use proto::v1;
use tonic::Response;
use types::ids::{ClusterId, WalletId};
use types::{Challenge, ChallengeUse, Suite, challenge::CHALLENGE_TAG};

use super::call::FAIR_ATTEMPT;
use super::{Client, Reply};
use crate::deadline::Deadline;
use crate::error::{ClientError, Refusal, Result, Unavailable};
use crate::keys::Signer;
use crate::retry::{backoff, outage_backoff};
use crate::runtime::{Instant, sleep};
use crate::session::Session;

/// A challenge is valid once, at the node that issued it. If that node does not accept the answer within this time
/// and a round trip, the client requests another challenge.
const ANSWER_FOR: Duration = Duration::from_secs(1);
/// The header of a reply that may lack wallets of the code, because a group has not answered.
const INCOMPLETE: &str = "holdfast-incomplete";

impl Client {
    /// Opens a session of `wallet`. The token is bound to `key`.
    pub(crate) async fn open_session(
        &self,
        member: &Signer,
        wallet: WalletId,
        key: SoftwareKey,
    ) -> Result<Session> {
        let sessions = self.open_sessions(member, Some(wallet), key).await?;
        let session = sessions.into_iter().find(|session| session.wallet == wallet);
        session.ok_or_else(|| Refusal::NoWalletForCode.into())
    }

    /// Opens sessions with new challenges until a node accepts one or the overall deadline passes: for `wanted` if
    /// the member is a device, and for all wallets that the cluster finds if it is a code. They lack `wanted` only if
    /// the code does not open it.
    pub(crate) async fn open_sessions(
        &self,
        member: &Signer,
        wanted: Option<WalletId>,
        key: SoftwareKey,
    ) -> Result<Vec<Session>> {
        let key = Arc::new(key);
        let is_code = member.member().locator().is_some();
        let wallet = wanted.filter(|_| !is_code);
        let deadline = self.deadline();
        let mut failures = 0;
        loop {
            let began = Instant::now();
            let request = deadline.scope(answer_challenge(self, member, wallet, &key)).await?;
            let issuer = self.nodes().first(wallet.as_ref());
            let opened =
                self.call(wallet.as_ref(), |node| self.methods.open(node, request.clone()));
            // A challenge has taken at least one round trip.
            let limit = ANSWER_FOR + began.elapsed().min(self.deadlines.attempt);
            let last = match Deadline::after(limit.min(deadline.left())).scope(opened).await {
                Ok(reply) => {
                    let sessions = Session::from_reply(&reply, &key);
                    let lacks = |wallet| sessions.iter().all(|session| session.wallet != wallet);
                    if !(wanted.is_some_and(lacks) && reply.metadata().contains_key(INCOMPLETE)) {
                        return Ok(sessions);
                    }
                    "the group that may have the wallet does not answer".to_owned()
                }
                Err(ClientError::Unavailable(Unavailable::NotDone { last, .. })) => last,
                Err(ClientError::Unavailable(error)) => error.to_string(),
                Err(error) if error.is_unauthenticated() => error.to_string(),
                Err(error) => {
                    return Err(match error.refusal_code() {
                        Some("denied" | "not_found") if is_code => Refusal::NoWalletForCode.into(),
                        _ => error,
                    });
                }
            };
            // The issuer may be ready for other wallets, and still not reach this one's group.
            self.nodes().failed(issuer, wallet.as_ref(), "");
            failures += 1;
            let pause = backoff(failures).max(outage_backoff(failures));
            // A last attempt without enough time would only replace the nodes' reason by a timeout.
            if pause + FAIR_ATTEMPT >= deadline.left() {
                return Err(deadline.not_done(last));
            }
            sleep(pause).await;
        }
    }
}

/// Requests a challenge, completes it and signs it.
async fn answer_challenge(
    client: &Client,
    member: &Signer,
    wallet: Option<WalletId>,
    session_key: &SoftwareKey,
) -> Result<v1::OpenRequest> {
    let locator = member.member().locator();
    let usage = if locator.is_some() { ChallengeUse::Recovery } else { ChallengeUse::Session };
    // With the wallet, the call goes to the node that will receive the answer, so that no node has to forward it.
    let challenge = client.call(wallet.as_ref(), |node| client.methods.challenge(node, usage));
    let v1::ChallengeReply { nonce, cluster, expires } = challenge.await?;
    let unusable = || Refusal::Cluster {
        code: "challenge".to_owned(),
        message: "the node sent an invalid challenge".to_owned(),
        found: None,
    };
    let challenge = Challenge {
        suite: Suite::P256,
        usage,
        cluster: ClusterId::parse(&cluster).map_err(|_| unusable())?,
        wallet: wallet.unwrap_or(WalletId::ZERO),
        member: member.id(),
        nonce: nonce.as_ref().try_into().map_err(|_| unusable())?,
        ephemeral: *session_key.public(),
        expires_s: expires,
    };
    let challenge = challenge.encode();
    let signature =
        member.signature(CHALLENGE_TAG, &challenge, client.deadline().left()).await?.signature;
    Ok(v1::OpenRequest {
        locator: locator.map_or_else(Vec::new, |locator| locator.as_bytes().to_vec()).into(),
        challenge: challenge.into(),
        signature: signature.to_vec().into(),
    })
}

impl Reply for v1::ChallengeReply {}
impl Reply for Response<v1::OpenReply> {}
