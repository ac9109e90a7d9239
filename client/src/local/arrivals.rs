//! When each value has reached this device.
//!
//! An arrival tells whether a write precedes a fork, and how long a replaced value was current. It is missing for
//! changes that an earlier version stored.

use types::hash::tagged_16;
use types::{Entry, HeadHash, RecordId, SignedHead};

use super::{Local, Result, VALUES, table::Batch};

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
}
