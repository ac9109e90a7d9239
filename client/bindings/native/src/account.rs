//! Accounts at the cluster's identity provider, and erasure.

use std::sync::Arc;

use client::{ClientError, Secret};
use parking_lot::Mutex;
use sync::random::rng;

use crate::cluster::Cluster;
use crate::error::{Result, SdkError, invalid, parse, parse_all};
use crate::platform::{now_s, run};
use crate::recovery::parse_code;
use crate::wallet::{SharedWallet, on_runtime};

/// Where and how owners log in, with OpenID Connect.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct IdentityProvider {
    pub issuer: String,
    pub client_id: String,
    pub audience: String,
    pub scope: String,
    pub resource_parameter: String,
    /// Changes need one of these, and a login that is at most `max_age_s` old.
    pub acr_values: Vec<String>,
    pub max_age_s: u64,
    pub allows_bearer: bool,
}

/// An access token with its key (RFC 9449). Send `proof` with the request for a token, then call `set_token`.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Login(Mutex<client::Login>);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Login {
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn begin() -> Self {
        Self(client::Login::begin(&mut rng()).into())
    }

    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn from_file(file: Vec<u8>) -> Result<Self, SdkError> {
        Ok(Self(parse_login(file)?.into()))
    }

    /// The file contains the private key.
    pub fn to_file(&self) -> Vec<u8> {
        self.0.lock().to_file().expose().to_vec()
    }

    /// The value of the header `dpop` for one request.
    pub fn proof(
        &self,
        method: String,
        url: String,
        nonce: Option<String>,
    ) -> Result<String, SdkError> {
        let proof = self.0.lock().proof(&mut rng(), &method, &url, nonce.as_deref(), now_s());
        Ok(proof.map_err(ClientError::from)?)
    }

    pub fn set_token(&self, token: String) {
        self.0.lock().token = token.into();
    }
}

fn parse_login(file: Vec<u8>) -> Result<client::Login> {
    client::Login::from_file(&Secret::new(file)).ok_or_else(|| invalid("this is no saved login"))
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Cluster {
    pub async fn identity_provider(&self) -> Result<IdentityProvider, SdkError> {
        let client = self.0.clone();
        let provider = run(async move { Ok(client.identity_provider().await?) }).await?;
        Ok(IdentityProvider {
            issuer: provider.issuer,
            client_id: provider.client_id,
            audience: provider.audience,
            scope: provider.scope,
            resource_parameter: provider.resource_parameter,
            acr_values: provider.acr_values,
            max_age_s: provider.max_age_s,
            allows_bearer: provider.allows_bearer,
        })
    }

    pub fn account(&self, login: &Login) -> Result<Account, SdkError> {
        Ok(Account(self.0.account(parse_login(login.to_file())?).into()))
    }

    /// The signed certificate of an erased wallet.
    pub async fn erasure_certificate(&self, wallet: String) -> Result<String, SdkError> {
        let (client, wallet) = (self.0.clone(), parse(&wallet)?);
        run(async move { Ok(client.erasure_certificate(wallet).await?) }).await
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct BoundWallet {
    pub wallet: String,
    pub devices: Vec<String>,
    pub is_erased: bool,
}

/// An owner who has logged in. An account reads no record and adds no device.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Account(Arc<client::Account>);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Account {
    /// A token that creates one wallet.
    pub async fn registration_token(&self) -> Result<String, SdkError> {
        let account = self.0.clone();
        run(async move { Ok(account.registration_token().await?) }).await
    }

    pub async fn wallets(&self) -> Result<Vec<BoundWallet>, SdkError> {
        let account = self.0.clone();
        let convert = |bound: client::BoundWallet| BoundWallet {
            wallet: bound.wallet.to_string(),
            devices: bound.devices.iter().map(ToString::to_string).collect(),
            is_erased: bound.erased,
        };
        run(async move { Ok(account.wallets().await?.into_iter().map(convert).collect()) }).await
    }

    /// Revokes these devices of a bound wallet, or all if there are none.
    pub async fn revoke(&self, wallet: String, devices: Vec<String>) -> Result<(), SdkError> {
        let (account, wallet) = (self.0.clone(), parse(&wallet)?);
        let devices: Vec<client::MemberId> = parse_all(&devices)?;
        run(async move { Ok(account.revoke(wallet, &devices).await?) }).await
    }

    /// Erases a bound wallet. This cannot be undone.
    pub async fn erase(&self, wallet: String) -> Result<(), SdkError> {
        let (account, wallet) = (self.0.clone(), parse(&wallet)?);
        run(async move { Ok(account.erase(wallet).await?) }).await
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Lets an account revoke the devices of this wallet and erase it.
    pub async fn bind(&self, recovery_code: String, account: &Account) -> Result<(), SdkError> {
        let (code, account) = (parse_code(&recovery_code)?, account.0.clone());
        on_runtime!(self, |wallet| wallet.bind(&code, &account).await?)
    }

    pub async fn unbind(&self, recovery_code: String) -> Result<(), SdkError> {
        let code = parse_code(&recovery_code)?;
        on_runtime!(self, |wallet| wallet.unbind(&code).await?)
    }

    /// Erases the wallet on the servers. This cannot be undone.
    pub async fn erase(&self, recovery_code: String) -> Result<(), SdkError> {
        let code = parse_code(&recovery_code)?;
        on_runtime!(self, |wallet| wallet.erase(&code).await?)
    }
}
