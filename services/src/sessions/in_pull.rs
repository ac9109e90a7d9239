//! Opens a session with the first pull, so that a device needs one request.
//!
//! The channel binding of the TLS connection replaces the nonce. Like a nonce, it is unpredictable, belongs to one node,
//! and expires after a minute. It needs no table of used values: only the client can send on its connection.

use std::time::Duration;

use crypto::{Session, es256};
use net::listener::ChannelBinding;
use types::hash::signed_message;
use types::{Challenge, ChallengeUse, MemberKind, Membership, Rejection, WalletId};

use super::nonce::CHALLENGE_S;
use super::{SESSION_S, Sessions, UNUSED_KEY, pad_denial_latency};
use crate::context::members::{check_known, check_member};
use crate::error::{Result, ServiceError};

/// Differs from the tag of challenges, so that a server cannot have its own binding signed as a nonce.
const TAG: &str = "holdfast/1 connection";

impl Sessions {
    /// Authenticates the device that signed `header` for this connection. The membership may be stale, so the caller
    /// calls [`Sessions::grant`] only after a linearizable read has accepted the member.
    ///
    /// Fails like [`Sessions::open_session`], and with [`ServiceError::Unimplemented`] if the client sees another
    /// connection. That error does not count against the address, which all devices behind a proxy share.
    pub async fn admit_device(
        &self,
        header: &[u8],
        binding: Option<ChannelBinding>,
    ) -> Result<Session> {
        let malformed = || ServiceError::malformed("holdfast-open is no signed challenge in hex");
        let mut bytes = [0; Challenge::LEN + 64];
        hex::decode_to_slice(header, &mut bytes).map_err(|_| malformed())?;
        let (signed, signature) = bytes.split_last_chunk().ok_or_else(malformed)?;
        let Challenge { usage, wallet, member, nonce, ephemeral: key, .. } =
            Challenge::parse(signed)?;
        if usage != ChallengeUse::Session {
            return Err(malformed());
        }
        let binding =
            binding.filter(|binding| binding.value == nonce).ok_or(ServiceError::Unimplemented)?;
        if binding.since.elapsed() > Duration::from_secs(CHALLENGE_S) {
            return Err(ServiceError::Challenge);
        }
        let message = signed_message(TAG, signed);
        let verify = |members: Option<Membership>| {
            check_known(members.as_ref())?;
            let found = members.as_ref().and_then(|members| members.member(&member));
            let device = found.filter(|state| state.member.kind() == MemberKind::Device);
            let public = device.map_or_else(|| UNUSED_KEY.public(), |state| state.member.sign());
            es256::verify_own(public, &message, signature).map_err(|_| ServiceError::Denied)?;
            if !device.ok_or(ServiceError::Denied)?.is_active() {
                return Err(Rejection::MemberInactive.into());
            }
            let link = members.ok_or(ServiceError::Denied)?.last_link();
            let expires_s = self.cx.clock.now_s().saturating_add(SESSION_S);
            Ok(Session { wallet, member, link, key, expires_s })
        };
        pad_denial_latency(async {
            self.cx.check_serving()?;
            self.keys.ensure_session_keys().await?;
            // A member's id fixes its key, so any state can accept a signature. Only the current one can refuse it.
            match self.members_in_replica(wallet).await.map(verify) {
                Some(Ok(session)) => Ok(session),
                _ => verify(self.cx.members_of(wallet).await?),
            }
        })
        .await
    }

    /// `None` if this node has no readable replica of the wallet's group.
    async fn members_in_replica(&self, wallet: WalletId) -> Option<Option<Membership>> {
        let node = &self.cx.node;
        let reader = node.replica(node.group_of(&wallet)?).ok()?;
        self.cx.read_rows(|| Ok(reader.membership(wallet)?)).await.ok()
    }

    /// Checks in a linearizable state that the member may read.
    pub async fn confirm(&self, session: &Session) -> Result<()> {
        check_member(self.cx.members_of(session.wallet).await?, session.member)
    }

    /// Returns the token of an admitted device, and the data centres of its wallet.
    pub fn grant(&self, session: &Session) -> Result<(String, Vec<String>)> {
        let token = session.issue(&self.cx.keyring.service)?;
        self.cx.metrics.session_opened("device");
        Ok((token, Vec::from_iter(self.cx.node.data_centres_of(&session.wallet))))
    }
}
