//! The user's edits. Each becomes a local change, which waits for a push.

use sync::record::{RESERVED_PREFIX, Record};
use sync::sharing::{Sharing, SyncPolicy};
use types::ids::RecordId;

use super::Records;
use super::unconfirmed::writes;
use crate::error::{Refusal, Result, Usage};
use crate::local::{Change, Edit, LocalChange, RecordInfo};
use crate::naming::PAGES;

impl Records {
    /// Stores a record in place of any with the same name. Keeps the old one's conflicts, and its sharing unless the
    /// new one has its own. Fails with [`Usage`] if the record is invalid.
    pub(crate) fn put(&self, record: Record) -> Result<()> {
        check_unreserved(&record.name)?;
        self.put_any(record)
    }

    /// Like [`Records::put`], also for reserved names.
    pub(crate) fn put_any(&self, record: Record) -> Result<()> {
        self.put_with(record, true)
    }

    /// Without `keeps_conflicts`, the new record has only its own conflicts.
    pub(crate) fn put_with(&self, mut record: Record, keeps_conflicts: bool) -> Result<()> {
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
        self.replace(present, record)
    }

    /// Stores a record in place of the `present` one with its name.
    pub(crate) fn replace(&self, present: Option<RecordInfo>, record: Record) -> Result<()> {
        self.write(present, record, None)
    }

    /// Like [`Records::replace`], for a record that continues the one with this [origin](crate::local::Local::origin).
    pub(crate) fn write(
        &self,
        present: Option<RecordInfo>,
        mut record: Record,
        mut origin: Option<RecordId>,
    ) -> Result<()> {
        if is_private(&record) {
            self.check_can_keep(&record.name)?;
        } else if !self.scope()?.covers(&self.device, &record) {
            record.sharing.devices.insert(self.device);
        }
        record.check()?;

        // A record that becomes private is deleted for the other devices. One that stops being private is new to them.
        let leaving = present.as_ref().filter(|present| {
            present.record.as_ref().is_some_and(is_private) != is_private(&record)
        });
        let (id, base) = match (&present, leaving) {
            (Some(present), None) => (present.id, present.version),
            _ => self.place_for_new(&record)?,
        };
        if present.is_none() && base > 0 {
            // It takes the id of a deleted record, but not the earlier values of that record.
            origin = origin.or(Some(sync::record_id::new_after(0)));
        }

        let mut changes = vec![(id, Some(LocalChange { base, change: Change::Put(record) }))];
        let Some(former_id) = leaving.map(|leaving| leaving.id) else {
            let edit = Edit { before: present, changes: &changes, origin, deleted_file: None };
            return self.write_edit(edit);
        };
        let deletion = leaving.map(|leaving| self.deletion(leaving)).transpose()?.flatten();
        let is_withdrawn = deletion.is_some();
        changes.push((former_id, deletion));
        let edit = Edit { before: present, changes: &changes, origin, deleted_file: None };
        // A refused edit must announce nothing.
        self.check_edit(&edit)?;
        self.batch(|records| {
            if is_withdrawn {
                records.announce_withdrawal(&former_id)?;
            }
            Ok(records.local.write_edit(edit)?)
        })
    }

    /// Deletes a record with its conflicts and its device-bound file.
    pub(crate) fn delete(&self, found: RecordInfo) -> Result<()> {
        let name = found.record.as_ref().map(|record| record.name.clone());
        let changes = [(found.id, self.deletion(&found)?)];
        let deleted_file = name.as_deref();
        let edit = Edit { before: Some(found), changes: &changes, origin: None, deleted_file };
        self.write_edit(edit)
    }

    /// Drops the conflicts of a record. `None` keeps its value; `Some(n)` takes the `n`th conflicting one, from 1.
    /// `rescue` first gets the record with its conflicts, and the settled one.
    pub(crate) fn settle(
        &self,
        name: &str,
        take: Option<usize>,
        rescue: impl FnOnce(&Record, &Record) -> Result<()>,
    ) -> Result<()> {
        let found = self.info(name)?;
        let present =
            found.record.as_ref().ok_or_else(|| Refusal::NoSuchRecord(name.to_owned()))?;
        let mut settled = match take {
            None => present.clone(),
            Some(number) => {
                let conflict = number.checked_sub(1).and_then(|at| present.conflicts.get(at));
                conflict
                    .and_then(|conflict| conflict.applied_to(present))
                    .ok_or_else(|| Refusal::NoSuchConflict { name: name.to_owned(), number })?
            }
        };
        settled.conflicts.clear();
        settled.check()?;
        rescue(present, &settled)?;

        let change = LocalChange { base: found.version, change: Change::Put(settled) };
        let changes = [(found.id, Some(change))];
        let edit =
            Edit { before: Some(found), changes: &changes, origin: None, deleted_file: None };
        self.write_edit(edit)
    }

    /// Drops all local changes. The transaction log stays, because it tells which copies of credentials are used.
    pub(crate) fn discard(&self) -> Result<()> {
        let is_log = |id: &RecordId| {
            let record = self.local.record(id).ok().flatten().and_then(|info| info.record);
            record.is_some_and(|record| record.name.starts_with(PAGES))
        };
        let mut ids = self.local.changed_ids()?;
        ids.retain(|id| !is_log(id));
        Ok(self.local.discard(&ids)?)
    }

    fn write_edit(&self, edit: Edit<'_>) -> Result<()> {
        self.check_edit(&edit)?;
        Ok(self.local.write_edit(edit)?)
    }

    #[cfg_attr(
        feature = "credentials",
        expect(unused_variables, reason = "it may change any record")
    )]
    fn check_edit(&self, edit: &Edit<'_>) -> Result<()> {
        #[cfg(not(feature = "credentials"))]
        super::opaque_credentials::check_untouched(edit)?;
        self.check_may_commit()
    }

    /// The id and the base version for a record whose name shows nothing. It reuses the id of a record with this name
    /// whose deletion waits for a push.
    fn place_for_new(&self, record: &Record) -> Result<(RecordId, u64)> {
        if self.is_elsewhere(&record.name)? {
            let problem = "exists on other devices only; choose another name";
            return Err(Usage::Record { name: record.name.clone(), problem }.into());
        }
        for id in self.local.named(&record.name)? {
            if !is_private(record)
                && let Some(at_head) = self.local.at_head(&id)?
                && at_head.record.is_some_and(|deleted| deleted.name == record.name)
                && self.local.change(&id)?.is_some_and(|own| own.change == Change::Delete)
            {
                return Ok((id, at_head.version));
            }
        }
        Ok((self.new_id(&record.name), 0))
    }

    /// The change that deletes a record. `None` if the cluster cannot have the record.
    fn deletion(&self, record: &RecordInfo) -> Result<Option<LocalChange>> {
        let was_sent = record.version != 0
            || self.unconfirmed_records()?.is_some_and(|commit| writes(&commit, &record.id));
        Ok(was_sent.then_some(LocalChange { base: record.version, change: Change::Delete }))
    }
}

/// Fails if a record name is reserved for the SDK.
pub(crate) fn check_unreserved(name: &str) -> Result<(), Usage> {
    match name.starts_with(RESERVED_PREFIX) {
        true => Err(Usage::ReservedName(name.to_owned())),
        false => Ok(()),
    }
}

pub(crate) fn is_private(record: &Record) -> bool {
    record.sharing.policy == SyncPolicy::DeviceOnly
}
