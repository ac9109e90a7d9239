//! The reserved record in each commit of a merge. It tells later merges which writes the commit contains.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use types::hash::tagged_16;
use types::{Entry, HeadHash, RecordId};

use crate::record::{RESERVED_PREFIX, Record};

const KIND: &str = "holdfast/merged";

/// Stored as JSON, with ids and hashes in hex.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Note {
    /// Sequence number and hash of the last head of the lost history.
    pub(super) head: Option<(u64, String)>,
    /// The length of that history, or of a longer one that it had merged.
    pub(super) seq: u64,
    /// Its writes whose values the commit stores.
    pub(super) merged: BTreeSet<String>,
    /// For each write of the commit that only repeats one of those, that write.
    pub(super) copies: BTreeMap<String, String>,
    /// For each record that has returned under a new id, its id before.
    pub(super) former_ids: BTreeMap<String, String>,
    /// In the last commit: the first eight bytes of the lost heads that are now merged completely.
    pub(super) complete: BTreeSet<String>,
}

/// Clients up to 0.1.3 need these fields. They then take the merge for one of an unknown history, and keep both values.
#[derive(Serialize)]
struct Stored<'a> {
    #[serde(flatten)]
    note: &'a Note,
    returned: [(); 0],
    missing: [(); 0],
    lacks_heads: bool,
}

impl Note {
    pub(super) fn is_in(record: &Record) -> bool {
        record.is_reserved() && record.kind == KIND
    }

    pub(super) fn parse(record: &Record) -> Option<Self> {
        serde_json::from_slice(&record.body).ok()
    }

    pub(super) fn to_record(&self, id: &RecordId) -> Record {
        let stored = Stored { note: self, returned: [], missing: [], lacks_heads: true };
        let body = serde_json::to_vec(&stored).expect("strings and numbers are valid JSON");
        Record::new(KIND, format!("{RESERVED_PREFIX}merged/{id}"), body)
    }

    pub(super) fn head(&self) -> Option<(u64, HeadHash)> {
        self.head.as_ref().and_then(|(seq, hash)| Some((*seq, hash.parse().ok()?)))
    }

    pub(super) fn former_ids(&self) -> impl Iterator<Item = (RecordId, RecordId)> {
        self.former_ids.iter().filter_map(|(new, former)| new.parse().ok().zip(former.parse().ok()))
    }
}

pub(super) fn head_id(head: &HeadHash) -> String {
    hex::encode(&head.as_bytes()[..8])
}

pub(super) fn write_id(entry: &Entry) -> String {
    hex::encode(tagged_16("holdfast/1 write", &[&entry.encode()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout_is_frozen() {
        let frozen = r#"{"head":[7,"aa"],"seq":9,"merged":["bb"],"copies":{"cc":"bb"},"former_ids":{"dd":"ee"},"complete":["ff"],"returned":[],"missing":[],"lacks_heads":true}"#;
        let note = Note::parse(&Record::new(KIND, "", frozen)).unwrap();
        assert_eq!(*note.to_record(&RecordId::ZERO).body, frozen.as_bytes());

        let entry = Entry { id: RecordId::ZERO, version: 1, body_hash: types::BodyHash::ZERO };
        assert_eq!(write_id(&entry), "7858957d942fce36a7c7fbc0a201e787");
    }
}
