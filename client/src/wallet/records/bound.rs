//! Records whose credential is bound to one device. They are kept intact without the feature `credentials`, too.

use crate::Record;
use crate::error::Result;
use crate::naming::REISSUE;
use crate::wallet::Wallet;

impl Wallet {
    /// Whether this device has a device-bound file under the name of a record, in any spelling.
    pub(in crate::wallet) fn holds_file_of(&self, record: &Record) -> Result<bool> {
        for name in crypto::typed::spellings(&record.name) {
            if self.local.device_file(&name)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a record only refers to a credential that another device has.
    pub(in crate::wallet) fn is_bound_elsewhere(&self, record: &Record) -> Result<bool> {
        #[cfg(feature = "credentials")]
        let is_here = self.credentials().content(record)?.is_some();
        #[cfg(not(feature = "credentials"))]
        let is_here = self.holds_file_of(record)?;
        Ok(record.policy == REISSUE && !is_here)
    }

    /// Purges replaced values, and updates the Migration Object that this device keeps. A failure of either must not stop
    /// the synchronization.
    pub(in crate::wallet) fn finish_sync(&mut self) {
        if let Err(error) = self.purge_due() {
            tracing::warn!(%error, "replaced values stay until the next pull");
        }
        #[cfg(all(feature = "credentials", feature = "directory"))]
        if let Err(error) = self.transfer_mut().update_migration_file() {
            tracing::warn!(%error, "the Migration Object is out of date");
        }
    }
}
