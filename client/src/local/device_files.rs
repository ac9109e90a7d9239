//! Files that stay on this device, such as credentials bound to its hardware key.
//!
//! The blinded name of the record is the key of its file. `here names` stores the encrypted names, so that the file
//! can be found after another device has deleted the record. The first versions wrote no such rows.

#[cfg(feature = "credentials")]
use std::collections::BTreeSet;

use types::{Secret, ids::RecordId};

use super::{Batch, HERE, HERE_NAMES, Local, LocalChange, LocalError, Result};

const NAME_ROW: &str = "here name";

impl Local {
    /// Returns the device-bound file of the record with this name.
    pub(crate) fn device_file(&self, name: &str) -> Result<Option<Secret>> {
        let open = |row: &[u8]| self.cipher.open_row(&row_name(name), row);
        let file = self.tables.get(HERE, &self.blind(name), open)?;
        file.map(|file| file.ok_or(LocalError::Damaged("a device-bound file"))).transpose()
    }

    pub(crate) fn has_device_files(&self) -> Result<bool> {
        Ok(self.tables.count(HERE)? > 0)
    }

    /// Names of the device-bound files, except for those that the first versions stored.
    #[cfg(feature = "credentials")]
    pub(crate) fn device_file_names(&self) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        self.tables.scan(HERE_NAMES, &[], |_, row| {
            let name = self.open_name(NAME_ROW, row);
            names.insert(name.ok_or(LocalError::Damaged("the name of a device-bound file"))?);
            Ok(())
        })?;
        Ok(names)
    }

    /// Decrypts a row that contains a name.
    pub(super) fn open_name(&self, row: &str, encrypted: &[u8]) -> Option<String> {
        String::from_utf8(self.cipher.open_row(row, encrypted)?.expose().to_vec()).ok()
    }

    /// Stores or removes the device-bound file of the record with this name.
    pub(crate) fn set_device_file(&self, name: &str, file: Option<&[u8]>) -> Result<()> {
        self.write(|batch| self.write_file(batch, name, file))
    }

    /// Changes a record and its device-bound file in one transaction.
    pub(crate) fn set_change_and_file(
        &self,
        (id, change): (&RecordId, Option<&LocalChange>),
        (name, file): (&str, Option<&[u8]>),
    ) -> Result<()> {
        self.edit(|batch| {
            self.write_change(batch, id, change)?;
            self.write_file(batch, name, file)
        })
    }

    /// Restores the state that the first versions wrote.
    #[cfg(test)]
    pub(crate) fn forget_device_file_names(&self) -> Result<()> {
        let names = self.device_file_names()?;
        self.write(|batch| {
            names.iter().for_each(|name| batch.remove(HERE_NAMES, &self.blind(name)));
            Ok(())
        })
    }

    pub(super) fn write_file(
        &self,
        batch: &mut Batch,
        name: &str,
        file: Option<&[u8]>,
    ) -> Result<()> {
        let key = self.blind(name);
        match file {
            None => {
                batch.remove(HERE, &key);
                batch.remove(HERE_NAMES, &key);
            }
            Some(file) => {
                batch.insert(HERE, &key, &*self.cipher.encrypt_row(&row_name(name), file)?);
                let name = self.cipher.encrypt_row(NAME_ROW, name.as_bytes())?;
                batch.insert(HERE_NAMES, &key, &*name);
            }
        }
        Ok(())
    }
}

fn row_name(name: &str) -> String {
    format!("here/{name}")
}
