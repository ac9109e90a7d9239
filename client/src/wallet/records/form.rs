//! Saves a record that an app has read some time ago, as into a form.
//!
//! The edit is merged with the present record exactly as an offline edit is merged with a pulled one. So it replaces
//! only the parts that its author has read. The form of a private record stays private, whatever has its name by now.

use std::collections::BTreeSet;

use crypto::typed::composed;
use sync::deletions::Deletions;
use sync::merge::{Heads, merge};
use sync::record::{ConflictOrigin, Record};
use sync::sharing::{Sharing, SyncPolicy};
use types::RecordId;

use super::Records;
use super::edit::{check_unreserved, is_private};
use super::sharing::THIS_DEVICE;
use crate::clock;
use crate::error::{ClientError, Result};
use crate::local::shown::stays_in;
use crate::local::{AtHead, Change, Changes, LocalChange, MergeReport, RecordInfo};
use crate::naming::with_remark;

impl Records {
    /// See [`crate::SharedWallet::put_edited`].
    pub(crate) fn put_edited(
        &self,
        mut edited: Record,
        read: Option<&Record>,
    ) -> Result<MergeReport> {
        check_unreserved(&edited.name)?;
        edited.check()?;
        if read == Some(&edited) {
            return Ok(MergeReport::default());
        }
        let was_private = read.map_or(Ok(false), |read| self.has_become_private(read))?;
        // Under another name, the edit is a new record.
        let has_same_name = |read: &&Record| composed(&read.name) == composed(&edited.name);
        let mut read = read.filter(has_same_name).cloned();

        let mut present = self.find(&edited.name)?;
        let mut displaced = BTreeSet::new();
        if was_private || read.is_none() && is_private(&edited) {
            // A shared record with this name is another one, and must get no part of the form.
            while present.as_ref().is_some_and(|present| !has_private_record(present)) {
                let free_name = with_remark(&edited.name, THIS_DEVICE);
                displaced.insert(std::mem::replace(&mut edited.name, free_name));
                present = self.find(&edited.name)?;
            }
            if present.is_none() {
                edited.sharing.policy = SyncPolicy::DeviceOnly;
                self.replace(None, edited)?;
                return Ok(MergeReport { set_aside: displaced, ..MergeReport::default() });
            }
        }
        let present_record = present.as_ref().and_then(|present| present.record.as_ref());
        align(&mut edited, read.as_mut(), present_record);

        let is_private_edit = is_private(&edited);

        // The merge takes an edit for stale if the present version is not its base.
        let (id, base) = match (&read, &present) {
            (Some(_), Some(present)) => (present.id, present.version),
            (Some(_), None) => (sync::record_id::new_after(0), 1),
            (None, _) => (sync::record_id::new_after(0), 0),
        };
        let heads = Form { records: self, read, deletions: self.deletions([])? };
        let edit = Changes::from([(id, LocalChange { base, change: Change::Put(edited) })]);
        let origin = ConflictOrigin { device: self.device, time_s: clock::now_s() };
        let (changes, mut report) = merge(edit, &heads, origin)?;
        report.set_aside.append(&mut displaced);

        self.batch(|records| {
            for (id, LocalChange { change, .. }) in changes {
                let Change::Put(mut record) = change else { continue };
                // Also if the merge has preferred the present sharing, or has set the edit aside.
                if is_private_edit {
                    record.sharing.policy = SyncPolicy::DeviceOnly;
                }
                records.replace(records.local.record(&id)?, record)?;
            }
            Ok(report)
        })
    }

    /// Whether the record that a form has read was private, or has become private since.
    fn has_become_private(&self, read: &Record) -> Result<bool> {
        let present = self.find(&read.name)?;
        if is_private(read) || present.as_ref().is_some_and(has_private_record) {
            return Ok(true);
        }
        if present.and_then(|it| it.record).is_some_and(|present| stays_in(read, &present)) {
            return Ok(false);
        }

        // The value has ended, and is kept with the narrowest sharing since. Or its record has been renamed.
        let renamed = with_remark(&read.name, THIS_DEVICE);
        let mut labels = self.kept()?;
        labels.retain(|_, label| label.name == read.name || label.name == renamed);
        for (number, label) in labels.into_iter().rev() {
            if let Some((_, kept)) = self.kept_value(number)?
                && stays_in(read, &kept)
            {
                return Ok(
                    label.narrowed().unwrap_or(kept.sharing).policy == SyncPolicy::DeviceOnly
                );
            }
        }
        Ok(self.find_record(&renamed)?.is_some_and(|it| is_private(&it) && stays_in(read, &it)))
    }
}

fn has_private_record(info: &RecordInfo) -> bool {
    info.record.as_ref().is_some_and(is_private)
}

/// Removes the differences that are no edits of the user: the spelling of the name, an unset sharing and conflicts.
fn align(edited: &mut Record, read: Option<&mut Record>, present: Option<&Record>) {
    edited.conflicts.clear();
    let read_sharing = read.as_ref().map(|read| &read.sharing);
    let keeps_sharing =
        edited.sharing == Sharing::default() || read_sharing == Some(&edited.sharing);
    let sharing = present.map(|present| &present.sharing).or(read_sharing);
    if let Some(sharing) = sharing.filter(|_| keeps_sharing) {
        edited.sharing = sharing.clone();
    }
    if let Some(present) = present {
        edited.name.clone_from(&present.name);
    }

    if let Some(read) = read {
        read.name.clone_from(&edited.name);
        read.conflicts.clear();
        if keeps_sharing {
            read.sharing = edited.sharing.clone();
        }
    }
}

/// The record that the form has read, and those that this device shows now.
struct Form<'a> {
    records: &'a Records,
    read: Option<Record>,
    deletions: Deletions,
}

impl Heads<ClientError> for Form<'_> {
    fn before(&self, _: &RecordId) -> Result<Option<AtHead>> {
        Ok(Some(AtHead { version: 0, record: self.read.clone() }))
    }

    fn after(&self, id: &RecordId) -> Result<Option<AtHead>> {
        let shown = self.records.local.record(id)?;
        Ok(shown
            .map(|shown| AtHead { version: shown.version.wrapping_add(1), record: shown.record }))
    }

    /// The records that the merge adds get their ids when they are stored.
    fn holds(&self, _: &RecordId) -> bool {
        false
    }

    fn named(&self, name: &str) -> Result<Vec<RecordId>> {
        Ok(self.records.find(name)?.into_iter().map(|found| found.id).collect())
    }

    fn is_deletion_final(&self, name: &str) -> bool {
        self.deletions.is_final(name, u64::MAX)
    }
}
