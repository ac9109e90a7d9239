//! The relation between a device-bound file and the record that points to it.

use std::collections::BTreeSet;

use sync::record::Record;
use types::Secret;

use super::filing::{FIELD_FORMAT, FIELD_ISSUER, FIELD_TYPE, Filing, REISSUE};
use super::{BATCH_KIND, Item};

/// Parses a device-bound file again. `None` if it is no longer valid; the file is kept all the same.
pub(crate) fn parse_bound(
    name: &str,
    file: &Secret,
    holder_keys: &BTreeSet<String>,
) -> Option<Filing> {
    Some(Item::of_stored(name, file.expose())?.filing(|key| holder_keys.contains(&key.to_string())))
}

/// Whether a record points to this file. A file that is no longer valid belongs to any record with its name.
pub(crate) fn belongs_to(file: &Secret, record: &Record) -> bool {
    let filing = parse_bound(&record.name, file, &BTreeSet::new());
    filing.is_none_or(|filing| is_pointer_to(record, &filing.record))
}

/// Whether a record only references this credential for a new issuance: same type, same issuer.
pub(crate) fn is_pointer_to(value: &Record, filed: &Record) -> bool {
    let same = |field| value.fields.get(field) == filed.fields.get(field);
    value.policy == REISSUE
        && value.kind == filed.kind
        && same(FIELD_TYPE)
        && same(FIELD_ISSUER)
        && (value.kind != BATCH_KIND || same(FIELD_FORMAT))
}
