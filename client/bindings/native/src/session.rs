//! Sessions for other tools, which read a wallet over HTTP.

use client::ExportedSession;

use crate::error::{Result, SdkError};
use crate::wallet::{SharedWallet, on_runtime};

/// A token with its key.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Session(ExportedSession);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub async fn session(&self) -> Result<Session, SdkError> {
        on_runtime!(self, |wallet| Session(wallet.session().await?))
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Session {
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn from_file(file: Vec<u8>) -> Result<Self, SdkError> {
        Ok(Self(ExportedSession::from_file(&file)?))
    }

    /// The file contains the private key.
    pub fn to_file(&self) -> Vec<u8> {
        self.0.to_file().expose().to_vec()
    }

    /// For the header `authorization: DPoP TOKEN`.
    pub fn token(&self) -> String {
        self.0.token.clone()
    }

    pub fn expires_s(&self) -> u64 {
        self.0.expires_s
    }

    /// The value of the header `dpop` for one request.
    pub fn proof(&self, method: String, url: String) -> Result<String, SdkError> {
        Ok(self.0.proof(&method, &url)?)
    }
}
