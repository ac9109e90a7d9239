//! The connections to a cluster, and the ways to create and open wallets over them.

use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::{Result, SdkError, used_up};
use crate::keys::Protection;
use crate::platform::{client_builder, run};
use crate::saved::parse_state;
use crate::storage::Storage;
use crate::wallet::{SharedWallet, on_runtime};

/// The address of a cluster.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Settings {
    /// The nodes, each as `https://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// The cluster's CA certificates. Without them, the client trusts the system's roots.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub ca_pem: Option<String>,
}

/// The state of a long upload or download.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct TransferProgress {
    pub wallet: String,
    pub is_upload: bool,
    pub done_bytes: u64,
    /// Unknown for a download.
    pub total_bytes: Option<u64>,
}

/// Limits for a handshake, for the silence of a node, and for a call with all its retries. A missing one has its
/// default. Without `overall_ms`, a call continues while its transfers move.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Deadlines {
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub connect_ms: Option<u32>,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub attempt_ms: Option<u32>,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub overall_ms: Option<u32>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct CreateOptions {
    pub device_name: String,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = true))]
    pub has_recovery_code: bool,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = false))]
    pub has_revoker_code: bool,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = 0))]
    pub region: u8,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = ""))]
    pub registration_token: String,
}

/// Hides the token.
impl fmt::Display for CreateOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CreateOptions for {}", self.device_name)
    }
}

/// The connections to a cluster, which all its wallets share. They open on first use.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Cluster(pub(crate) client::Client);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Cluster {
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn new(settings: Settings, deadlines: Option<Deadlines>) -> Result<Self, SdkError> {
        let deadlines = deadlines.map(Into::into).unwrap_or_default();
        Ok(Self(client_builder().settings(&settings.into()).deadlines(deadlines).build()?))
    }

    pub fn settings(&self) -> Settings {
        self.0.settings().into()
    }

    /// Changes the endpoints and the CA for all wallets of this cluster, also for their running calls and watches.
    pub fn set_settings(&self, settings: Settings) -> Result<(), SdkError> {
        Ok(self.0.set_settings(&settings.into())?)
    }

    /// The long uploads and downloads of all wallets, also of a recovery. Ask a few times a second to show them.
    pub fn progress(&self) -> Vec<TransferProgress> {
        self.0.progress().into_iter().map(Into::into).collect()
    }

    /// The same connections, with other deadlines.
    pub fn with_deadlines(&self, deadlines: Deadlines) -> Cluster {
        Self(self.0.with_deadlines(deadlines.into()))
    }

    /// Generates the keys, id and codes of a wallet. Store them, then call `create`.
    pub async fn new_wallet(
        &self,
        storage: &Storage,
        protection: &Protection,
        options: CreateOptions,
    ) -> Result<NewWallet, SdkError> {
        let (client, storage) = (self.0.clone(), storage.0.clone());
        let options = client::CreateOptions {
            device_name: options.device_name,
            protection: protection.0.clone(),
            recovery_code: options.has_recovery_code,
            revoker: options.has_revoker_code,
            region: options.region,
            registration_token: options.registration_token,
        };
        let new = run(async move { Ok(client.new_wallet(storage, options).await?) }).await?;
        Ok(NewWallet { id: new.id().to_string(), new: Some(new).into() })
    }

    /// Opens the wallet in a directory or a store. Works offline.
    pub async fn open(
        &self,
        storage: &Storage,
        protection: &Protection,
    ) -> Result<SharedWallet, SdkError> {
        let (client, storage, protection) =
            (self.0.clone(), storage.0.clone(), protection.0.clone());
        run(async move { Ok(SharedWallet(client.open(storage, &protection).await?)) }).await
    }

    /// Opens a wallet in memory, as the device that saved this state, and fetches its records.
    pub async fn load(
        &self,
        state: Vec<u8>,
        protection: &Protection,
    ) -> Result<SharedWallet, SdkError> {
        let (client, state, protection) =
            (self.0.clone(), parse_state(&state)?, protection.0.clone());
        run(async move { Ok(SharedWallet(client.load(&state, &protection).await?)) }).await
    }

    /// Like `load`, for a state of `save_for`. Refuses one that was changed, or has another context or none.
    pub async fn load_for(
        &self,
        state: Vec<u8>,
        protection: &Protection,
        context: Vec<u8>,
    ) -> Result<SharedWallet, SdkError> {
        let (state, protection) = (parse_state(&state)?, protection.0.clone());
        on_runtime!(self, |client| SharedWallet(
            client.load_for(&state, &protection, &context).await?
        ))
    }
}

