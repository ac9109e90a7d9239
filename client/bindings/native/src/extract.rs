//! Records from an extract: the file with one wallet that operators get out of a backup.

use crate::error::{Result, SdkError};
use crate::wallet::{SharedWallet, on_runtime};

/// The values of an extract that the wallet no longer has.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct ExtractListing {
    /// The number of the wallet's head in the backup.
    pub seq: u64,
    pub time_s: u64,
    pub deleted: Vec<String>,
    pub overwritten: Vec<String>,
    /// Number of records in the extract that this device cannot decrypt.
    pub unreadable: u64,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Pulls, verifies an extract, and lists its values that the wallet no longer has.
    pub async fn list_extract(&self, file: Vec<u8>) -> Result<ExtractListing, SdkError> {
        let client::ExtractListing { seq, time_s, deleted, overwritten, unreadable, .. } =
            on_runtime!(self, |wallet| wallet.list_extract(&file).await?)?;
        Ok(ExtractListing { seq, time_s, deleted, overwritten, unreadable })
    }

    /// Writes the values with these names again, and returns their new names. The changes wait for a push.
    pub async fn restore_extract(
        &self,
        file: Vec<u8>,
        names: Vec<String>,
    ) -> Result<Vec<String>, SdkError> {
        on_runtime!(self, |wallet| wallet.restore_extract(&file, &names).await?)
    }
}
