//! Recovery and its secrets: the recovery code, the recovery passphrase and the revoker code.

use std::sync::Arc;

use client::{Authority, Keep, RecoveryCode, RevokerCode};
use futures::lock::Mutex;

use crate::callbacks::{CodeDisplay, announce};
use crate::cluster::Cluster;
use crate::error::{Result, SdkError, invalid, parse, parse_all};
use crate::keys::Protection;
use crate::members::{Device, devices};
use crate::platform::run;
use crate::storage::Storage;
use crate::wallet::{SharedWallet, on_runtime};

/// Six random words.
#[cfg(feature = "full")]
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn propose_passphrase() -> String {
    client::propose_passphrase().to_string()
}

pub(crate) fn parse_code(code: &str) -> Result<RecoveryCode> {
    RecoveryCode::parse(code).map_err(invalid)
}

/// The other devices that keep their access: all, or those with these ids.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct KeptDevices {
    /// If this is false, every other device that is not in `ids` is revoked.
    pub all: bool,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default))]
    pub ids: Vec<String>,
}

impl TryFrom<KeptDevices> for Keep {
    type Error = SdkError;

    fn try_from(kept: KeptDevices) -> Result<Self> {
        Ok(match kept {
            KeptDevices { all: true, .. } => Self::All,
            KeptDevices { ids, .. } if ids.is_empty() => Self::None,
            KeptDevices { ids, .. } => Self::Devices(parse_all(&ids)?),
        })
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct RecoverOptions {
    pub device_name: String,
    pub keep: KeptDevices,
    /// The id of the expected wallet, if the user knows it.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub wallet: Option<String>,
}

impl RecoverOptions {
    fn with(self, protection: &Protection) -> Result<client::RecoverOptions> {
        Ok(client::RecoverOptions {
            device_name: self.device_name,
            protection: protection.0.clone(),
            keep: self.keep.try_into()?,
            wallet: self.wallet.as_deref().map(parse).transpose()?,
        })
    }
}

/// The state that a recovery finds. Nothing proves that it is the latest, so show its time to the user.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct RecoveryReport {
    pub wallet: String,
    pub head_time_s: u64,
    pub changes: u64,
    pub devices: Vec<Device>,
    pub revoked: Vec<String>,
}

/// The right to recover a wallet and to renew its code.
#[derive(Clone)]
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Recovery {
    client: client::Client,
    secret: Arc<Secret>,
    /// The comparison code of the oldest acceptable version.
    oldest: Option<String>,
}

enum Secret {
    Code(RecoveryCode),
    #[cfg(feature = "full")]
    Passphrase(client::PassphraseAccess),
}

impl Recovery {
    fn prepare(&self, storage: &Storage) -> Result<client::Recovery> {
        let recovery = match &*self.secret {
            Secret::Code(code) => self.client.recovery(storage.0.clone(), code),
            #[cfg(feature = "full")]
            Secret::Passphrase(access) => {
                client::Recovery::by_passphrase(storage.0.clone(), access)?
            }
        };
        Ok(match &self.oldest {
            Some(code) => recovery.at_least(code)?,
            None => recovery,
        })
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Cluster {
    /// Sends nothing.
    pub fn recovery(&self, code: String) -> Result<Recovery, SdkError> {
        Ok(Recovery {
            client: self.0.clone(),
            secret: Secret::Code(parse_code(&code)?).into(),
            oldest: None,
        })
    }

    /// Makes one attempt with the recovery passphrase. The cluster counts failures.
    #[cfg(feature = "full")]
    pub async fn passphrase_access(
        &self,
        handle: String,
        passphrase: String,
    ) -> Result<Recovery, SdkError> {
        let (client, handle) = (self.0.clone(), client::Handle::parse(&handle).map_err(invalid)?);
        run(async move {
            let access = client.passphrase_access(&handle, &passphrase).await?;
            Ok(Recovery { client, secret: Secret::Passphrase(access).into(), oldest: None })
        })
        .await
    }

    /// Finds the wallet of a revoker code.
    pub async fn revoker(&self, code: String) -> Result<Revoker, SdkError> {
        let (client, code) = (self.0.clone(), RevokerCode::parse(&code).map_err(invalid)?);
        let revoker = run(async move { Ok(client.revoker(&code).await?) }).await?;
        Ok(Revoker { wallet: revoker.wallet().to_string(), revoker: Arc::new(revoker.into()) })
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Recovery {
    /// Returns a recovery that refuses a wallet without the version of this comparison code, as `rollback` or `fork`.
    pub fn at_least(&self, comparison_code: String) -> Result<Recovery, SdkError> {
        let recovery = Self { oldest: Some(comparison_code), ..self.clone() };
        // Reports a mistyped code now.
        recovery.prepare(&Storage::memory())?;
        Ok(recovery)
    }

    /// Reports the state that `run` would find, and the devices that it would revoke. Changes nothing.
    pub async fn plan(
        &self,
        storage: &Storage,
        protection: &Protection,
        options: RecoverOptions,
    ) -> Result<RecoveryReport, SdkError> {
        let (recovery, options) = (self.prepare(storage)?, options.with(protection)?);
        run(async move { Ok(recovery.plan(&options).await?) }).await.map(report)
    }

    /// Like `plan`, but if the records exceed 256 KiB, it downloads none, and the devices have no names.
    pub async fn plan_briefly(
        &self,
        storage: &Storage,
        protection: &Protection,
        options: RecoverOptions,
    ) -> Result<RecoveryReport, SdkError> {
        let (recovery, options) = (self.prepare(storage)?, options.with(protection)?);
        run(async move { Ok(recovery.plan_briefly(&options).await?) }).await.map(report)
    }

    /// Adds this device, or continues an interrupted recovery in the same storage.
    pub async fn run(
        &self,
        storage: &Storage,
        protection: &Protection,
        options: RecoverOptions,
    ) -> Result<SharedWallet, SdkError> {
        let (recovery, options) = (self.prepare(storage)?, options.with(protection)?);
        run(async move { Ok(SharedWallet(recovery.open(options).await?.0)) }).await
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Whether the recovery of this wallet found it restored from a backup.
    pub fn was_restored(&self) -> Result<bool, SdkError> {
        Ok(self.0.was_restored()?)
    }

    /// Replaces the recovery code, and ends the access that the old one has granted. `display` gets the new code.
    pub async fn renew_code(
        &self,
        authority: &Recovery,
        keep: KeptDevices,
        display: Box<dyn CodeDisplay>,
    ) -> Result<(), SdkError> {
        let (secret, keep) = (authority.secret.clone(), Keep::try_from(keep)?);
        on_runtime!(self, |wallet| {
            let authority = match &*secret {
                Secret::Code(code) => Authority::Code(code),
                #[cfg(feature = "full")]
                Secret::Passphrase(access) => Authority::Passphrase(access),
            };
            let show = |code: &RecoveryCode| announce(&*display, &code.reveal());
            wallet.try_renew_code(authority, &keep, show).await??
        })
    }

    /// Sets the recovery passphrase. `display` gets the handle, which the user must keep.
    #[cfg(feature = "full")]
    pub async fn set_passphrase(
        &self,
        recovery_code: String,
        passphrase: String,
        display: Box<dyn CodeDisplay>,
    ) -> Result<(), SdkError> {
        let code = parse_code(&recovery_code)?;
        on_runtime!(self, |wallet| {
            let show = |handle: &client::Handle| announce(&*display, &handle.reveal());
            wallet.try_set_passphrase(&code, &passphrase, show).await??
        })
    }
}

/// The holder of a revoker code. It locks devices out, and reads no record.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Revoker {
    wallet: String,
    revoker: Arc<Mutex<client::Revoker>>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Revoker {
    /// The id of the wallet.
    pub fn wallet(&self) -> String {
        self.wallet.clone()
    }

    /// The members, without their names.
    pub async fn devices(&self) -> Result<Vec<Device>, SdkError> {
        Ok(devices(self.revoker.lock().await.devices()))
    }

    pub async fn revoke(&self, device: String) -> Result<(), SdkError> {
        let (revoker, device) = (self.revoker.clone(), parse(&device)?);
        run(async move { Ok(revoker.lock().await.revoke(device).await?) }).await
    }

    /// Like `revoke`. Returns false if the revocation of another call or member came first.
    pub async fn revoke_and_report(&self, device: String) -> Result<bool, SdkError> {
        let (revoker, device) = (self.revoker.clone(), parse(&device)?);
        run(async move { Ok(revoker.lock().await.revoke_and_report(device).await?) }).await
    }
}

fn report(report: client::RecoveryReport) -> RecoveryReport {
    RecoveryReport {
        wallet: report.wallet.to_string(),
        head_time_s: report.head_time_s,
        changes: report.changes,
        devices: devices(report.devices),
        revoked: report.revoked.iter().map(ToString::to_string).collect(),
    }
}
