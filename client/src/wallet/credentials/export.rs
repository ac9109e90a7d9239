//! Encrypted export of the whole wallet, and the import of such a file or of a Migration Object.
//!
//! Each record is two parts of `crypto::export`: its encoding, and its device-bound file or nothing.
//!
//! Both directions have two forms. One takes all items or fails. The other takes every item that it can, and returns a
//! sentence about each of the rest, which the caller must show.

use std::error::Error;

use crypto::export::{self, Password};
use crypto::typed;
use sync::placeholder::may_be_record;
use sync::random::rng;
use types::Secret;

use super::files::Items;
use super::migration;
use crate::Record;
use crate::credential::filing::with_remark;
use crate::credential::{Filing, Item};
use crate::error::{AccessError, Result};
use crate::naming::PAGES;
use crate::wallet::credentials::CredentialStore;
use crate::wallet::exchange::Exchange;

/// No wallet gives a larger file.
pub(super) const FILE_MAX: u64 = 1 << 30;

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// Names of the records that can be used.
    pub restored: Vec<String>,
    /// Names of the credentials that their issuers must issue again.
    pub reissue: Vec<String>,
    /// The items that were not imported, each with its reason.
    pub skipped: Vec<String>,
}

/// Number of bytes that [`check_import`] needs.
pub(crate) const IMPORT_START: usize = 8 << 10;

/// Checks the first [`IMPORT_START`] bytes and the size of a file, so that a wrong one need not be read.
pub(crate) fn check_import(start: &[u8], size: u64) -> Result<(), AccessError> {
    let start = &start[..start.len().min(IMPORT_START)];
    let problem = if start.starts_with(export::MAGIC) {
        export::check_start(start).err().map(|error| match error.source() {
            Some(cause) => cause.to_string(),
            None => error.to_string(),
        })
    } else {
        (!migration::resembles(start))
            .then(|| "it is neither an exported wallet nor a Migration Object".into())
    };
    let too_large = || (size > FILE_MAX).then(|| "it is larger than 1 GiB".into());
    problem.or_else(too_large).map_or(Ok(()), |problem| Err(AccessError::Import(problem)))
}

/// Encrypts all records with a new password, or fails. Needs the cluster only for records that this device does not
/// store. It does not pull, so that it can save records that another device has deleted.
pub(crate) async fn export(exchange: &mut Exchange) -> Result<(Vec<u8>, Password)> {
    let fetched = fetch_omitted(exchange).await?;
    exchange.records.iter()?.try_for_each(|info| info.map(drop))?;
    CredentialStore::of(&exchange.records).encrypt_export(fetched, &mut Vec::new())
}

/// Like [`export()`], but also works offline, on a revoked device and after a fork. Returns a sentence about each record
/// that the file lacks.
pub(crate) async fn export_available(
    exchange: &mut Exchange,
) -> Result<(Vec<u8>, Password, Vec<String>)> {
    let mut missing = Vec::new();
    let fetched = match fetch_omitted(exchange).await {
        Ok(fetched) => fetched,
        Err(error) => {
            let reason =
                |id| format!("record {id} is not on this device and cannot be fetched: {error}");
            missing.extend(exchange.records.omitted()?.into_iter().map(reason));
            Vec::new()
        }
    };
    let credentials = CredentialStore::of(&exchange.records);
    let (file, password) = credentials.encrypt_export(fetched, &mut missing)?;
    Ok((file, password, missing))
}

/// Fetches the encodings of the records outside the scope of this device.
async fn fetch_omitted(exchange: &mut Exchange) -> Result<Vec<Secret>> {
    if exchange.records.omitted()?.is_empty() {
        return Ok(Vec::new());
    }
    let whole = exchange.read_whole().await?.verified.fresh;
    let omitted = exchange.records.omitted()?;
    let wanted = whole.into_iter().filter(|fresh| omitted.contains(&fresh.entry.id));
    Ok(wanted.map(|fresh| fresh.data).filter(|data| may_be_record(data.expose())).collect())
}

