//! The log budget: purges the Raft logs of all groups by their size.
//!
//! openraft purges a log by its number of entries, which may have megabytes each. Above the budget, this task flushes
//! the state, which openraft calls a snapshot, and purges the largest logs down to a small part of it. Then it
//! flushes the log. By default the budget fits into the engine's write buffer, so a purged entry has been written only
//! to the write-ahead log, whose files that flush deletes.
//!
//! A replica that lacks purged entries gets the whole state instead. Therefore the logs grow beyond the budget while a
//! replica lags or is away, up to [`lagging_limit`]. Followers keep those entries too, since any of them may lead when
//! the replica returns.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use store::Column;
use tokio::time::{sleep, timeout};
use types::NodeId;

use crate::disk::run_blocking;
use crate::log::{keys, writer::Job};
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::status::GroupView;
use crate::raft_types::Metrics;
use crate::transport::messages::ControlKind;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time limit for a leader's answer, and the pause after a check that has kept the logs for a replica.
const ASK: Duration = Duration::from_secs(1);
/// Time limit for a snapshot and its purge, which are delayed while the state is being sent. The next check tries again.
const PURGE: Duration = Duration::from_secs(10);
/// The part of the budget that a purge keeps although all replicas have it. The next flush writes it a second time.
const KEPT_PART: u64 = 64;
/// The part of the budget by which the purges of two replicas differ.
const STAGGER_PART: u64 = 16;
/// Groups that are purged concurrently. They share flushes.
const AT_ONCE: usize = 8;
/// The log that is kept beside a smaller state: seven minutes of 500 pushes per second, with 5 KB each.
const LAGGING_BYTES_MIN: u64 = 2 << 30;

struct LogBudget {
    node: Arc<Inner>,
    /// Nodes that are away and need the whole state anyway.
    given_up: BTreeSet<NodeId>,
}

pub(super) fn start(node: &Arc<Inner>) {
    let mut budget = LogBudget { node: node.clone(), given_up: BTreeSet::new() };
    node.env.tasks.spawn(async move {
        loop {
            sleep(INTERVAL).await;
            budget.check().await;
        }
    });
}

impl LogBudget {
    async fn check(&mut self) {
        let node = self.node.clone();
        self.given_up.retain(|id| !node.health.hears(*id));
        let (groups, budget) = (node.groups.all(), node.env.config.maintenance.log_bytes);
        let sizes: Vec<u64> = groups.values().map(|group| group.log.bytes()).collect();
        if sizes.iter().sum::<u64>() <= budget - budget / STAGGER_PART * node.env.stagger() {
            return;
        }
        let share = fair_share(sizes.clone(), budget / KEPT_PART);
        let large: Vec<_> = groups.values().filter(|group| group.log.bytes() > 2 * share).collect();
        let mut ends = join_all(large.iter().map(|group| self.first_needed(group, share))).await;
        let excess: u64 =
            large.iter().zip(&ends).map(|(group, end)| group.log.bytes_below(*end)).sum();
        // If no log is kept for a replica, there is more than this excess. Less is not worth a flush.
        if excess < budget / 2 {
            if !self.is_at_limit().await {
                return sleep(ASK).await;
            }
            tracing::warn!(
                "the log is at its limit: replicas that lack it will get the whole state"
            );
            // A replica that only lags keeps its entries, if those that are away free enough.
            let others = node.env.cluster.others();
            let away: BTreeSet<_> =
                others.iter().map(|it| it.id).filter(|id| !node.health.hears(*id)).collect();
            if !away.is_subset(&self.given_up) {
                return self.given_up.extend(away);
            }
            // Replicas that keep up still lack the latest entries.
            let share = fair_share(sizes, budget / 2);
            ends = large.iter().map(|group| first_to_keep(group, share)).collect();
        }
        let purges: Vec<_> = large.iter().zip(ends).map(|(group, end)| purge(group, end)).collect();
        let purged: Vec<bool> = stream::iter(purges).buffer_unordered(AT_ONCE).collect().await;
        if purged.contains(&true) { self.flush_log().await } else { sleep(ASK).await }
    }

