//! Local record operations: put, get, list, delete. `push` sends the changes.
//!
//! A record keeps its name as it was first given. Every Unicode spelling of that name finds it.

use crypto::typed;
use sync::record::{RESERVED_PREFIX, Record};
use sync::sharing::{Sharing, SyncPolicy};
use types::ids::RecordId;

use crate::error::{ClientError, Refusal, Result, Usage};
use crate::local::{Change, LocalChange, RecordInfo};
use crate::wallet::Wallet;

impl Wallet {
    /// Stores a record and replaces any record with the same name. Keeps the conflicts of the old record;
    /// [`Wallet::settle`] resolves them. Keeps its sharing, unless the new record has its own. Fails with [`Usage`] if
    /// the record is invalid.
    pub fn put(&mut self, record: Record) -> Result<()> {
        check_unreserved(&record.name)?;
        self.put_any(record)
    }

    /// Like [`Wallet::put`], also for reserved names.
    pub(in crate::wallet) fn put_any(&mut self, record: Record) -> Result<()> {
        self.put_with(record, true)
    }

    /// Without `keeps_conflicts`, the new record has only its own conflicts.
    pub(in crate::wallet) fn put_with(
        &mut self,
        mut record: Record,
        keeps_conflicts: bool,
    ) -> Result<()> {
        let present = self.find(&record.name)?;
        if let Some(before) = present.as_ref().and_then(|present| present.record.as_ref()) {
            record.name.clone_from(&before.name);
            for conflict in &before.conflicts {
                if keeps_conflicts && !record.conflicts.contains(conflict) {
                    record.conflicts.push(conflict.clone());
                }
            }
            if record.sharing == Sharing::default() {
                record.sharing = before.sharing.clone();
            }
        }
        self.replace_record(present, record)
    }

    /// Stores a record in place of the `present` one with its name.
    pub(in crate::wallet) fn replace_record(
        &mut self,
        present: Option<RecordInfo>,
        mut record: Record,
    ) -> Result<()> {
        if is_private(&record) {
            self.check_can_keep(&record.name)?;
        } else if !self.scope()?.covers(&self.device(), &record) {
            record.sharing.devices.insert(self.device());
        }
        record.check()?;
        let place = match present {
            // For the other devices, it is deleted or new.
            Some(present)
                if present.record.as_ref().is_some_and(is_private) != is_private(&record) =>
            {
                return self.batch(|wallet| {
                    let deletion = wallet.deletion(&present)?;
                    if deletion.is_some() {
                        wallet.announce_withdrawal(&present.id)?;
                    }
                    wallet.replace_record(None, record)?;
                    Ok(wallet.local.set_change(&present.id, deletion.as_ref())?)
                })?;
            }
            Some(present) => Some((present.id, present.version)),
            None if self.is_elsewhere(&record.name)? => {
                return Err(Usage::Record {
                    name: record.name,
                    problem: "exists on other devices only; choose another name",
                }
                .into());
            }
            None => self.deleted_here(&record.name)?.filter(|_| !is_private(&record)),
        };
        let seq = self.known.as_ref().map_or(0, |known| known.head.head().seq);
        let (id, base) = place.unwrap_or_else(|| (self.records.new_id(&record.name, seq), 0));
        Ok(self.local.edit_record(
            &id,
            Some(&LocalChange { base, change: Change::Put(record) }),
            None,
        )?)
    }

    /// The change that deletes a record. `None` if the cluster cannot have it.
    fn deletion(&self, record: &RecordInfo) -> Result<Option<LocalChange>> {
        let is_it = |envelope: &bytes::Bytes| {
            types::Envelope::parse(envelope).is_ok_and(|parsed| parsed.header.id == record.id)
        };
        let was_sent = record.version != 0
            || self
                .pending_records()?
                .is_some_and(|pending| pending.commit.envelopes.iter().any(is_it));
        Ok(was_sent.then_some(LocalChange { base: record.version, change: Change::Delete }))
    }

    /// Returns the record with this name. Fails with [`Refusal::NoSuchRecord`].
    pub fn get(&self, name: &str) -> Result<Record> {
        let found = self.search(name)?.and_then(|found| found.record);
        found.ok_or_else(|| Refusal::NoSuchRecord(name.to_owned()).into())
    }

    /// Like [`Wallet::get`], with the record's version and whether it waits for a push.
    pub fn info(&self, name: &str) -> Result<RecordInfo> {
        self.search(name)?.ok_or_else(|| Refusal::NoSuchRecord(name.to_owned()).into())
    }

    /// Reads the user's records one by one, in no particular order. Needs less memory than [`Wallet::list`].
    pub fn records(&self) -> Result<impl Iterator<Item = Result<RecordInfo>>> {
        let is_reserved = |info: &RecordInfo| info.record.as_ref().is_some_and(Record::is_reserved);
        let ids = self.local.record_ids()?.into_iter();
        let infos = ids.filter_map(|id| self.local.record(&id).transpose());
        let infos = infos.filter(move |info| !info.as_ref().is_ok_and(is_reserved));
        Ok(infos.map(|info| info.map_err(ClientError::from)))
    }

    /// Lists the user's records, sorted by name.
    pub fn list(&self) -> Result<Vec<RecordInfo>> {
        let mut infos = self.records()?.collect::<Result<Vec<_>>>()?;
        let name = |info: &RecordInfo| info.record.as_ref().map(|record| record.name.clone());
        infos.sort_by_cached_key(|info| (name(info), info.id));
        Ok(infos)
    }

