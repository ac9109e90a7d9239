//! The state that the entry being applied sees: the stored rows with the changes of this batch.
//!
//! A row that many entries touch is read once, written once, and added to the digest once. Changes cannot be
//! undone, so an entry writes only after its last check.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use types::ciphertext::Ciphertext;
use types::ids::{GroupId, Slot};

use super::row_cache::RowCache;
use crate::codec::{self, Decode, Encode};
use crate::digest::{PairHash, StateDigest};
use crate::engine::{Batch, Column, Direction, EngineView, successor};
use crate::fault::Fault;
use crate::keys::{Key, Prefix, bare};
use crate::snapshot::incoming::IncomingRow;

/// Reads that see the batch being built, and writes that go into it.
pub(super) struct View<'a> {
    engine: &'a dyn EngineView,
    prefix: Prefix,
    /// Rows as the engine has them. Contains every row that this batch has read.
    stored: RowCache,
    changes: BTreeMap<Key, Change>,
}

/// A row that the batch changes.
struct Change {
    before: Before,
    /// The new value; `None` if the row is deleted.
    value: Option<Vec<u8>>,
    /// The new value's share of the digest, if it is already known.
    hash: Option<PairHash>,
}

/// The engine's value, as far as the writer of a row knows it. Ignored if the row was read.
#[derive(Clone, Copy)]
enum Before {
    /// Nothing, so [`View::finish`] reads the value for the digest.
    Unread,
    Absent,
    Hashed(PairHash),
}

impl<'a> View<'a> {
    /// Creates a view. `stored` may have rows of earlier batches.
    pub(super) fn new(engine: &'a dyn EngineView, prefix: Prefix, stored: RowCache) -> Self {
        View { engine, prefix, stored, changes: BTreeMap::new() }
    }

    pub(super) fn prefix(&self) -> Prefix {
        self.prefix
    }

    pub(super) fn group(&self) -> GroupId {
        self.prefix.group
    }

    pub(super) fn get<T: Decode>(&mut self, key: &Key) -> Result<Option<T>, Fault> {
        let value = match self.changes.get(key) {
            Some(change) => change.value.as_deref(),
            None => {
                let read = || self.engine.get(Column::State, &key.encode(self.prefix));
                self.stored.get_or_read(key, read)?
            }
        };
        value.map(|value| key.decode_row(value)).transpose()
    }

    /// Like [`View::get`], for a row that must exist.
    pub(super) fn expect<T: Decode>(&mut self, key: &Key) -> Result<T, Fault> {
        let group = self.group();
        self.get(key)?.ok_or(Fault::Inconsistent { group, what: key.kind() })
    }

