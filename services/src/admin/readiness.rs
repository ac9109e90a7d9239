//! Decides whether this node can serve a wallet request now.
//!
//! Once a second, the node gets a read index of each group; the reads of clients count too. It is ready if that
//! succeeds for a group with wallets, and it can forward pushes to that group's leader. A group that fails on all nodes
//! is no reason to send clients elsewhere, but one that another node can read is. Probes get the last result, so they
//! neither wait nor cause work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use proto::peer::NodeCondition;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, Role};

use super::AdminService;
use crate::error::ServiceError;

/// Pause between two checks, and while the node serves no wallets.
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(100);

/// The result of one check.
#[derive(Clone)]
pub(super) struct Check {
    began: Instant,
    ended: Instant,
    readable: BTreeSet<GroupId>,
    /// The known leaders of the readable groups.
    leaders: BTreeMap<GroupId, NodeId>,
    /// Why the node is not ready.
    obstacle: Option<&'static str>,
    /// Whether another node serves the same groups, and more.
    is_behind: bool,
    /// Whether the node refuses clients until a restore.
    awaits_restore: bool,
}

impl AdminService {
    /// Marks the node as not ready, because it is about to leave. It still serves requests.
    pub fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    /// Checks that the node can serve a wallet request now; the error is the reason why not.
    pub fn check_ready(&self) -> Result<(), &'static str> {
        if self.cx.node.config().role == Role::Witness {
            return Err("witness");
        }
        self.check_voting()?;
        match self.recent_check() {
            Some(check) if check.awaits_restore => Err("awaiting a restore"),
            _ => Ok(()),
        }
    }

    /// As [`AdminService::check_ready`], but a witness and a node that awaits a restore pass while they follow their
    /// groups.
    pub fn check_voting(&self) -> Result<(), &'static str> {
        let node = &self.cx.node;
        match self.cx.check_serving() {
            _ if self.is_leaving.load(Ordering::Relaxed) => Err("leaving"),
            _ if node.failed().is_some() => Err("failed"),
            _ if self.cx.own_id().is_none() => Err("not in a cluster"),
            _ if node.disk_is_hung() => Err("disk stalled"),
            // A node withdraws its replicas only if others are well. Slow disks on all nodes must not make all unready.
            _ if node.disk_is_stalled() && node.is_remote(GroupId::SYSTEM) => Err("disk stalled"),
            Err(ServiceError::Locked) => Err("locked"),
            Err(_) if !node.knows_cluster() => Err("starting"),
            _ => {
                let check = self.recent_check().ok_or("no majority")?;
                check.obstacle.or(check.is_behind.then_some("behind its peers")).map_or(Ok(()), Err)
            }
        }
    }

    /// Returns whether the node is ready, and shows that in the metrics. Reads no disk.
    pub fn publish_readiness(&self) -> bool {
        let metrics = &self.cx.metrics;
        metrics.ready.set(self.check_ready().is_ok().into());
        metrics.voting.set(self.check_voting().is_ok().into());
        // The tasks that update these are slower, or hang with the disk.
        if self.cx.node.disk_is_stalled()
            || self.recent_check().is_none_or(|check| check.readable.is_empty())
        {
            metrics.self_healing.set(0);
            metrics.recoverable.set(0);
        }
        self.check_ready().is_ok()
    }

    /// The last check, unless the next one is overdue.
    fn recent_check(&self) -> Option<Check> {
        let max_age = 3 * INTERVAL + 2 * self.cx.node.config().timing.outage_max();
        self.last_check.lock().clone().filter(|check| check.ended.elapsed() < max_age)
    }

    /// What this node tells others about its health.
    pub(super) fn condition(&self) -> NodeCondition {
        let node = &self.cx.node;
        let (age, readable, mut leaders) = self
            .recent_check()
            .map(|check| (check.began.elapsed(), check.readable, check.leaders))
            .unwrap_or_default();
        leaders.retain(|_, leader| node.reaches(*leader));
        let members = node.nodes().into_iter().filter(|member| member.state.counts());
        let unreached = members.map(|member| member.id).filter(|id| !node.reaches(*id));
        NodeCondition {
            readable_groups: readable.iter().map(|group| group.0).collect(),
            check_age_ms: age.as_millis() as u64,
            serves: self.check_ready().is_ok(),
            disk_low: node.disk_is_low(),
            disk_stalled: node.disk_is_stalled(),
            repair: node.repair().unwrap_or_default(),
            divergence: node.divergence().unwrap_or_default(),
            has_other_history: node.has_other_history(),
            snapshots: node.snapshots(),
            obstacles: node.obstacles(),
            archive_problems: self.archives.problems.lock().clone(),
            room_bytes: Some(node.room()),
            largest_group_bytes: node.largest_group(),
            unreached_nodes: unreached.map(|id| id.0).collect(),
            calling_nodes: node.callers().into_iter().map(|id| id.0).collect(),
            leaders: leaders.into_iter().map(|(group, leader)| (group.0, leader.0)).collect(),
        }
    }

    /// Checks the groups. Never returns.
    pub(super) async fn monitor_readiness(&self) {
        let node = &self.cx.node;
        let mut missing = BTreeMap::new();
        loop {
            let began = Instant::now();
            let groups = BTreeSet::from_iter(node.groups());
            let read =
                |group| async move { node.can_read(group, INTERVAL / 2).await.then_some(group) };
            let (reads, is_awaited, is_left_behind) = tokio::join!(
                join_all(groups.iter().copied().map(read)),
                node.is_awaited(),
                node.is_left_behind()
            );
            let mut readable = BTreeSet::from_iter(reads.into_iter().flatten());
            let leaders = self.find_leaders(&readable).await;
            readable.retain(|group| leaders.get(group).is_none_or(|id| node.reaches(*id)));
            let since = |group: &GroupId| {
                (*group, missing.get(group).copied().unwrap_or_else(Instant::now))
            };
            missing = groups.difference(&readable).map(since).collect();
            let with_wallets = &readable & &node.slot_owners();
            let obstacle = if with_wallets.is_empty() {
                Some("no majority")
            } else if is_awaited {
                // An orchestrator would stop the next node if this one were ready.
                Some("catching up")
            } else if is_left_behind {
                Some("disk full")
            } else {
                with_wallets.iter().all(|group| self.is_restoring(*group)).then_some("restoring")
            };
            let is_behind = obstacle.is_none()
                && missing.values().any(|since| *since < began)
                && self.has_better_peer(&readable, &missing).await;
            let awaits_restore = !node.disk_is_stalled() && self.cx.awaits_restore();
            *self.last_check.lock() = Some(Check {
                began,
                ended: Instant::now(),
                readable,
                leaders,
                obstacle,
                is_behind,
                awaits_restore,
            });
            sleep(if obstacle.is_some() || awaits_restore { RETRY } else { INTERVAL }).await;
        }
    }

    async fn find_leaders(&self, groups: &BTreeSet<GroupId>) -> BTreeMap<GroupId, NodeId> {
        let find = |group| async move { Some((group, self.cx.node.find_leader(group).await?.id)) };
        join_all(groups.iter().copied().map(find)).await.into_iter().flatten().collect()
    }

    pub(super) fn is_restoring(&self, group: GroupId) -> bool {
        let node = &self.cx.node;
        !node.disk_is_stalled()
            && node.replica(group).is_ok_and(|reader| reader.restoring().is_ok_and(|is| is))
    }

    /// Whether a ready node can read all groups that this one can, and has read a missing one since it failed here.
    /// So this rule never makes the last node unready.
    async fn has_better_peer(
        &self,
        readable: &BTreeSet<GroupId>,
        missing: &BTreeMap<GroupId, Instant>,
    ) -> bool {
        let asked_at = Instant::now();
        let asked = self.cx.data_nodes().into_iter().map(|node| self.describe_peer(node.id));
        join_all(asked).await.into_iter().filter_map(|reply| reply?.condition).any(|peer| {
            let theirs = BTreeSet::from_iter(peer.readable_groups.into_iter().map(GroupId));
            let age = Duration::from_millis(peer.check_age_ms);
            peer.serves
                && theirs.is_superset(readable)
                && missing
                    .iter()
                    .any(|(group, since)| theirs.contains(group) && asked_at - *since > age)
        })
    }
}
