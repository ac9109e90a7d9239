//! The value that a record shows: its local change, or else its value at the head.
//!
//! Whenever that value changes, the old one is kept in the same write, with its cause. Edits, discards and new heads all
//! pass [`Local::write_transitions`], which is the one place for that rule.
//!
//! A record can get another id, for example when it becomes private. Its *origin* is its first id on this device, by
//! which an undo tells it from another record with the same name.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crypto::typed;
use sync::record::Record;
use sync::sharing::{Sharing, SyncPolicy};
use types::RecordId;

use super::records::encode;
use super::replaced::Cause;
use super::table::Batch;
use super::{
    Change, Local, LocalChange, LocalError, META, NAMES, PENDING, REVOCATION, RecordInfo, Result,
    WORK,
};
use crate::naming::{BATCH_KIND, REISSUE};

/// One edit of the user.
pub(crate) struct Edit<'a> {
    /// The record that had the name until now.
    pub(crate) before: Option<RecordInfo>,
    /// There are two if the record gets another id.
    pub(crate) changes: &'a [(RecordId, Option<LocalChange>)],
    /// The origin of the written record, if that is not its id or the origin of `before`.
    pub(crate) origin: Option<RecordId>,
    /// The name whose device-bound file goes too.
    pub(crate) deleted_file: Option<&'a str>,
}

/// What an id shows before and after a write.
pub(super) struct Transition<'a> {
    pub(super) id: RecordId,
    pub(super) before: Option<RecordInfo>,
    pub(super) after: After<'a>,
}

pub(super) enum After<'a> {
    Shown(Cow<'a, Record>),
    /// The record is unreadable, or outside the scope of this device.
    Hidden,
    Deleted,
}

impl<'a> After<'a> {
    pub(super) fn of_change(change: &'a Change) -> Self {
        match change {
            Change::Put(record) => Self::Shown(Cow::Borrowed(record)),
            Change::Delete => Self::Deleted,
        }
    }

    pub(super) fn of_data(data: &[u8]) -> Self {
        Record::decode(data).map_or(Self::Hidden, |record| Self::Shown(Cow::Owned(record)))
    }

    fn record(&self) -> Option<&Record> {
        if let Self::Shown(record) = self { Some(record) } else { None }
    }
}

impl Local {
    /// Stores an edit in one transaction.
    pub(crate) fn write_edit(&self, edit: Edit<'_>) -> Result<()> {
        let Edit { mut before, changes, origin, deleted_file } = edit;
        let mut transitions = Vec::new();
        for (id, change) in changes {
            let before = before.take_if(|before| before.id == *id);
            let after = change.as_ref().map_or(After::Deleted, |it| After::of_change(&it.change));
            transitions.push(Transition { id: *id, before, after });
        }
        let written = transitions.iter().find(|transition| transition.after.record().is_some());

        self.edit(|batch| {
            // The commit of a transaction keeps its values.
            if !self.is_overlay {
                self.write_transitions(batch, &transitions, Cause::LocalEdit)?;
            }
            if let Some((written, origin)) = written.zip(origin) {
                write_origin(batch, &written.id, &origin);
            }
            for (id, change) in changes {
                self.write_change(batch, id, change.as_ref())?;
            }
            deleted_file.map_or(Ok(()), |name| self.write_file(batch, name, None))
        })
    }

    /// Removes the commits in progress, and the local changes of these records.
    pub(crate) fn discard(&self, ids: &[RecordId]) -> Result<()> {
        let mut transitions = Vec::new();
        for id in ids {
            let after = self.after_change_ends(id)?;
            transitions.push(Transition { id: *id, before: self.shown(id)?, after });
        }
        self.edit(|batch| {
            self.write_transitions(batch, &transitions, Cause::LocalEdit)?;
            batch.remove(META, PENDING);
            batch.remove(META, REVOCATION);
            ids.iter().for_each(|id| batch.remove(WORK, id.as_bytes()));
            Ok(())
        })
    }

    /// The first id that a record had on this device.
    pub(crate) fn origin(&self, id: &RecordId) -> Result<RecordId> {
        let row = self.row(&origin_row(id))?;
        Ok(row.and_then(|row| RecordId::parse(&row).ok()).unwrap_or(*id))
    }

    /// Like [`Local::record`], but a damaged value must not stop its replacement.
    pub(super) fn shown(&self, id: &RecordId) -> Result<Option<RecordInfo>> {
        match self.record(id) {
            Err(LocalError::Damaged(_)) => Ok(None),
            shown => shown,
        }
    }

