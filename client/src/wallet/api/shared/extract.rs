//! The methods for an extract: the file with one wallet that operators get out of a backup.

use super::SharedWallet;
use crate::error::{ClientError, Result};
use crate::span::traced;
use crate::wallet::history::extract::{self, ExtractListing, verify};

impl SharedWallet {
    /// Maximum size of an extract, in bytes.
    pub const EXTRACT_MAX: usize = verify::BYTES_MAX;

    /// Pulls, verifies a file from `holdfast admin backup extract`, and lists its values that the wallet no longer has.
    ///
    /// Fails with [`ClientError::Usage`] if the file is damaged or not for this device, and with
    /// [`ClientError::Integrity`] unless it is a complete earlier state of this wallet.
    pub async fn list_extract(&self, file: &[u8]) -> Result<ExtractListing> {
        let call = self.call(async |core| extract::list(core.healed().await?, file).await);
        traced("list_extract", call, ClientError::code).await
    }

    /// Writes the values with these names from an extract again, and returns their new names. An overwritten value gets
    /// the name `NAME (restored)`, and one that the wallet has is skipped. The changes wait for a push.
    ///
    /// Fails like [`list_extract`](Self::list_extract), or with [`crate::Refusal::NoSuchRecord`] before any change.
    pub async fn restore_extract(&self, file: &[u8], names: &[String]) -> Result<Vec<String>> {
        let call =
            self.call(async |core| extract::restore(core.healed().await?, file, names).await);
        traced("restore_extract", call, ClientError::code).await
    }
}
