//! Sessions for members that are not devices, such as recovery codes. They are found by locator in all wallet
//! groups.
//!
//! Only members know their locator, and a stranger who guesses one learns nothing without the key. Attempts are
//! still limited, because each asks all groups. A caller that a replica on this node shows to have the key passes that
//! limit, so that the failures of others block no recovery.
//!
//! A recovery needs only the group of its wallet. If other groups do not answer, the reply has the sessions that were
//! found, and is marked as incomplete. Only a complete search denies that a wallet exists.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use futures::StreamExt;
use proto::v1::{self, OpenRequest};
use store::Reader;
use tokio::time::timeout_at;
use types::{ChallengeUse, Locator, Membership};

use super::{DENIAL_STEP, Sessions, SignedChallenge, pad_denial_latency};
use crate::clock::sleep_to_multiple;
use crate::context::members::distinct;
use crate::error::{Code, Result, ServiceError};

/// The age of a request at which a search that has found a wallet ends. Clients wait a second for the session.
const SEARCH_WAITS: Duration = Duration::from_millis(400);

const INCOMPLETE: ServiceError = ServiceError::Unavailable(
    "the search for the wallet is incomplete, because this node cannot read all groups; try again",
);

/// The sessions of a member. It extends the encoding of [`v1::OpenReply`], so that nodes of any release can forward it.
#[derive(prost::Message)]
pub struct Opened {
    /// One for each wallet that was found; never empty.
    #[prost(message, repeated, tag = "1")]
    pub sessions: Vec<v1::Session>,
    /// Whether a group has not answered, which may have a further wallet of the member.
    #[prost(bool, tag = "15")]
    pub is_incomplete: bool,
}

/// The wallets that a challenge opens.
struct Matches {
    wallets: Vec<Membership>,
    /// Why the search is incomplete.
    gap: Option<ServiceError>,
}

impl Sessions {
    /// Exchanges a locator and a signed challenge for one session of each wallet in which the signer is active.
    ///
    /// Fails with [`ServiceError::Denied`] if the locator leads to no wallet, or to no member that signed this,
    /// without saying which. If a group has not answered, it fails with that group's error instead.
    pub async fn open_by_locator(
        &self,
        request: &OpenRequest,
        address: Option<IpAddr>,
    ) -> Result<Opened> {
        let OpenRequest { locator, challenge, signature } = request;
        let locator = Locator::parse(locator)?;
        let signed = self.read_challenge(ChallengeUse::Recovery, challenge, signature)?;
        let search_until = tokio::time::Instant::now() + SEARCH_WAITS;
        self.cx.check_serving()?;
        self.keys.ensure_session_keys().await?;
        let (member, began) = (signed.challenge.member, Instant::now());
        if let Err(busy) = self.attempts.take(address, locator)
            && (self.recoveries.wait(&member, began).is_some()
                || !self.opens_here(locator, &signed))
        {
            sleep_to_multiple(began.into(), DENIAL_STEP).await;
            // During a restore, the caller's own retries use up its attempts.
            let is_restoring = self.replicas().any(|reader| reader.restoring().unwrap_or(false));
            return Err(if is_restoring { ServiceError::Restoring } else { busy });
        }
        pad_denial_latency(async {
            let Matches { wallets, gap } = self.find_matches(locator, &signed, search_until).await;
            if wallets.is_empty() {
                signed.spend_verification_time();
                return Err(gap.unwrap_or(ServiceError::Denied));
            }
            let limited = self.recoveries.take(member, Instant::now());
            limited.map_err(|wait| ServiceError::too_fast("recoveries", wait))?;
            self.spend(&signed)?;
            let ids = wallets.iter().map(|members| members.wallet()).collect();
            self.history.note_recovery(ids, member).await;
            let sessions = wallets.iter().map(|members| self.issue(members, &signed));
            Ok(Opened {
                sessions: sessions.collect::<Result<_, _>>()?,
                is_incomplete: gap.is_some(),
            })
        })
        .await
    }

    /// Searches all groups. If a wallet matches, the other groups have only `until` to answer.
    async fn find_matches(
        &self,
        locator: Locator,
        signed: &SignedChallenge,
        until: tokio::time::Instant,
    ) -> Matches {
        let mut search = self.cx.search(locator);
        let mut wallets = Vec::new();
        let mut gap = None;
        loop {
            let answer = if wallets.is_empty() {
                Ok(search.next().await)
            } else {
                timeout_at(until, search.next()).await
            };
            match answer {
                Ok(Some(Ok(found))) => {
                    wallets.extend(found.into_iter().filter(|it| opens(it, locator, signed)));
                }
                Ok(Some(Err(error))) if error.code() == Code::Unavailable => {
                    gap = gap.or(Some(INCOMPLETE));
                }
                Ok(Some(Err(error))) => gap = Some(error),
                Ok(None) => return Matches { wallets: distinct(wallets), gap },
                Err(_) => return Matches { wallets: distinct(wallets), gap: Some(INCOMPLETE) },
            }
        }
    }

    /// Whether the challenge opens a wallet in this node's replicas, which may be stale. Asks no other node.
    fn opens_here(&self, locator: Locator, signed: &SignedChallenge) -> bool {
        self.replicas().any(|reader| {
            let wallets = reader.locator(locator).unwrap_or_default().into_iter();
            wallets
                .filter_map(|wallet| reader.membership(wallet).ok().flatten())
                .any(|members| opens(&members, locator, signed))
        })
    }

    fn replicas(&self) -> impl Iterator<Item = Reader> {
        let node = &self.cx.node;
        node.groups().into_iter().filter_map(|group| node.replica(group).ok())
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
