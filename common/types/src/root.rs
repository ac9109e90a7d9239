//! Root: the hash over all record entries of a wallet.
//!
//! ```text
//! entry    = id 16 ‖ version u64 ‖ body_hash 32, sorted by id
//! bucket_b = H("holdfast/1 bucket", b u8 ‖ entries with id[0] = b), b = 0..255
//! root     = H("holdfast/1 root", count u32 ‖ bucket_0 ‖ … ‖ bucket_255)
//! ```
//!
//! [`Entries`] are kept in these buckets, with their hashes. A change copies and hashes only the buckets that it
//! touches, so its cost hardly grows with the wallet.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::hash::{Hasher, tagged};
use crate::ids::{BodyHash, RecordId, Root};
use crate::layout::{FormatError, Problem, Writer, strictly_ascending};

/// Entry of a record in the wallet's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The record.
    pub id: RecordId,
    /// Version of the record: 1 for the first, one more for each change.
    pub version: u64,
    /// Hash of the record's envelope.
    pub body_hash: BodyHash,
}

impl Entry {
    /// Length in bytes.
    pub const LEN: usize = 56;

    /// Encodes the entry.
    pub fn encode(&self) -> Vec<u8> {
        self.write(Writer::with_capacity(Self::LEN)).finish()
    }

    fn write(&self, writer: Writer) -> Writer {
        writer.bytes(self.id).u64(self.version).bytes(self.body_hash)
    }
}

/// The entries of a wallet, strictly ascending by id. Clones share them.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<Entry>", into = "Vec<Entry>")]
pub struct Entries {
    /// The buckets that are not empty, ascending by number.
    buckets: Vec<Bucket>,
    /// The root's hash up to the first bucket of the last change. The next change often touches the same one.
    prefix: Option<Prefix>,
}

#[derive(Clone, PartialEq, Eq)]
struct Bucket {
    number: u8,
    entries: Arc<[Entry]>,
    hash: [u8; 32],
}

impl Entries {
    /// No entries.
    pub const EMPTY: Self = Self { buckets: Vec::new(), prefix: None };

    /// Creates the list, if it is strictly ascending by id and no version is 0.
    pub fn from_sorted(entries: Vec<Entry>) -> Result<Self, FormatError> {
        strictly_ascending("entries", "record ids", entries.iter().map(|entry| entry.id))?;
        if let Some(at) = entries.iter().position(|entry| entry.version == 0) {
            let problem = Problem::Zero { field: "version" };
            return Err(FormatError::new("entries", at * Entry::LEN, problem));
        }
        let buckets = entries.chunk_by(|one, next| number(&one.id) == number(&next.id));
        Ok(Self { buckets: buckets.filter_map(Bucket::new).collect(), prefix: None })
    }

    /// Entry of a record.
    pub fn get(&self, id: &RecordId) -> Option<&Entry> {
        let bucket = self.bucket(id);
        bucket.binary_search_by_key(id, |entry| entry.id).ok().and_then(|at| bucket.get(at))
    }

    /// The version of a record; 0 if it is absent.
    pub fn version(&self, id: &RecordId) -> u64 {
        self.get(id).map_or(0, |entry| entry.version)
    }

    /// The entries in the bucket of a record. A change of the record hashes them again.
    pub fn bucket(&self, id: &RecordId) -> &[Entry] {
        let at = self.buckets.binary_search_by_key(&number(id), |bucket| bucket.number);
        at.ok().map(|at| &self.buckets[at].entries[..]).unwrap_or_default()
    }

