//! The last records that have left the wallet, in a ring of [`TOMBSTONES`] places.
//!
//! Watches report their names, and the names tell what a lost device may still have. For a deletion by this device, a
//! row of `meta` also has the last version. That row goes with its place in the ring, so no name stays for ever.

use std::collections::{BTreeMap, BTreeSet};

use types::RecordId;
use types::limits::TOMBSTONES;

use super::{Local, LocalError, META, REMOVED, Result, VALUES, table::Batch};

/// Row of `meta` with the number of all removals.
const REMOVALS_ROW: &str = "removals";
const DELETED_ROWS: &str = "deleted/";
/// Maximum number of versions to search for an edit that was made without knowledge of a deletion.
const VERSIONS_BACK: usize = 1000;

/// A record that has left the wallet.
pub(crate) struct Removed {
    pub(crate) id: RecordId,
    /// Number of the wallet's links when this device learned of the removal.
    pub(crate) links: u32,
    /// `None` if this device did not store the record.
    pub(crate) name: Option<String>,
}

impl Local {
    /// The last removed records, in no particular order.
    pub(crate) fn removed(&self) -> Result<Vec<Removed>> {
        let mut all = Vec::new();
        self.tables.scan(REMOVED, &[], |place, row| {
            all.push(self.open_removed(place, row)?);
            Ok(())
        })?;
        Ok(all)
    }

    /// Looks removed records up, beginning with the newest removal. Leaves out those that the ring has forgotten.
    pub(crate) fn find_removed(&self, ids: &[RecordId]) -> Result<BTreeMap<RecordId, Removed>> {
        let mut wanted: BTreeSet<_> = ids.iter().collect();
        let mut found = BTreeMap::new();
        for number in (0..self.removal_count()?).rev().take(TOMBSTONES as usize) {
            if wanted.is_empty() {
                break;
            }
            if let Some(removed) = self.removed_at(place_of(number))?
                && wanted.remove(&removed.id)
            {
                found.insert(removed.id, removed);
            }
        }
        Ok(found)
    }

    /// Whether a record was deleted here and came back because another device edited it without knowing of the
    /// deletion. Such an edit creates a record with an id derived from the deleted one.
    pub(crate) fn outlived_deletion(&self, name: &str, id: &RecordId) -> Result<bool> {
        let Some(row) = self.row(&self.deleted_row(name))? else { return Ok(false) };
        let (deleted, version) = row
            .split_first_chunk()
            .and_then(|(id, version)| Some((RecordId::from_bytes(*id), version.try_into().ok()?)))
            .ok_or(LocalError::Damaged("the note of a deletion"))?;
        let mut versions = (1..=u64::from_be_bytes(version)).rev().take(VERSIONS_BACK);
        Ok(versions.any(|base| deleted.again(base) == *id))
    }

    /// Adds removals to the ring. The newest replace the oldest.
    pub(super) fn write_removed(&self, batch: &mut Batch, removed: &[Removed]) -> Result<()> {
        let mut count = self.removal_count()?;
        for Removed { id, links, name } in removed {
            let place = place_of(count);
            self.vacate(batch, place)?;

            let name = name.as_deref().unwrap_or_default().as_bytes();
            let row = [&id.as_bytes()[..], &links.to_be_bytes(), name].concat();
            batch.insert(REMOVED, place, &*self.cipher.encrypt_row(&removed_row(place), &row)?);
            batch.remove(VALUES, id.as_bytes());
            count = count.wrapping_add(1);
        }
        batch.insert(META, REMOVALS_ROW, count.to_be_bytes().as_slice());
        Ok(())
    }

    /// Notes that this device has deleted a version of a record.
    pub(super) fn write_deleted(&self, batch: &mut Batch, name: &str, id: &RecordId, version: u64) {
        let value = [&id.as_bytes()[..], &version.to_be_bytes()].concat();
        batch.insert(META, self.deleted_row(name).as_str(), value.as_slice());
    }

    /// Removes the note of this device's deletion that belongs to a place, if there is one.
    fn vacate(&self, batch: &mut Batch, place: u32) -> Result<()> {
        // A damaged row must not stop its replacement.
        let Ok(Some(Removed { id, name: Some(name), .. })) = self.removed_at(place) else {
            return Ok(());
        };
        let row = self.deleted_row(&name);
        if self.row(&row)?.is_some_and(|value| value.starts_with(id.as_bytes())) {
            batch.remove(META, row.as_str());
        }
        Ok(())
    }

    fn removal_count(&self) -> Result<u64> {
        let row = self.row(REMOVALS_ROW)?.and_then(|row| row.try_into().ok());
        Ok(row.map_or(0, u64::from_be_bytes))
    }

    fn removed_at(&self, place: u32) -> Result<Option<Removed>> {
        self.tables.get(REMOVED, place, |row| self.open_removed(place, row))?.transpose()
    }

    fn open_removed(&self, place: u32, encrypted: &[u8]) -> Result<Removed> {
        let parse = |row: &[u8]| {
            let (id, rest) = row.split_first_chunk()?;
            let (links, name) = rest.split_first_chunk()?;
            let name = Some(str::from_utf8(name).ok()?.to_owned()).filter(|name| !name.is_empty());
            Some(Removed { id: RecordId::from_bytes(*id), links: u32::from_be_bytes(*links), name })
        };
        let row = self.cipher.open_row(&removed_row(place), encrypted);
        row.and_then(|row| parse(row.expose())).ok_or(LocalError::Damaged("the note of a removal"))
    }

    fn deleted_row(&self, name: &str) -> String {
        format!("{DELETED_ROWS}{}", RecordId::from_bytes(self.blind(name)))
    }
}

fn place_of(number: u64) -> u32 {
    (number % u64::from(TOMBSTONES)) as u32
}

fn removed_row(place: u32) -> String {
    format!("removed {place}")
}
