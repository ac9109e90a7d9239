//! Atomic update of the local copy: applies a verified pull or an accepted commit in one transaction.

use std::collections::{BTreeMap, BTreeSet};

use types::ids::{HeadHash, RecordId};
use types::{SignedLink, outline};

use super::removals::Removed;
use super::replaced::Cause;
use super::shown::{After, Transition};
use super::table::Batch;
use super::{
    AtHead, BASE, ChangeUpdates, Changes, ENTRIES, Fresh, HEADS, Known, LINKS, Local, META, NAMES,
    PENDING, REVOCATION, Result, STATE_ROW, State, WORK, link_row,
};
use crate::clock;

/// All changes of one update.
pub(crate) struct Update<'a> {
    /// The state after the update.
    pub(crate) known: &'a Known,
    /// New membership links, in order.
    pub(crate) links: &'a [SignedLink],
    /// Hashes of the new heads, ending with the current one. They may begin with an outline.
    pub(crate) head_hashes: &'a [HeadHash],
    pub(crate) fresh: &'a [Fresh],
    /// Rows of the name index for `fresh`. Records that this device wrote have them already.
    pub(crate) name_rows: &'a [[u8; 32]],
    pub(crate) removed: &'a [RecordId],
    /// Those of `removed` that this device has deleted.
    pub(crate) deleted_here: &'a [RecordId],
    pub(crate) changes: &'a ChangeUpdates,
    /// Why shown values change. `None` if they do not, or only by the scope of this device.
    pub(crate) cause: Option<Cause>,
    /// Whether the outcome of the commit in progress is now known.
    pub(crate) settles_pending: bool,
}

impl Local {
    /// Applies an update in one transaction.
    pub(crate) fn apply(&self, update: &Update<'_>) -> Result<()> {
        self.write(|batch| {
            self.write_head(batch, update)?;
            if let Some(cause) = update.cause {
                self.write_transitions(batch, &self.transitions(update)?, cause)?;
            }
            self.write_fresh(batch, update)?;
            self.write_removals(batch, update)?;
            for (id, change) in update.changes {
                self.write_change(batch, id, change.as_ref())?;
            }
            Ok(())
        })
    }

    /// Replaces all local changes by the same ones on another history, and removes the commits in progress.
    pub(crate) fn rebase(&self, changes: &Changes) -> Result<()> {
        let former_ids = self.changed_ids()?;
        self.edit(|batch| {
            batch.remove(META, PENDING);
            batch.remove(META, REVOCATION);
            former_ids.iter().for_each(|id| batch.remove(WORK, id.as_bytes()));
            changes.iter().try_for_each(|(id, change)| self.write_change(batch, id, Some(change)))
        })
    }

    fn write_head(&self, batch: &mut Batch, update: &Update<'_>) -> Result<()> {
        let Update { known, links, head_hashes, .. } = *update;
        let state = State { head: known.head, frontier: known.frontier.clone() };
        let mut bytes = Vec::new();
        ciborium::into_writer(&state, &mut bytes).expect("a Vec accepts any length");
        let row = self.cipher.encrypt_row(STATE_ROW, &bytes)?.into_owned();
        batch.insert(META, STATE_ROW, &row);
        *self.shared.last_state.lock() = Some((row, known.head.hash()));

        // A revocation in progress followed the old head, so the cluster can no longer accept it.
        batch.remove(META, REVOCATION);
        if update.settles_pending {
            batch.remove(META, PENDING);
        }
        for link in links {
            let n = link.link().n;
            batch.insert(LINKS, n, &*self.cipher.encrypt_row(&link_row(n), &link.to_stored())?);
        }

        let last = known.head.head().seq;
        // A whole history replaces the one that this device had.
        let is_whole = !head_hashes.is_empty() && links.len() == known.membership.links() as usize;
        let has_gaps = outline::heads(head_hashes, last).count() < head_hashes.len();
        // The history ends here, also if this device has left a longer one.
        batch.remove(HEADS, last.saturating_add(1));
        for seq in self.stale_heads(is_whole, has_gaps)? {
            batch.remove(HEADS, seq);
        }
        for (seq, hash) in outline::heads(head_hashes, last) {
            batch.insert(HEADS, seq, hash.as_bytes());
        }
        Ok(())
    }

