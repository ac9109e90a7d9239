//! The new device of a recovery: its local copy, and the commit that makes it a member.

use crypto::{MemberKeys, WalletKey};
use sync::draft::Chain;
use sync::verify::{Verified, verify_tip};
use types::{FollowRefused, LinkPayload, MemberId, MemberKind, Membership, SignedLink};

use super::RecoverOptions;
use crate::error::{ClientError, Refusal, Result, Unavailable, Usage, Violation};
use crate::fetch::FOR_CONTROL;
use crate::keys::Keys;
use crate::wallet::audit::compare::HeadCode;
use crate::wallet::core::Core;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::ancestry::head_in;
use crate::wallet::exchange::control::Ahead;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::exchange::revoked_ahead::check_extends;
use crate::wallet::exchange::steps::TAKEN_OVER;
use crate::wallet::lifecycle::open::{self, Env};
use crate::wallet::members::devices::name_this_device;
use crate::wallet::records::Records;
use crate::wallet::recovery::keep::Keep;

/// Removes a commit of an earlier call that revokes other devices than `revoked`. If the cluster accepted it
/// after all, the next commit conflicts with it, and this device is already a member.
pub(super) fn forget_other_choice(records: &Records, revoked: &[MemberId]) -> Result<()> {
    let Some(unconfirmed) = records.unconfirmed()? else { return Ok(()) };
    let payloads = unconfirmed.links.iter().map(|link| &link.link().payload);
    let leaving = payloads.filter_map(|payload| match payload {
        LinkPayload::Revoke(revoke) => Some(&revoke.member),
        _ => None,
    });
    if leaving.eq(revoked) { Ok(()) } else { records.forget_unconfirmed(&unconfirmed) }
}

/// Makes a brief pull whose history must contain the head `oldest`, which is newer than the local copy.
pub(super) async fn pull_briefly_to(exchange: &mut Exchange, oldest: HeadCode) -> Result<Ahead> {
    let whole = exchange.fetch_whole(FOR_CONTROL.with_head(oldest.seq).brief()).await?;
    let tip = verify_tip(exchange.wallet(), None, &whole)?;
    let stored = exchange.known()?;
    oldest.check(head_in(&whole, oldest.seq)?)?;
    check_extends(&whole.links, &stored.membership)?;
    // The download of the records checks a stored head that is too old for this outline.
    if whole.head_at(stored.head.head().seq).is_some_and(|hash| hash != stored.head.hash()) {
        return Err(Violation::from(FollowRefused::Fork).into());
    }
    Ok(Ahead { tip, links: whole.links })
}

/// Prepares the local storage for the wallet of the code. This device is not a member yet.
pub(super) async fn prepare(
    env: Env,
    keys: Keys,
    found: Verified,
    options: &RecoverOptions,
) -> Result<Core> {
    let id = found.known.membership.wallet();
    let mut core = open::prepare(env, keys, id)?;
    if options.keep != Keep::All {
        core.records().note_scope(crate::Scope::All)?;
    }
    let name = options.device_name.clone();
    let store = move |exchange: &mut Exchange| {
        exchange.merge(found)?;
        name_this_device(&exchange.records, &name)
    };
    core.exchange.run_blocking(store).await?;
    Ok(core)
}

/// Reads as this device from now on.
pub(super) fn forget_code(exchange: &mut Exchange) {
    exchange.code = None;
    exchange.connection.set_session(None);
    exchange.forget_key();
}

/// Makes this device a member, authorized by the code.
pub(super) async fn join(exchange: &mut Exchange, ahead: Option<Ahead>, keep: &Keep) -> Result<()> {
    let refusal = match commit_join(exchange, ahead.clone(), keep).await {
        Err(error) if is_refusal_of(exchange.reader().id(), &error) => error,
        joined => return joined,
    };
    // The code may have added this device before it was replaced.
    forget_code(exchange);
    match exchange.pull_again(ahead.as_ref()).await {
        Err(ClientError::Refused(_)) => Err(refusal),
        ahead => commit_join(exchange, ahead?, keep).await,
    }
}

