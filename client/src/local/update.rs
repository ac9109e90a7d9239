//! Atomic update of the local copy: applies a verified pull or an accepted commit in one transaction.

use std::collections::{BTreeMap, BTreeSet};

use types::ids::{HeadHash, RecordId};
use types::{SignedLink, outline};

use super::{
    BASE, ChangeUpdates, ENTRIES, Fresh, HEADS, Known, LINKS, Local, META, NAMES, PENDING,
    REVOCATION, Result, STATE_ROW, State, WORK, link_row, past::Removed, replaced::Cause,
    table::Batch,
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
    pub(crate) changes: &'a ChangeUpdates,
    /// Whether the outcome of the commit in progress is now known.
    pub(crate) settles_pending: bool,
}

impl Local {
    /// Removes the commits in progress, and all local changes but those that `keeps` names.
    pub(crate) fn discard(&self, keeps: impl Fn(&RecordId) -> bool) -> Result<()> {
        let mut ids = self.changed_ids()?;
        ids.retain(|id| !keeps(id));
        self.edit(|batch| {
            batch.remove(META, PENDING);
            batch.remove(META, REVOCATION);
            ids.iter().for_each(|id| batch.remove(WORK, id.as_bytes()));
            Ok(())
        })
    }

    /// Applies an update in one transaction.
    pub(crate) fn apply(&self, update: &Update<'_>) -> Result<()> {
        let (last, links) = (update.known.head.head().seq, update.known.membership.links());
        let (mut removed, mut removed_names) = (Vec::new(), Vec::new());
        for id in update.removed {
            let record = self.at_head(id)?.and_then(|at_head| at_head.record);
            removed_names.extend(record.as_ref().map(|record| self.name_row(&record.name, id)));
            removed.push(Removed { id: *id, links, name: record.map(|record| record.name) });
        }
        let removals = (!removed.is_empty()).then(|| self.removals()).transpose()?;
        // A whole history replaces the one that this device had.
        let is_whole = !update.head_hashes.is_empty() && update.links.len() == links as usize;
        let heads = || outline::heads(update.head_hashes, last);
        let stale = self.stale_heads(is_whole, heads().count() < update.head_hashes.len())?;
        let state = State { head: update.known.head, frontier: update.known.frontier.clone() };
        let mut bytes = Vec::new();
        ciborium::into_writer(&state, &mut bytes).expect("a Vec accepts any length");
        self.write(|batch| {
            batch.insert(META, STATE_ROW, &*self.cipher.encrypt_row(STATE_ROW, &bytes)?);
            // A revocation in progress followed the old head, so the cluster can no longer accept it.
            batch.remove(META, REVOCATION);
            if update.settles_pending {
                batch.remove(META, PENDING);
            }
            for link in update.links {
                let (n, link) = (link.link().n, link.to_stored());
                batch.insert(LINKS, n, &*self.cipher.encrypt_row(&link_row(n), &link)?);
            }
            // The history ends here, also if this device has left a longer one.
            batch.remove(HEADS, last.saturating_add(1));
            stale.iter().for_each(|seq| batch.remove(HEADS, *seq));
            for (seq, hash) in heads() {
                batch.insert(HEADS, seq, hash.as_bytes());
            }
            self.keep_ended_values(batch, update)?;
            self.note_arrivals(batch, update)?;
            for Fresh { entry, data } in update.fresh {
                let (id, encoded) = (&entry.id, entry.encode());
                let row = encoded.last_chunk::<40>().expect("an entry has 56 bytes");
                batch.insert(ENTRIES, id.as_bytes(), row);
                let encrypted = self.cipher.encrypt(id, entry.version, data.expose())?;
                batch.insert(BASE, id.as_bytes(), &*encrypted);
            }
            for row in update.name_rows {
                batch.insert(NAMES, row, &[]);
            }
            for id in update.removed {
                batch.remove(ENTRIES, id.as_bytes());
                batch.remove(BASE, id.as_bytes());
            }
            if let Some(count) = removals {
                self.write_removed(batch, count, &removed)?;
            }
            for row in &removed_names {
                batch.remove(NAMES, row);
            }
            for (id, change) in update.changes {
                self.write_change(batch, id, change.as_ref())?;
            }
            Ok(())
        })
    }

    fn keep_ended_values(&self, batch: &mut Batch, update: &Update<'_>) -> Result<()> {
        // Without a new head, only the scope changes.
        let Some(before) = self.current()?.filter(|_| !update.head_hashes.is_empty()) else {
            return Ok(());
        };
        let ended = update.changes.iter().filter(|(_, change)| change.is_none());
        let ended = BTreeSet::from_iter(ended.map(|(id, _)| *id));
        let written = update.fresh.iter().map(|fresh| (fresh.entry.id, Some(fresh.data.expose())));
        let mut next = BTreeMap::new();
        for (id, data) in written.chain(update.removed.iter().map(|id| (*id, None))) {
            // A local change that goes on hides the new value.
            if ended.contains(&id) || self.tables.get(WORK, id.as_bytes(), |_| ())?.is_none() {
                next.insert(id, data);
            }
        }
        let head = update.known.head.head();
        let signer = (head.prev == before.head.hash()).then_some(*head.signer.as_bytes());
        self.keep_overwritten(
            batch,
            &next,
            Cause::Commits { after: before.head.head().seq, until: head.seq, signer },
        )
    }

    fn note_arrivals(&self, batch: &mut Batch, update: &Update<'_>) -> Result<()> {
        let (before, now_ms) =
            (self.current()?, clock::now_ms().max(self.cluster_time_ms()?.unwrap_or(0)));
        for Fresh { entry, data } in update.fresh {
            let mut time_ms = now_ms;
            match before.as_ref().and_then(|before| before.entries.get(&entry.id)) {
                Some(held) if held == entry => continue,
                // A damaged value must not stop its replacement.
                Some(_) if matches!(self.data_at_head(&entry.id), Ok(Some((_, held))) if held.expose() == data.expose()) =>
                {
                    time_ms = self.arrival(&entry.id)?.map_or(0, |arrival| arrival.time_ms);
                }
                _ => {}
            }
            self.write_arrival(batch, entry, &update.known.head, time_ms);
        }
        Ok(())
    }
}
