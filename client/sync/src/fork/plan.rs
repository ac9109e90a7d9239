//! Turns the fates of all writes into commits on top of the cluster's head.
//!
//! Any commit may be the last one before a failure. So lists of deletions and values that are set aside come first,
//! then the deletions, and then the other values.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crypto::{WalletKey, typed::composed};
use types::limits::PUSH_RECORDS_MAX;
use types::{Entry, HeadHash, RecordId, Secret};

use super::note::{Note, head_id, write_id};
use super::{Fate, Fork, Write};
use crate::deletions::{Deletion, Deletions, LISTED_MAX, forget, list};
use crate::draft::{COMMIT_BYTES, RecordChanges};
use crate::error::Result;
use crate::known::Known;
use crate::merge::{conflict_name, join};
use crate::record::{ConflictOrigin, Record};
use crate::record_id::new_after;

/// The changes of a merge that are not in a commit yet.
#[derive(Default)]
pub struct Plan {
    /// Names of the records of which a value is set aside.
    pub set_aside: BTreeSet<String>,
    changes: VecDeque<(RecordId, Change)>,
    /// The start of the next note.
    note: Note,
    /// For the last note.
    complete: BTreeSet<String>,
}

#[derive(Default)]
struct Change {
    /// `None` for a deletion.
    record: Option<Record>,
    /// Our writes whose values it stores, and whether it stores nothing else.
    merged: Vec<Entry>,
    is_copy: bool,
    former_id: Option<RecordId>,
}

impl Fork<'_> {
    /// `lost_heads` are heads of ours, if the device stores all records that they have changed. A device with one of
    /// them then has nothing left to merge.
    pub fn plan(&self, origin: ConflictOrigin, lost_heads: &[HeadHash]) -> Plan {
        let own_head = head_id(&self.ours.known.head.hash());
        if self.theirs.notes.iter().any(|(note, _)| note.complete.contains(&own_head)) {
            return Plan::default();
        }
        let (we, they) =
            (self.knowledge(&self.ours, &self.theirs), self.knowledge(&self.theirs, &self.ours));
        let our_fates =
            Vec::from_iter(self.ours.writes.iter().map(|it| (it, self.fate(it, &they))));
        let replaced = our_fates.iter().filter(|(_, fate)| *fate == Fate::Replaced);
        let replaced =
            BTreeMap::from_iter(replaced.map(|(write, _)| (self.origin(write.entry.id), *write)));
        let all = self.ours.writes.iter().chain(&self.theirs.writes);
        let names = all.map(|write| key(&write.record.name)).collect();
        let (current, changes, set_aside) = Default::default();
        let mut merge = Merge { fork: self, origin, names, current, changes, set_aside };

        let (mut vacated, mut deleted, mut doubtful) = (BTreeMap::new(), Vec::new(), Vec::new());
        for theirs @ Write { entry, record, .. } in &self.theirs.writes {
            let mut fate = self.fate(theirs, &we);
            // Each side has seen the write of the other, so neither has changed the record.
            if let (Fate::Replaced, Some(ours)) = (fate, replaced.get(&self.origin(entry.id))) {
                fate = Fate::Stays;
                doubtful.extend(
                    (ours.entry != *entry && ours.record != *record).then_some((*ours, fate)),
                );
            }
            if fate == Fate::Stays {
                merge.current.insert(key(&record.name), (entry.id, record.clone()));
                continue;
            } else if fate == Fate::SetAside {
                merge.set_aside(record, None);
            }
            if self.may_be_deleted(theirs, &we) {
                deleted.push(Deletion::new(&record.name, entry.id, entry.version));
            }
            vacated.insert(self.origin(entry.id), entry.id);
            merge.changes.insert(entry.id, Change::default());
        }
        for (ours, fate) in our_fates.into_iter().chain(doubtful) {
            match fate {
                Fate::Replaced => {}
                Fate::SetAside => merge.set_aside(&ours.record, Some(ours.entry)),
                Fate::Stays => merge.keep(ours, vacated.remove(&self.origin(ours.entry.id))),
            }
        }
        merge.list_deletions(deleted);

        let mut changes = Vec::from_iter(merge.changes);
        changes.sort_by_key(|(_, change)| match &change.record {
            Some(record)
                if record.is_reserved() || record.fields.contains_key(Record::FIELD_ASIDE_FROM) =>
            {
                0
            }
            None => 1,
            Some(_) => 2,
        });
        Plan {
            set_aside: merge.set_aside,
            changes: changes.into(),
            note: self.first_note(we.merged_seq),
            complete: lost_heads.iter().map(head_id).collect(),
        }
    }

    /// It also passes on the former ids of the merges that the cluster has lost.
    fn first_note(&self, merged_seq: u64) -> Note {
        let (head, known) = (self.ours.known.head, BTreeSet::from_iter(self.theirs.former_ids()));
        let lost = self.ours.former_ids().filter(|ids| !known.contains(ids));
        Note {
            head: Some((head.head().seq, head.hash().to_string())),
            seq: head.head().seq.max(merged_seq),
            former_ids: lost.map(|(id, former)| (id.to_string(), former.to_string())).collect(),
            ..Note::default()
        }
    }
}

