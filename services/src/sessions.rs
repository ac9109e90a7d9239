//! Opens the sessions that members need for reads.
//!
//! A device signs a challenge once and gets a token for 15 minutes. The token only proves who the member is: each
//! read checks the current membership.

use std::sync::Arc;
use std::sync::LazyLock;
use std::time::Duration;

use crypto::es256::{self, SoftwareKey};
use crypto::{Session, verify_challenge};
use proto::v1::{self, OpenSessionRequest};
use tokio::time::Instant;
use types::{Challenge, ChallengeUse, Member, MemberId, MemberSignature, Membership, Rejection};

use crate::admission::limits::RequestLimits;
use crate::admission::rate::KeyedRate;
use crate::admission::recoveries::RecoveryRate;
use crate::admission::reserve::Headroom;
use crate::clock::sleep_to_multiple;
use crate::context::Context;
use crate::context::members::check_known;
use crate::error::{Result, ServiceError};
use crate::keys::Keys;
use crate::wallets::history::History;

mod in_pull;
mod nonce;
mod recover;

use nonce::{Nonce, Nonces};

const SESSION_S: u64 = 15 * 60;
/// Denials are sent at multiples of this time.
const DENIAL_STEP: Duration = Duration::from_millis(20);
/// Stands in for the key of an unknown member.
static UNUSED_KEY: LazyLock<SoftwareKey> = LazyLock::new(|| SoftwareKey::generate(&mut kms::rng()));

/// A signed challenge: parsed, but its signature is not verified.
struct SignedChallenge {
    challenge: Challenge,
    signature: MemberSignature,
    nonce: Nonce,
}

/// Issues challenges, and exchanges signed ones for sessions.
pub struct Sessions {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    history: Arc<History>,
    nonces: Nonces,
    headroom: Headroom,
    attempts: RecoveryRate,
    /// Sessions that codes have opened.
    recoveries: KeyedRate<MemberId>,
}

impl Sessions {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        history: Arc<History>,
        limits: &RequestLimits,
    ) -> Self {
        Self {
            cx,
            keys,
            history,
            nonces: Nonces::new(limits.challenges),
            headroom: Headroom::new(limits.challenges),
            attempts: RecoveryRate::new(limits),
            recoveries: KeyedRate::per_key(limits.recovery_per_locator),
        }
    }

    /// Issues a nonce, with the other values that a challenge must carry.
    pub fn challenge(&self) -> Result<v1::ChallengeReply> {
        let cluster = self.cx.cluster()?;
        let node = self.cx.own_id().ok_or(ServiceError::NoCluster)?;
        let nonce = self.nonces.issue(node, self.cx.clock.now_s());
        Ok(v1::ChallengeReply {
            nonce: nonce.bytes.to_vec().into(),
            cluster: cluster.as_bytes().to_vec().into(),
            expires: nonce.expires_s,
        })
    }

    /// Exchanges a challenge that a device signed for a session.
    ///
    /// [`ServiceError::OtherIssuer`] names the node that issued the nonce. [`ServiceError::Denied`] means that the
    /// wallet, the member or the signature is not known here, without saying which.
    pub async fn open_session(&self, request: &OpenSessionRequest) -> Result<v1::Session> {
        let OpenSessionRequest { challenge, signature } = request;
        let signed = self.read_challenge(ChallengeUse::Session, challenge, signature)?;
        pad_denial_latency(async {
            self.cx.check_serving()?;
            self.keys.ensure_session_keys().await?;
            let members = self.cx.members_of(signed.challenge.wallet).await?;
            let members = signed.signed_by_member_of(members)?;
            self.spend(&signed)?;
            let data_centres = Vec::from_iter(self.cx.node.data_centres_of(&members.wallet()));
            Ok(v1::Session { data_centres, ..self.issue(&members, &signed)? })
        })
        .await
    }

    /// Parses a signed challenge, and checks everything that does not depend on a wallet.
    fn read_challenge(
        &self,
        usage: ChallengeUse,
        challenge: &[u8],
        signature: &[u8],
    ) -> Result<SignedChallenge> {
        let cluster = self.cx.cluster()?;
        let node = self.cx.own_id().ok_or(ServiceError::NoCluster)?;
        let challenge = Challenge::parse(challenge)?;
        let signature: [u8; 64] = signature
            .try_into()
            .map_err(|_| ServiceError::malformed("a challenge's signature has 64 bytes"))?;
        if challenge.usage != usage {
            return Err(ServiceError::malformed(
                "devices sign challenges of use 1, all other members of use 2",
            ));
        }
        if challenge.cluster != cluster {
            return Err(ServiceError::Challenge);
        }
        let nonce = Nonce { bytes: challenge.nonce, expires_s: challenge.expires_s };
        self.nonces.check(node, &nonce, self.cx.clock.now_s())?;
        let signature = MemberSignature { member: challenge.member, signature };
        Ok(SignedChallenge { challenge, signature, nonce })
    }

    /// Marks the nonce of a challenge as used, after its signature was verified.
    fn spend(&self, signed: &SignedChallenge) -> Result<()> {
        self.headroom.admit(self.nonces.count(), signed.challenge.member)?;
        self.nonces.spend(&signed.nonce, self.cx.clock.now_s())
    }

    /// Issues a session of one wallet to the signer of the challenge.
    fn issue(&self, members: &Membership, signed: &SignedChallenge) -> Result<v1::Session> {
        let Challenge { member, ephemeral: key, usage, .. } = signed.challenge;
        let wallet = members.wallet();
        let link = members.last_link();
        let expires_s = self.cx.clock.now_s().saturating_add(SESSION_S);
        let token =
            Session { wallet, member, link, key, expires_s }.issue(&self.cx.keyring.service)?;
        self.cx.metrics.session_opened(match usage {
            ChallengeUse::Session => "device",
            ChallengeUse::Recovery => "recovery",
        });
        let wallet = wallet.as_bytes().to_vec().into();
        Ok(v1::Session { token, expires: expires_s, wallet, data_centres: Vec::new() })
    }
}

/// Delays a denial to the next multiple of [`DENIAL_STEP`], which is longer than any read or verification. So
/// latency does not reveal how much of a wallet was read.
async fn pad_denial_latency<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let began = Instant::now();
    let result = work.await;
    if matches!(result, Err(ServiceError::Denied)) {
        sleep_to_multiple(began, DENIAL_STEP).await;
    }
    result
}

impl SignedChallenge {
    /// The membership, if one of its active members signed.
    fn signed_by_member_of(&self, members: Option<Membership>) -> Result<Membership> {
        check_known(members.as_ref())?;
        let found = members.as_ref().and_then(|members| members.member(&self.challenge.member));
        let Some(state) = found else {
            self.spend_verification_time();
            return Err(ServiceError::Denied);
        };
        self.signed_by(&state.member)?;
        if !state.is_active() {
            return Err(Rejection::MemberInactive.into());
        }
        members.ok_or(ServiceError::Denied)
    }

    /// Takes as long as one verification, so that the latency of a denial does not reveal stored data.
    fn spend_verification_time(&self) {
        let message = self.challenge.encode();
        let signature = &self.signature.signature;
        let _ = es256::verify_own(UNUSED_KEY.public(), &message, signature);
    }

    fn signed_by(&self, member: &Member) -> Result<()> {
        verify_challenge(member, &self.challenge, &self.signature).map_err(|_| ServiceError::Denied)
    }
}
