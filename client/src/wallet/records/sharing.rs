//! Sync policies of records, and the scope of this device.
//!
//! Of a record outside its scope, a device keeps version, hash and blinded name. That suffices to verify every root.

use std::collections::BTreeSet;

use crypto::typed;
use types::RecordId;

use super::Records;
use super::edit::check_unreserved;
use crate::error::Result;
use crate::local::{Change, LocalChange};
use crate::naming::with_remark;
use crate::{Scope, Sharing, SyncPolicy, Usage};

const SCOPE_ROW: &str = "scope";

/// The remark in the name of a private record that a shared one has displaced.
pub(super) const THIS_DEVICE: &str = "this device";

impl Records {
    /// Sets where a record is stored. This device keeps it in any case. The next push tells the others.
    ///
    /// Fails with [`Usage::Record`] for `device-only` if the credential is bound to another device.
    pub(crate) fn share(&self, name: &str, sharing: Sharing) -> Result<()> {
        check_unreserved(name)?;
        let mut record = self.get(name)?;
        if sharing.policy == SyncPolicy::DeviceOnly && self.is_bound_elsewhere(&record)? {
            let problem = "is bound to another device; set `device-only` there, or delete it here";
            return Err(Usage::Record { name: record.name, problem }.into());
        }
        record.sharing = sharing;
        self.replace(self.find(&record.name)?, record)
    }

    /// The records that this device stores.
    pub(crate) fn scope(&self) -> Result<Scope> {
        Ok(self
            .local
            .row(SCOPE_ROW)?
            .and_then(|row| Scope::named(str::from_utf8(&row).ok()?))
            .unwrap_or_default())
    }

    pub(crate) fn note_scope(&self, scope: Scope) -> Result<()> {
        Ok(self.local.set_row(SCOPE_ROW, Some(scope.name().as_bytes()))?)
    }

    /// Ids of the records outside the scope. This device knows neither their names nor their content.
    pub(crate) fn omitted(&self) -> Result<BTreeSet<RecordId>> {
        let ids = self.known()?.entries.iter().map(|entry| entry.id);
        // A damaged record is reported where it is read.
        Ok(ids.filter(|id| self.local.is_omitted(id).unwrap_or(false)).collect())
    }

    /// Whether a record outside the scope has this name.
    pub(crate) fn is_elsewhere(&self, name: &str) -> Result<bool> {
        #[cfg(any(target_family = "wasm", test))]
        if self.was_omitted_by_hash(name)? {
            return Ok(true);
        }
        for name in typed::spellings(name) {
            for id in self.local.named(&name)? {
                if self.local.is_omitted(&id)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Notes an omitted record whose name is known only as a hash, as in the saves of the first TypeScript package.
    #[cfg(any(target_family = "wasm", test))]
    pub(crate) fn note_omitted_by_hash(&self, name_hash: &[u8; 32], id: &RecordId) -> Result<()> {
        Ok(self.local.set_note(&format!("omitted/{}", hex::encode(name_hash)), id)?)
    }

    #[cfg(any(target_family = "wasm", test))]
    fn was_omitted_by_hash(&self, name: &str) -> Result<bool> {
        let name_hash = types::tagged("holdfast/1 name", &[name.as_bytes()]);
        let id: Option<RecordId> =
            self.local.note(&format!("omitted/{}", hex::encode(name_hash)))?;
        Ok(id.map_or(Ok(false), |id| self.local.is_omitted(&id))?)
    }

    /// Renames the records for this device only whose names other devices have taken. Returns those names.
    pub(super) fn rename_private(&self, taken: &[String]) -> Result<Vec<String>> {
        let mut renamed = Vec::new();
        let taken: BTreeSet<_> = taken.iter().map(|name| typed::composed(name)).collect();
        let is_taken = |name: &str| taken.contains(&typed::composed(name));
        for id in self.local.private_ids()? {
            if let Some(mut record) = self.local.record(&id)?.and_then(|info| info.record)
                && is_taken(&record.name)
            {
                let before = record.name.clone();
                let file = self.local.device_file(&record.name)?;
                while is_taken(&record.name) || self.find(&record.name)?.is_some() {
                    record.name = with_remark(&record.name, THIS_DEVICE);
                }
                let name = record.name.clone();
                let change = LocalChange { base: 0, change: Change::Put(record) };
                self.local.set_change_and_file(
                    (&id, Some(&change)),
                    (&name, file.as_ref().map(|file| file.expose())),
                )?;
                self.local.set_device_file(&before, None)?;
                renamed.push(before);
            }
        }
        Ok(renamed)
    }
}
