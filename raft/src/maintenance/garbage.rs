//! Frees the disk space of data that was replaced or purged.
//!
//! The engine finds such data only when later writes cause a compaction. That suffices for single rows. But a snapshot
//! replaces a whole state or is abandoned, a replica moves away, and the log that was kept for a replica is purged at once.
//!
//! A compaction needs space before it frees any, and a disk that fills up stops the node. So one task runs these
//! compactions in turn, and each waits until its copies fit. They may use the reserve.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use store::engine::{Collection, Direction, Garbage, KeyRange};
use store::formats::VOLUME_LEVEL;
use store::keys::Prefix;
use store::{Column, Engine, Fault, Reader};
use tokio::time::{Instant, sleep};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::log::keys;
use crate::metrics::NodeMetrics;
use crate::node::Inner;
use crate::repair::fetch_state::purged;

/// Interval between steps of the collection in blob files.
const COLLECT: Duration = Duration::from_millis(500);
/// Interval between searches for deleted ranges.
const SEARCH: Duration = Duration::from_secs(3);
/// Pause after a failure, which a full disk can cause.
const RETRY: Duration = Duration::from_secs(10);
/// The empty range behind a state can seem to have a block in each table.
const ABANDONED_BYTES_MIN: u64 = 128 << 10;

/// The deleted bytes that the last compaction of each range had to leave, because a reader has pinned them.
type Pinned = BTreeMap<(Column, Vec<u8>), u64>;

pub(super) fn start(node: &Arc<Inner>) {
    // An engine that does not block has no files.
    if node.env.engine.blocks() {
        node.env.tasks.spawn(collect(node.clone()));
    }
}

async fn collect(node: Arc<Inner>) {
    let (mut pinned, mut searched) = (Pinned::new(), Instant::now());
    loop {
        collect_blobs(node.clone()).await;
        if searched.elapsed() >= SEARCH {
            let node = node.clone();
            // A failure ends the node by itself.
            let freed = run_blocking(true, move || {
                free_deleted_replicas(&node)?;
                free_deleted_ranges(&node, pinned)
            });
            pinned = freed.await.ok().and_then(Result::ok).unwrap_or_default();
            searched = Instant::now();
        }
        sleep(COLLECT).await;
    }
}

async fn collect_blobs(node: Arc<Inner>) {
    let uses_blob_files = node.env.cluster.level() >= VOLUME_LEVEL;
    let collect = move || {
        let space = node.env.disks.own();
        // A pass may use the reserve, because it frees more than it takes.
        node.env.engine.use_blob_files(Collection {
            free_bytes: space.free,
            reserve_bytes: space.reserve,
            is_paused: node.env.is_paused(),
            stagger: node.env.stagger(),
            report: &|garbage| report(&node.env.metrics, garbage),
        })
    };
    if uses_blob_files && let Ok(Err(fault)) = run_blocking(true, collect).await {
        tracing::warn!(
            error = with_causes(&fault),
            "the garbage in blob files could not be collected"
        );
        sleep(RETRY).await;
    }
}

fn report(metrics: &NodeMetrics, garbage: Garbage) {
    metrics.garbage.set(garbage.known_bytes as i64);
    metrics.garbage_possible.set(garbage.possible_bytes as i64);
    let was_running = metrics.garbage_collecting.set(garbage.is_pass_running.into()) == 1;
    let garbage_mib = garbage.known_bytes >> 20;
    match (was_running, garbage.is_pass_running) {
        (false, true) => tracing::info!(garbage_mib, "garbage collection started"),
        (true, false) => tracing::info!(garbage_mib, "garbage collection ended"),
        _ => {}
    }
}

/// Compacts a deleted range, unless the node is stopping or the copies do not fit. Returns whether it has.
fn compact(node: &Inner, column: Column, deleted: &KeyRange) -> Result<bool, Fault> {
    let engine = &*node.env.engine;
    let kept_bytes = match column {
        // The tables of the log mix all groups, so one compaction drops the purged entries of each.
        Column::Log => size_without(engine, column, &purged_ranges(node)?)?,
        _ => size_without(engine, column, slice::from_ref(deleted))?,
    };
    let copied_bytes = engine.compaction_bytes(column, deleted, kept_bytes)?;
    // Flushes and new entries need space meanwhile.
    let fits = copied_bytes <= node.env.disks.own().free / 4 * 3;
    if !fits || node.env.tasks.stopping.is_cancelled() {
        return Ok(false);
    }
    // A compaction ignores the deletions that are still in memory.
    engine.flush(column)?;
    engine.compact(column, &deleted.start, &deleted.end)?;
    Ok(true)
}

