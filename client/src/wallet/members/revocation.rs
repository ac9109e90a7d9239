//! Revokes a device, and changes the wallet key in the same commit.
//!
//! Local changes are not part of that commit and do not delay it. Devices that the revoked one pairs during the call go
//! with it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crypto::MemberKeys;
use futures::future::BoxFuture;
use sync::draft::Chain;
use types::{MemberId, Membership, SignedLink};

use super::devices::descendants;
use crate::deadline::Deadline;
use crate::error::{ClientError, Refusal, Result, Usage};
use crate::wallet::exchange::Exchange;

/// A revocation that the cluster has confirmed.
pub(crate) struct Revoked {
    /// False if the revocation of another call or member came first.
    pub(crate) is_by_this_call: bool,
    /// The members after it, if the local copy lacks its commit.
    pub(crate) members_ahead: Option<Membership>,
}

/// See [`crate::SharedWallet::revoke_and_report`].
pub(crate) fn revoke(exchange: &mut Exchange, device: MemberId) -> BoxFuture<'_, Result<bool>> {
    Box::pin(exchange.client.deadline().scope(async move {
        if device == exchange.device() {
            return Err(Usage::RevokesItself.into());
        }
        let was_active = exchange.known()?.membership.active(&device).is_some();
        let revoked = commit_revocation(exchange, device, was_active).await?;

        // A thief's records must not keep the owner waiting for the result.
        let limit = Deadline::after(exchange.client.deadlines.overall);
        if let Some(members) = revoked.members_ahead
            && let Err(error) = limit.scope(exchange.pull_after_control(&members)).await
        {
            if matches!(error, ClientError::Integrity(_)) {
                return Err(error);
            }
            tracing::warn!(%error, "the local copy lacks a revocation until the next pull");
        }
        Ok(revoked.is_by_this_call)
    }))
}

/// A revoker has no wallet key, and leaves its change to the next device that pushes.
pub(crate) async fn commit_revocation(
    exchange: &mut Exchange,
    device: MemberId,
    was_active: bool,
) -> Result<Revoked> {
    let links_at_start = OnceLock::new();
    let is_by_this_call = AtomicBool::new(false);
    let build = |exchange: &Exchange, chain: &mut Chain, links: &[SignedLink]| -> Result<_> {
        // The device must not pass the new key to one that it adds while this call loses a race.
        let later_links = links.get(*links_at_start.get_or_init(|| links.len())..);
        let mut leaving =
            descendants(&[device], later_links.unwrap_or_default(), exchange.device());
        leaving.insert(device);
        leaving.retain(|id| chain.membership.active(id).is_some());
        is_by_this_call.store(!leaving.is_empty(), Ordering::Relaxed);
        if leaving.is_empty() {
            // Another device, or an earlier attempt whose response was lost, has already revoked it.
            return if was_active { Ok(None) } else { Err(Refusal::NotActive(device).into()) };
        }

        leaving.into_iter().try_for_each(|id| chain.revoke(&exchange.member, id))?;
        if exchange.member.member().encryption_key().is_some() {
            chain.rotate(&exchange.member, exchange.newest_key(links)?.as_ref())?;
        }
        Ok(None)
    };

    let members_ahead = exchange.control(&build).await?;
    Ok(Revoked { is_by_this_call: is_by_this_call.into_inner(), members_ahead })
}
