//! Encrypted export of the whole wallet, and the import of such a file or of a Migration Object.
//!
//! Each record is two parts of `seal::export`: its encoding, and its device-bound file or nothing.

use seal::export::{self, Password};
use sync::random::rng;
use types::Secret;

use super::{Wallet, migration};
use crate::Record;
use crate::credential::Filing;
use crate::error::{AccessError, Result};

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// Names of the records that can be used.
    pub restored: Vec<String>,
    /// Names of the credentials that their issuers must issue again.
    pub reissue: Vec<String>,
}

impl Wallet {
    /// Encrypts all records with a new password. Needs the cluster only for records that this device does not store.
    pub async fn export(&mut self) -> Result<(Vec<u8>, Password)> {
        let mut records = Vec::new();
        if self
            .known()?
            .entries
            .iter()
            .any(|entry| self.local.is_omitted(&entry.id).unwrap_or(false))
        {
            for fresh in self.read_whole().await?.0.fresh {
                if self.local.is_omitted(&fresh.entry.id)? {
                    records.extend(fresh.at_head().record);
                }
            }
        }
        for info in self.records()? {
            records.push(info?.record.ok_or(crate::Usage::Update("a record"))?);
        }
        records.extend(self.find(migration::LOG)?.and_then(|log| log.record));
        let mut parts = Vec::new();
        for record in records {
            let file = self.local.device_file(&record.name)?.unwrap_or(Secret::new(Vec::new()));
            parts.extend([Secret::new(record.encode().to_vec()), file]);
        }
        let password = Password::generate(&mut rng());
        Ok((export::seal(&mut rng(), &password.text(), self.id(), &parts)?, password))
    }

    /// Imports an export or a Migration Object into this wallet, which must be empty. A bad file changes nothing.
    pub fn import(&mut self, file: &[u8], password: &str) -> Result<Imported, AccessError> {
        for id in self.local.record_ids()? {
            if self.local.is_omitted(&id)?
                || self
                    .local
                    .record(&id)?
                    .is_some_and(|info| info.record.is_none_or(|record| !record.is_reserved()))
            {
                return Err(AccessError::NotEmpty);
            }
        }
        // Other wallets choose other passwords.
        let password = Password::parse(password)
            .map_or_else(|_| Secret::new(password.into()), |own| own.text());
        let filings = if file.starts_with(export::MAGIC) {
            read(file, &password)
        } else {
            migration::read(file, &password)
        };
        let filings = filings.map_err(|error| AccessError::Import(error.to_string()))?;
        filings.iter().try_for_each(|filing| filing.record.check())?;
        self.batch(|wallet| {
            let mut imported = Imported::default();
            for Filing { mut record, kept_here } in filings {
                if !record.is_reserved() {
                    wallet.local.set_device_file(&record.name, kept_here.as_deref())?;
                    let names = if wallet.content(&record)?.is_some() {
                        &mut imported.restored
                    } else {
                        &mut imported.reissue
                    };
                    names.push(record.name.clone());
                } else if record.name != migration::LOG {
                    continue;
                }
                record.sharing.devices.clear();
                wallet.put_any(record)?;
            }
            Ok(imported)
        })?
    }
}

fn read(file: &[u8], password: &Secret) -> Result<Vec<Filing>, Box<dyn std::error::Error>> {
    let parts = export::open(password, file)
        .map_err(|_| "the password is wrong, or the file was changed")?;
    let filing = |[record, file]: &[Secret; 2]| {
        Ok(Filing {
            record: Record::decode(record.expose())?,
            kept_here: (!file.is_empty()).then(|| file.expose().to_vec()),
        })
    };
    parts.as_chunks().0.iter().map(filing).collect()
}