    /// What the records of an update show before and after it.
    fn transitions<'a>(&self, update: &Update<'a>) -> Result<Vec<Transition<'a>>> {
        let changes: BTreeMap<_, _> = update.changes.iter().map(|(id, it)| (id, it)).collect();
        let fresh: BTreeMap<_, _> = update.fresh.iter().map(|it| (&it.entry.id, it)).collect();
        let removed: BTreeSet<_> = update.removed.iter().collect();
        let ids: BTreeSet<_> = changes.keys().chain(fresh.keys()).chain(&removed).collect();

        let mut transitions = Vec::new();
        for &id in ids {
            let after = match (changes.get(id).copied(), fresh.get(id)) {
                (Some(Some(own)), _) => After::of_change(&own.change),
                // A local change that goes on hides the new value.
                (None, _) if self.tables.get(WORK, id.as_bytes(), |_| ())?.is_some() => continue,
                (_, Some(fresh)) => After::of_data(fresh.data.expose()),
                _ if removed.contains(id) => After::Deleted,
                _ => self.after_change_ends(id)?,
            };
            transitions.push(Transition { id: *id, before: self.shown(id)?, after });
        }
        Ok(transitions)
    }

    fn write_fresh(&self, batch: &mut Batch, update: &Update<'_>) -> Result<()> {
        let before = self.current()?;
        let now_ms = clock::now_ms().max(self.cluster_time_ms()?.unwrap_or(0));
        for fresh @ Fresh { entry, data } in update.fresh {
            let id = &entry.id;
            let held = before.as_ref().and_then(|before| before.entries.get(id));
            if held != Some(entry) {
                let is_old_value = update.cause.is_some() && self.has_at_head(fresh);
                let time_ms = match is_old_value {
                    true => self.arrival(id)?.map_or(0, |arrival| arrival.time_ms),
                    false => now_ms,
                };
                self.write_arrival(batch, entry, &update.known.head, time_ms);
            }

            let encoded = entry.encode();
            let row = encoded.last_chunk::<40>().expect("an entry has 56 bytes");
            batch.insert(ENTRIES, id.as_bytes(), row);
            let encrypted = self.cipher.encrypt(id, entry.version, data.expose())?;
            batch.insert(BASE, id.as_bytes(), &*encrypted);
        }
        update.name_rows.iter().for_each(|row| batch.insert(NAMES, row, &[]));
        Ok(())
    }

    /// Whether a write has only encrypted the stored value again. A damaged value must not stop its replacement.
    fn has_at_head(&self, Fresh { entry, data }: &Fresh) -> bool {
        matches!(self.data_at_head(&entry.id), Ok(Some((_, held))) if held.expose() == data.expose())
    }

    fn write_removals(&self, batch: &mut Batch, update: &Update<'_>) -> Result<()> {
        if update.removed.is_empty() {
            return Ok(());
        }
        let links = update.known.membership.links();
        let mut removed = Vec::new();
        let mut versions = BTreeMap::new();
        for id in update.removed {
            let at_head = self.at_head(id)?.unwrap_or(AtHead { version: 0, record: None });
            removed.push(Removed {
                id: *id,
                links,
                name: at_head.record.map(|record| record.name),
            });
            versions.insert(id, at_head.version);
            batch.remove(ENTRIES, id.as_bytes());
            batch.remove(BASE, id.as_bytes());
        }
        self.write_removed(batch, &removed)?;

        let mut unnamed = BTreeSet::new();
        for Removed { id, name, .. } in &removed {
            let Some(name) = name else {
                unnamed.insert(id.as_bytes());
                continue;
            };
            self.name_rows(name, id).iter().for_each(|row| batch.remove(NAMES, row));
            if update.deleted_here.contains(id) {
                self.write_deleted(batch, name, id, versions[id]);
            }
        }
        // Only the index has the names of records that this device does not store.
        if !unnamed.is_empty() {
            self.tables.scan(NAMES, &[], |row, _| {
                if row.last_chunk().is_some_and(|id| unnamed.contains(id)) {
                    batch.remove(NAMES, row);
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}