    /// The first rows of a slot from a key on, up to about `bytes_max`. Keys have no prefix.
    pub(super) fn first_keys(
        &self,
        slot: Slot,
        from: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<(Vec<u8>, Key)>, Fault> {
        let (first, to) = self.prefix.slot_range(slot);
        self.first_keys_in(first.max(self.prefix.with(from))..to, bytes_max)
    }

    /// As [`View::first_keys`], in a range of keys with their prefix.
    pub(super) fn first_keys_in(
        &self,
        range: Range<Vec<u8>>,
        bytes_max: usize,
    ) -> Result<Vec<(Vec<u8>, Key)>, Fault> {
        let changes = self
            .changes
            .iter()
            .map(|(key, change)| (key.encode(self.prefix), change.value.as_ref().map(Vec::len)));
        let mut lengths: BTreeMap<_, _> = changes.filter(|(key, _)| range.contains(key)).collect();
        let mut bytes = 0;
        self.engine.scan(
            Column::State,
            &range.start,
            &range.end,
            Direction::Forward,
            &mut |key, value| {
                let length = lengths.entry(key.to_vec()).or_insert(Some(value.len()));
                bytes += length.map_or(0, |length| key.len() + length);
                if bytes < bytes_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            },
        )?;
        // Counted again with the new rows of this batch, because replicas apply different batches.
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for (key, length) in lengths {
            if let Some(length) = length.filter(|_| bytes < bytes_max) {
                bytes += key.len() + length;
                keys.push((bare(&key).to_vec(), Key::decode_stored(&key)?));
            }
        }
        Ok(keys)
    }

    /// Writes a row, whether or not it exists.
    pub(super) fn put<T: Encode>(&mut self, key: &Key, row: &T) {
        self.write(key, Before::Unread, Some(codec::encode(row)), None);
    }

    /// Writes a row that is already encoded, and whose share of the digest is known.
    pub(super) fn put_encoded(&mut self, key: &Key, value: &[u8], hash: PairHash) {
        self.write(key, Before::Unread, Some(value.to_vec()), Some(hash));
    }

    /// As [`View::put_encoded`] for ascending rows. If their range is empty, one scan replaces a read for each.
    pub(super) fn put_sorted(&mut self, rows: &[IncomingRow<'_>]) -> Result<(), Fault> {
        let Some((first, last)) = rows.first().zip(rows.last()) else { return Ok(()) };
        let (from, to) = (self.prefix.with(first.row.0), successor(&self.prefix.with(last.row.0)));
        let mut before = Before::Absent;
        self.engine.scan(Column::State, &from, &to, Direction::Forward, &mut |_, _| {
            before = Before::Unread;
            ControlFlow::Break(())
        })?;
        for row in rows {
            self.write(&row.key, before, Some(row.row.1.to_vec()), Some(row.hash));
        }
        Ok(())
    }

    /// Writes a row that this batch has read or that never existed, which saves a read for the digest.
    pub(super) fn put_new<T: Encode>(&mut self, key: &Key, row: &T) {
        self.write(key, Before::Absent, Some(codec::encode(row)), None);
    }

    /// Removes a row, if it is there.
    pub(super) fn delete(&mut self, key: &Key) {
        self.write(key, Before::Unread, None, None);
    }

    /// Writes a body over the one that `former` was returned for. Returns the new body's share of the digest,
    /// to be stored beside it, so that a large value need not be read to be replaced.
    pub(super) fn put_body(
        &mut self,
        key: &Key,
        body: &Ciphertext,
        former: Option<PairHash>,
    ) -> PairHash {
        let value = codec::encode_with_bodies(body, body.as_bytes().len());
        let hash = PairHash::of(bare(&key.encode(self.prefix)), &value);
        let before = former.map_or(Before::Absent, Before::Hashed);
        self.write(key, before, Some(value), Some(hash));
        hash
    }

    /// Removes the body that `former` was returned for.
    pub(super) fn delete_body(&mut self, key: &Key, former: PairHash) {
        self.write(key, Before::Hashed(former), None, None);
    }

    /// `before` counts only for the first change of the row.
    fn write(&mut self, key: &Key, before: Before, value: Option<Vec<u8>>, hash: Option<PairHash>) {
        let first = Change { before, value: None, hash: None };
        let change = self.changes.entry(*key).or_insert(first);
        (change.value, change.hash) = (value, hash);
    }

    /// Returns every change as a batch, and the rows that stay in memory once it is written. Updates `digest`.
    pub(super) fn finish(self, digest: &mut StateDigest) -> Result<(Batch, RowCache), Fault> {
        let View { engine, prefix, mut stored, changes } = self;
        let mut batch = Batch::new();
        for (key, change) in changes {
            let bytes = key.encode(prefix);
            let hash_of = |value: &[u8]| PairHash::of(bare(&bytes), value);
            let before = match (stored.remove(&key), change.before) {
                (Some(row), _) => {
                    row.value.map(|value| row.hash.unwrap_or_else(|| hash_of(&value)))
                }
                (None, Before::Unread) => {
                    engine.get(Column::State, &bytes)?.as_deref().map(hash_of)
                }
                (None, Before::Absent) => None,
                (None, Before::Hashed(hash)) => Some(hash),
            };
            if let Some(hash) = before {
                digest.remove(hash);
            }
            if let Some(value) = change.value {
                let hash = change.hash.unwrap_or_else(|| hash_of(&value));
                digest.add(hash);
                stored.add(key, &value, hash);
                batch.put_owned(Column::State, &bytes, value);
            } else if before.is_some() {
                batch.delete(Column::State, &bytes);
            }
        }
        stored.trim();
        Ok((batch, stored))
    }
}
