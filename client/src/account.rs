//! Requests of an owner who has no device: with an account at the cluster's identity provider, or with nothing.

use std::sync::Arc;

use crypto::dpop::Login;
use prost::Message;
use proto::v1;
use sync::random::rng;
use tonic::Status;
use types::{MemberId, WalletId};

use crate::client::{Client, Reply, unary};
use crate::clock;
use crate::error::Result;
use crate::methods::Attempt;
use crate::session::with_proof;
use crate::settings::Settings;

/// [`Client::identity_provider`] over new connections.
pub async fn identity_provider(settings: &Settings) -> Result<v1::ProviderReply> {
    Client::from_settings(settings)?.identity_provider().await
}

/// [`Client::erasure_certificate`] over new connections.
pub async fn erasure_certificate(settings: &Settings, wallet: WalletId) -> Result<String> {
    Client::from_settings(settings)?.erasure_certificate(wallet).await
}

impl Client {
    /// Asks the cluster where and how owners log in.
    pub async fn identity_provider(&self) -> Result<v1::ProviderReply> {
        let request = v1::ProviderRequest { for_staff: false };
        self.ask("/holdfast.v1.Accounts/Provider", request, None).await
    }

    /// Fetches the signed certificate of an erased wallet. It says whether the erasure is final yet.
    pub async fn erasure_certificate(&self, wallet: WalletId) -> Result<String> {
        let request = v1::CertificateRequest { wallet: wallet.as_bytes().to_vec().into() };
        let path = "/holdfast.v1.Audit/ErasureCertificate";
        Ok(self.ask::<v1::SignedText>(path, request, None).await?.text)
    }

    /// Uses a login at the provider that [`Client::identity_provider`] names.
    pub fn account(&self, login: Login) -> Account {
        Account { client: self.clone(), login: Arc::new(login) }
    }
}

/// A wallet that is bound to an account.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BoundWallet {
    /// Its id.
    pub wallet: WalletId,
    /// Its active devices.
    pub devices: Vec<MemberId>,
    /// Whether it was erased.
    pub erased: bool,
}

/// An owner who has logged in. An account reads no record and adds no device.
///
/// Changes need a recent login with several factors, and otherwise fail with the refusal `step_up`.
pub struct Account {
    client: Client,
    login: Arc<Login>,
}

impl Account {
    /// [`Client::account`] over new connections. Fails if the settings are invalid.
    pub fn new(settings: &Settings, login: Login) -> Result<Self> {
        Ok(Client::from_settings(settings)?.account(login))
    }

    /// Returns a registration token for one wallet.
    pub async fn registration_token(&self) -> Result<String> {
        let invitation: v1::Invitation =
            self.ask("/holdfast.v1.Accounts/Register", v1::RegisterRequest {}).await?;
        Ok(invitation.token)
    }

    /// Lists the wallets that [`crate::Ownership::bind`] has bound to this account.
    pub async fn wallets(&self) -> Result<Vec<BoundWallet>> {
        let bound: v1::BoundWallets =
            self.ask("/holdfast.v1.Accounts/List", v1::ListWalletsRequest {}).await?;
        let parse = |bound: &v1::BoundWallet| {
            let devices = bound.devices.iter().filter_map(|id| MemberId::parse(id).ok()).collect();
            Some(BoundWallet {
                wallet: WalletId::parse(&bound.wallet).ok()?,
                devices,
                erased: bound.erased,
            })
        };
        Ok(bound.wallets.iter().filter_map(parse).collect())
    }

    /// Revokes these devices of a bound wallet, or all if there are none.
    pub async fn revoke(&self, wallet: WalletId, devices: &[MemberId]) -> Result<()> {
        let devices = devices.iter().map(|id| id.as_bytes().to_vec().into()).collect();
        let request =
            v1::RevokeDevicesRequest { wallet: wallet.as_bytes().to_vec().into(), devices };
        self.ask::<v1::BoundWallet>("/holdfast.v1.Accounts/RevokeDevices", request).await.map(drop)
    }

    /// Erases a bound wallet. This cannot be undone.
    pub async fn erase(&self, wallet: WalletId) -> Result<()> {
        let request = v1::EraseRequest { wallet: wallet.as_bytes().to_vec().into() };
        self.ask::<v1::BoundWallet>("/holdfast.v1.Accounts/Erase", request).await.map(drop)
    }

    /// Each attempt first learns the node's nonce from its refusal.
    pub(crate) async fn ask<R: Reply + Message + Default + 'static>(
        &self,
        path: &'static str,
        message: impl Message + Clone + 'static,
    ) -> Result<R> {
        let attempt = |node| -> Attempt<R> {
            let client = self.client.clone();
            let login = self.login.clone();
            let message = message.clone();
            let send = move |nonce: Option<&str>| -> Result<_, Status> {
                let now_s =
                    clock::now_s().saturating_add_signed(client.clock_offset_s(node).unwrap_or(0));
                let proof = login
                    .proof(&mut rng(), "POST", path, nonce, now_s)
                    .map_err(|error| Status::internal(error.to_string()))?;
                let request = with_proof(message.clone(), &login.token, &proof)
                    .ok_or_else(|| Status::unauthenticated("the access token is damaged"))?;
                Ok(unary(client.methods.channel(node), path, request))
            };
            Box::pin(async move {
                let first = send(None)?.await;
                let refusal = first.as_ref().err();
                let nonce = refusal.and_then(|status| status.metadata().get("dpop-nonce"));
                match nonce.and_then(|nonce| nonce.to_str().ok()).map(str::to_owned) {
                    Some(nonce) => send(Some(&nonce))?.await,
                    None => first,
                }
            })
        };
        self.client.call(None, attempt).await
    }
}