async fn commit_join(exchange: &mut Exchange, mut ahead: Option<Ahead>, keep: &Keep) -> Result<()> {
    let was_member = exchange.records.is_member();
    // A head that is ahead has decided the fate of a stored commit.
    if ahead.is_none() {
        exchange.send_unconfirmed(Records::unconfirmed, Policy::Immediate).await?;
    }
    if !was_member && exchange.records.is_member() {
        // The cluster may have accepted that commit long ago.
        ahead = Box::pin(exchange.pull_briefly()).await?;
    }
    let with_name = |exchange: &Exchange, chain: &mut Chain, links: &[SignedLink]| {
        link_join(exchange, chain, links, keep)
    };
    let without_name = |exchange: &Exchange, chain: &mut Chain, links: &[SignedLink]| {
        link_join(exchange, chain, links, keep).map(|_| None)
    };
    let mut joined = exchange.control_from(ahead.clone(), &with_name).await;
    if joined.as_ref().is_err_and(|error| error.refusal_code() == Some("quota_full")) {
        // Membership links have their own quota. The next push sends the records.
        joined = exchange.control_from(ahead, &without_name).await;
    }
    if let Some(members) = joined? {
        exchange.pull_after_control(&members).await.map_err(after_revocations)?;
    }
    Ok(())
}

/// Appends the links of the recovery, and returns the new wallet key. `None` if an earlier commit has left nothing
/// to do.
pub(super) fn link_join(
    exchange: &Exchange,
    chain: &mut Chain,
    links: &[SignedLink],
    keep: &Keep,
) -> Result<Option<WalletKey>> {
    let code = exchange.reader();
    let leaving = leaving(&chain.membership, keep, Some(exchange.device()));
    let is_new = match chain.membership.member(&exchange.device()) {
        Some(own) if !own.is_active() => return Err(Refusal::NotActive(own.id).into()),
        Some(_) if leaving.is_empty() => return Ok(None),
        own => own.is_none(),
    };
    let before = exchange.newest_key(links)?;
    if code.member().kind() != MemberKind::Passphrase {
        // The revocations make room in a wallet with the maximum number of members.
        leaving.into_iter().try_for_each(|device| chain.revoke(code, device))?;
        let key = chain.rotate(code, before.as_ref())?;
        if is_new {
            chain.add(&[code, &exchange.member], exchange.member.member(), &key)?;
        }
        return Ok(Some(key));
    }
    // A passphrase may not revoke, and the device that it has added may. Nodes keep a place for that device.
    let before = before.map_or_else(|| chain.rotate(code, None), Ok)?;
    if is_new {
        chain.add(&[code, &exchange.member], exchange.member.member(), &before)?;
    }
    leaving.into_iter().try_for_each(|device| chain.revoke(&exchange.member, device))?;
    Ok(Some(chain.rotate(code, Some(&before))?))
}

/// Corrects an error that would let the user believe that the other devices still work.
pub(super) fn after_revocations(error: ClientError) -> ClientError {
    match error {
        ClientError::Unavailable(Unavailable::NotDone { seconds, last }) => {
            let last = format!("{}{last}", Unavailable::HALF_RECOVERED);
            Unavailable::Unknown { seconds, last }.into()
        }
        ClientError::Usage(usage) if usage == TAKEN_OVER => Usage::Invalid(
            "the devices that you do not keep are revoked, but another creation, recovery or pairing has taken \
             this profile meanwhile: use its wallet, or repeat the recovery in another profile",
        )
        .into(),
        error => error,
    }
}

/// Whether the cluster does not accept this code or passphrase for the wallet.
pub(super) fn is_refusal_of(code: MemberId, error: &ClientError) -> bool {
    match error {
        ClientError::Refused(Refusal::NotActive(id)) => *id == code,
        error => matches!(error, ClientError::Refused(Refusal::NoWalletForCode)),
    }
}

/// The active devices that are neither kept nor the `new` one.
pub(super) fn leaving(members: &Membership, keep: &Keep, new: Option<MemberId>) -> Vec<MemberId> {
    let devices =
        members.active_members().filter(|state| state.member.kind() == MemberKind::Device);
    devices.map(|state| state.id).filter(|id| !keep.keeps(id) && Some(*id) != new).collect()
}
