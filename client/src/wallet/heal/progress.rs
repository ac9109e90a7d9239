//! The reserved record that tells devices how much of a lost history is merged.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sync::record::{RESERVED_PREFIX, Record};
use types::{HeadHash, RecordId};

/// Maximum number of heads that a record lists.
const HEADS_MAX: usize = 1024;

/// Stored as JSON in a record that is named after the first lost head.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The last merged head.
    pub(super) seq: u64,
    /// Digests of the values that were taken from the lost history, in hex.
    pub(super) returned: BTreeSet<String>,
    /// Ids of changed records that the merging devices did not store, in hex.
    pub(super) missing: BTreeSet<String>,
    /// For each record that has returned under a new id, its id in the lost history. Both are in hex.
    #[serde(default)]
    pub(super) former_ids: BTreeMap<String, String>,
    /// Whether the record may be named after a later head than the first lost one.
    #[serde(default)]
    pub(super) lacks_heads: bool,
    /// The first four bytes of the hashes of merged heads in hex, from `seq` downwards. They tell the lost histories of
    /// several restores apart.
    #[serde(default)]
    heads: Vec<String>,
}

impl Progress {
    pub(super) fn name(head: HeadHash) -> String {
        format!("{RESERVED_PREFIX}merged/{head}")
    }

    pub(super) fn parse(record: &Record) -> Option<Self> {
        serde_json::from_slice(&record.body).ok()
    }

    pub(super) fn to_record(&self, name: &str) -> Record {
        let body = serde_json::to_vec(self).expect("strings and numbers are valid JSON");
        Record::new("holdfast/merged", name, body)
    }

    pub(super) fn parse_former_ids(&self) -> impl Iterator<Item = (RecordId, RecordId)> {
        self.former_ids.iter().filter_map(|(new, former)| new.parse().ok().zip(former.parse().ok()))
    }

    /// Notes that the heads up to `seq` are merged. `hashes` begin with that of `seq`, and go back.
    pub(super) fn advance<E>(
        &mut self,
        seq: u64,
        hashes: impl Iterator<Item = Result<HeadHash, E>>,
    ) -> Result<(), E> {
        self.heads =
            hashes.take(HEADS_MAX).map(|hash| hash.map(prefix)).collect::<Result<_, _>>()?;
        self.seq = seq;
        Ok(())
    }

    /// Whether the merged history has this head. `None` if the record does not tell.
    pub(super) fn has_head(&self, seq: u64, hash: HeadHash) -> Option<bool> {
        let back = usize::try_from(self.seq.checked_sub(seq)?).ok()?;
        Some(*self.heads.get(back)? == prefix(hash))
    }
}

fn prefix(hash: HeadHash) -> String {
    hex::encode(&hash.as_bytes()[..4])
}
