//! Frees the disk space of data that was replaced or purged.
//!
//! The engine finds such data only when later writes cause a compaction. That suffices for single rows. But a snapshot
//! replaces a whole state or is abandoned, and the log that was kept for a replica is purged at once.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use store::engine::{Collection, Direction, Garbage, KeyRange};
use store::formats::VOLUME_LEVEL;
use store::keys::Prefix;
use store::{Column, Engine, Fault, Reader};
use tokio::time::sleep;

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::log::keys;
use crate::metrics::NodeMetrics;
use crate::node::Inner;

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
        node.env.tasks.repeat(COLLECT, node.clone(), collect_blobs);
        node.env.tasks.spawn(follow_deleted_ranges(node.clone()));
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

/// A failure ends the node by itself.
async fn follow_deleted_ranges(node: Arc<Inner>) {
    let mut pinned = Pinned::new();
    loop {
        sleep(SEARCH).await;
        let node = node.clone();
        let freed = run_blocking(true, move || free_deleted_ranges(&node, pinned)).await;
        pinned = freed.ok().and_then(Result::ok).unwrap_or_default();
    }
}

fn free_deleted_ranges(node: &Inner, mut pinned: Pinned) -> Result<Pinned, Fault> {
    let engine = &*node.env.engine;
    let mut free = |column, ranges: &[KeyRange], bytes_min: u64| -> Result<(), Fault> {
        let Some(first) = ranges.first() else { return Ok(()) };
        let bytes = size(engine, column, ranges)?;
        let left = pinned.entry((column, first.start.clone())).or_default();
        *left = bytes.min(*left);
        if bytes > bytes_min.max(2 * *left) {
            for range in ranges.iter().take_while(|_| !node.env.tasks.stopping.is_cancelled()) {
                // The ranges share files, so one compaction can free several.
                if size(engine, column, [range])? > bytes_min / ranges.len() as u64 / 4 {
                    engine.compact(column, &range.start, &range.end)?;
                }
            }
            *left = size(engine, column, ranges)?;
        }
        Ok(())
    };
    let (mut purged, mut kept) = (Vec::new(), Vec::new());
    for (&id, group) in node.groups.all().iter() {
        let current = Reader::open(engine, id)?.prefix();
        let replaced = Prefix { incarnation: 0, ..current }.range().0..current.range().0;
        free(Column::State, &[replaced], 0)?;
        let abandoned = current.range().1..end_of_abandoned(engine, current);
        free(Column::State, &[abandoned], ABANDONED_BYTES_MIN)?;
        let start = group.report().now().purged.map_or(0, |last| last.index + 1);
        purged.push(keys::entry(id, 0)..keys::entry(id, start));
        kept.push(keys::entry(id, start)..keys::entries_end(id));
    }
    let room = node.env.disks.own().room();
    let bytes_min = purged_bytes_min(size(engine, Column::Log, &kept)?, room);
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
