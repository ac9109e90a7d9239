//! Credential files. Portable files are stored as records; device-bound files stay on this device.
//!
//! A device-bound file exists nowhere else. It survives any change that other devices make to its record:
//! [`CredentialStore::refile_kept`] creates a new record for it. Only this device can remove it, with [`crate::SharedWallet::delete`] or
//! [`CredentialStore::put`].

use std::collections::{BTreeMap, BTreeSet};

use sync::record::{Conflict, Record};
use types::Secret;

use super::status::is_credential;
use crate::RecordInfo;
use crate::credential::filing::{FIELD_HOLDER_KEY, REISSUE, with_remark};
use crate::credential::pointer::{is_pointer_to, parse_bound};
use crate::credential::{Filed, Filing, Format, Prospect, Refiled};
use crate::error::{ClientError, Result};
use crate::wallet::credentials::CredentialStore;
use crate::wallet::records::edit::is_private;

/// The items of a file, each converted or with the reason why it is not.
pub(crate) type Items = Vec<Result<Filing, String>>;

impl CredentialStore<'_> {
    /// Stores a parsed file and replaces any record with the same name. Stores the record, and also the file itself
    /// if it is bound to this device.
    pub(crate) fn put(&self, filing: Filing) -> Result<()> {
        let Filing { record, kept_here } = filing;
        if kept_here.is_some() {
            self.records.check_can_keep(&record.name)?;
        }
        let name = self.stored_name(&record.name)?;
        self.batch(|store| {
            store.records.put(record)?;
            Ok(store.records.local.set_device_file(&name, kept_here.as_deref())?)
        })
    }

    /// Stores a parsed file without replacing another one. If other content has the same name, `card.txt` becomes
    /// `card (2).txt`. The same content under the same name is stored only once.
    pub(crate) fn add(&self, mut filing: Filing) -> Result<Filed> {
        let wanted = filing.record.name.clone();
        if filing.kept_here.is_some() {
            self.records.check_can_keep(&wanted)?;
        }
        for number in 2_u64.. {
            let name = filing.record.name.clone();
            if self.records.is_elsewhere(&name)? {
                filing.record.name = with_remark(&wanted, &number.to_string());
                continue;
            }
            let Some(present) = self.records.find_record(&name)? else {
                break;
            };
            let name = present.name.clone();
            let file = filing.kept_here.as_deref().unwrap_or(&filing.record.body);
            match self.records.content(&present)? {
                Some(content) if content.expose() == file => {
                    // Store it again if it was parsed as another format before, unless it would lose its portability.
                    let stored_before =
                        present.kind == filing.record.kind || filing.kept_here.is_some();
                    if !stored_before {
                        self.put(filing)?;
                    }
                    return Ok(Filed { name, stored_before });
                }
                // The issuer has issued the credential again for this device, and the record of the other devices
                // matches it.
                None if is_pointer_to(&present, &filing.record)
                    && self.records.local.device_file(&name)?.is_none() =>
                {
                    match &filing.kept_here {
                        Some(file) => self.records.local.set_device_file(&name, Some(file))?,
                        None => self.put(filing)?,
                    }
                    return Ok(Filed { name, stored_before: false });
                }
                _ => filing.record.name = with_remark(&wanted, &number.to_string()),
            }
        }
        let name = filing.record.name.clone();
        self.put(filing)?;
        Ok(Filed { name, stored_before: false })
    }

    /// Updates the records of device-bound files after the wallet has changed. A credential becomes portable if its
    /// key is now in the wallet. A file gets a new record if another device deleted or replaced the old one.
    ///
    /// Call this after importing files, after a pull, and before a push. It is nearly free without device-bound
    /// files.
    pub(crate) fn refile_kept(&self) -> Result<Vec<Refiled>> {
        if !self.records.local.has_device_files()? {
            return Ok(Vec::new());
        }
        let mut names = self.records.local.device_file_names()?;
        for record in self.records.iter()? {
            // The first versions stored no names.
            if let Some(record) = record?.record
                && !names.contains(&record.name)
                && let Some(file) = self.records.local.device_file(&record.name)?
            {
                self.records.local.set_device_file(&record.name, Some(file.expose()))?;
                names.insert(record.name);
            }
        }
        let holder_keys = self.holder_keys()?;
        self.batch(|store| {
            let mut refiled = Vec::new();
            for name in names {
                refiled.extend(store.refile(name, &holder_keys)?);
            }
            Ok(refiled)
        })
    }

    fn refile(&self, before: String, keys: &BTreeSet<String>) -> Result<Option<Refiled>> {
        let file = self.records.local.device_file(&before)?;
        let filing = file.and_then(|file| parse_bound(&before, &file, keys));
        let Some(filing) = filing else { return Ok(None) };
        let portable = filing.kept_here.is_none();
        let present = self.records.find_record(&before)?;
        let points_here = |record: &Record| is_pointer_to(record, &filing.record);
        let is_present = present.as_ref().is_some_and(points_here);
        let mut conflicts = present.iter().flat_map(|record| &record.conflicts);
        let is_conflict =
            conflicts.any(|conflict| conflict.record().as_ref().is_some_and(points_here));
        // The record that has won a merge may spell the name differently.
        if let Some(present) = present.as_ref().filter(|present| present.name != before)
            && (is_present || is_conflict)
            && self.records.local.device_file(&present.name)?.is_none()
        {
            let file = self.records.local.device_file(&before)?;
            self.records.local.set_device_file(&present.name, file.as_ref().map(Secret::expose))?;
            self.records.local.set_device_file(&before, None)?;
            return self.refile(present.name.clone(), keys);
        }
        if !portable && (is_present || is_conflict) {
            return Ok(None);
        }
        let filed = match is_present {
            true => self.put(filing).map(|()| Filed { name: before.clone(), stored_before: false }),
            false => self.add(filing),
        };
        let Filed { name, stored_before } = match filed {
            // The pointer fits into every record, but the file itself may be too large. Then it stays on this device.
            Err(ClientError::Usage(_)) => return Ok(None),
            filed => filed?,
        };
        if stored_before || name != before {
            self.records.local.set_device_file(&before, None)?;
        }
        Ok((!stored_before).then_some(Refiled { name, before, portable }))
    }

    /// Returns the device-bound file of a record. `None` on all devices except the one that imported the file.
    pub(crate) fn kept_here(&self, name: &str) -> Result<Option<Secret>> {
        Ok(self.records.local.device_file(&self.stored_name(name)?)?)
    }

    /// The spelling in which a name is stored, which is also the key of a device-bound file.
    fn stored_name(&self, name: &str) -> Result<String> {
        Ok(self.records.find_record(name)?.map_or_else(|| name.to_owned(), |record| record.name))
    }

    /// The device-bound file of a record or of one of its conflicting values.
    pub(super) fn bound_file(&self, record: &Record) -> Result<Option<Secret>> {
        let aside: Vec<_> = record.conflicts.iter().filter_map(Conflict::record).collect();
        let pointers = [record].into_iter().chain(&aside).filter(|value| value.policy == REISSUE);
        pointers.map(|value| self.records.content(value)).find_map(Result::transpose).transpose()
    }

    /// The device-bound files whose records another device has deleted or replaced, each under a free name.
    /// [`CredentialStore::refile_kept`] gives them new records.
    pub(crate) fn stray_files(&self) -> Result<Vec<Filing>> {
        let mut strays = Vec::new();
        for mut name in self.records.local.device_file_names()? {
            // A damaged row is reported with its record.
            let Ok(Some(file)) = self.records.local.device_file(&name) else { continue };
            let present = self.records.find_record(&name).ok().flatten();
            match present {
                Some(record) if record.name == name && self.bound_file(&record)?.is_some() => {
                    continue;
                }
                Some(_) => name = with_remark(&name, "this device"),
                None => {}
            }
            strays.push(parse_bound(&name, &file, &BTreeSet::new()).unwrap_or_else(|| Filing {
                record: Record::new(Format::Opaque.kind(), &name, file.expose()),
                kept_here: None,
            }));
        }
        Ok(strays)
    }

    /// Whether the content under this name exists only on this device: it was never pushed, or it is device-bound.
    pub(crate) fn is_only_here(&self, name: &str) -> Result<bool> {
        let Some(found) = self.records.search(name)? else { return Ok(false) };
        let name = found.record.as_ref().map_or(name, |record| &record.name);
        Ok(found.changed || found.version == 0 || self.records.local.device_file(name)?.is_some())
    }

    /// Thumbprints of the holders' private keys in this wallet. Credentials bound to one of them are portable.
    pub(crate) fn holder_keys(&self) -> Result<BTreeSet<String>> {
        let mut keys = BTreeSet::new();
        for record in self.records.iter()? {
            if let Some(mut key) = record?.record
                && key.kind == Format::HolderKey.kind()
            {
                keys.extend(key.fields.remove(FIELD_HOLDER_KEY));
            }
        }
        Ok(keys)
    }

    /// Returns a function that tells the [`Prospect`] of a record. Works offline.
    pub(crate) fn prospects(&self) -> Result<impl FnMut(&RecordInfo) -> Result<Prospect> + use<>> {
        let records = self.records.clone();
        let is_erased = self.knows_of_erasure()?;
        let is_refused = self.records.local.is_refused()?;
        let mut keys: Option<(BTreeMap<String, Prospect>, Prospect)> = None;
        Ok(move |info: &RecordInfo| {
            let Some(record) = &info.record else { return Ok(Prospect::Unknown) };
            if is_erased || is_private(record) || (is_refused && info.changed) {
                return Ok(Prospect::Lost);
            } else if record.policy == REISSUE {
                return Ok(Prospect::Reissue);
            } else if is_refused {
                return Ok(Prospect::Unknown);
            }
            let key = match record.fields.get(FIELD_HOLDER_KEY).filter(|_| is_credential(record)) {
                None => Prospect::Restored,
                Some(thumbprint) => {
                    let (stored, others) = match &keys {
                        Some(keys) => keys,
                        None => keys.insert(CredentialStore::of(&records).key_prospects()?),
                    };
                    *stored.get(thumbprint).unwrap_or(others)
                }
            };
            Ok(if key == Prospect::Restored && info.changed { Prospect::AfterPush } else { key })
        })
    }

    /// The prospects of the holder keys that are pushed or wait for it, by thumbprint, and that of all other keys.
    fn key_prospects(&self) -> Result<(BTreeMap<String, Prospect>, Prospect)> {
        let mut keys = BTreeMap::new();
        for info in self.records.iter()? {
            if let RecordInfo { record: Some(mut key), changed, .. } = info?
                && key.kind == Format::HolderKey.kind()
                && !is_private(&key)
                && let Some(thumbprint) = key.fields.remove(FIELD_HOLDER_KEY)
            {
                let prospect = keys.entry(thumbprint).or_insert(Prospect::AfterPush);
                if !changed {
                    *prospect = Prospect::Restored;
                }
            }
        }
        let sees_all = self.records.omitted()?.is_empty();
        Ok((keys, if sees_all { Prospect::WithoutKey } else { Prospect::Unknown }))
    }
}

#[cfg(test)]
mod tests;
