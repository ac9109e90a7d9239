//! The past of records on this device: the arrival of their values, and the names of removed ones.
//!
//! An arrival tells whether a write precedes a fork. The names tell what a lost device may still have. Both are missing
//! for changes that an earlier version stored.

use types::hash::tagged_16;
use types::limits::TOMBSTONES;
use types::{Entry, HeadHash, RecordId, SignedHead};

use super::{Local, LocalError, META, REMOVED, Result, VALUES, table::Batch};

/// Row of `meta` with the number of all removals.
const REMOVALS_ROW: &str = "removals";

/// A record that has left the wallet.
pub(crate) struct Removed {
    pub(crate) id: RecordId,
    /// Number of the wallet's links when this device learned of the removal.
    pub(crate) links: u32,
    /// `None` if this device did not store the record.
    pub(crate) name: Option<String>,
}

/// A row of `values`: `seq u64 ‖ time_ms u64 ‖ digest 16`. The rows of earlier versions have other lengths.
pub(super) struct Arrival {
    /// The head at which this device first had the write.
    seq: u64,
    /// When it first had the value, which may be that of an earlier write.
    pub(super) time_ms: u64,
    digest: [u8; 16],
}

impl Local {
    pub(super) fn arrival(&self, id: &RecordId) -> Result<Option<Arrival>> {
        let parse = |row: &[u8]| {
            let (seq, rest) = row.split_first_chunk()?;
            let (time_ms, digest) = rest.split_first_chunk()?;
            let [seq, time_ms] = [*seq, *time_ms].map(u64::from_be_bytes);
            Some(Arrival { seq, time_ms, digest: digest.try_into().ok()? })
        };
        Ok(self.tables.get(VALUES, id.as_bytes(), parse)?.flatten())
    }

    pub(super) fn write_arrival(
        &self,
        batch: &mut Batch,
        entry: &Entry,
        head: &SignedHead,
        time_ms: u64,
    ) {
        let digest = self.arrival_digest(entry, head.hash());
        let row = [&head.head().seq.to_be_bytes()[..], &time_ms.to_be_bytes(), &digest].concat();
        batch.insert(VALUES, entry.id.as_bytes(), row.as_slice());
    }

    /// Whether this device had a write at a head of another history. `head_at` gives the heads of that history.
    pub(crate) fn had_at(
        &self,
        entry: &Entry,
        head_at: impl Fn(u64) -> Option<HeadHash>,
    ) -> Result<bool> {
        let is_of = |it: Arrival| {
            head_at(it.seq).is_some_and(|head| self.arrival_digest(entry, head) == it.digest)
        };
        Ok(self.arrival(&entry.id)?.is_some_and(is_of))
    }

    /// It is keyed, because it is stored in clear.
    fn arrival_digest(&self, entry: &Entry, head: HeadHash) -> [u8; 16] {
        tagged_16("holdfast/1 arrival", &[self.name_key.expose(), &entry.encode(), head.as_bytes()])
    }

    /// The last removed records, in no particular order.
    pub(crate) fn removed(&self) -> Result<Vec<Removed>> {
        let parse = |row: &[u8]| {
            let (id, rest) = row.split_first_chunk()?;
            let (links, name) = rest.split_first_chunk()?;
            let name = Some(str::from_utf8(name).ok()?.to_owned()).filter(|name| !name.is_empty());
            Some(Removed { id: RecordId::from_bytes(*id), links: u32::from_be_bytes(*links), name })
        };
        let mut all = Vec::new();
        self.tables.scan(REMOVED, &[], |place, row| {
            let removed = self.cipher.open_row(&removed_row(place), row);
            let removed = removed.and_then(|row| parse(row.expose()));
            all.push(removed.ok_or(LocalError::Damaged("the note of a removal"))?);
            Ok(())
        })?;
        Ok(all)
    }

    /// Number of all removals so far.
    pub(super) fn removals(&self) -> Result<u64> {
        let row = self.row(REMOVALS_ROW)?.and_then(|row| row.try_into().ok());
        Ok(row.map_or(0, u64::from_be_bytes))
    }

    /// Notes removals after `count` earlier ones. The newest replace the oldest.
    pub(super) fn write_removed(
        &self,
        batch: &mut Batch,
        mut count: u64,
        removed: &[Removed],
    ) -> Result<()> {
        for Removed { id, links, name } in removed {
            let place = (count % u64::from(TOMBSTONES)) as u32;
            let name = name.as_deref().unwrap_or_default().as_bytes();
            let row = [&id.as_bytes()[..], &links.to_be_bytes(), name].concat();
            batch.insert(REMOVED, place, &*self.cipher.encrypt_row(&removed_row(place), &row)?);
            batch.remove(VALUES, id.as_bytes());
            count = count.wrapping_add(1);
        }
        batch.insert(META, REMOVALS_ROW, count.to_be_bytes().as_slice());
        Ok(())
    }
}

fn removed_row(place: u32) -> String {
    format!("removed {place}")
}