struct Merge<'a> {
    fork: &'a Fork<'a>,
    origin: ConflictOrigin,
    /// All names in use on either side.
    names: BTreeSet<String>,
    /// The records after the changes so far, by name.
    current: BTreeMap<String, (RecordId, Record)>,
    changes: BTreeMap<RecordId, Change>,
    set_aside: BTreeSet<String>,
}

impl Merge<'_> {
    /// Adds a write of ours. It is written even if their value is equal, because a third device may have seen only
    /// theirs.
    fn keep(&mut self, Write { entry, record, .. }: &Write, vacated: Option<RecordId>) {
        let Some((id, theirs)) = self.current.get(&key(&record.name)).cloned() else {
            let change = self.put(vacated, record.clone(), Some(*entry));
            (change.is_copy, change.former_id) = (true, vacated.is_none().then_some(entry.id));
            return;
        };
        let mut ours = record.clone();
        ours.name.clone_from(&theirs.name);
        let Some(joined) = join(&theirs, &ours, self.origin) else {
            return self.set_aside(record, Some(*entry));
        };
        if joined.conflicts != theirs.conflicts && !ours.is_reserved() {
            self.set_aside.insert(ours.name);
        }
        self.put(Some(id), joined, Some(*entry));
    }

    fn set_aside(&mut self, record: &Record, ours: Option<Entry>) {
        let mut number = 1;
        while !self.names.insert(key(&conflict_name(&record.name, number))) {
            number += 1;
        }
        self.set_aside.insert(record.name.clone());
        self.put(
            None,
            record.clone().into_separate(conflict_name(&record.name, number), self.origin),
            ours,
        );
    }

    /// Lists in the record of this device the `deleted` records, and our deletions that no other list has now.
    fn list_deletions(&mut self, mut deleted: Vec<Deletion>) {
        let (Fork { ours, theirs, common, .. }, mut listed) = (self.fork, Deletions::default());
        self.current.values().filter(|(_, it)| it.is_reserved()).for_each(|(_, it)| listed.add(it));
        deleted.splice(..0, ours.deletions.without(&listed));
        let unnamed = Record::of_device(&self.origin.device, "");
        let (id, device) = self.current.get(&unnamed.name).cloned().unzip();
        let (mut device, next) = (device.unwrap_or(unnamed), theirs.known.head.head().seq + 1);
        if ours.deletions.has_forgotten_since(*common.start()) {
            forget(&mut device, next);
        } else if deleted.is_empty() {
            return;
        }
        list(&mut device, &deleted, next, LISTED_MAX, &theirs.known.entries);
        self.put(id, device, None);
    }

    /// Without `id`, the record gets a new one. The cluster may have a tombstone of ours.
    fn put(&mut self, id: Option<RecordId>, record: Record, ours: Option<Entry>) -> &mut Change {
        let id = id.unwrap_or_else(|| new_after(self.fork.theirs.known.head.head().seq));
        self.current.insert(key(&record.name), (id, record.clone()));
        let change = self.changes.entry(id).or_default();
        (change.record, change.is_copy) = (Some(record), false);
        change.merged.extend(ours);
        change
    }
}

impl Plan {
    /// Encrypts the changes of the next commit, with their note. Returns `None` once the merge is complete.
    pub fn next_commit(&mut self, known: &Known, key: &WalletKey) -> Result<Option<RecordChanges>> {
        if self.changes.is_empty() {
            return Ok(None);
        }
        let (mut commit, mut note) = (RecordChanges::default(), self.note.clone());
        self.note.former_ids.clear();
        while let Some((id, change)) = self.changes.front() {
            let data = change.record.as_ref().map(encode);
            if commit.count() + 1 == PUSH_RECORDS_MAX
                || !commit.fits(data.as_ref().map_or(0, Secret::len), COMMIT_BYTES)
            {
                break;
            }
            commit.add(id, data, Some(known), key)?;
            note.merged.extend(change.merged.iter().map(write_id));
            if let (true, Some(copy), [original]) =
                (change.is_copy, commit.entry(id), &change.merged[..])
            {
                note.copies.insert(write_id(&copy), write_id(original));
            }
            note.former_ids
                .extend(change.former_id.map(|former| (id.to_string(), former.to_string())));
            self.changes.pop_front();
        }
        if self.changes.is_empty() {
            note.complete = std::mem::take(&mut self.complete);
        }
        let id = new_after(known.head.head().seq);
        commit.add(&id, Some(encode(&note.to_record(&id))), Some(known), key)?;
        Ok(Some(commit))
    }
}

fn encode(record: &Record) -> Secret {
    Secret::new(record.encode().to_vec())
}

/// The same for all spellings of a name.
fn key(name: &str) -> String {
    composed(name).to_string()
}
