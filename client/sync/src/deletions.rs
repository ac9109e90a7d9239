//! The deletions of transactions, which no stale edit undoes.
//!
//! A transaction lists them in the record with its device's name, so servers learn nothing and need no rule. A merge
//! sets the edit of such a record aside. The list is bounded, and notes the head at which it last forgot a deletion: a
//! device from before that head takes every deletion for final.
//!
//! Earlier versions push the edit under an id that they derive from the deleted one. Readers recognise that id while
//! the deletion is listed, and give the record another name.

use std::collections::BTreeMap;
use std::iter::successors;

use crypto::typed;
use types::hash::tagged_16;
use types::{Entries, RecordId};

use crate::record::Record;

/// Field with the list in hex, oldest first: `digest of the name 8 ‖ id 16 ‖ version u64` for each deletion.
const LIST: &str = "deleted";
/// Field with the number of the last head that dropped a deletion from the list.
const FORGOTTEN: &str = "deleted_forgotten";
/// Maximum length of a list. The record then has 16 KiB.
pub const LISTED_MAX: usize = 240;
/// Length of a list with which the record keeps the smallest size.
pub const LISTED_MIN: usize = 8;
/// Maximum number of versions by which a recognised edit is older than the deletion.
const VERSIONS_BACK: usize = 1000;
/// Number of versions and of devices for which an edit is recognised although the one before it is gone.
const STEPS: usize = 4;
/// Maximum number of ids that one pull derives, whatever the lists say.
const DERIVED_MAX: usize = 1 << 18;

/// A record as a transaction deleted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    name: [u8; 8],
    id: RecordId,
    version: u64,
}

impl Deletion {
    pub fn new(name: &str, id: RecordId, version: u64) -> Self {
        Self { name: digest(name), id, version }
    }

    fn parse(bytes: &[u8; 32]) -> Option<Self> {
        let (name, rest) = bytes.split_first_chunk()?;
        let (id, version) = rest.split_first_chunk()?;
        let version = u64::from_be_bytes(version.try_into().ok()?);
        Some(Self { name: *name, id: RecordId::from_bytes(*id), version })
    }

    fn encode(&self) -> String {
        hex::encode([&self.name[..], self.id.as_bytes(), &self.version.to_be_bytes()].concat())
    }

    /// The ids that a stale edit may have, among records with these entries. See [`RecordId::again_free`].
    fn revivals(self, entries: &Entries) -> impl Iterator<Item = RecordId> {
        let next = move |id: &RecordId| entries.get(id).map(|_| id.again(0));
        let bases = (1..=self.version).rev().take(VERSIONS_BACK);
        let first = bases.map(move |base| self.id.again(base));
        let direct = first.clone().flat_map(move |id| successors(Some(id), next));
        direct.chain(first.take(STEPS).flat_map(after_deleted_edit))
    }
}

/// The ids of stale edits that follow one which was deleted in turn: those of further devices, and their next edits.
fn after_deleted_edit(first: RecordId) -> impl Iterator<Item = RecordId> {
    let devices = successors(Some(first), |id| Some(id.again(0))).take(STEPS);
    devices.flat_map(|id| (0..).take(STEPS).map(move |base| id.again(base)))
}

fn digest(name: &str) -> [u8; 8] {
    let hash = tagged_16("holdfast/1 deleted", &[typed::composed(name).as_bytes()]);
    *hash.first_chunk().expect("8 is less than 16")
}

/// The deletions in the record of a device, oldest first.
pub fn listed(device: &Record) -> Vec<Deletion> {
    let bytes = device.fields.get(LIST).and_then(|list| hex::decode(list).ok()).unwrap_or_default();
    bytes.as_chunks().0.iter().take(LISTED_MAX).filter_map(Deletion::parse).collect()
}

/// Adds the deletions of head `seq` to the record of a device, and forgets the oldest beyond `room`. Those whose edits
/// are among the `entries` go last.
pub fn list(device: &mut Record, new: &[Deletion], seq: u64, room: usize, entries: &Entries) {
    let mut all = listed(device);
    all.extend_from_slice(new);
    let mut excess = all.len().saturating_sub(room.min(LISTED_MAX));
    if excess > 0 {
        forget(device, seq);
    }
    all.retain(|deletion| {
        let stays = excess == 0 || deletion.revivals(entries).any(|id| entries.get(&id).is_some());
        excess -= usize::from(!stays);
        stays
    });
    device.fields.insert(LIST.to_owned(), all[excess..].iter().map(Deletion::encode).collect());
}