/// The purged entries of each group, also of those that do not run here.
fn purged_ranges(node: &Inner) -> Result<Vec<KeyRange>, Fault> {
    let range = |id| {
        let end = purged(&*node.env.engine, id)?.map_or(0, |last| last.index + 1);
        Ok(keys::entry(id, 0)..keys::entry(id, end))
    };
    node.groups.ids().map(range).collect()
}

fn free_deleted_replicas(node: &Inner) -> Result<(), Fault> {
    let deleted = std::mem::take(&mut *node.groups.deleted.lock());
    for (column, range) in deleted {
        if !compact(node, column, &range)? {
            node.groups.deleted.lock().push((column, range));
        }
    }
    Ok(())
}

fn free_deleted_ranges(node: &Inner, mut pinned: Pinned) -> Result<Pinned, Fault> {
    let engine = &*node.env.engine;
    let mut free = |column, ranges: &[KeyRange], bytes_min: u64| -> Result<(), Fault> {
        let Some(first) = ranges.first() else { return Ok(()) };
        let bytes = size(engine, column, ranges)?;
        let left = pinned.entry((column, first.start.clone())).or_default();
        *left = bytes.min(*left);
        if bytes > bytes_min.max(2 * *left) {
            for range in ranges {
                // The ranges share files, so one compaction can free several.
                let is_large = size(engine, column, [range])? > bytes_min / ranges.len() as u64 / 4;
                if is_large && !compact(node, column, range)? {
                    return Ok(());
                }
            }
            *left = size(engine, column, ranges)?;
        }
        Ok(())
    };
    for &id in node.groups.all().keys() {
        let current = Reader::open(engine, id)?.prefix();
        let replaced = Prefix { incarnation: 0, ..current }.range().0..current.range().0;
        free(Column::State, &[replaced], 0)?;
        let abandoned = current.range().1..end_of_abandoned(engine, current);
        free(Column::State, &[abandoned], ABANDONED_BYTES_MIN)?;
    }
    let purged = purged_ranges(node)?;
    let bytes_min =
        purged_bytes_min(size_without(engine, Column::Log, &purged)?, node.env.disks.own().room());
    free(Column::Log, &purged, bytes_min.max(node.env.config.maintenance.log_bytes))?;
    Ok(pinned)
}

/// A compaction copies the entries that are kept. So while the disk has room, it waits until few of them are left.
fn purged_bytes_min(kept_bytes: u64, room: u64) -> u64 {
    (room / 8).clamp(kept_bytes, kept_bytes.saturating_mul(16))
}

fn size<'a>(
    engine: &dyn Engine,
    column: Column,
    ranges: impl IntoIterator<Item = &'a KeyRange>,
) -> Result<u64, Fault> {
    let view = engine.snapshot();
    ranges.into_iter().map(|range| view.size(column, &range.start, &range.end)).sum()
}

fn size_without(engine: &dyn Engine, column: Column, ranges: &[KeyRange]) -> Result<u64, Fault> {
    let left_out = size(engine, column, ranges)?;
    Ok(engine.snapshot().size(column, &[], &[0xff])?.saturating_sub(left_out))
}

/// Snapshots arrive in later incarnations. Those before the first one with a row were abandoned.
fn end_of_abandoned(engine: &dyn Engine, current: Prefix) -> Vec<u8> {
    let (from, to) = (current.range().1, Prefix { incarnation: u64::MAX, ..current }.range().0);
    let mut end = to.clone();
    let scanned = engine.scan(Column::State, &from, &to, Direction::Forward, &mut |key, _| {
        end = key.iter().copied().take(from.len()).collect();
        ControlFlow::Break(())
    });
    if scanned.is_ok() { end } else { from }
}

#[test]
fn a_snapshot_that_is_arriving_does_not_count_as_abandoned() {
    let engine = store::engine::memory::MemoryEngine::new();
    let prefix = |group, incarnation| Prefix { group: types::GroupId(group), incarnation };
    let mut batch = store::Batch::new();
    for with_rows in [prefix(2, 1), prefix(2, 4), prefix(3, 0), prefix(4, 0)] {
        batch.put(Column::State, &store::keys::Key::Counters.encode(with_rows), &[]);
    }
    engine.write(batch, store::Durability::Unlogged).unwrap();

    assert_eq!(end_of_abandoned(&engine, prefix(2, 1)), prefix(2, 4).range().0);
    assert_eq!(end_of_abandoned(&engine, prefix(3, 0)), prefix(3, u64::MAX).range().0);
}
