//! Sessions for members that are not devices, such as recovery codes. They are found by locator in all wallet
//! groups.
//!
//! Only members know their locator, and a stranger who guesses one learns nothing without the key. Attempts are
//! still limited, because each asks all groups. A caller that a replica on this node shows to have the key passes that
//! limit, so that the failures of others block no recovery.

use std::net::IpAddr;
use std::time::Instant;

use proto::v1::{OpenReply, OpenRequest};
use types::{ChallengeUse, Locator, Membership};

use super::{DENIAL_STEP, Sessions, SignedChallenge, pad_denial_latency};
use crate::clock::sleep_to_multiple;
use crate::error::{Result, ServiceError};

impl Sessions {
    /// Exchanges a locator and a signed challenge for one session of each wallet in which the signer is active.
    ///
    /// Fails with [`ServiceError::Denied`] if the locator leads to no wallet, or to no member that signed this,
    /// without saying which.
    pub async fn open_by_locator(
        &self,
        request: &OpenRequest,
        address: Option<IpAddr>,
    ) -> Result<OpenReply> {
        let OpenRequest { locator, challenge, signature } = request;
        let locator = Locator::parse(locator)?;
        let signed = self.read_challenge(ChallengeUse::Recovery, challenge, signature)?;
        self.cx.check_serving()?;
        self.keys.ensure_session_keys().await?;
        let (member, began) = (signed.challenge.member, Instant::now());
        if let Err(busy) = self.attempts.take(address, locator)
            && (self.recoveries.wait(&member, began).is_some()
                || !self.opens_here(locator, &signed))
        {
            sleep_to_multiple(began.into(), DENIAL_STEP).await;
            return Err(busy);
        }
        pad_denial_latency(async {
            let wallets = self.cx.locate(locator).await?;
            let opened: Vec<_> =
                wallets.iter().filter(|members| opens(members, locator, &signed)).collect();
            if opened.is_empty() {
                signed.spend_verification_time();
                return Err(ServiceError::Denied);
            }
            let limited = self.recoveries.take(member, Instant::now());
            limited.map_err(|wait| ServiceError::too_fast("recoveries", wait))?;
            self.spend(&signed)?;
            let ids = opened.iter().map(|members| members.wallet()).collect();
            self.history.note_recovery(ids, member).await;
            let sessions = opened.into_iter().map(|members| self.issue(members, &signed));
            Ok(OpenReply { sessions: sessions.collect::<Result<_, _>>()? })
        })
        .await
    }

    /// Whether the challenge opens a wallet in this node's replicas, which may be stale. Asks no other node.
    fn opens_here(&self, locator: Locator, signed: &SignedChallenge) -> bool {
        let node = &self.cx.node;
        node.groups().into_iter().filter_map(|group| node.replica(group).ok()).any(|reader| {
            let wallets = reader.locator(locator).unwrap_or_default().into_iter();
            wallets
                .filter_map(|wallet| reader.membership(wallet).ok().flatten())
                .any(|members| opens(&members, locator, signed))
        })
    }
}

/// Whether the signer of the challenge is active in the wallet, under this locator.
fn opens(members: &Membership, locator: Locator, signed: &SignedChallenge) -> bool {
    let member = members.active(&signed.challenge.member).map(|state| &state.member);
    !members.erased()
        && member.is_some_and(|member| {
            member.locator() == Some(&locator) && signed.signed_by(member).is_ok()
        })
}
