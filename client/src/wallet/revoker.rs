//! Revoker code: revokes a lost device when no other device is available. A revoker has no decryption key: it sees
//! the member list and signs the revocation. The next device that pushes changes the wallet key.

use crypto::RevokerCode;
use futures::future::BoxFuture;
use types::ids::{MemberId, WalletId};

use super::{Device, Env, Wallet, by_code::open_by_code};
use crate::client::Client;
use crate::error::Result;
use crate::local::{Known, Local};
use crate::settings::Settings;

/// A wallet opened with its revoker code.
pub struct Revoker {
    /// In memory, with the code as its member and without records.
    wallet: Wallet,
}

impl Client {
    /// Finds the wallet of a revoker code and verifies its membership chain from the genesis on. After a restore,
    /// also commits the journal's links. Fails like [`crate::Recovery::run`].
    pub async fn revoker(&self, code: &RevokerCode) -> Result<Revoker> {
        Box::pin(Revoker::open_in(Env::of(self), code)).await
    }
}

impl Revoker {
    /// [`Client::revoker`] over new connections.
    pub fn open(settings: Settings, code: &RevokerCode) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move { Self::open_in(Env::new(settings)?, code).await })
    }

    pub(crate) async fn open_in(env: Env, code: &RevokerCode) -> Result<Self> {
        let code = code.member_keys().into();
        let found = open_by_code(&env.client, &code, None).await?;
        let found = found.commit(&env.client, &code).await?;
        let local = Local::in_memory(found.known.membership.wallet());
        let mut wallet = Wallet::new(env, code, Default::default(), local);
        wallet.advance(found)?;
        Ok(Self { wallet })
    }

    /// The wallet's id.
    pub fn wallet(&self) -> WalletId {
        self.wallet.id()
    }

    /// Lists all current and former members in the order in which they were added. Names are encrypted and therefore
    /// `None`.
    pub fn devices(&self) -> Vec<Device> {
        let members = self.wallet.known.iter().flat_map(|known: &Known| known.membership.members());
        members.map(|state| Device::new(state, None, false)).collect()
    }

    /// Revokes a device. Once this returns, every node refuses it. After an unknown outcome, a repeated call sends
    /// the same revocation again, with one effect.
    ///
    /// Fails with [`crate::Refusal::NotActive`] if the member is not active, or [`crate::Refusal::Link`] if it is no
    /// device.
    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.wallet.members_mut().revoke_member(device).await })
    }
}
