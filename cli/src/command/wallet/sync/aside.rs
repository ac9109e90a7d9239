//! Conflicting values that were set aside: their record, device and time.

use client::{ClientError, Conflict, Device, MergeReport, Record, Snapshot, credential::Moment};
use serde::Serialize;
use std::{collections::BTreeMap, fmt};
use types::MemberId;

/// A value that was set aside, for display and JSON.
#[derive(Clone, Debug, Serialize)]
pub(in crate::command::wallet) struct Aside {
    /// The record that the value belongs to.
    record: String,
    /// Its number among the record's conflicts, from 1.
    number: Option<usize>,
    /// Name of its own record, if it did not fit among the conflicts.
    kept_as: Option<String>,
    /// The device that wrote it; `None` if an earlier version of Holdfast set it aside.
    pub(in crate::command::wallet) device: Option<String>,
    device_name: Option<String>,
    /// When that device set it aside.
    time: Option<String>,
    /// Its fields that differ; `None` for one that it removed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, Option<String>>,
}

impl Aside {
    /// Values set aside in a record, and the record itself if it is such a value.
    pub(in crate::command::wallet) fn of(record: &Record, devices: &[Device]) -> Vec<Aside> {
        let name = |id: &MemberId| devices.iter().find(|device| device.id == *id)?.name.clone();
        let value_of = |conflict: &Conflict, field: &str| conflict.record()?.fields.remove(field);
        let conflict = |(at, conflict): (usize, &Conflict)| Aside {
            record: record.name.clone(),
            number: Some(at + 1),
            kept_as: None,
            device: conflict.device().map(|id| id.to_string()),
            device_name: conflict.device().as_ref().and_then(name),
            time: time(conflict),
            fields: conflict
                .fields()
                .map(|name| (name.to_owned(), value_of(conflict, name)))
                .collect(),
        };
        let field = |name: &str| record.fields.get(name).cloned();
        let itself = field(Record::FIELD_ASIDE_FROM).map(|from| Aside {
            record: from,
            number: None,
            kept_as: Some(record.name.clone()),
            device: field(Record::FIELD_ASIDE_DEVICE),
            device_name: field(Record::FIELD_ASIDE_DEVICE).and_then(|id| name(&id.parse().ok()?)),
            time: field(Record::FIELD_ASIDE_TIME),
            fields: BTreeMap::new(),
        });
        itself.into_iter().chain(record.conflicts.iter().enumerate().map(conflict)).collect()
    }

    /// All values that were set aside in the wallet.
    pub(in crate::command::wallet) fn all(wallet: &Snapshot) -> Result<Vec<Aside>, ClientError> {
        let records = wallet.list()?;
        let devices = wallet.devices()?;
        let records = records.iter().filter_map(|info| info.record.as_ref());
        Ok(records.flat_map(|record| Aside::of(record, &devices)).collect())
    }

    /// Values set aside in records that a push or pull touched.
    pub(super) fn of_changes(
        wallet: &Snapshot,
        changed: &[String],
        merged: &MergeReport,
    ) -> Result<Vec<Aside>, ClientError> {
        // A value that did not fit among its record's conflicts can be in any record.
        if !merged.set_aside.is_empty() {
            let mut aside = Aside::all(wallet)?;
            aside.retain(|value| {
                merged.set_aside.contains(&value.record) || changed.contains(&value.record)
            });
            return Ok(aside);
        }
        let devices = wallet.devices()?;
        // Records changed by other devices may be deleted here.
        let records = changed.iter().filter_map(|name| wallet.get(name).ok());
        Ok(records.flat_map(|record| Aside::of(&record, &devices)).collect())
    }
}

/// `licence, conflict 1: from phone, set aside at 2026-12-18T17:45:33Z`
impl fmt::Display for Aside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.record)?;
        if let Some(number) = self.number {
            write!(f, ", conflict {number}")?;
        }
        if let Some(name) = &self.kept_as {
            write!(f, ", kept as {name:?}")?;
        }
        let device = self.device_name.as_ref().or(self.device.as_ref());
        write!(f, ": from {}", device.map_or("a device that is not known", String::as_str))?;
        for (name, value) in &self.fields {
            write!(f, ", {name:?} = {:?}", value.as_deref().unwrap_or_default())?;
        }
        self.time.iter().try_for_each(|time| write!(f, ", set aside at {time}"))
    }
}

fn time(conflict: &Conflict) -> Option<String> {
    Moment::from_unix_s(i64::try_from(conflict.time_s()?).ok()?).map(|time| time.to_string())
}
