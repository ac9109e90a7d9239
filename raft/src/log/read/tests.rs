use std::ops::Range;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use store::engine::memory::MemoryEngine;
use store::{Batch, Durability};

use super::*;
use crate::fixtures::id;
use crate::log::GroupLog;
use crate::log::open::CACHE_BYTES;
use crate::log::tests::harness::{HookedEngine, Logs, entry};

const GROUP: GroupId = GroupId(1);
const ENTRY_BYTES: usize = 64 << 10;
/// Twice the capacity of the cache, so the first half is read from disk.
const COUNT: u64 = 2 * (CACHE_BYTES / ENTRY_BYTES) as u64;

fn entries(term: u64, indexes: Range<u64>) -> impl Iterator<Item = Entry> {
    indexes.map(move |index| entry(term, index, ENTRY_BYTES))
}

/// A log on an engine, and its node's fatal signal.
fn opened(engine: Arc<dyn Engine>) -> (GroupLog, FatalSignal) {
    let logs = Logs::open(engine, tempfile::tempdir().unwrap().path());
    (logs.group(GROUP.0).unwrap(), logs.fatal.clone())
}

async fn read(log: &GroupLog, end: u64) -> io::Result<Vec<Entry>> {
    log.shared.read(0, end, usize::MAX, &log.fatal).await
}

/// A new leader replaces entries during a read. The read returns the new log, not a mix of both.
#[tokio::test(flavor = "multi_thread")]
async fn a_truncation_during_a_read_does_not_mix_two_logs() {
    let (engine, reading, go) = HookedEngine::held_scan(false);
    let (mut log, _) = opened(engine);
    log.blocking_append(entries(1, 0..COUNT)).await.unwrap();
    assert!(log.shared.cache.lock().first_index() > 10, "nothing was evicted");
    let reader = log.clone();
    let read = tokio::spawn(async move { read(&reader, COUNT).await });
    reading.recv().unwrap();
    log.truncate_after(Some(id(1, 9))).await.unwrap();
    log.blocking_append(entries(2, 10..COUNT)).await.unwrap();
    go.send(()).unwrap();

    let found: Vec<_> =
        read.await.unwrap().unwrap().into_iter().map(|entry| entry.log_id).collect();
    let expected: Vec<_> =
        (0..COUNT).map(|index| id(if index < 10 { 1 } else { 2 }, index)).collect();
    assert_eq!(found, expected);
}

/// A purge during a read removes only entries that were not read yet. It is not damage, and entries that were
/// read are not read again.
#[tokio::test(flavor = "multi_thread")]
async fn a_purge_during_a_read_removes_unread_entries_only() {
    for (has_read, first) in [(false, 10), (true, 0)] {
        let (engine, reading, go) = HookedEngine::held_scan(has_read);
        let (mut log, fatal) = opened(engine);
        log.blocking_append(entries(1, 0..COUNT)).await.unwrap();
        let reader = log.clone();
        let read = tokio::spawn(async move { read(&reader, COUNT).await });
        reading.recv().unwrap();
        log.purge(id(1, 9)).await.unwrap();
        // This append is queued behind the purge, so the purge is on disk too.
        log.blocking_append(entries(1, COUNT..COUNT + 1)).await.unwrap();
        go.send(()).unwrap();

        let found: Vec<_> =
            read.await.unwrap().unwrap().into_iter().map(|entry| entry.log_id.index).collect();
        assert_eq!(found, (first..COUNT).collect::<Vec<_>>(), "it had read: {has_read}");
        assert_eq!(fatal.raised(), None);
    }
}

/// Missing entries in the middle of a log are found only by a read. The node must neither continue nor
/// restart in a loop: it reports damage, which the next start repairs.
#[tokio::test(flavor = "multi_thread")]
async fn an_entry_that_is_missing_or_does_not_read_back_is_damage() {
    for (harm, said) in [
        (None, "the log of group 1: entries between the purged and the last one are missing"),
        (Some([1, 2].as_slice()), "the log of group 1: an entry cannot be decoded: "),
    ] {
        let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
        let (mut log, _) = opened(engine.clone());
        log.blocking_append(entries(1, 0..10)).await.unwrap();
        let mut batch = Batch::new();
        match harm {
            None => batch.delete(Column::Log, &keys::entry(GROUP, 5)),
            Some(bytes) => batch.put(Column::Log, &keys::entry(GROUP, 5), bytes),
        }
        engine.write(batch, Durability::Synced).unwrap();

        let (log, fatal) = opened(engine);
        assert_eq!(read(&log, 5).await.unwrap().len(), 5);
        assert_eq!(fatal.raised(), None);
        read(&log, 10).await.unwrap_err();
        let Some(End::Damaged(Damage::Log, found)) = fatal.raised() else {
            panic!("{:?}", fatal.raised())
        };
        assert!(found.starts_with(said), "{found}");
    }
}