/// Notes in the record of a device that deletions up to head `seq` may be unlisted.
pub fn forget(device: &mut Record, seq: u64) {
    device.fields.insert(FORGOTTEN.to_owned(), seq.to_string());
}

/// The deletions of all devices.
#[derive(Default)]
pub struct Deletions {
    by_name: BTreeMap<[u8; 8], Vec<Deletion>>,
    forgotten: u64,
    /// Number of ids derived so far.
    derived: usize,
}

impl Deletions {
    /// Adds those in the record of a device.
    pub fn add(&mut self, device: &Record) {
        let forgotten = device.fields.get(FORGOTTEN).and_then(|seq| seq.parse().ok());
        self.forgotten = self.forgotten.max(forgotten.unwrap_or(0));
        for deletion in listed(device) {
            self.by_name.entry(deletion.name).or_default().push(deletion);
        }
    }

    /// Whether a transaction may have deleted a record that had this name at head `seq`.
    pub fn is_final(&self, name: &str, seq: u64) -> bool {
        self.has_forgotten_since(seq) || self.by_name.contains_key(&digest(name))
    }

    /// Whether a deletion after head `seq` may be unlisted.
    pub fn has_forgotten_since(&self, seq: u64) -> bool {
        self.forgotten > seq
    }

    /// Whether the deletion of this very record is listed, not only that of a namesake.
    pub fn lists(&self, name: &str, id: &RecordId) -> bool {
        self.ids(name).any(|listed| listed == *id)
    }

    /// The listed records that had this name.
    pub(crate) fn ids(&self, name: &str) -> impl Iterator<Item = RecordId> {
        self.by_name.get(&digest(name)).into_iter().flatten().map(|deletion| deletion.id)
    }

    /// The deletions that `other` does not list.
    pub fn without(&self, other: &Self) -> Vec<Deletion> {
        let lacks = |it: &Deletion| other.by_name.get(&it.name).is_none_or(|all| !all.contains(it));
        self.by_name.values().flatten().copied().filter(lacks).collect()
    }

    /// If an earlier version has brought this record back, gives it the name under which all devices keep it aside.
    /// Returns its former name.
    pub fn set_aside(
        &mut self,
        id: &RecordId,
        record: &mut Record,
        entries: &Entries,
    ) -> Option<String> {
        let deletions = self.by_name.get(&digest(&record.name))?.iter().rev();
        let ids = deletions.flat_map(|deletion| deletion.revivals(entries));
        ids.take(DERIVED_MAX - self.derived)
            .inspect(|_| self.derived += 1)
            .find(|revival| revival == id)?;
        let stem: String = record.name.chars().take(200).collect();
        let aside = format!("{stem} (conflict {})", hex::encode(&id.as_bytes()[..4]));
        let name = std::mem::replace(&mut record.name, aside);
        record.fields.insert(Record::FIELD_ASIDE_FROM.to_owned(), name.clone());
        Some(name)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_layout_is_frozen() {
        let mut device = Record::new("", "", []);
        let deletion = Deletion::new("ticket", RecordId::from_bytes([7; 16]), 3);
        list(&mut device, &[deletion; 2], 9, 1, &Entries::EMPTY);
        let frozen = "7ae95fc80de9507c070707070707070707070707070707070000000000000003";
        assert_eq!([&device.fields["deleted"], &device.fields["deleted_forgotten"]], [frozen, "9"]);
        assert_eq!(listed(&device), [deletion]);
    }

    proptest! {
        #[test]
        fn a_deletion_stays_final_in_any_room(rooms in prop::collection::vec(0..6_usize, 1..20)) {
            let mut device = Record::new("", "", []);
            for (seq, room) in (1_u64..).zip(&rooms) {
                let deletion = Deletion::new(&seq.to_string(), RecordId::ZERO, 1);
                list(&mut device, &[deletion], seq, *room, &Entries::EMPTY);
                prop_assert!(listed(&device).len() <= *room);
            }
            let (mut all, last) = (Deletions::default(), rooms.len() as u64);
            all.add(&device);
            prop_assert!((1..=last).all(|seq| all.is_final(&seq.to_string(), seq - 1)));
            prop_assert!(!all.is_final("another", last));
        }
    }
}
