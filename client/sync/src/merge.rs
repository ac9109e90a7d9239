//! Three-way merge of local changes into a new head.
//!
//! No value is lost. Changes of different fields merge.
//! If both sides changed the same part, the value at the head wins, and the local one moves to
//! `conflicts`, or to a separate record if it does not fit. An edit wins over a deletion that was made without
//! knowledge of it, unless a transaction made that deletion: then the edit moves to a separate record. Every device
//! computes the same result from the same input.

use crypto::typed;
use types::{RecordId, padding::PADDED_STEP};

use crate::change::{AtHead, Change, Changes, LocalChange, MergeReport};
use crate::record::{Conflict, ConflictOrigin, Record};
use crate::sharing::Sharing;

/// Access to the old and the new head during a merge.
pub trait Heads<E> {
    /// Returns the record at the old head, on which the local changes are based.
    fn before(&self, id: &RecordId) -> Result<Option<AtHead>, E>;
    /// Returns the record at the new head.
    fn after(&self, id: &RecordId) -> Result<Option<AtHead>, E>;
    /// Whether the new head contains the record.
    fn holds(&self, id: &RecordId) -> bool;
    /// Returns the records with this name at the new head, ordered by id.
    fn named(&self, name: &str) -> Result<Vec<RecordId>, E>;
    /// Whether a transaction may have deleted the record with this name.
    fn is_deletion_final(&self, _name: &str) -> bool {
        false
    }
    /// Whether the local deletion of this record repeats that of a transaction, which a restore has lost.
    fn is_deletion_repeated(&self, _id: &RecordId) -> bool {
        false
    }
}

/// Merges local changes into the new head. Conflicting values are stored with the device and time in `origin`.
pub fn merge<E>(
    changes: Changes,
    heads: &dyn Heads<E>,
    origin: ConflictOrigin,
) -> Result<(Changes, MergeReport), E> {
    let report = MergeReport::default();
    let mut merge = Merge { heads, origin, waiting: changes, changes: Changes::new(), report };
    while let Some((id, change)) = merge.waiting.pop_first() {
        merge.merge_one(id, change)?;
    }
    merge.merge_names()?;
    Ok((merge.changes, merge.report))
}

struct Merge<'a, E> {
    heads: &'a dyn Heads<E>,
    origin: ConflictOrigin,
    /// Changes that are not merged yet. Their names and ids are taken too.
    waiting: Changes,
    changes: Changes,
    report: MergeReport,
}

