//! The reserved record in a healing commit. It lists the writes of the healed head, and their new encryptions.
//!
//! A device with a later head of the lost history must merge afterwards. It has seen all these writes, even if it was
//! loaded after they were replaced or deleted. The note proves that with the signature of a member, so the merge ends
//! with the same values as a healing by that device.

use std::collections::BTreeSet;

use crypto::WalletKey;
use types::{Entry, HeadHash, Secret};

use super::note::write_id;
use crate::draft::RecordChanges;
use crate::error::Result;
use crate::known::{Fresh, Known};
use crate::record::{RESERVED_PREFIX, Record};
use crate::record_id::new_after;

const KIND: &str = "holdfast/healed";
/// Field with the number and the hash of the healed head, and a space between them.
const HEAD: &str = "head";
/// Field with the first [`WRITE_DIGITS`] of the id of each write. The record has no body, so all scopes store it.
const WRITES: &str = "writes";
const WRITE_DIGITS: usize = 16;

/// Adds the note to the `changes` of a commit that heals `known`.
pub fn add(changes: &mut RecordChanges, known: &Known, key: &WalletKey) -> Result<()> {
    let seq = known.head.head().seq;
    let id = new_after(seq);
    let writes = known.entries.iter().copied().chain(changes.entries());

    let mut note = Record::new(KIND, format!("{RESERVED_PREFIX}healed/{id}"), []);
    note.fields.insert(HEAD.to_owned(), format!("{seq} {}", known.head.hash()));
    note.fields.insert(WRITES.to_owned(), writes.map(|entry| short_id(&entry)).collect());
    changes.add(&id, Some(Secret::new(note.encode().to_vec())), Some(known), key)
}

/// The writes that two histories have in common by the notes of healings.
#[derive(Default)]
pub struct Writes(BTreeSet<Vec<u8>>);

impl Writes {
    /// Reads the notes among the records of one history. `is_common` tells whether both histories have a head.
    pub fn in_records(records: &[Fresh], is_common: impl Fn(u64, HeadHash) -> bool) -> Self {
        let mut writes = Self::default();
        for record in records.iter().filter_map(|fresh| fresh.at_head().record) {
            let is_note = record.is_reserved() && record.kind == KIND;
            if is_note && head_of(&record).is_some_and(|(seq, hash)| is_common(seq, hash)) {
                let list = record.fields.get(WRITES).map_or(&[][..], String::as_bytes);
                writes.0.extend(list.chunks(WRITE_DIGITS).map(<[u8]>::to_vec));
            }
        }
        writes
    }

    pub fn contains(&self, entry: &Entry) -> bool {
        self.0.contains(short_id(entry).as_bytes())
    }
}

fn head_of(note: &Record) -> Option<(u64, HeadHash)> {
    let (seq, hash) = note.fields.get(HEAD)?.split_once(' ')?;
    Some((seq.parse().ok()?, hash.parse().ok()?))
}

fn short_id(entry: &Entry) -> String {
    write_id(entry)[..WRITE_DIGITS].to_owned()
}

#[cfg(test)]
mod tests {
    use types::{BodyHash, RecordId};

    use super::*;

    #[test]
    fn the_layout_is_frozen() {
        let listed = Entry { id: RecordId::ZERO, version: 1, body_hash: BodyHash::ZERO };
        let mut note = Record::new("holdfast/healed", "holdfast/healed/1", []);
        note.fields.insert("head".into(), format!("7 {}", "00".repeat(32)));
        note.fields.insert("writes".into(), "ffffffffffffffff7858957d942fce36".into());
        let records = [Fresh { entry: listed, data: Secret::new(note.encode().to_vec()) }];

        let writes = Writes::in_records(&records, |seq, hash| seq == 7 && hash == HeadHash::ZERO);

        assert!(writes.contains(&listed));
        assert!(!writes.contains(&Entry { version: 2, ..listed }));
        assert!(!Writes::in_records(&records, |_, _| false).contains(&listed));
    }
}
