//! The rules for received credentials in a build without the feature `credentials`, which cannot read them.
//!
//! A credential has copies for a single use, and shares its tokens with others. Such a build cannot tell which parts are
//! spent, or which would be lost with a record. So it syncs these records and never changes them.

use sync::record::{Conflict, Record};
use types::RecordId;

use crate::error::{Result, Usage};
use crate::local::{Change, Changes, Edit};
use crate::naming::BATCH_KIND;

/// Fails if an edit would write, replace or delete a received credential.
pub(super) fn check_untouched(edit: &Edit<'_>) -> Result<()> {
    let before = edit.before.as_ref().and_then(|before| before.record.as_ref());
    let written = edit.changes.iter().filter_map(|(_, own)| written_record(&own.as_ref()?.change));
    let Some(touched) = before.into_iter().chain(written).find(|record| has_credential(record))
    else {
        return Ok(());
    };
    let problem =
        "has a received credential, which this build cannot change; use one with credentials";
    Err(Usage::Record { name: touched.name.clone(), problem }.into())
}

/// Drops the local changes that would bring back a credential after another device has removed it. A build with
/// credentials may have left them in this profile. The values stay for an undo, which retires their copies.
pub(super) fn drop_survivors(removed: &[RecordId], changes: &mut Changes) {
    changes.retain(|id, own| {
        let is_credential = written_record(&own.change).is_some_and(|it| it.kind == BATCH_KIND);
        !(is_credential && removed.contains(id))
    });
}

fn written_record(change: &Change) -> Option<&Record> {
    match change {
        Change::Put(record) => Some(record),
        Change::Delete => None,
    }
}

fn has_credential(record: &Record) -> bool {
    let mut conflicting = record.conflicts.iter().filter_map(Conflict::record);
    record.kind == BATCH_KIND || conflicting.any(|value| value.kind == BATCH_KIND)
}
