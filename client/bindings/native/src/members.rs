//! The devices and other members of a wallet.

use crate::error::{Result, SdkError, parse};
use crate::wallet::{SharedWallet, on_runtime};

/// A current or former member.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Device {
    pub id: String,
    pub kind: String,
    pub name: Option<String>,
    pub is_active: bool,
    pub is_this: bool,
    /// Numbers of the links that added and revoked it.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = 0))]
    pub added: u32,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub revoked: Option<u32>,
}

impl From<client::Device> for Device {
    fn from(
        client::Device { id, kind, name, active, this, added, revoked }: client::Device,
    ) -> Self {
        let (id, kind) = (id.to_string(), kind.to_string());
        Self { id, kind, name, is_active: active, is_this: this, added, revoked }
    }
}

pub(crate) fn devices(devices: Vec<client::Device>) -> Vec<Device> {
    devices.into_iter().map(Into::into).collect()
}

/// The data that a revoked device may still read.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Exposure {
    pub records: Vec<String>,
    pub deleted: Vec<String>,
    pub further_records: u64,
    pub bound_elsewhere: Vec<String>,
    pub approved: Vec<Device>,
    /// The issuers that the user must tell of the loss.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = []))]
    pub issuers: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// The members that this device knows.
    pub fn devices(&self) -> Result<Vec<Device>, SdkError> {
        Ok(devices(self.0.devices()?))
    }

    /// The ids of those `devices` that are readers.
    pub fn readers(&self) -> Result<Vec<String>, SdkError> {
        Ok(self.0.readers()?.iter().map(ToString::to_string).collect())
    }

    /// Adds a device that can decrypt the wallet, and can change nothing. Returns its state for `load`, with the keys in
    /// clear. From then on, clients before version 0.1.5 cannot open or sync this wallet.
    pub async fn add_reader(&self, name: String) -> Result<Vec<u8>, SdkError> {
        on_runtime!(self, |wallet| wallet.add_reader(&name).await?.as_bytes().to_vec())
    }

    /// Pulls, and lists the members as the cluster has them now.
    pub async fn present_devices(&self) -> Result<Vec<Device>, SdkError> {
        on_runtime!(self, |wallet| devices(wallet.present_devices().await?))
    }

    /// Like `present_devices`, but downloads no large records. The names are then those of the last pull.
    pub async fn revocable_devices(&self) -> Result<Vec<Device>, SdkError> {
        on_runtime!(self, |wallet| devices(wallet.revocable_devices().await?))
    }

    /// The other devices that owe their access to the present recovery code or passphrase.
    pub fn admitted_by_code(&self) -> Result<Vec<Device>, SdkError> {
        Ok(devices(self.0.admitted_by_code()?))
    }

    pub async fn name_this_device(&self, name: String) -> Result<(), SdkError> {
        self.change(move |wallet| Ok(wallet.name_this_device(&name)?)).await
    }

    /// Locks a device out, and changes the wallet key.
    pub async fn revoke(&self, device: String) -> Result<(), SdkError> {
        let device = parse(&device)?;
        on_runtime!(self, |wallet| wallet.revoke(device).await?)
    }

    /// Like `revoke`. Returns false if the revocation of another call or member came first.
    pub async fn revoke_and_report(&self, device: String) -> Result<bool, SdkError> {
        let device = parse(&device)?;
        on_runtime!(self, |wallet| wallet.revoke_and_report(device).await?)
    }

    /// The id of the member that has revoked a device, if this device knows of that.
    pub fn revoked_by(&self, device: String) -> Result<Option<String>, SdkError> {
        Ok(self.0.revoked_by(parse(&device)?)?.map(|member| member.to_string()))
    }

    /// Call it right after `revoke`.
    pub fn exposure(&self, device: String) -> Result<Exposure, SdkError> {
        let exposure = self.0.exposure(parse(&device)?)?;
        Ok(Exposure {
            records: exposure.records,
            deleted: exposure.deleted,
            further_records: exposure.further_records as u64,
            bound_elsewhere: exposure.bound_elsewhere,
            issuers: exposure.issuers.into_keys().collect(),
            approved: devices(exposure.approved),
        })
    }

    /// Encrypts all records with the current wallet key. Returns how many needed that.
    pub async fn reencrypt(&self) -> Result<u32, SdkError> {
        on_runtime!(self, |wallet| wallet.reencrypt().await? as u32)
    }
}
