//! Changes that need the recovery code: binding the wallet to an account, and erasing it.

use crypto::{MemberKeys, RecoveryCode, RevokerCode, SoftwareMember};
use proto::v1;
use sync::draft::{Chain, RecordChanges};
use sync::random::rng;
use types::{MemberId, MemberKind, SignedLink};

use crate::Account;
use crate::error::{Refusal, Result};
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::connection::ERASED_NOTE;
use crate::wallet::exchange::policy::Policy;

/// Lets an account revoke the devices of this wallet and erase it, in place of an earlier account.
///
/// The cluster gets the code of a new revoker, which decrypts nothing and adds no device.
pub(crate) async fn bind(
    exchange: &mut Exchange,
    code: &RecoveryCode,
    account: &Account,
) -> Result<()> {
    let code = code.member_keys();
    check_code(exchange, &code).await?;

    let revoker = RevokerCode::generate(&mut rng());
    let revoker_keys = revoker.member_keys();
    let add_revoker = |chain: &mut Chain, exchange: &mut Exchange| {
        let key = exchange.current_key(chain)?;
        Ok(chain.add(&[&code, &revoker_keys], revoker_keys.member(), &key)?)
    };
    change_members(exchange, add_revoker).await?;

    let request = v1::BindRequest {
        wallet: exchange.wallet().as_bytes().to_vec().into(),
        revoker_code: revoker.reveal().as_str().to_owned(),
    };
    let bound = account.ask::<v1::BoundWallet>("/holdfast.v1.Accounts/Bind", request).await;
    // After a failure, the earlier binding stays.
    revoke_bindings(exchange, &code, |id| (id == revoker_keys.id()) == bound.is_err()).await?;
    bound.map(drop)
}

pub(crate) async fn unbind(exchange: &mut Exchange, code: &RecoveryCode) -> Result<()> {
    let code = code.member_keys();
    check_code(exchange, &code).await?;
    revoke_bindings(exchange, &code, |_| true).await
}

pub(crate) async fn erase(exchange: &mut Exchange, code: &RecoveryCode) -> Result<()> {
    let code = code.member_keys();
    let build = |_: &Exchange, chain: &mut Chain, _: &[SignedLink]| -> Result<_> {
        chain.membership.active(&code.id()).ok_or(Refusal::NotActive(code.id()))?;
        chain.erase(&code)?;
        Ok(None)
    };
    if exchange.control(&build).await?.is_some() {
        exchange.records.local.set_note(ERASED_NOTE, &true)?;
    }
    exchange.records.purge(None).map(drop)
}

/// Pulls, and checks that a recovery code or passphrase is active.
pub(crate) async fn check_code(exchange: &mut Exchange, code: &SoftwareMember) -> Result<()> {
    Box::pin(exchange.pull_members()).await?;
    if exchange.known()?.membership.active(&code.id()).is_none() {
        return Err(Refusal::NotActive(code.id()).into());
    }
    Ok(())
}

/// The revoker on paper is from the genesis. All later ones belong to accounts.
async fn revoke_bindings(
    exchange: &mut Exchange,
    code: &SoftwareMember,
    is_chosen: impl Fn(MemberId) -> bool,
) -> Result<()> {
    let members = exchange.known()?.membership.active_members();
    let bindings =
        members.filter(|state| state.member.kind() == MemberKind::Revoker && state.added > 0);
    let chosen: Vec<_> = bindings.map(|state| state.id).filter(|id| is_chosen(*id)).collect();
    for id in chosen {
        change_members(exchange, |chain, _| Ok(chain.revoke(code, id)?)).await?;
    }
    Ok(())
}

async fn change_members(
    exchange: &mut Exchange,
    change: impl Fn(&mut Chain, &mut Exchange) -> Result<()>,
) -> Result<()> {
    let build = |exchange: &mut Exchange| {
        let mut chain = Chain::of(exchange.known()?);
        change(&mut chain, exchange)?;
        exchange.sign_and_store(chain, RecordChanges::default()).map(Some)
    };
    exchange.commit(Policy::Merging, build).await.map(drop)
}
