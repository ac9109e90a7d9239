//! Purge: removes kept values from this device. It changes no present record, so a conflict may still hold such a value.

use std::collections::BTreeSet;

use crypto::typed;
use sync::record::{Conflict, Record};

use crate::error::Result;
use crate::wallet::records::Records;

/// Result of [`crate::SharedWallet::purge_and_report`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Purged {
    /// Number of removed values.
    pub count: usize,
    /// Sorted names of the records in which a conflict still holds a part of such a value: as a conflicting value, or as
    /// the whole record `NAME (conflict N)`.
    pub conflicts: Vec<String>,
}

/// Removes the kept values of one name, or all of them.
pub(crate) fn purge_and_report(records: &Records, name: Option<&str>) -> Result<Purged> {
    let is_chosen = records.is_value_of(name)?;
    let mut kept = records.kept()?;
    kept.retain(|_, label| is_chosen(label));

    let mut conflicts = BTreeSet::new();
    // A damaged record is reported where it is read.
    for holder in records.iter()?.flatten().filter_map(|info| info.record) {
        for (name, conflicting) in conflicting_values(&holder) {
            let name = typed::composed(name);
            let present = records.find_record(&name)?;
            for (number, _) in kept.iter().filter(|(_, it)| typed::composed(&it.name) == name) {
                if let Ok(Some((_, purged))) = records.kept_value(*number)
                    && holds_part(&conflicting, &purged, present.as_ref())
                {
                    conflicts.insert(holder.name.clone());
                }
            }
        }
    }
    Ok(Purged { count: records.purge(name)?, conflicts: conflicts.into_iter().collect() })
}

/// The values in a record that have lost a conflict, each with the name of the record that they belong to.
fn conflicting_values(record: &Record) -> Vec<(&str, Record)> {
    let inside = record.conflicts.iter().filter_map(Conflict::record);
    let mut values: Vec<_> = inside.map(|value| (record.name.as_str(), value)).collect();
    if let Some(name) = record.fields.get(Record::FIELD_ASIDE_FROM) {
        values.push((name, record.clone()));
    }
    values
}

/// Whether a conflicting value has the body or a field of a purged one. A part that is present anyway does not count.
fn holds_part(conflicting: &Record, purged: &Record, present: Option<&Record>) -> bool {
    let has_body = |record: &Record| record.body == purged.body;
    let holds_body =
        !purged.body.is_empty() && has_body(conflicting) && !present.is_some_and(has_body);
    let holds_field = purged.fields.iter().any(|(key, value)| {
        let has_field = |record: &Record| record.fields.get(key) == Some(value);
        has_field(conflicting) && !present.is_some_and(has_field)
    });
    holds_body || holds_field
}