impl CredentialStore<'_> {
    /// Imports an export or a Migration Object into this wallet, which must be empty. A file with a bad item changes
    /// nothing.
    pub(crate) fn import(&self, file: &[u8], password: &str) -> Result<Imported, AccessError> {
        let items = self.read_import(file, password)?;
        match items.iter().find_map(|item| item.as_ref().err()) {
            Some(reason) => Err(AccessError::Import(reason.clone())),
            None => Ok(self.store_import(items)?),
        }
    }

    /// Like [`CredentialStore::import`], but imports the intact items of a damaged file.
    /// [`Imported::skipped`] names the others.
    pub(crate) fn import_available(
        &self,
        file: &[u8],
        password: &str,
    ) -> Result<Imported, AccessError> {
        let items = self.read_import(file, password)?;
        Ok(self.store_import(items)?)
    }

    fn store_import(&self, items: Items) -> Result<Imported> {
        for Filing { record, kept_here } in items.iter().flatten() {
            if kept_here.is_some() || crate::wallet::records::edit::is_private(record) {
                self.records.check_can_keep(&record.name)?;
            }
        }
        self.batch(|store| {
            let mut imported = Imported::default();
            for item in items {
                let Filing { mut record, kept_here } = match item {
                    Ok(filing) => filing,
                    Err(reason) => {
                        imported.skipped.push(reason);
                        continue;
                    }
                };
                if !record.is_reserved() {
                    // Two records of the file may have two spellings of one name.
                    while store.records.find(&record.name)?.is_some() {
                        record.name = with_remark(&record.name, "2");
                    }
                    store.records.local.set_device_file(&record.name, kept_here.as_deref())?;
                    let names = if store.records.content(&record)?.is_some() {
                        &mut imported.restored
                    } else {
                        &mut imported.reissue
                    };
                    names.push(record.name.clone());
                } else if !is_log(&record) {
                    continue;
                }
                record.sharing.devices.clear();
                store.records.put_any(record)?;
            }
            Ok(imported)
        })
    }

    fn encrypt_export(
        &self,
        fetched: Vec<Secret>,
        missing: &mut Vec<String>,
    ) -> Result<(Vec<u8>, Password)> {
        let encoded = |record: &Record| Secret::new(record.encode().to_vec());
        let nothing = || Secret::new(Vec::new());
        let mut parts: Vec<_> = fetched.into_iter().flat_map(|data| [data, nothing()]).collect();
        // A renewal that waits for the cluster has the only token that works.
        let survey = self.survey().ok();
        let renewed = |mut record: Record| {
            let held = survey
                .as_ref()
                .and_then(|survey| survey.held.iter().find(|it| it.name == record.name));
            let mut file = self.bound_file(&record)?;
            match held
                .filter(|held| held.is_behind || held.has_shared_lease())
                .map(|held| held.batch.encode())
            {
                Some(newest) if file.is_some() => file = Some(Secret::new(newest)),
                Some(newest) => *record.body = newest,
                None => {}
            }
            Result::<_>::Ok([encoded(&record), file.unwrap_or_else(nothing)])
        };
        let parts_of = |id| -> Result<Option<[Secret; 2]>> {
            Ok(match self.records.local.record(id)?.map(|info| info.record) {
                Some(Some(record)) if !record.is_reserved() || is_log(&record) => {
                    Some(renewed(record)?)
                }
                // A newer version wrote it, and can import it.
                Some(None) => match self.records.local.data_at_head(id)? {
                    Some((_, data)) if may_be_record(data.expose()) => Some([data, nothing()]),
                    _ => return Err(crate::Violation::Body(*id).into()),
                },
                _ => None,
            })
        };
        for id in &self.records.local.record_ids()? {
            match parts_of(id) {
                Ok(found) => parts.extend(found.into_iter().flatten()),
                Err(error) => missing.push(format!("record {id}: {error}")),
            }
        }
        for Filing { record, kept_here } in self.stray_files()? {
            parts.extend([encoded(&record), Secret::new(kept_here.unwrap_or_default())]);
        }
        let password = Password::generate(&mut rng());
        Ok((
            export::encrypt(&mut rng(), &password.text(), self.records.wallet(), &parts)?,
            password,
        ))
    }

    fn read_import(&self, file: &[u8], password: &str) -> Result<Items, AccessError> {
        if !self.records.omitted()?.is_empty() || self.records.iter()?.next().transpose()?.is_some()
        {
            return Err(AccessError::NotEmpty);
        }
        check_import(file, file.len() as u64)?;
        let own = Password::parse(password).map(|own| own.text());
        let items = if file.starts_with(export::MAGIC) {
            own.map_err(|error| format!("the password is wrong: {error}").into())
                .and_then(|password| read(file, &password))
        } else {
            // Other wallets choose other passwords.
            let mut passwords = typed::passphrase_forms(&Secret::new(password.into()));
            passwords.splice(..0, own);
            migration::read(file, &passwords)
        };
        let checked = |item: Result<Filing, String>| {
            let filing = item?;
            filing.record.check().map_err(|error| error.to_string())?;
            Ok(filing)
        };
        let items = items.map_err(|error| AccessError::Import(error.to_string()))?;
        Ok(items.into_iter().map(checked).collect())
    }
}

fn is_log(record: &Record) -> bool {
    record.name == migration::LOG || record.name.starts_with(PAGES)
}

fn read(file: &[u8], password: &Secret) -> Result<Items, Box<dyn Error>> {
    let opened = export::open_each(password, file)
        .map_err(|_| "the password is wrong, or the file was changed")?;
    let pairs = opened.parts.as_chunks().0;
    let count = opened.count / 2;
    let mut items = Items::new();
    for (number, [record, file]) in (1_usize..).zip(pairs) {
        let name = format!("record {number} of {count}");
        let bound = file.as_ref().map(Secret::expose).filter(|file| !file.is_empty());
        match record.as_ref().map(|record| Record::decode(record.expose())) {
            Some(Ok(record)) => {
                let is_lost = file.is_none() && record.policy == crate::credential::filing::REISSUE;
                let lost = format!("the device-bound file of {:?} is damaged", record.name);
                items.extend(is_lost.then_some(Err(lost)));
                items.push(Ok(Filing { record, kept_here: bound.map(<[u8]>::to_vec) }));
            }
            Some(Err(_)) => {
                items.push(Err(format!("{name} needs a newer version of this program")))
            }
            None => {
                items.push(Err(format!("{name} is damaged")));
                let item = bound.and_then(|file| Item::of_stored(&name, file));
                items.extend(item.map(|item| Ok(item.filing(|_| false))));
            }
        }
    }
    if pairs.len() < count {
        let first = pairs.len() + 1;
        items.push(Err(format!("the file is cut off before record {first} of {count}")));
    }
    Ok(items)
}
