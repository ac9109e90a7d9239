//! Sync policies of records, and the scope of this device.
//!
//! Of a record outside its scope, a device keeps version, hash and blinded name. That suffices to verify every root.

use super::{Wallet, records::check_unreserved};
use crate::credential::filing::with_remark;
use crate::error::Result;
use crate::local::{Change, LocalChange};
use crate::{Scope, Sharing};

const SCOPE_ROW: &str = "scope";

impl Wallet {
    /// Sets where a record is stored. This device keeps it in any case. The next push tells the others.
    pub fn share(&mut self, name: &str, sharing: Sharing) -> Result<()> {
        check_unreserved(name)?;
        let mut record = self.get(name)?;
        record.sharing = sharing;
        self.replace_record(self.find(name)?, record)
    }

    /// The records that this device stores.
    pub fn scope(&self) -> Result<Scope> {
        Ok(self
            .local
            .row(SCOPE_ROW)?
            .and_then(|row| Scope::named(str::from_utf8(&row).ok()?))
            .unwrap_or_default())
    }

    /// Changes the scope: fetches the records within it, and drops the others unless they have local changes.
    pub async fn set_scope(&mut self, scope: Scope) -> Result<()> {
        self.finish_revocation().await?;
        let (mut whole, _) = self.read_whole().await?;
        whole.head_hashes.clear();
        self.batch(|wallet| {
            wallet.note_scope(scope)?;
            wallet.advance(whole).map(drop)
        })?
    }

    pub(super) fn note_scope(&self, scope: Scope) -> Result<()> {
        Ok(self.local.set_row(SCOPE_ROW, Some(scope.name().as_bytes()))?)
    }

    /// Whether a record outside the scope has this name.
    pub(super) fn is_elsewhere(&self, name: &str) -> Result<bool> {
        self.local
            .named(name)?
            .iter()
            .try_fold(false, |found, id| Ok(found || self.local.is_omitted(id)?))
    }

    /// Renames the records for this device only whose names other devices have taken. `taken` is sorted.
    pub(super) fn rename_private(&self, taken: &[String]) -> Result<()> {
        for id in self.local.private_ids()? {
            if let Some(mut record) = self.local.record(&id)?.and_then(|info| info.record)
                && taken.binary_search(&record.name).is_ok()
            {
                let (before, file) = (record.name.clone(), self.local.device_file(&record.name)?);
                while taken.contains(&record.name) || self.find(&record.name)?.is_some() {
                    record.name = with_remark(&record.name, "this device");
                }
                let (name, change) =
                    (record.name.clone(), LocalChange { base: 0, change: Change::Put(record) });
                self.local.set_change_and_file(
                    (&id, Some(&change)),
                    (&name, file.as_ref().map(|file| file.expose())),
                )?;
                self.local.set_device_file(&before, None)?;
            }
        }
        Ok(())
    }
}
