//! Changes that need the recovery code: binding the wallet to an account, and erasing it.

use crypto::{MemberKeys, RecoveryCode, RevokerCode, SoftwareMember};
use proto::v1;
use sync::draft::{Chain, RecordChanges};
use sync::random::rng;
use types::{MemberId, MemberKind, SignedLink};

use crate::Account;
use crate::error::{Refusal, Result};
use crate::wallet::Wallet;
use crate::wallet::api::handles::Ownership;
use crate::wallet::exchange::connection::ERASED_NOTE;
use crate::wallet::exchange::submit::Policy;

impl Ownership<'_> {
    /// Lets an account revoke the devices of this wallet and erase it, in place of an earlier account.
    ///
    /// The cluster gets the code of a new revoker, which decrypts nothing and adds no device.
    pub async fn bind(&mut self, code: &RecoveryCode, account: &Account) -> Result<()> {
        let code = code.member_keys();
        let revoker = RevokerCode::generate(&mut rng());
        let keys = revoker.member_keys();
        self.wallet.check_code(&code).await?;
        self.change_members(|chain, wallet| {
            let key = wallet.current_key(chain)?;
            Ok(chain.add(&[&code, &keys], keys.member(), &key)?)
        })
        .await?;
        let request = v1::BindRequest {
            wallet: self.wallet.id().as_bytes().to_vec().into(),
            revoker_code: revoker.reveal().as_str().to_owned(),
        };
        let bound = account.ask::<v1::BoundWallet>("/holdfast.v1.Accounts/Bind", request).await;
        // After a failure, the earlier binding stays.
        self.revoke_bindings(&code, |id| (id == keys.id()) == bound.is_err()).await?;
        bound.map(drop)
    }

    /// Ends the binding to an account, if there is one.
    pub async fn unbind(&mut self, code: &RecoveryCode) -> Result<()> {
        let code = code.member_keys();
        self.wallet.check_code(&code).await?;
        self.revoke_bindings(&code, |_| true).await
    }

    /// Erases the wallet on the servers. This cannot be undone. See [`crate::erasure_certificate`].
    pub async fn erase(&mut self, code: &RecoveryCode) -> Result<()> {
        let code = code.member_keys();
        let build = |_: &Wallet, chain: &mut Chain, _: &[SignedLink]| -> Result<_> {
            chain.membership.active(&code.id()).ok_or(Refusal::NotActive(code.id()))?;
            chain.erase(&code)?;
            Ok(None)
        };
        if self.wallet.remedy(&build).await?.is_some() {
            self.wallet.local.set_note(ERASED_NOTE, &true)?;
        }
        self.wallet.purge(None).map(drop)
    }

    /// The revoker on paper is from the genesis. All later ones belong to accounts.
    async fn revoke_bindings(
        &mut self,
        code: &SoftwareMember,
        is_chosen: impl Fn(MemberId) -> bool,
    ) -> Result<()> {
        let bindings = self
            .wallet
            .known()?
            .membership
            .active_members()
            .filter(|state| state.member.kind() == MemberKind::Revoker && state.added > 0);
        for id in bindings.map(|state| state.id).filter(|id| is_chosen(*id)).collect::<Vec<_>>() {
            self.change_members(|chain, _| Ok(chain.revoke(code, id)?)).await?;
        }
        Ok(())
    }

    async fn change_members(
        &mut self,
        change: impl Fn(&mut Chain, &mut Wallet) -> Result<()>,
    ) -> Result<()> {
        let next = |wallet: &mut Wallet| {
            let mut chain = Chain::of(wallet.known()?);
            change(&mut chain, wallet)?;
            wallet.draft(chain, RecordChanges::default()).map(Some)
        };
        self.wallet.commit(Policy::MERGING, next).await.map(drop)
    }
}
