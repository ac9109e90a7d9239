//! Records and key grants that a member has signed, and that this device cannot decrypt.

use crate::error::{Result, SdkError, parse};
use crate::members::Device;
use crate::records::Record;
use crate::wallet::{SharedWallet, on_runtime};

/// A record or key grant that is set aside. It blocks nothing else.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Unreadable {
    /// The id of the record. Nothing for a key grant.
    pub record: Option<String>,
    /// The generation of the wallet key.
    pub generation: u32,
    /// The member that signed it, if that is known.
    pub signer: Option<Device>,
    /// The last readable value that this device had.
    pub last_value: Option<Record>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// The records and key grants that this device has set aside.
    pub fn unreadable(&self) -> Result<Vec<Unreadable>, SdkError> {
        Ok(self.0.unreadable()?.into_iter().map(Into::into).collect())
    }

    /// Like `unreadable`, but first tries the records again, and asks the cluster for missing signers.
    pub async fn examine_unreadable(&self) -> Result<Vec<Unreadable>, SdkError> {
        let found = on_runtime!(self, |wallet| wallet.examine_unreadable().await?)?;
        Ok(found.into_iter().map(Into::into).collect())
    }

    /// Deletes the unreadable record with this id. The deletion waits for a push.
    pub async fn delete_unreadable(&self, record: String) -> Result<(), SdkError> {
        let record = parse(&record)?;
        on_runtime!(self, |wallet| wallet.delete_unreadable(record).await?)
    }
}

impl From<client::Unreadable> for Unreadable {
    fn from(found: client::Unreadable) -> Self {
        Self {
            record: found.record.map(|id| id.to_string()),
            generation: found.generation,
            signer: found.signer.map(Into::into),
            last_value: found.last_value.map(Into::into),
        }
    }
}