    /// Deletes a record with its conflicts and its device-bound file. Another received credential among the conflicts
    /// gets a record of its own. Fails with [`Refusal::NoSuchRecord`] or [`Usage::ReservedName`].
    pub fn delete(&mut self, name: &str) -> Result<()> {
        check_unreserved(name)?;
        self.delete_any(name)
    }

    /// Like [`Wallet::delete`], also for reserved names.
    pub(in crate::wallet) fn delete_any(&mut self, name: &str) -> Result<()> {
        let found = self.info(name)?;
        let name = found.record.as_ref().map_or(name, |record| &record.name);
        #[cfg(feature = "credentials")]
        found.record.iter().try_for_each(|record| self.prepare_deletion(record))?;
        let change = self.deletion(&found)?;
        Ok(self.local.edit_record(&found.id, change.as_ref(), Some(name))?)
    }

    /// Resolves the conflicts of a record. `None` keeps the current value; `Some(n)` replaces it with the `n`th
    /// conflicting value, counted from 1. Drops all others, except that another received credential gets a record of
    /// its own. Fails with [`Refusal::NoSuchRecord`] or [`Refusal::NoSuchConflict`].
    pub fn settle(&mut self, name: &str, take: Option<usize>) -> Result<()> {
        #[cfg(feature = "credentials")]
        if take.is_none() {
            self.settle_batch(name)?;
        }
        let found = self.search(name)?;
        let Some(RecordInfo { id, version, record: Some(present), .. }) = found else {
            return Err(Refusal::NoSuchRecord(name.to_owned()).into());
        };
        let mut settled = match take {
            None => present.clone(),
            Some(number) => {
                let conflict = number.checked_sub(1).and_then(|at| present.conflicts.get(at));
                conflict
                    .and_then(|conflict| conflict.applied_to(&present))
                    .ok_or_else(|| Refusal::NoSuchConflict { name: name.to_owned(), number })?
            }
        };
        settled.conflicts.clear();
        settled.check()?;
        #[cfg(feature = "credentials")]
        self.separate_others(&present, &settled)?;
        let change = LocalChange { base: version, change: Change::Put(settled) };
        Ok(self.local.edit_record(&id, Some(&change), None)?)
    }

    /// Makes several changes, and syncs them to disk together at the end. They are on disk when this returns. A process
    /// that is killed before keeps none of them.
    pub fn batch<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> Result<T> {
        let is_inner = self.local.defer_syncs(true);
        let batch = Batch(self, is_inner);
        let result = change(batch.0);
        drop(batch);
        if !is_inner {
            self.local.sync()?;
        }
        Ok(result)
    }

    /// Finds the record with this name: as given, in NFC, in NFD, or else in any spelling. If other programs created
    /// several, returns the one with the lowest id.
    pub(in crate::wallet) fn find(&self, name: &str) -> Result<Option<RecordInfo>> {
        let mut equivalent = None;
        for name in typed::spellings(name) {
            for id in self.local.named(&name)? {
                match self.local.record(&id)? {
                    Some(found) if has_name(found.record.as_ref(), &name) => {
                        return Ok(Some(found));
                    }
                    found => {
                        equivalent = equivalent.or(found.filter(|found| is_spelled(found, &name)))
                    }
                }
            }
        }
        Ok(equivalent)
    }

    /// Like [`Wallet::find`], but only returns the record.
    pub(in crate::wallet) fn find_record(&self, name: &str) -> Result<Option<Record>> {
        Ok(self.find(name)?.and_then(|found| found.record))
    }

    /// Like [`Wallet::find`], also in the copy of an older version that cannot be written. That may read all records.
    pub(crate) fn search(&self, name: &str) -> Result<Option<RecordInfo>> {
        let found = self.find(name)?;
        if found.is_some() || name.is_ascii() || self.local.has_all_spellings()? {
            return Ok(found);
        }
        Ok(self.records()?.flatten().find(|info| is_spelled(info, name)))
    }

    /// The spelling in which a name is stored, which is also the key of a device-bound file.
    #[cfg(feature = "credentials")]
    pub(in crate::wallet) fn stored_name(&self, name: &str) -> Result<String> {
        Ok(self.find_record(name)?.map_or_else(|| name.to_owned(), |record| record.name))
    }

    /// Finds a record with this name whose deletion was not pushed yet. A new value reuses its id.
    fn deleted_here(&self, name: &str) -> Result<Option<(RecordId, u64)>> {
        for id in self.local.named(name)? {
            if let Some(at_head) = self.local.at_head(&id)?
                && has_name(at_head.record.as_ref(), name)
                && self.local.change(&id)?.is_some_and(|change| change.change == Change::Delete)
            {
                return Ok(Some((id, at_head.version)));
            }
        }
        Ok(None)
    }
}

/// Ends a batch, also if its changes panic. The flag tells whether it is part of another batch.
struct Batch<'a>(&'a mut Wallet, bool);

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        self.0.local.defer_syncs(self.1);
    }
}

fn is_spelled(info: &RecordInfo, name: &str) -> bool {
    info.record
        .as_ref()
        .is_some_and(|record| typed::composed(&record.name) == typed::composed(name))
}

fn has_name(record: Option<&Record>, name: &str) -> bool {
    record.is_some_and(|record| record.name == name)
}

/// Fails if a record name is reserved for the SDK.
pub(in crate::wallet) fn check_unreserved(name: &str) -> Result<(), Usage> {
    match name.starts_with(RESERVED_PREFIX) {
        true => Err(Usage::ReservedName(name.to_owned())),
        false => Ok(()),
    }
}

pub(in crate::wallet) fn is_private(record: &Record) -> bool {
    record.sharing.policy == SyncPolicy::DeviceOnly
}
