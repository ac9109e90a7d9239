//! Merges a history that a restored cluster has lost, *ours*, into the one that it has now, *theirs*.
//!
//! **A write replaces only writes that its author had seen.** A write is one entry: its hash covers a random salt, so
//! equal values are different writes. `Fork::fate` decides on each current write of either side, and never looks at
//! its value. Without a proof that the other side has seen it, its value stays in the wallet.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::ops::RangeInclusive;

use types::{Entry, HeadHash, RecordId};

use crate::deletions::Deletions;
use crate::known::Known;
use crate::record::Record;
use crate::record_id::created_after;

pub mod healing_note;
mod note;
mod plan;

use note::{Note, write_id};
pub use plan::Plan;

/// The current value of a record, with the facts about it that the records do not show.
pub struct Write {
    pub entry: Entry,
    pub record: Record,
    /// Whether a head that both histories have certainly had this write.
    pub is_common: bool,
    /// Whether no such head had the record.
    pub is_new: bool,
    /// Whether the other side has a record of this name that the merging device does not store.
    pub is_opaque: bool,
}

/// One history.
pub struct Side<'a> {
    known: &'a Known,
    writes: Vec<Write>,
    deletions: Deletions,
    /// The notes of its merges, each with whether the other side has the head that was merged.
    notes: Vec<(Note, bool)>,
}

impl<'a> Side<'a> {
    /// `other_has` tells whether the other side has a head.
    pub fn new(
        known: &'a Known,
        mut writes: Vec<Write>,
        other_has: impl Fn(u64, HeadHash) -> bool,
    ) -> Self {
        let notes = writes.extract_if(.., |write| Note::is_in(&write.record)).filter_map(|write| {
            let mut note = Note::parse(&write.record)?;
            if write.is_common {
                // Both sides know the deletions of that merge.
                note.seq = 0;
            }
            let is_shared = note.head().is_some_and(|(seq, hash)| other_has(seq, hash));
            Some((note, is_shared))
        });
        let (notes, mut deletions) = (notes.collect(), Deletions::default());
        writes.iter().filter(|it| it.record.is_reserved()).for_each(|it| deletions.add(&it.record));
        Self { known, writes, deletions, notes }
    }

    fn former_ids(&self) -> impl Iterator<Item = (RecordId, RecordId)> {
        self.notes.iter().flat_map(|(note, _)| note.former_ids())
    }
}

/// Two histories of a wallet.
pub struct Fork<'a> {
    ours: Side<'a>,
    theirs: Side<'a>,
    /// The last common head is one of these. It is not exact if the device lacks the hashes of old heads.
    common: RangeInclusive<u64>,
    /// For each record that a merge has returned under a new id, its id before.
    former_ids: BTreeMap<RecordId, RecordId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// The other side has seen it, and has the last word.
    Replaced,
    /// A transaction of the other side may have deleted its record, so it gets another name.
    SetAside,
    Stays,
}

/// The knowledge of one side about the records of the other.
struct Knowledge<'a> {
    side: &'a Side<'a>,
    /// The writes that it has, has merged, or had when the other side merged it.
    writes: BTreeSet<String>,
    /// The origins of its records, and of all that its merges have returned.
    held: BTreeSet<RecordId>,
    returned: BTreeSet<RecordId>,
    /// The length of the longest third history that it has merged.
    merged_seq: u64,
}

impl<'a> Fork<'a> {
    pub fn new(ours: Side<'a>, theirs: Side<'a>, common: RangeInclusive<u64>) -> Self {
        let former_ids = ours.former_ids().chain(theirs.former_ids()).collect();
        Self { ours, theirs, common, former_ids }
    }

    fn fate(&self, write: &Write, other: &Knowledge<'_>) -> Fate {
        if write.is_opaque {
            Fate::Stays
        } else if other.has_seen(write) {
            Fate::Replaced
        } else if self.may_be_deleted(write, other) {
            Fate::SetAside
        } else {
            Fate::Stays
        }
    }

    /// Whether a transaction of the other side may have deleted the record. If that side has forgotten deletions, this
    /// holds for each record that it may have had and now lacks.
    fn may_be_deleted(
        &self,
        Write { entry, record, is_new, .. }: &Write,
        other: &Knowledge<'_>,
    ) -> bool {
        let (origin, deletions) = (self.origin(entry.id), &other.side.deletions);
        let is_listed = deletions.ids(&record.name).any(|id| self.origin(id) == origin);

        let created = created_after(&origin);
        let may_be_inherited = origin != entry.id || created < *self.common.end() && !is_new;
        let may_be_merged = created < other.merged_seq || other.returned.contains(&origin);
        let may_be_forgotten = deletions.has_forgotten_since(*self.common.start())
            && (may_be_merged || may_be_inherited && deletions.has_forgotten_since(created));
        let has_own_name =
            !record.is_reserved() && !record.fields.contains_key(Record::FIELD_ASIDE_FROM);

        !other.held.contains(&origin) && (is_listed || may_be_forgotten && has_own_name)
    }

    fn knowledge<'b>(&self, side: &'b Side<'b>, other: &Side<'_>) -> Knowledge<'b> {
        let mut writes = BTreeSet::from_iter(side.known.entries.iter().map(write_id));
        writes.extend(side.notes.iter().flat_map(|(note, _)| note.merged.iter().cloned()));
        for (note, is_shared) in &other.notes {
            for (copy, original) in &note.copies {
                if *is_shared || writes.contains(original) {
                    writes.insert(copy.clone());
                }
            }
        }
        let third_histories = side.notes.iter().filter(|(_, is_shared)| !is_shared);
        Knowledge {
            side,
            writes,
            held: side.known.entries.iter().map(|entry| self.origin(entry.id)).collect(),
            returned: side.former_ids().map(|(id, _)| self.origin(id)).collect(),
            merged_seq: third_histories.map(|(note, _)| note.seq).max().unwrap_or(0),
        }
    }

    /// The id that a record had before all merges. Wrong notes may form a cycle.
    fn origin(&self, id: RecordId) -> RecordId {
        successors(Some(id), |id| self.former_ids.get(id).copied()).take(16).last().unwrap_or(id)
    }

    /// Their entry of the record that has our `entry`, and whether it is the same write or a copy of it.
    pub fn counterpart(&self, entry: &Entry) -> Option<(Entry, bool)> {
        let origin = self.origin(entry.id);
        let entries = &self.theirs.known.entries;
        let found = entries
            .get(&entry.id)
            .or_else(|| entries.iter().find(|it| self.origin(it.id) == origin))?;
        let (copy, original) = (write_id(found), write_id(entry));
        let is_copy =
            self.theirs.notes.iter().any(|(note, _)| note.copies.get(&copy) == Some(&original));
        Some((*found, found == entry || is_copy))
    }
}

impl Knowledge<'_> {
    fn has_seen(&self, Write { entry, record, is_common, .. }: &Write) -> bool {
        // All versions of a record descend from its first, unless two devices can have derived its id.
        let is_first = entry.version == 1 && created_after(&entry.id) > 0;
        let has_had_record = self.side.known.entries.get(&entry.id).is_some()
            || self.side.deletions.lists(&record.name, &entry.id);
        *is_common || self.writes.contains(&write_id(entry)) || is_first && has_had_record
    }
}
