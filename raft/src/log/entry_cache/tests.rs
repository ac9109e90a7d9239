use bytes::Bytes;
use openraft::EntryPayload;

use super::EntryCache;
use crate::fixtures::{blank, id};
use crate::log::entry::encode_and_share;
use crate::raft_types::Entry;

fn with_four_entries(limit_bytes: usize) -> EntryCache {
    let mut cache = EntryCache::new(None, None, limit_bytes);
    (0..4).for_each(|index| cache.push(blank(1, index)));
    cache
}

fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.log_id.index).collect()
}

#[test]
fn only_written_entries_leave() {
    let mut tail = with_four_entries(0);
    assert_eq!(tail.first_index(), 0, "nothing is written yet, so nothing may leave");
    tail.written(0, 2);
    assert_eq!(tail.first_index(), 2);
    assert_eq!(indexes(&tail.read(2, 9, usize::MAX)), [2, 3]);
}

/// A batch is queued, the log is truncated and grows again, and only then the batch completes. This must not
/// mark the new entries as written.
#[test]
fn a_write_from_before_a_truncation_counts_for_nothing() {
    let mut tail = with_four_entries(0);
    let queued_in = tail.epoch();
    tail.truncate_after(Some(id(1, 1)));
    tail.push(blank(2, 2));
    tail.written(queued_in, 4);
    assert_eq!(tail.first_index(), 0);
    assert_eq!(tail.last(), Some(id(2, 2)));
}

#[test]
fn a_small_entry_does_not_keep_the_buffer_in_which_it_arrived() {
    let buffer = Bytes::from(vec![7; 1 << 20]);
    let mut cache = EntryCache::new(None, None, usize::MAX);
    let mut entry =
        Entry { payload: EntryPayload::Normal(buffer.slice(..100).into()), ..blank(1, 0) };

    let value = encode_and_share(&mut entry);
    cache.push(entry);

    assert!(buffer.is_unique());
    assert!(!value.is_unique(), "the cache has a copy of its own");
    let payload = cache.read(0, 1, usize::MAX).remove(0).payload;
    assert!(matches!(payload, EntryPayload::Normal(command) if command.bytes == buffer[..100]));
}

#[test]
fn a_read_is_bounded_but_never_empty() {
    let tail = with_four_entries(usize::MAX);
    assert_eq!(indexes(&tail.read(1, 4, 1)), [1]);
    assert_eq!(indexes(&tail.read(1, 3, usize::MAX)), [1, 2]);
}

#[test]
fn a_purge_beyond_the_end_moves_the_end() {
    let mut tail = EntryCache::new(Some(id(1, 3)), None, usize::MAX);
    tail.purge(id(2, 9));
    assert_eq!(
        (tail.last(), tail.purged(), tail.end_index()),
        (Some(id(2, 9)), Some(id(2, 9)), 10)
    );
}

#[test]
fn a_truncation_to_nothing_ends_at_the_purged_position() {
    let mut tail = EntryCache::new(Some(id(1, 3)), Some(id(1, 1)), usize::MAX);
    tail.truncate_after(Some(id(1, 1)));
    assert_eq!(tail.last(), Some(id(1, 1)));
}
