//! The commit that gives a wallet a new recovery code or passphrase.

use crypto::{MemberKeys, SoftwareMember};
use futures::future::BoxFuture;
use sync::draft::{Chain, RecordChanges};
use types::{MemberId, MemberKind, MemberState};

use super::keep::Keep;
use crate::error::Result;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::members::devices::admitted_by_code;
use crate::wallet::members::lost::mend_keys;

/// Adds a recovery code or passphrase with the authority of `signer`, and revokes the members that it replaces.
pub(super) fn replace<'a>(
    exchange: &'a mut Exchange,
    signer: &'a SoftwareMember,
    new: &'a SoftwareMember,
    keep: &'a Keep,
) -> BoxFuture<'a, Result<()>> {
    let kind = new.member().kind();
    // A new code, a member by then, signs the revocations, because a code cannot revoke itself.
    let revoker = if kind == MemberKind::RecoveryCode { new } else { signer };
    let build = move |exchange: &mut Exchange| {
        let known = exchange.known()?;
        let replaced = known.membership.active_members().filter(|old| replaces(kind, old));
        let mut leaving: Vec<MemberId> = replaced.map(|state| state.id).collect();
        let devices = admitted_by_code(&exchange.records)?.into_iter().map(|device| device.id);
        leaving.extend(devices.filter(|id| !keep.keeps(id)));

        let mut chain = Chain::of(known);
        let key = exchange.newest_key(&exchange.records.links()?)?;
        let key = key.map_or_else(|| chain.rotate(signer, None), Ok)?;
        chain.add(&[signer, new], new.member(), &key)?;
        leaving.into_iter().try_for_each(|id| chain.revoke(revoker, id))?;
        chain.rotate(&exchange.member, Some(&key))?;
        exchange.sign_and_store(chain, RecordChanges::default()).map(Some)
    };
    Box::pin(async move {
        exchange.commit(Policy::Merging, build).await?;
        mend_keys(exchange).await;
        Ok(())
    })
}

/// Whether a new member of this kind ends an old one. Only a code adds passphrases, and revokers after the genesis.
fn replaces(new: MemberKind, old: &MemberState) -> bool {
    match old.member.kind() {
        MemberKind::Device => false,
        MemberKind::Passphrase => true,
        MemberKind::RecoveryCode => new == MemberKind::RecoveryCode,
        MemberKind::Revoker => new == MemberKind::RecoveryCode && old.added > 0,
    }
}