    /// As [`first_to_keep`], or the first entry that a replica may lack.
    async fn first_needed(&self, group: &Group, bytes: u64) -> u64 {
        let metrics = group.report().now().clone();
        let view = match metrics.current_leader.filter(|leader| *leader != metrics.id) {
            Some(leader) => {
                let asked = self.node.peers.ask(NodeId(leader), group.id, ControlKind::Status, ASK);
                asked.await.unwrap_or_default()
            }
            None => GroupView::of(&metrics),
        };
        let end = view.last.map_or(0, |last| last.saturating_add(1));
        let replicas = metrics.membership_config.nodes().map(|(id, _)| NodeId(*id));
        replicas
            .filter(|id| id.0 != metrics.id && !self.given_up.contains(id))
            .map(|id| view.lag.get(&id).map_or(0, |lag| end.saturating_sub(*lag)))
            .fold(first_to_keep(group, bytes), u64::min)
    }

    /// Whether the logs have all the bytes that they may take while a replica lacks their entries.
    async fn is_at_limit(&self) -> bool {
        let Inner { env, groups, .. } = &*self.node;
        let (engine, groups) = (env.engine.clone(), groups.all());
        let ranges = Vec::from_iter(groups.values().map(|group| {
            let start = group.report().now().purged.map_or(0, |id| id.index + 1);
            (keys::entry(group.id, start), keys::entries_end(group.id))
        }));
        let on_disk = run_blocking(engine.blocks(), move || {
            let view = engine.snapshot();
            let logs = ranges.iter().flat_map(|(from, to)| view.size(Column::Log, from, to));
            let state = [view.size(Column::State, &[], &[0xff]), view.blob_size(&[], &[0xff])];
            (logs.sum::<u64>(), state.into_iter().flatten().sum::<u64>())
        });
        let (log_bytes, state_bytes) = on_disk.await.unwrap_or_default();
        // The files lack the latest entries, and the counts lack those from before the start.
        let log_bytes = log_bytes.max(groups.values().map(|group| group.log.counted_bytes()).sum());
        let room = env.disks.own().room().saturating_add(log_bytes);
        let automatic = lagging_limit(state_bytes, room).max(2 * env.config.maintenance.log_bytes);
        log_bytes > env.config.maintenance.lagging_log_bytes.unwrap_or(automatic)
    }

    /// A failure ends the node by itself.
    async fn flush_log(&self) {
        let engine = self.node.env.engine.clone();
        if self.node.groups.queue.push_and_wait(|done| Job::Sync { done }).await.is_ok() {
            let _ = run_blocking(engine.blocks(), move || engine.flush(Column::Log)).await;
        }
    }
}

/// A log that is larger than the state takes longer to send. It gets a quarter of the disk's `room` above the reserve,
/// because compactions need up to three times its size.
fn lagging_limit(state_bytes: u64, room: u64) -> u64 {
    state_bytes.max(LAGGING_BYTES_MIN).min(room / 4)
}

/// The first entry to keep, so that about `bytes` remain, and all that are not applied.
fn first_to_keep(group: &Group, bytes: u64) -> u64 {
    group.log.first_to_keep(bytes).min(group.state.applied_index().map_or(0, |index| index + 1))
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

/// Purges a group's entries below `end`. Returns whether it has purged any.
async fn purge(group: &Group, end: u64) -> bool {
    let (Some(last), mut report) = (end.checked_sub(1), group.report()) else { return false };
    let is_flushed = |metrics: &Metrics| metrics.snapshot.is_some_and(|id| id.index >= last);
    let is_purged = |metrics: &Metrics| metrics.purged.is_some_and(|id| id.index >= last);
    if is_purged(&report.now()) {
        return false;
    }
    if !is_flushed(&report.now()) {
        // Fails only if the group has stopped.
        let _ = group.raft.trigger().snapshot().await;
    }
    let purged = async {
        report.until(is_flushed).await
            && group.raft.trigger().purge_log(last).await.is_ok()
            && report.until(is_purged).await
    };
    timeout(PURGE, purged).await == Ok(true)
}

#[cfg(test)]
mod tests {
    use super::{fair_share, lagging_limit};

    #[test]
    fn the_kept_log_follows_the_state_and_the_free_disk() {
        let gib = |(state, room): (u64, u64)| lagging_limit(state << 30, room << 30) >> 30;
        assert_eq!([(0, 500), (30, 500), (450, 500), (0, 4)].map(gib), [2, 30, 125, 1]);
    }

    #[test]
    fn the_largest_logs_are_cut_to_the_same_size() {
        assert_eq!(fair_share(vec![10, 90, 20, 90], 100), 35);
        assert_eq!(fair_share(vec![50, 50], 100), u64::MAX, "all fit");
        assert_eq!(fair_share(vec![7], 3), 3);
        assert_eq!(fair_share(Vec::new(), 3), u64::MAX);
    }
}
