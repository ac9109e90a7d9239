//! The log budget: the Raft logs of all groups together take no more than `raft.log_mib`.
//!
//! openraft purges a log by its number of entries, which may have megabytes each. Above the budget, this task flushes
//! the state, which openraft calls a snapshot, and purges the oldest entries of the largest logs, down to half of the
//! budget.
//!
//! A replica that lacks purged entries gets the whole state instead. Therefore a leader keeps the entries that a
//! replica still lacks, up to four times the budget.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::node::Inner;
use crate::node::group::Group;
use crate::raft_types::Metrics;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for a snapshot, which is delayed while the state is being sent. The next check tries again.
const SNAPSHOT: Duration = Duration::from_secs(10);
/// Groups that are purged concurrently. They share flushes.
const AT_ONCE: usize = 8;
/// How many times the budget the logs may take while replicas lack entries.
const LAGGING: u64 = 4;

pub(super) fn start(node: &Arc<Inner>) {
    node.env.tasks.repeat(INTERVAL, node.clone(), check);
}

async fn check(node: Arc<Inner>) {
    let (groups, budget) = (node.groups.all(), node.env.config.maintenance.log_bytes);
    let sizes: Vec<u64> = groups.values().map(|group| group.log.bytes()).collect();
    let total: u64 = sizes.iter().sum();
    if total <= budget {
        return;
    }
    let share = fair_share(sizes, budget / 2);
    // Without the estimates for older entries, which may be far too large soon after a start.
    let is_forced =
        groups.values().map(|group| group.log.counted_bytes()).sum::<u64>() > LAGGING * budget;
    let large = groups.values().filter(|group| group.log.bytes() > share + share / 2);
    let large: Vec<_> =
        large.filter(|group| is_forced || last_to_purge(group, share).is_some()).collect();
    let excess: u64 = large.iter().map(|group| group.log.bytes().saturating_sub(share)).sum();
    // If no log is held back for a replica, there is at least this excess. Less is not worth a flush.
    if excess < budget / 4 {
        return;
    }
    let purges: Vec<_> = large.into_iter().map(|group| purge(group, share, is_forced)).collect();
    stream::iter(purges).buffer_unordered(AT_ONCE).collect::<()>().await;
}

/// The last entry to purge so that about `bytes` remain. `None` if there is none, or if a replica still lacks it.
fn last_to_purge(group: &Group, bytes: u64) -> Option<u64> {
    let last = oldest_excess(group, bytes)?;
    let report = group.report();
    let metrics = report.now();
    let mut replicas = metrics.replication.iter().flatten();
    let is_needed = replicas.any(|(_, matched)| matched.is_none_or(|id| id.index < last));
    (!is_needed).then_some(last)
}

/// As [`last_to_purge`], also if a replica lacks the entry.
fn oldest_excess(group: &Group, bytes: u64) -> Option<u64> {
    group.log.first_to_keep(bytes).checked_sub(1).min(group.state.applied_index())
}

/// The size that no log may exceed, so that all together take `budget`.
fn fair_share(mut sizes: Vec<u64>, budget: u64) -> u64 {
    sizes.sort_unstable();
    let mut left = budget;
    for (at, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - at) as u64;
        if *size > share {
            return share;
        }
        left -= size;
    }
    u64::MAX
}

/// Purges a group's log down to about `bytes`.
async fn purge(group: &Group, bytes: u64, is_forced: bool) {
    let Some(last) = oldest_excess(group, bytes) else { return };
    let mut report = group.report();
    let is_flushed = |metrics: &Metrics| metrics.snapshot.is_some_and(|id| id.index >= last);
    if !is_flushed(&report.now()) {
        // Fails only if the group has stopped.
        let _ = group.raft.trigger().snapshot().await;
    }
    if timeout(SNAPSHOT, report.until(is_flushed)).await == Ok(true)
        // This node may have become the leader since.
        && (is_forced || last_to_purge(group, bytes) >= Some(last))
    {
        let _ = group.raft.trigger().purge_log(last).await;
        tracing::debug!(group = %group.id, last, "purged the log above its budget");
    }
}

#[cfg(test)]
mod tests {
    use super::fair_share;

    #[test]
    fn the_largest_logs_are_cut_to_the_same_size() {
        assert_eq!(fair_share(vec![10, 90, 20, 90], 100), 35);
        assert_eq!(fair_share(vec![50, 50], 100), u64::MAX, "all fit");
        assert_eq!(fair_share(vec![7], 3), 3);
        assert_eq!(fair_share(Vec::new(), 3), u64::MAX);
    }
}
