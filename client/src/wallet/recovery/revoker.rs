//! Revoker code: revokes a lost device when no other device is available. A revoker has no decryption key: it sees
//! the member list and signs the revocation. The next device that pushes changes the wallet key.

use crypto::RevokerCode;
use futures::future::BoxFuture;
use types::{MemberId, Membership, WalletId};

use super::by_code::CodeReader;
use crate::client::Client;
use crate::error::Result;
use crate::fetch::FOR_CONTROL;
use crate::settings::Settings;
use crate::wallet::exchange::Exchange;
use crate::wallet::lifecycle::open::Env;
use crate::wallet::members::devices::Device;
use crate::wallet::members::revocation::commit_revocation;

/// A wallet opened with its revoker code.
pub struct Revoker {
    /// In memory, with the code as its member and without records.
    exchange: Exchange,
    members: Membership,
}

impl Client {
    /// Finds the wallet of a revoker code and verifies its membership chain from the genesis on. After a restore,
    /// also commits the journal's links. Fails like [`crate::Recovery::open`].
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
        let reader =
            CodeReader { client: env.client, code: code.member_keys().into(), oldest: None };
        let brief = FOR_CONTROL.brief();
        let opening = async { reader.commit(reader.open(None, brief).await?, brief).await };
        let opened = reader.client.deadline().scope(opening).await?;
        let mut exchange = reader.as_member(&opened);
        if opened.received.lacks_records() {
            exchange.note_listed(Some(opened.ahead()));
        } else {
            exchange.merge(reader.decrypt(&opened).await?)?;
        }
        Ok(Self { exchange, members: opened.tip.membership })
    }

    /// The wallet's id.
    pub fn wallet(&self) -> WalletId {
        self.exchange.wallet()
    }

    /// Lists all current and former members in the order in which they were added. Names are encrypted and therefore
    /// `None`.
    pub fn devices(&self) -> Vec<Device> {
        self.members.members().iter().map(|state| Device::new(state, None, false)).collect()
    }

    /// Revokes a device. Once this returns, every node refuses it. After an unknown outcome, call it again: it has
    /// one effect.
    ///
    /// Fails with [`crate::Refusal::NotActive`] if the member is not active, or [`crate::Refusal::Link`] if it is no
    /// device.
    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.revoke_and_report(device).await.map(drop) })
    }

    /// Like [`Revoker::revoke`]. Returns `false` if the revocation of another call or member came first.
    pub fn revoke_and_report(&mut self, device: MemberId) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let was_active = self.members.active(&device).is_some();
            let revoked = commit_revocation(&mut self.exchange, device, was_active).await?;
            self.members = match revoked.members_ahead {
                Some(members) => members,
                None => self.exchange.known()?.membership.clone(),
            };
            Ok(revoked.is_by_this_call)
        })
    }
}