impl<E> Merge<'_, E> {
    fn merge_one(
        &mut self,
        id: RecordId,
        LocalChange { base, change }: LocalChange,
    ) -> Result<(), E> {
        match (change, self.heads.after(&id)?) {
            // No other device changed the record.
            (change, Some(now)) if now.version == base => {
                self.changes.insert(id, LocalChange { base, change });
            }
            (Change::Put(mine), None) if base == 0 => self.put(id, 0, mine),
            (Change::Delete, None) => {}
            // It was only encrypted again.
            (Change::Delete, Some(now))
                if now.record.is_some()
                    && self
                        .heads
                        .before(&id)?
                        .is_some_and(|before| before.record == now.record) =>
            {
                self.changes.insert(id, LocalChange { base: now.version, change: Change::Delete });
            }
            (Change::Delete, Some(AtHead { version, record: Some(theirs) }))
                if self.heads.is_deletion_repeated(&id) =>
            {
                self.changes.insert(id, LocalChange { base: version, change: Change::Delete });
                self.put_separately(&id, version, theirs)?;
            }
            (Change::Delete, Some(now)) => {
                let name = now.record.map_or_else(|| id.to_string(), |record| record.name);
                self.report.kept.insert(name);
            }
            (Change::Put(mine), None) if self.heads.is_deletion_final(&mine.name) => {
                self.put_separately(&id, base, mine)?;
            }
            (Change::Put(mine), None) => {
                self.report.survived.insert(mine.name.clone());
                self.put(id.again_free(base, |id| self.is_taken(id)), 0, mine);
            }
            (Change::Put(mine), Some(AtHead { version, record: Some(theirs) })) => {
                self.merge_values(id, base, mine, version, theirs)?;
            }
            (Change::Put(mine), Some(AtHead { record: None, .. })) => {
                self.put_separately(&id, base, mine)?;
            }
        }
        Ok(())
    }

    /// Both sides changed the record: merges its parts, and adds the local value to its conflicts if they clash.
    fn merge_values(
        &mut self,
        id: RecordId,
        base: u64,
        mine: Record,
        version: u64,
        theirs: Record,
    ) -> Result<(), E> {
        let before = self.heads.before(&id)?.and_then(|before| before.record);
        let mut merged = theirs.clone();
        merged.conflicts = merged_conflicts(before.as_ref(), &mine, &theirs);
        let clashing =
            merged.merge_parts(&before.unwrap_or_else(|| Record::new("", "", [])), &mine);
        if merged.check().is_err() {
            return self.put_separately(&id, base, mine);
        }
        if !clashing.is_empty() {
            let mut with_mine = merged.clone();
            push_new(
                &mut with_mine.conflicts,
                Conflict::of_record(base, &mine, self.origin).about(clashing),
            );
            if !is_small(&with_mine) {
                self.put_separately(&id, base, mine)?;
            } else if with_mine != merged {
                self.report.set_aside.insert(mine.name);
                merged = with_mine;
            }
        }
        if merged != theirs {
            self.put(id, version, merged);
        }
        Ok(())
    }

    fn put(&mut self, id: RecordId, base: u64, record: Record) {
        self.changes.insert(id, LocalChange { base, change: Change::Put(record) });
    }

    /// Stores a conflicting value as a separate record because it does not fit into the original one.
    fn put_separately(&mut self, id: &RecordId, base: u64, mine: Record) -> Result<(), E> {
        self.report.set_aside.insert(mine.name.clone());
        let name = self.free_name(&mine.name)?;
        let separate = mine.into_separate(name, self.origin);
        self.put(id.again_free(base, |id| self.is_taken(id)), 0, separate);
        Ok(())
    }

    fn is_taken(&self, id: &RecordId) -> bool {
        self.heads.holds(id) || self.changes.contains_key(id) || self.waiting.contains_key(id)
    }

    /// Derives an unused record name from `name`.
    fn free_name(&self, name: &str) -> Result<String, E> {
        let mut number = 1_u32;
        loop {
            let free = conflict_name(name, number);
            let is_put = |change: &LocalChange| matches!(&change.change, Change::Put(record) if record.name == free);
            let mut changes = self.changes.values().chain(self.waiting.values());
            if self.heads.named(&free)?.is_empty() && !changes.any(is_put) {
                return Ok(free);
            }
            number += 1;
        }
    }

    /// Merges records that two devices created with the same name, in any spelling. The value at the head wins.
    fn merge_names(&mut self) -> Result<(), E> {
        let is_new = |(id, change): (&RecordId, &LocalChange)| (change.base == 0).then_some(*id);
        for id in self.changes.iter().filter_map(is_new).collect::<Vec<_>>() {
            let Some(LocalChange { base: 0, change: Change::Put(mut mine) }) =
                self.changes.get(&id).cloned()
            else {
                continue;
            };
            let mut others = Vec::new();
            for name in typed::spellings(&mine.name) {
                others.extend(self.heads.named(&name)?);
            }
            let mut others = others.into_iter().filter(|other| *other != id);
            let other = others.find_map(|other| self.current(other).transpose());
            let Some((other, version, theirs)) = other.transpose()? else { continue };
            self.changes.remove(&id);
            mine.name.clone_from(&theirs.name);
            match join(&theirs, &mine, self.origin) {
                None => self.put_separately(&id, 0, mine)?,
                Some(merged) if merged == theirs => {}
                Some(merged) => {
                    self.report
                        .set_aside
                        .extend((merged.conflicts != theirs.conflicts).then_some(mine.name));
                    self.put(other, version, merged);
                }
            }
        }
        Ok(())
    }

    /// Returns the record with the local change applied, and the version on which that change is based.
    fn current(&self, id: RecordId) -> Result<Option<(RecordId, u64, Record)>, E> {
        Ok(match self.changes.get(&id) {
            Some(LocalChange { base, change: Change::Put(record) }) => {
                Some((id, *base, record.clone()))
            }
            Some(_) => None,
            None => self.heads.after(&id)?.and_then(|now| Some((id, now.version, now.record?))),
        })
    }
}

/// Keeps two values of one name that have no known ancestor. `theirs` stays current. Returns `None` if `mine` needs a
/// separate record.
pub(crate) fn join(theirs: &Record, mine: &Record, origin: ConflictOrigin) -> Option<Record> {
    let mut joined = theirs.clone();
    joined.conflicts = merged_conflicts(None, mine, theirs);
    if mine.has_same_value(theirs) {
        // A policy that only one side has set is no conflict.
        joined.merge_sharing(&Sharing::default(), &mine.sharing);
    } else {
        push_new(&mut joined.conflicts, Conflict::of_record(0, mine, origin));
    }
    (joined.conflicts == theirs.conflicts || is_small(&joined)).then_some(joined)
}

/// The name of a separate record with a conflicting value.
pub(crate) fn conflict_name(name: &str, number: u32) -> String {
    format!("{} (conflict {number})", String::from_iter(name.chars().take(200)))
}

/// Merges conflicts as a set: removes those that either side resolved, keeps those that either side added.
fn merged_conflicts(before: Option<&Record>, mine: &Record, theirs: &Record) -> Vec<Conflict> {
    let before = before.map_or(&[][..], |before| &before.conflicts);
    let (mut merged, mut added) = (theirs.conflicts.clone(), mine.conflicts.clone());
    merged.retain(|conflict| !before.contains(conflict) || mine.conflicts.contains(conflict));
    added.retain(|conflict| !before.contains(conflict));
    added.into_iter().for_each(|conflict| push_new(&mut merged, conflict));
    merged
}

/// Conflicts must not make a record too large for devices and clusters that know only format level 1.
fn is_small(record: &Record) -> bool {
    record.encode().len() + 4 <= PADDED_STEP
}

fn push_new(conflicts: &mut Vec<Conflict>, conflict: Conflict) {
    if !conflicts.contains(&conflict) {
        conflicts.push(conflict);
    }
}

#[cfg(test)]
mod tests;
