//! Undo: lists the values that were replaced or deleted on this device, and writes one of them again.
//!
//! An undo replaces only later values of the same record, and never shares a value more widely than its record has been
//! shared since.

use sync::record::Record;
use types::{MemberId, RecordId};

use super::restorable::{
    Beside, drop_conflicting_batches, has_other_batch, place_beside, retire_spent_parts,
    successor_of,
};
use crate::error::{Refusal, Result};
use crate::local::RecordInfo;
use crate::local::replaced::Label;
use crate::local::shown::{narrowest, stays_in};
use crate::wallet::records::Records;

/// A value that a record had on this device within the last 30 days.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replaced {
    /// Names the value on this device. Later values have higher numbers.
    pub number: u64,
    /// Name of the record.
    pub name: String,
    /// Whether the record was deleted, and not overwritten.
    pub is_deleted: bool,
    /// When the change reached this device, in Unix seconds.
    pub time_s: u64,
    /// The member that made the change. `None` if it arrived together with other commits.
    pub by: Option<MemberId>,
}

impl Replaced {
    pub(super) fn new(records: &Records, number: u64, label: &Label) -> Self {
        Self {
            number,
            name: label.name.clone(),
            is_deleted: label.is_deleted,
            time_s: label.until_ms / 1000,
            by: label.cause.author(records.device()),
        }
    }
}

/// See [`crate::SharedWallet::replaced`].
pub(crate) fn replaced(records: &Records) -> Result<Vec<Replaced>> {
    let kept = records.kept()?;
    Ok(kept.iter().rev().map(|(number, label)| Replaced::new(records, *number, label)).collect())
}

/// See [`crate::SharedWallet::replaced_value`].
pub(crate) fn replaced_value(records: &Records, number: u64) -> Result<Record> {
    Ok(kept_value(records, number)?.1)
}

/// See [`crate::SharedWallet::undo`].
pub(crate) fn undo(records: &Records, number: u64) -> Result<String> {
    let (label, mut record) = kept_value(records, number)?;
    let successor = successor_of(records, &record)?;
    if let Some(name) = successor.as_ref().filter(|name| **name != record.name) {
        return Ok(name.clone());
    }
    drop_conflicting_batches(&mut record);
    retire_spent_parts(records, &mut record)?;
    if let Some(narrowed) = label.narrowed() {
        record.sharing = narrowest(&record.sharing, &narrowed);
    }

    let present = records.find(&record.name)?;
    let may_take_name = match &present {
        // A record outside the scope stays where its policy has put it.
        None => !records.is_elsewhere(&record.name)?,
        Some(_) if successor.is_some() => true,
        // Another received credential stays, because a second undo would not return its tokens.
        Some(_) if has_other_batch(records, &record)? => false,
        Some(present) => is_same_record(records, &label, present)?,
    };
    if !may_take_name {
        // Another device may have brought the value back.
        let other = present.and_then(|present| present.record);
        if let Some(other) = other.filter(|other| stays_in(&record, other)) {
            return Ok(other.name);
        }
        return write_beside(records, record, label.origin());
    }

    if let Some(present) = present.as_ref().and_then(|present| present.record.as_ref()) {
        record.name.clone_from(&present.name);
        record.sharing = narrowest(&record.sharing, &present.sharing);
    }
    let name = record.name.clone();
    let origin = label.origin().filter(|_| present.is_none());
    records.batch(|records| {
        records.write(present, record, origin)?;
        records.drop_unreadable(&name)?;
        Ok(name)
    })
}

fn kept_value(records: &Records, number: u64) -> Result<(Label, Record)> {
    let missing = || Refusal::NoSuchRecord(format!("replaced value {number}")).into();
    records.kept_value(number)?.ok_or_else(missing)
}

/// Whether the `present` record continues that of a kept value.
fn is_same_record(records: &Records, label: &Label, present: &RecordInfo) -> Result<bool> {
    Ok(match label.origin() {
        Some(origin) => origin == records.local.origin(&present.id)?,
        None => !label.is_deleted,
    })
}

fn write_beside(records: &Records, mut record: Record, origin: Option<RecordId>) -> Result<String> {
    match place_beside(records, &record)? {
        Beside::Present(name) => Ok(name),
        Beside::FreeName(name) => {
            record.name.clone_from(&name);
            records.write(None, record, origin).map(|()| name)
        }
    }
}
