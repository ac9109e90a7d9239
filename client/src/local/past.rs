//! The past of records on this device: digests of their last values, and the names of removed ones.
//!
//! The digests tell which side of a fork has changed a record. The names tell what a lost device may still have. Both
//! are bounded, and both are missing for changes that an earlier version stored.

use types::hash::tagged_16;
use types::ids::RecordId;
use types::limits::TOMBSTONES;

use super::{Fresh, Local, LocalError, META, REMOVED, Result, VALUES, table::Batch};

/// Number of values per record.
const VALUES_MAX: usize = 8;
/// Length of a value in a row: sequence number and digest.
const VALUE_LEN: usize = 24;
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

/// The last values of a record, oldest first, each with the head at which this device first had it.
pub(crate) struct Values(Vec<(u64, [u8; 16])>);

impl Values {
    /// The digests of the value at head `seq`, as far as this device saw it, and of all later ones.
    pub(crate) fn since(&self, seq: u64) -> impl Iterator<Item = &[u8; 16]> {
        let first = self.0.iter().rposition(|(since, _)| *since <= seq).unwrap_or(0);
        self.0[first..].iter().map(|(_, digest)| digest)
    }

    /// Whether this device had the record at head `seq`, or cannot tell.
    pub(crate) fn may_predate(&self, seq: u64) -> bool {
        self.0.len() == VALUES_MAX || self.0.first().is_none_or(|(since, _)| *since <= seq)
    }

    /// Whether the record has had this value, and no other, since head `seq`.
    pub(crate) fn is_unchanged(&self, digest: &[u8; 16], seq: u64) -> bool {
        self.0.last().is_some_and(|(since, last)| *since <= seq && last == digest)
    }
}

impl Local {
    /// Digest of an encoded record. It is keyed, because it is stored in clear.
    pub(crate) fn digest(&self, id: &RecordId, data: &[u8]) -> [u8; 16] {
        tagged_16("holdfast/1 value", &[self.name_key.expose(), id.as_bytes(), data])
    }

    pub(crate) fn values(&self, id: &RecordId) -> Result<Values> {
        let parse = |value: &[u8; VALUE_LEN]| {
            let (seq, digest) = value.split_first_chunk()?;
            Some((u64::from_be_bytes(*seq), digest.try_into().ok()?))
        };
        let read = |row: &[u8]| row.as_chunks().0.iter().filter_map(parse).collect();
        Ok(Values(self.tables.get(VALUES, id.as_bytes(), read)?.unwrap_or_default()))
    }

    /// The row of `values` for a record that arrives with head `seq`; `None` if it stays as it is. With `is_first`,
    /// the row forgets earlier values.
    pub(super) fn values_row(
        &self,
        Fresh { entry, data }: &Fresh,
        seq: u64,
        is_first: bool,
    ) -> Result<Option<Vec<u8>>> {
        if data.is_empty() {
            return Ok(is_first.then(Vec::new));
        }
        let is_new = is_first || entry.version == 1;
        let mut values = if is_new { Vec::new() } else { self.values(&entry.id)?.0 };
        let digest = self.digest(&entry.id, data.expose());
        if values.last().is_some_and(|(_, last)| *last == digest) {
            return Ok(None);
        }
        values.push((seq, digest));
        let kept = values.iter().skip(values.len().saturating_sub(VALUES_MAX));
        let bytes = kept.flat_map(|(seq, digest)| seq.to_be_bytes().into_iter().chain(*digest));
        Ok(Some(bytes.collect()))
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
