//! Interfaces that the caller implements. A callback may use other wallets, and an exception in it fails the call.

use async_trait::async_trait;

use crate::error::CallbackError;
use crate::platform;

/// Shows or stores a recovery code, a handle or a password. The cluster accepts a secret only after `show` has returned.
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
pub trait CodeDisplay: Send + Sync {
    fn show(&self, code: String) -> Result<(), CallbackError>;
}

pub(crate) fn announce(
    display: &dyn CodeDisplay,
    code: &client::CodeText,
) -> Result<(), CallbackError> {
    platform::blocking(|| display.show(code.as_str().into()))
}

/// Two P-256 keys in a KMS, an HSM or a keystore. Public keys are uncompressed points of 65 bytes.
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
#[async_trait]
pub trait DeviceKeys: Send + Sync {
    /// Signs the message with ECDSA and SHA-256. Returns DER, or r and s in 64 bytes.
    async fn sign(&self, message: Vec<u8>) -> Result<Vec<u8>, CallbackError>;

    /// ECDH of the encryption key with a public key. Returns the x coordinate in 32 bytes.
    async fn agree(&self, peer: Vec<u8>) -> Result<Vec<u8>, CallbackError>;
}

/// Supplies the attestations of the wallet provider, and signs with the attested P-256 keys.
#[cfg(feature = "full")]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
#[async_trait]
pub trait Attester: Send + Sync {
    /// Returns a JWT `oauth-client-attestation+jwt` with `sub` and `cnf.jwk`, or nothing. Use one key for each server.
    async fn attest_wallet(
        &self,
        authorization_server: String,
    ) -> Result<Option<String>, CallbackError>;

    /// Creates new keys, and returns a JWT `key-attestation+jwt` with them in `attested_keys`.
    async fn attest_keys(&self, request: KeyRequest) -> Result<String, CallbackError>;

    /// Signs with ES256 and an attested key, given as an uncompressed point. Returns DER, or r and s in 64 bytes.
    async fn sign(&self, key: Vec<u8>, message: Vec<u8>) -> Result<Vec<u8>, CallbackError>;
}

/// An issuer's demand for attested keys. An empty list accepts any value.
#[cfg(feature = "full")]
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct KeyRequest {
    pub issuer: String,
    /// The most keys that the attestation may have.
    pub count: u32,
    pub nonce: Option<String>,
    pub key_storage: Vec<String>,
    pub user_authentication: Vec<String>,
}

/// A row of a store.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Row {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

/// The new value of a row.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct RowChange {
    pub table: String,
    pub key: Vec<u8>,
    /// Perhaps empty. No value removes the row.
    pub value: Option<Vec<u8>>,
}

/// The encrypted local copy of one wallet: a map from table and key to a value. Any thread may call it.
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
#[async_trait]
pub trait Store: Send + Sync {
    fn get(&self, table: String, key: Vec<u8>) -> Result<Option<Vec<u8>>, CallbackError>;

    /// The rows whose keys begin with `prefix`, in any order.
    fn scan(&self, table: String, prefix: Vec<u8>) -> Result<Vec<Row>, CallbackError>;

    /// Applies all changes in their order, or none. Reads see them at once.
    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), CallbackError>;

    /// Completes when the durable writes, and all before them, survive a crash. After a failure, the store may return
    /// to the state of the last successful flush, and must then also fail the other flushes that are waiting.
    async fn flush(&self) -> Result<(), CallbackError>;
}
