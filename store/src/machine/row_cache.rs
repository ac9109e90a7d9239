//! Rows that the last batches read or wrote.
//!
//! Only [`Machine::apply`](super::Machine::apply) changes the rows of a group. So a row in memory stays valid
//! from one batch to the next, until a snapshot replaces the state. Its hash is kept too, because the digest
//! needs it again when the row changes.
//!
//! A full cache evicts the least recently used rows, and only between two batches.

use lru::LruCache;

use crate::digest::PairHash;
use crate::fault::Fault;
use crate::keys::Key;

/// Size above which the cache evicts, in bytes. There is one cache per group.
const LIMIT_BYTES: usize = 512 << 10;
/// Memory for a row beside its value, in bytes.
const ROW_BYTES: usize = 200;

pub(super) struct RowCache {
    rows: LruCache<Key, CachedRow>,
    bytes: usize,
}

impl Default for RowCache {
    fn default() -> Self {
        Self { rows: LruCache::unbounded(), bytes: 0 }
    }
}

/// A row as the engine has it.
pub(super) struct CachedRow {
    /// `None` if the engine has no such row.
    pub(super) value: Option<Vec<u8>>,
    /// The row's share of the digest, if it is known.
    pub(super) hash: Option<PairHash>,
}

impl CachedRow {
    fn size_bytes(&self) -> usize {
        ROW_BYTES + self.value.as_ref().map_or(0, Vec::len)
    }
}

impl RowCache {
    pub(super) fn contains(&self, key: &Key) -> bool {
        self.rows.contains(key)
    }

    /// Returns the value of a row. `read` gets it from the engine if it is not cached.
    pub(super) fn get_or_read(
        &mut self,
        key: &Key,
        read: impl FnOnce() -> Result<Option<Vec<u8>>, Fault>,
    ) -> Result<Option<&[u8]>, Fault> {
        let row = self.rows.try_get_or_insert(*key, || {
            let row = CachedRow { value: read()?, hash: None };
            self.bytes += row.size_bytes();
            Ok::<_, Fault>(row)
        })?;
        Ok(row.value.as_deref())
    }

    /// Removes a row that is about to change.
    pub(super) fn remove(&mut self, key: &Key) -> Option<CachedRow> {
        let row = self.rows.pop(key)?;
        self.bytes -= row.size_bytes();
        Some(row)
    }

    /// Adds a row that was changed and removed here, if later pushes are likely to read it.
    pub(super) fn add(&mut self, key: Key, value: &[u8], hash: PairHash) {
        let is_read_again = match key {
            Key::Wallet(_) | Key::Membership(_) | Key::Entry(..) | Key::Counters => true,
            // A left sibling in the audit tree: the right one is hashed with it.
            Key::AuditLeaf(number) | Key::AuditNode(_, number) => number.is_multiple_of(2),
            _ => false,
        };
        if is_read_again {
            let row = CachedRow { value: Some(value.to_vec()), hash: Some(hash) };
            self.bytes += row.size_bytes();
            self.rows.put(key, row);
        }
    }

    /// Evicts rows until the cache is within its limit.
    pub(super) fn trim(&mut self) {
        while self.bytes > LIMIT_BYTES
            && let Some((_, evicted)) = self.rows.pop_lru()
        {
            self.bytes -= evicted.size_bytes();
        }
    }
}

#[test]
fn a_full_cache_keeps_its_size_and_the_row_in_use() {
    let (mut cache, hash) = (RowCache::default(), PairHash::of(&[], &[]));
    let mut largest = 0;
    for number in 0..5_000 {
        // A row that changes again and again takes its space once.
        cache.remove(&Key::Counters);
        cache.add(Key::Counters, &[0; 1_000], hash);
        cache.get_or_read(&Key::Journal(number), || Ok(Some(vec![0; 100]))).unwrap();
        largest = largest.max(cache.rows.len());
        cache.trim();
        let expected: usize = cache.rows.iter().map(|(_, row)| row.size_bytes()).sum();
        assert_eq!(cache.bytes, expected);
        assert!(cache.bytes <= LIMIT_BYTES);
        cache.get_or_read(&Key::Journal(0), || panic!("the row in use was evicted")).unwrap();
    }
    assert!(largest > 1_000, "{largest} rows at most");
}
