//! The verified state of a wallet on a device.

use std::collections::BTreeSet;

use types::{Entries, Entry, Frontier, Membership, RecordId, Secret, SignedHead, Stored};

use crate::change::AtHead;
use crate::record::Record;

/// The verified state of the wallet, except for the contents of records.
#[derive(Clone)]
pub struct Known {
    pub head: SignedHead,
    /// Covers the head hashes from 1 to the current head.
    pub frontier: Frontier,
    pub membership: Membership,
    pub entries: Entries,
}

impl Known {
    /// Converts the state for the validation rules in `types`.
    pub fn stored(&self) -> Stored<'_> {
        Stored {
            head: self.head.head(),
            head_hash: self.head.hash(),
            history: &self.frontier,
            membership: &self.membership,
            entries: &self.entries,
        }
    }
}

/// Ids of the records that were written or removed between two heads. The work hardly grows with the wallet, because
/// consecutive heads share the buckets that have not changed.
pub fn touched_ids(before: &Entries, after: &Entries) -> BTreeSet<RecordId> {
    let mut ids = BTreeSet::new();
    for number in 0..=u8::MAX {
        let id_in_bucket = RecordId::from_bytes([number; 16]);
        let old_bucket = before.bucket(&id_in_bucket);
        let new_bucket = after.bucket(&id_in_bucket);
        if std::ptr::eq(old_bucket, new_bucket) || old_bucket == new_bucket {
            continue;
        }
        let entries = old_bucket.iter().chain(new_bucket);
        ids.extend(entries.map(|entry| entry.id).filter(|id| before.get(id) != after.get(id)));
    }
    ids
}

/// Ids of the records that were removed between two heads, in ascending order.
pub fn removed_ids(before: &Entries, after: &Entries) -> Vec<RecordId> {
    touched_ids(before, after).into_iter().filter(|id| after.get(id).is_none()).collect()
}

/// A verified and decrypted record whose value at the head is new to this device.
pub struct Fresh {
    pub entry: Entry,
    pub data: Secret,
}

impl Fresh {
    pub fn at_head(&self) -> AtHead {
        let record = Record::decode(self.data.expose()).ok();
        AtHead { version: self.entry.version, record }
    }
}
