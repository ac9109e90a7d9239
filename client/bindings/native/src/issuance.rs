//! Offers, logins at issuers, and the batches that they give.

use client::{Access, Secret};

use crate::error::{Result, SdkError, of_holder};
use crate::holder::{Holder, holding};
use crate::wallet::SharedWallet;

/// An issuer's offer. Nothing is redeemed yet.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Offer(client::Offer);

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Offered {
    pub id: String,
    /// `dc+sd-jwt` or `mso_mdoc`.
    pub format: String,
    pub credential_type: String,
    pub name: Option<String>,
    pub needs_attested_keys: bool,
}

/// The form of a code that the issuer has sent by another channel.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct TransactionCode {
    pub is_numeric: bool,
    pub length: Option<u32>,
    pub description: Option<String>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Offer {
    pub fn issuer(&self) -> String {
        self.0.issuer.clone()
    }

    /// The name that the issuer gives itself. Nothing proves it.
    pub fn issuer_name(&self) -> Option<String> {
        self.0.issuer_name.clone()
    }

    pub fn credentials(&self) -> Vec<Offered> {
        let convert = |offered: client::Offered| Offered {
            id: offered.id,
            format: offered.format.kind().into(),
            credential_type: offered.credential_type,
            name: offered.name,
            needs_attested_keys: offered.needs_attested_keys,
        };
        self.0.credentials.iter().cloned().map(convert).collect()
    }

    /// One sentence for each offered credential that cannot be received.
    pub fn unsupported(&self) -> Vec<String> {
        self.0.unsupported.clone()
    }

    pub fn transaction_code(&self) -> Option<TransactionCode> {
        let client::TransactionCode { is_numeric, length, description, .. } =
            self.0.transaction_code.clone()?;
        Some(TransactionCode { is_numeric, length, description })
    }

    /// If true, call `authorize` and `receive_after_login`, and otherwise `receive`.
    pub fn needs_login(&self) -> bool {
        self.0.needs_login()
    }
}

/// A login that has begun.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Authorization(client::Authorization);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Authorization {
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn from_secret(secret: Vec<u8>) -> Result<Self, SdkError> {
        client::Authorization::from_secret(&Secret::new(secret)).map(Self).map_err(of_holder)
    }

    /// For an app that may be killed while the browser is open. It contains private keys.
    pub fn to_secret(&self) -> Vec<u8> {
        self.0.to_secret().expose().to_vec()
    }

    /// The page to open in the user's browser.
    pub fn url(&self) -> String {
        self.0.url.clone()
    }

    pub fn offer(&self) -> Offer {
        Offer(self.0.offer().clone())
    }
}

/// A missing option has its default.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct ReceiveOptions {
    /// Replaces a received credential with that name, if the new one is about the same subject.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub name: Option<String>,
    /// Keeps the keys on this device.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = false))]
    pub device_keys: bool,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub client_id: Option<String>,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub redirect_uri: Option<String>,
}

fn with_defaults(options: Option<ReceiveOptions>) -> client::ReceiveOptions {
    let mut all = client::ReceiveOptions::default();
    if let Some(ReceiveOptions { name, device_keys, client_id, redirect_uri }) = options {
        (all.name, all.device_keys) = (name, device_keys);
        all.client_id = client_id.unwrap_or(all.client_id);
        all.redirect_uri = redirect_uri.unwrap_or(all.redirect_uri);
    }
    all
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Received {
    pub name: String,
    pub credential_type: String,
    pub issuer: String,
    pub copies: u32,
    pub is_deferred: bool,
    pub is_device_bound: bool,
    pub is_renewable: bool,
    pub is_pushed: bool,
    /// Set if this one of several credentials has failed.
    pub error: Option<String>,
    /// Remarks for the user.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = []))]
    pub notes: Vec<String>,
}

impl From<client::Received> for Received {
    fn from(received: client::Received) -> Self {
        Self {
            name: received.name,
            credential_type: received.credential_type,
            issuer: received.issuer,
            copies: received.copies as u32,
            is_deferred: received.is_deferred,
            is_device_bound: received.is_device_bound,
            is_renewable: received.is_renewable,
            is_pushed: received.is_pushed,
            error: received.error,
            notes: received.notes,
        }
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Holder {
    /// Reads the link of an offer, and fetches the issuer's metadata.
    pub async fn offer(&self, link: String) -> Result<Offer, SdkError> {
        holding!(self, |holder| holder.offer(&link)).map(Offer)
    }

    /// Starts a new issuance of a credential that is bound to another device, or needs a login.
    pub async fn offer_again(&self, name: String) -> Result<Offer, SdkError> {
        holding!(self, |holder| holder.offer_again(&name)).map(Offer)
    }

    pub async fn authorize(
        &self,
        offer: &Offer,
        options: Option<ReceiveOptions>,
    ) -> Result<Authorization, SdkError> {
        let (offer, options) = (offer.0.clone(), with_defaults(options));
        holding!(self, |holder| holder.authorize(&offer, &options)).map(Authorization)
    }

    /// Redeems an offer that needs no login.
    pub async fn receive(
        &self,
        offer: &Offer,
        transaction_code: Option<String>,
        options: Option<ReceiveOptions>,
    ) -> Result<Vec<Received>, SdkError> {
        let (offer, options) = (offer.0.clone(), with_defaults(options));
        let received = holding!(self, |holder| holder.receive(
            &offer,
            Access::PreAuthorized { transaction_code: transaction_code.as_deref() },
            &options
        ))?;
        Ok(received.into_iter().map(Into::into).collect())
    }

    /// Ends a login. `redirect` is the whole URL to which the browser was sent.
    pub async fn receive_after_login(
        &self,
        authorization: &Authorization,
        redirect: String,
        options: Option<ReceiveOptions>,
    ) -> Result<Vec<Received>, SdkError> {
        let (login, options) = (authorization.0.clone(), with_defaults(options));
        let received = holding!(self, |holder| holder.receive(
            login.offer(),
            Access::Login { authorization: &login, redirect: &redirect },
            &options
        ))?;
        Ok(received.into_iter().map(Into::into).collect())
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct BatchInfo {
    pub copies: u32,
    pub unused: u32,
    pub is_renewable: bool,
    pub is_deferred: bool,
    pub is_device_bound: bool,
    /// Why the user must log in again.
    pub needs_login: Option<String>,
    /// The use that a revoked device can still make of it, and the issuer to tell.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub exposure: Option<String>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// The copies of a received credential. Nothing for other records.
    pub fn batch_info(&self, name: String) -> Result<Option<BatchInfo>, SdkError> {
        let batch = self.read(|wallet| Ok(wallet.batch_info(&wallet.get(&name)?)?))?;
        Ok(batch.map(|batch| BatchInfo {
            copies: batch.copies as u32,
            unused: batch.unused as u32,
            is_renewable: batch.is_renewable,
            is_deferred: batch.is_deferred,
            is_device_bound: batch.is_device_bound,
            needs_login: batch.needs_login,
            exposure: batch.exposure,
        }))
    }
}
