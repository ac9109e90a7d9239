//! Records, credentials and exports. Changes work offline, and wait for a push.

use std::collections::HashMap;

use client::{Record, SyncPolicy};

use super::blocking::{Result, wait};
use super::wallet::Wallet;
use crate::callbacks::CodeDisplay;
use crate::error::{SdkError, invalid};
use crate::records::Sharing;

/// A record without its content.
#[derive(uniffi::Record)]
struct Entry {
    name: String,
    kind: String,
    fields: HashMap<String, String>,
    /// Of a credential: valid, expired, suspended, revoked or unknown.
    status: Option<String>,
    /// Time of that check, in Unix seconds.
    checked_s: Option<u64>,
    conflicts: u32,
}

/// An encrypted wallet that may lack records.
#[derive(uniffi::Record)]
struct PartialExport {
    /// The file.
    file: Vec<u8>,
    /// A sentence about each record that it lacks.
    missing: Vec<String>,
}

#[uniffi::export]
impl Wallet {
    fn put(&self, name: String, content: Vec<u8>) -> Result<()> {
        wait(self.0.change(move |wallet| {
            let mut record = Record::new("opaque", name, content);
            if let Ok(present) = wallet.get(&record.name)
                && present.kind == record.kind
            {
                record.fields = present.fields;
            }
            Ok(wallet.put(record)?)
        }))
    }

    /// The content, or the conflicting value with this number from 1. Nothing if it is bound to another device.
    #[uniffi::method(default(conflict = None))]
    fn get(&self, name: String, conflict: Option<u32>) -> Result<Option<Vec<u8>>> {
        Ok(self.0.content(name, conflict)?)
    }

    fn set_field(&self, name: String, field: String, value: String) -> Result<()> {
        wait(self.0.change(move |wallet| {
            let mut record = wallet.get(&name)?;
            record.fields.insert(field, value);
            Ok(wallet.put(record)?)
        }))
    }

    fn delete(&self, name: String) -> Result<()> {
        wait(self.0.delete(name))
    }

    fn settle(&self, name: String, take: Option<u32>) -> Result<()> {
        wait(self.0.settle(name, take))
    }

    fn entries(&self) -> Result<Vec<Entry>> {
        Ok(self.0.read(|wallet| {
            let entry = |record: Record| {
                let check = wallet.status(&record)?;
                Ok(Entry {
                    status: check.as_ref().map(|check| check.status.to_string()),
                    checked_s: check.and_then(|check| check.time_s),
                    conflicts: record.conflicts.len() as u32,
                    name: record.name,
                    kind: record.kind,
                    fields: record.fields.into_iter().collect(),
                })
            };
            wallet.list()?.into_iter().filter_map(|info| info.record).map(entry).collect()
        })?)
    }

    /// Verifies and stores the credentials in a file. Returns the notes on each, by the name of its record.
    fn import_file(&self, name: String, file: Vec<u8>) -> Result<HashMap<String, Vec<String>>> {
        let filed = wait(self.0.add_file(name, file, false))?;
        Ok(filed.into_iter().map(|filed| (filed.name, filed.notes)).collect())
    }

    /// Keeps the certificates with which status lists are verified. Returns false if the file has none in PEM or DER.
    fn set_trust_anchors(&self, file: Vec<u8>) -> Result<bool> {
        wait(async {
            match self.0.set_trust_anchors(file).await {
                Err(SdkError::Usage { code, .. }) if code == "invalid_argument" => Ok(false),
                result => result.map(|()| true),
            }
        })
    }

    fn refresh_status(&self) -> Result<()> {
        wait(self.0.refresh_status())
    }

    /// Sets the policy, and marks the record for the devices with these ids.
    fn share(&self, name: String, policy: String, devices: Vec<String>) -> Result<()> {
        let policy = SyncPolicy::named(&policy)
            .ok_or_else(|| invalid("a policy is synced, backup-only or device-only"))?;
        wait(self.0.share(name, Sharing { policy: policy.into(), devices }))
    }

    /// The encrypted wallet, or its Migration Object. `display` gets the password.
    fn export_wallet(
        &self,
        as_migration_object: bool,
        display: Box<dyn CodeDisplay>,
    ) -> Result<Vec<u8>> {
        let export = match as_migration_object {
            true => wait(self.0.migration_object())?,
            false => wait(self.0.export_wallet())?,
        };
        display.show(export.password)?;
        Ok(export.file)
    }

    fn import_wallet(&self, file: Vec<u8>, password: String) -> Result<()> {
        wait(self.0.import_wallet(file, password)).map(drop)
    }

    /// Like `export_wallet`, but also works offline, on a revoked device and after a fork.
    fn export_available(&self, display: Box<dyn CodeDisplay>) -> Result<PartialExport> {
        let export = wait(self.0.export_available())?;
        display.show(export.password)?;
        Ok(PartialExport { file: export.file, missing: export.missing })
    }

    /// Imports the intact items of a file. Returns a sentence about each of the others.
    fn import_available(&self, file: Vec<u8>, password: String) -> Result<Vec<String>> {
        Ok(wait(self.0.import_available(file, password))?.skipped)
    }
}
