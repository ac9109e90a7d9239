//! Frees the disk space of data that was replaced, deleted or purged.
//!
//! A compaction needs space before it frees any, and a disk that fills up stops the node. So one task takes turns
//! between the garbage in blob files and the deleted ranges.

use std::sync::Arc;
use std::time::Duration;

use store::engine::{Collection, Garbage};
use store::formats::VOLUME_LEVEL;
use tokio::time::{Instant, sleep};

use super::deleted_ranges::DeletedRanges;
use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::metrics::NodeMetrics;
use crate::node::Inner;

/// Interval between steps of the collection in blob files.
const COLLECT: Duration = Duration::from_millis(500);
/// Interval between searches for deleted ranges.
const SEARCH: Duration = Duration::from_secs(3);
/// Pause after a failure, which a full disk can cause.
const RETRY: Duration = Duration::from_secs(10);

pub(super) fn start(node: &Arc<Inner>) {
    // An engine that does not block has no files.
    if node.env.engine.blocks() {
        node.env.tasks.spawn(collect(node.clone()));
    }
}

async fn collect(node: Arc<Inner>) {
    let (mut ranges, mut searched) = (DeletedRanges::default(), Instant::now());
    loop {
        collect_blobs(node.clone()).await;
        if searched.elapsed() >= SEARCH {
            let node = node.clone();
            // A failure ends the node by itself.
            let freed = run_blocking(true, move || ranges.free(&node).map(|()| ranges));
            ranges = freed.await.ok().and_then(Result::ok).unwrap_or_default();
            searched = Instant::now();
        }
        sleep(COLLECT).await;
    }
}

async fn collect_blobs(node: Arc<Inner>) {
    let collect = move || {
        let space = node.env.disks.own();
        // A pass may use the reserve, because it frees more than it takes.
        node.env.engine.collect_garbage(Collection {
            uses_blob_files: node.env.cluster.level() >= VOLUME_LEVEL,
            free_bytes: space.free,
            reserve_bytes: space.reserve,
            is_paused: node.env.is_paused(),
            stagger: node.env.stagger(),
            report: &|garbage| report(&node.env.metrics, garbage),
        })
    };
    if let Ok(Err(fault)) = run_blocking(true, collect).await {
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
