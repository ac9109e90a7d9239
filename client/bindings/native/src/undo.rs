//! The values that were replaced or deleted on this device.

use crate::error::{Result, SdkError, parse};
use crate::records::Record;
use crate::wallet::{SharedWallet, on_runtime};

/// A value that a record had on this device within the last 30 days.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Replaced {
    pub number: u64,
    pub name: String,
    pub is_deleted: bool,
    pub time_s: u64,
    /// The id of the member that made the change, if that is known.
    pub changed_by: Option<String>,
}

/// The changes of one device, such as a lost one.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct DeviceChanges {
    /// For each record that it may have changed last, the value before its changes.
    pub replaced: Vec<Replaced>,
    /// Names of the other records whose present value it wrote.
    pub written: Vec<String>,
    /// Like `replaced`, for changes that may lie before or after the given time. Let the user choose among them.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default))]
    pub undated: Vec<Replaced>,
}

/// The result of a purge.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Purged {
    /// Number of removed values.
    pub count: u64,
    /// Names of the records in which a conflict still holds such a value.
    pub conflicts: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// The replaced and deleted values, newest first.
    pub fn replaced(&self) -> Result<Vec<Replaced>, SdkError> {
        Ok(self.0.replaced()?.into_iter().map(Into::into).collect())
    }

    pub fn replaced_value(&self, number: u64) -> Result<Record, SdkError> {
        Ok(self.0.replaced_value(number)?.into())
    }

    /// Writes a replaced value again, and returns the name of its record. The change waits for a push.
    pub async fn undo(&self, number: u64) -> Result<String, SdkError> {
        on_runtime!(self, |wallet| wallet.undo(number).await?)
    }

    /// Removes the replaced values of one record from this device, or all of them. Returns their number.
    pub async fn purge(&self, name: Option<String>) -> Result<u64, SdkError> {
        on_runtime!(self, |wallet| wallet.purge(name.as_deref()).await? as u64)
    }

    /// Like `purge`, and names the records whose conflicts still hold such a value.
    pub async fn purge_and_report(&self, name: Option<String>) -> Result<Purged, SdkError> {
        let purged = on_runtime!(self, |wallet| wallet.purge_and_report(name.as_deref()).await?)?;
        Ok(Purged { count: purged.count as u64, conflicts: purged.conflicts })
    }

    /// Pulls, and reports the changes of a device that the cluster has accepted since this Unix time.
    pub async fn changes_by(
        &self,
        device: String,
        since_s: u64,
    ) -> Result<DeviceChanges, SdkError> {
        let device = parse(&device)?;
        let changes = on_runtime!(self, |wallet| wallet.changes_by(device, since_s).await?)?;
        let replaced = changes.replaced.into_iter().map(Into::into).collect();
        let undated = changes.undated.into_iter().map(Into::into).collect();
        Ok(DeviceChanges { replaced, written: changes.written, undated })
    }
}

impl From<client::Replaced> for Replaced {
    fn from(
        client::Replaced { number, name, is_deleted, time_s, by, .. }: client::Replaced,
    ) -> Self {
        Self { number, name, is_deleted, time_s, changed_by: by.map(|id| id.to_string()) }
    }
}
