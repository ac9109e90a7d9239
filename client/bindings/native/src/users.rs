//! A wallet for each user of a back end.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use client::{RecoveryCode, Secret32, UsersError, store::StoreError};
use futures::future::BoxFuture;

use crate::cluster::Cluster;
use crate::error::{CallbackError, Result, SdkError, invalid};
use crate::key_value::{KeyValue, Ownership};
use crate::wallet::on_runtime;

/// The service's table of users. A row has at most 2 KiB, and no secret in clear.
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
#[async_trait]
pub trait UserStore: Send + Sync {
    /// The latest row of a user, or nothing.
    async fn read(&self, user: String) -> Result<Option<Vec<u8>>, CallbackError>;

    /// Stores `row` durably if the present one is `old`, or without `old` if there is none. Returns whether it did.
    async fn swap(
        &self,
        user: String,
        old: Option<Vec<u8>>,
        row: Vec<u8>,
    ) -> Result<bool, CallbackError>;
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct UsersOptions {
    /// The protection key of new rows: 32 random bytes.
    pub key: Vec<u8>,
    /// The other protection keys that rows may have during a rotation.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = []))]
    pub other_keys: Vec<Vec<u8>>,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = ""))]
    pub registration_token: String,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = 0))]
    pub region: u8,
    /// Most wallets that stay open.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = 10000))]
    pub open_wallets: u32,
}

/// Hides the keys and the token.
impl fmt::Display for UsersOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UsersOptions for region {}", self.region)
    }
}

/// The wallets of a service's users. Every call is safe to repeat.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Users(client::Users);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Cluster {
    /// Keep the result, because it caches the open wallets.
    pub fn users(
        &self,
        store: Box<dyn UserStore>,
        options: UsersOptions,
    ) -> Result<Users, SdkError> {
        let key =
            |key: &Vec<u8>| Secret32::from_slice(key).ok_or_else(|| invalid("a key has 32 bytes"));
        let mut all = client::UsersOptions::new(key(&options.key)?);
        all.other_keys = options.other_keys.iter().map(key).collect::<Result<_>>()?;
        all.open_wallets = (options.open_wallets as usize)
            .try_into()
            .map_err(|_| invalid("`open_wallets` must be positive"))?;
        (all.registration_token, all.region) = (options.registration_token, options.region);
        Ok(Users(client::Users::new(&self.0, Arc::new(ForeignStore(store)), all)))
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Users {
    /// Opens the wallet of a user, and creates it if there is none. Call it for each request.
    pub async fn open(&self, user: String) -> Result<KeyValue, SdkError> {
        let store = on_runtime!(self, |users| users.open(&user).await.map_err(of_users)?)?;
        Ok(KeyValue(store, Ownership::Borrowed))
    }

    /// Like `open`, but fails with `no_such_user` if there is no wallet.
    pub async fn open_existing(&self, user: String) -> Result<KeyValue, SdkError> {
        let store =
            on_runtime!(self, |users| users.open_existing(&user).await.map_err(of_users)?)?;
        Ok(KeyValue(store, Ownership::Borrowed))
    }

    /// Creates the wallet with this token, such as an invitation. Returns false if it exists already.
    pub async fn create(&self, user: String, registration_token: String) -> Result<bool, SdkError> {
        on_runtime!(self, |users| users
            .create(&user, &registration_token)
            .await
            .map_err(of_users)?)
    }

    /// The recovery code, unless it was forgotten.
    pub async fn recovery_code(&self, user: String) -> Result<Option<String>, SdkError> {
        let code =
            on_runtime!(self, |users| users.recovery_code(&user).await.map_err(of_users)?)?;
        Ok(code.map(|code| code.reveal().as_str().to_owned()))
    }

    pub async fn forget_recovery_code(&self, user: String) -> Result<(), SdkError> {
        on_runtime!(self, |users| users.forget_recovery_code(&user).await.map_err(of_users)?)
    }

    /// Protects the row with `key` of the options.
    pub async fn rotate_key(&self, user: String) -> Result<(), SdkError> {
        on_runtime!(self, |users| users.rotate_key(&user).await.map_err(of_users)?)
    }

    /// Returns this instance's copy to a restored cluster. Returns false if it does not have the wallet open.
    pub async fn heal(&self, user: String, merges_fork: bool) -> Result<bool, SdkError> {
        on_runtime!(self, |users| users.heal(&user, merges_fork).await.map_err(of_users)?)
    }

    /// Accepts the wallet as a restored cluster has it. Returns whether it has lost changes.
    pub async fn accept_restore(&self, user: String) -> Result<bool, SdkError> {
        on_runtime!(self, |users| users.accept_restore(&user).await.map_err(of_users)?.is_some())
    }

    /// Erases the wallet for good, and returns the certificate. Delete the row afterwards.
    pub async fn erase(&self, user: String, code: Option<String>) -> Result<String, SdkError> {
        let code = code.as_deref().map(RecoveryCode::parse).transpose().map_err(invalid)?;
        on_runtime!(self, |users| users.erase(&user, code.as_ref()).await.map_err(of_users)?)
    }
}

struct ForeignStore(Box<dyn UserStore>);

impl client::UserStore for ForeignStore {
    fn read<'a>(&'a self, user: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, StoreError>> {
        Box::pin(async { Ok(self.0.read(user.into()).await?) })
    }

    fn swap<'a>(
        &'a self,
        user: &'a str,
        old: Option<&'a [u8]>,
        new: &'a [u8],
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(
            async move { Ok(self.0.swap(user.into(), old.map(Into::into), new.into()).await?) },
        )
    }
}

fn of_users(error: UsersError) -> SdkError {
    SdkError::new(error.class(), error.code(), &error)
}