    /// What a record shows without its local change.
    pub(super) fn after_change_ends(&self, id: &RecordId) -> Result<After<'static>> {
        match self.data_at_head(id) {
            Ok(Some((_, data))) => Ok(After::of_data(data.expose())),
            Ok(None) => Ok(After::Deleted),
            Err(LocalError::Damaged(_)) => Ok(After::Hidden),
            Err(error) => Err(error),
        }
    }

    /// Keeps the values that a write ends, and follows each record to its new id and its new sharing.
    pub(super) fn write_transitions(
        &self,
        batch: &mut Batch,
        transitions: &[Transition<'_>],
        cause: Cause,
    ) -> Result<()> {
        let appearing = appearing_records(transitions);
        let mut ended = Vec::new();
        let mut narrowings = Vec::new();
        for Transition { id, before, after } in transitions {
            let Some(shown @ RecordInfo { record: Some(old), .. }) = before else { continue };
            let mut next = after.record();

            if let After::Deleted = after {
                // Otherwise another device has deleted the record, and created another one with its name.
                let is_own = matches!(cause, Cause::LocalEdit) || shown.changed;
                if let Some((new_id, new)) = appearing.get(&typed::composed(&old.name))
                    && (is_own || stays_in(old, new))
                {
                    write_origin(batch, new_id, &self.origin(id)?);
                    next = Some(*new);
                }
                self.forget_id(batch, shown, &old.name);
            }

            let narrowed = next.map(|next| narrowest(&old.sharing, &next.sharing));
            let narrowed = narrowed.filter(|narrowed| *narrowed != old.sharing);
            if is_worth_keeping(old, next) {
                let data = encode(old);
                let mut label = self.label(shown, &old.name, data.len(), cause)?;
                label.is_deleted = next.is_none() && matches!(after, After::Deleted);
                narrowed.iter().for_each(|sharing| label.set_narrowed(sharing));
                ended.push((label, data));
            }
            if let Some(sharing) = narrowed {
                narrowings.push(Narrowing { origin: self.origin(id)?, name: &old.name, sharing });
            }
        }
        // Before new values displace old ones, whose labels must not return.
        self.write_narrowings(batch, &narrowings)?;
        self.keep(batch, ended)
    }

    /// Removes the rows that only a shown record needs. A record at the head keeps its name until it is removed there.
    fn forget_id(&self, batch: &mut Batch, shown: &RecordInfo, name: &str) {
        batch.remove(META, origin_row(&shown.id).as_str());
        if shown.version == 0 {
            self.name_rows(name, &shown.id).iter().for_each(|row| batch.remove(NAMES, row));
        }
    }

    /// Notes the narrower sharing of records in the labels of their earlier values.
    fn write_narrowings(&self, batch: &mut Batch, narrowings: &[Narrowing<'_>]) -> Result<()> {
        if narrowings.is_empty() {
            return Ok(());
        }
        for (number, mut label) in self.replaced()? {
            let concerns_label = |narrowing: &&Narrowing<'_>| match label.origin() {
                Some(origin) => origin == narrowing.origin,
                None => label.name == narrowing.name,
            };
            if let Some(Narrowing { sharing, .. }) = narrowings.iter().find(concerns_label) {
                let earlier = label.narrowed().unwrap_or_else(|| sharing.clone());
                label.set_narrowed(&narrowest(&earlier, sharing));
                self.write_label(batch, number, &label)?;
            }
        }
        Ok(())
    }
}

struct Narrowing<'a> {
    origin: RecordId,
    name: &'a str,
    sharing: Sharing,
}

/// The records under ids that have shown nothing before, by their names in NFC.
fn appearing_records<'a>(
    transitions: &'a [Transition<'_>],
) -> BTreeMap<String, (RecordId, &'a Record)> {
    let mut appearing = BTreeMap::new();
    for Transition { id, before, after } in transitions {
        if let (None, Some(record)) = (before, after.record()) {
            appearing.insert(typed::composed(&record.name), (*id, record));
        }
    }
    appearing
}

/// The sharing with the narrower policy. With equal policies, only the devices of both stay marked.
pub(crate) fn narrowest(one: &Sharing, other: &Sharing) -> Sharing {
    let reach = |sharing: &&Sharing| match sharing.policy {
        SyncPolicy::DeviceOnly => 0,
        SyncPolicy::BackupOnly => 1,
        SyncPolicy::Synced => 2,
    };
    if one.policy == other.policy {
        return Sharing { policy: one.policy, devices: &one.devices & &other.devices };
    }
    std::cmp::min_by_key(one, other, reach).clone()
}

/// The record of an imported device-bound credential is useless without its file, which no other device can remove.
/// The record of a received one tells where to get it again.
pub(crate) fn is_worth_keeping(record: &Record, next: Option<&Record>) -> bool {
    !record.is_reserved()
        && (record.policy != REISSUE || record.kind == BATCH_KIND)
        && !next.is_some_and(|next| stays_in(record, next))
}

/// Whether an undo from `next` to `record` would bring nothing back.
pub(crate) fn stays_in(record: &Record, next: &Record) -> bool {
    let is_same = (&record.kind, &record.body, &record.fields)
        == (&next.kind, &next.body, &next.fields)
        && record.conflicts.iter().all(|conflict| next.conflicts.contains(conflict));
    #[cfg(feature = "credentials")]
    let is_same = is_same || crate::credential::batch::Batch::is_routine(record, next);
    is_same
}

fn write_origin(batch: &mut Batch, id: &RecordId, origin: &RecordId) {
    batch.insert(META, origin_row(id).as_str(), origin.as_bytes().as_slice());
}

fn origin_row(id: &RecordId) -> String {
    format!("origin/{id}")
}