/// A wallet that the cluster does not have yet. `create` is its last step.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct NewWallet {
    id: String,
    new: Mutex<Option<client::NewWallet>>,
}

impl NewWallet {
    fn with<T>(&self, read: impl FnOnce(&client::NewWallet) -> Result<T>) -> Result<T> {
        read(self.new.lock().as_ref().ok_or_else(used_up)?)
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl NewWallet {
    pub fn id(&self) -> String {
        self.id.clone()
    }

    pub fn recovery_code(&self) -> Result<Option<String>, SdkError> {
        self.with(|new| {
            Ok(new
                .codes()
                .and_then(|codes| Some(codes.recovery.as_ref()?.reveal().as_str().into())))
        })
    }

    pub fn revoker_code(&self) -> Result<Option<String>, SdkError> {
        self.with(|new| {
            Ok(new.codes().and_then(|codes| Some(codes.revoker.as_ref()?.reveal().as_str().into())))
        })
    }

    /// The state that opens the wallet once it exists.
    pub fn save(&self) -> Result<Vec<u8>, SdkError> {
        self.with(|new| Ok(new.save()?.as_bytes().to_vec()))
    }

    /// Like `save`, for `load_for` with the same context, such as the user's id.
    pub fn save_for(&self, context: Vec<u8>) -> Result<Vec<u8>, SdkError> {
        self.with(|new| Ok(new.save_for(&context)?.as_bytes().to_vec()))
    }

    pub async fn create(&self) -> Result<SharedWallet, SdkError> {
        let new = self.new.lock().take().ok_or_else(used_up)?;
        run(async { Ok(SharedWallet(new.create().await?)) }).await
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub async fn settings(&self) -> Result<Settings, SdkError> {
        on_runtime!(self, |wallet| Settings::from(&wallet.settings()?))
    }

    /// Replaces the endpoints and the CA, also in a directory.
    pub async fn reconnect(&self, settings: Settings) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.reconnect(settings.into())?)
    }

    /// Like `reconnect`, but a directory stores the settings only once they have worked.
    pub async fn try_settings(&self, settings: Settings) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.try_settings(settings.into())?)
    }

    /// The long uploads and downloads of this wallet. Ask a few times a second to show them.
    pub fn progress(&self) -> Vec<TransferProgress> {
        self.0.progress().into_iter().map(Into::into).collect()
    }

    pub async fn set_deadlines(&self, deadlines: Deadlines) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.set_deadlines(deadlines.into())?)
    }
}

impl From<Settings> for client::Settings {
    fn from(Settings { endpoints, ca_pem }: Settings) -> Self {
        #[cfg(target_family = "wasm")]
        let endpoints = endpoints.into_iter().map(crate::platform::with_port).collect();
        Self { endpoints, ca_pem: ca_pem.unwrap_or_default() }
    }
}

impl From<&client::Settings> for Settings {
    fn from(settings: &client::Settings) -> Self {
        let client::Settings { endpoints, ca_pem } = settings.clone();
        Self { endpoints, ca_pem: Some(ca_pem).filter(|pem| !pem.is_empty()) }
    }
}

impl From<Deadlines> for client::Deadlines {
    fn from(Deadlines { connect_ms, attempt_ms, overall_ms }: Deadlines) -> Self {
        let or =
            |ms: Option<u32>, default| ms.map_or(default, |ms| Duration::from_millis(ms.into()));
        let Self { connect, attempt, overall } = Self::default();
        Self {
            connect: or(connect_ms, connect),
            attempt: or(attempt_ms, attempt),
            overall: or(overall_ms, overall),
        }
    }
}

impl From<client::Progress> for TransferProgress {
    fn from(
        client::Progress { wallet, is_upload, bytes, total_bytes, .. }: client::Progress,
    ) -> Self {
        Self { wallet: wallet.to_string(), is_upload, done_bytes: bytes, total_bytes }
    }
}
