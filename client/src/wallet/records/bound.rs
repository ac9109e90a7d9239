//! Records whose credential is bound to one device. They are kept intact without the feature `credentials`, too.

use types::Secret;

use super::Records;
use crate::Record;
use crate::error::Result;
use crate::naming::REISSUE;

impl Records {
    /// Whether this device has a device-bound file under the name of a record, in any spelling.
    pub(super) fn holds_file_of(&self, record: &Record) -> Result<bool> {
        for name in crypto::typed::spellings(&record.name) {
            if self.local.device_file(&name)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a record only refers to a credential that another device has.
    pub(crate) fn is_bound_elsewhere(&self, record: &Record) -> Result<bool> {
        Ok(record.policy == REISSUE && self.content(record)?.is_none())
    }

    /// The file of a record or of a conflicting value: its body, or the file that only this device stores. `None` if
    /// the issuer must issue the credential again for this device.
    pub(crate) fn content(&self, record: &Record) -> Result<Option<Secret>> {
        if record.policy != REISSUE {
            return Ok(Some(Secret::new(record.body.to_vec())));
        }
        let file = self.local.device_file(&record.name)?;
        // After a conflict, the file under this name can belong to the other value.
        #[cfg(feature = "credentials")]
        let file = file.filter(|file| crate::credential::pointer::belongs_to(file, record));
        Ok(file)
    }
}