    /// All entries, ascending by id.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.buckets.iter().flat_map(|bucket| bucket.entries.iter())
    }

    /// Number of entries.
    pub fn len(&self) -> usize {
        self.buckets.iter().map(|bucket| bucket.entries.len()).sum()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Returns the entries with `changed` inserted and `removed` deleted.
    #[must_use]
    pub fn with<'a>(
        &self,
        changed: impl IntoIterator<Item = Entry>,
        removed: impl IntoIterator<Item = &'a RecordId>,
    ) -> Self {
        let mut changes: BTreeMap<_, _> = removed.into_iter().map(|id| (*id, None)).collect();
        changes.extend(changed.into_iter().map(|entry| (entry.id, Some(entry))));
        let changes: Vec<_> = changes.into_iter().collect();
        let Some((first, _)) = changes.first() else { return self.clone() };

        let mut after = Self { buckets: self.buckets.clone(), prefix: None };
        for changes in changes.chunk_by(|(one, _), (next, _)| number(one) == number(next)) {
            after.change_bucket(changes);
        }
        let (count, first) = (after.len(), usize::from(number(first)));
        let is_valid = |prefix: &&Prefix| prefix.count == count && prefix.end <= first;
        let mut prefix =
            self.prefix.as_ref().filter(is_valid).cloned().unwrap_or_else(|| Prefix::new(count));
        prefix.extend(&after.buckets, first);
        after.prefix = Some(prefix);
        after
    }

    /// Replaces or deletes entries of one bucket. `changes` are ascending by id and not empty.
    fn change_bucket(&mut self, changes: &[(RecordId, Option<Entry>)]) {
        let Some((id, _)) = changes.first() else { return };
        let is_left =
            |entry: &&Entry| changes.binary_search_by_key(&entry.id, |(id, _)| *id).is_err();
        let mut entries: Vec<_> = self.bucket(id).iter().filter(is_left).copied().collect();
        entries.extend(changes.iter().filter_map(|(_, entry)| *entry));
        // Stable, because that is fast for two sorted runs.
        entries.sort_by_key(|entry| entry.id);
        let number = number(id);
        let from = self.buckets.partition_point(|bucket| bucket.number < number);
        let to = self.buckets.partition_point(|bucket| bucket.number <= number);
        drop(self.buckets.splice(from..to, Bucket::new(&entries)));
    }

    /// Hash over all entries.
    pub fn root(&self) -> Root {
        let mut prefix = self.prefix.clone().unwrap_or_else(|| Prefix::new(self.len()));
        prefix.extend(&self.buckets, BUCKETS);
        Root::from_bytes(prefix.hasher.finish())
    }
}

impl Bucket {
    /// The bucket of these entries, which belong to the same one. `None` if there are none.
    fn new(entries: &[Entry]) -> Option<Self> {
        let number = number(&entries.first()?.id);
        Some(Self { number, entries: entries.into(), hash: bucket_hash(number, entries) })
    }
}

/// The hash of a root up to a bucket.
#[derive(Clone)]
struct Prefix {
    hasher: Hasher,
    /// Number of entries of the wallet.
    count: usize,
    /// Number of buckets that are hashed.
    end: usize,
}

impl Prefix {
    fn new(count: usize) -> Self {
        let mut hasher = Hasher::new();
        hasher.update(b"holdfast/1 root\0");
        // Limits keep a wallet far below 2³² records. A larger count would match no head.
        hasher.update(&u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes());
        Self { hasher, count, end: 0 }
    }

    /// Adds the buckets up to number `end`, which is excluded.
    fn extend(&mut self, buckets: &[Bucket], end: usize) {
        let mut hashes = *EMPTY_BUCKETS;
        for bucket in buckets {
            hashes[usize::from(bucket.number)] = bucket.hash;
        }
        self.hasher.update(hashes[self.end..end].as_flattened());
        self.end = end;
    }
}

const BUCKETS: usize = 256;

/// Cached, because most buckets of most wallets are empty and every change computes a root.
static EMPTY_BUCKETS: LazyLock<[[u8; 32]; BUCKETS]> =
    LazyLock::new(|| std::array::from_fn(|bucket| bucket_hash(bucket as u8, &[]))); // Below 256.

/// Number of the bucket that has a record's entry.
fn number(id: &RecordId) -> u8 {
    id.as_bytes()[0]
}

fn bucket_hash(number: u8, entries: &[Entry]) -> [u8; 32] {
    let writer = Writer::with_capacity(1 + entries.len() * Entry::LEN).u8(number);
    let bytes = entries.iter().fold(writer, |writer, entry| entry.write(writer)).finish();
    tagged("holdfast/1 bucket", &[&bytes])
}

impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        self.buckets == other.buckets
    }
}

impl Eq for Entries {}

impl fmt::Debug for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl TryFrom<Vec<Entry>> for Entries {
    type Error = FormatError;

    fn try_from(entries: Vec<Entry>) -> Result<Self, FormatError> {
        Self::from_sorted(entries)
    }
}

impl From<Entries> for Vec<Entry> {
    fn from(entries: Entries) -> Self {
        entries.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests;
