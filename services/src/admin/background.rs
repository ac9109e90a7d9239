//! Background tasks of a node: leaderships go to nodes that can serve, and metrics are updated.

use std::time::Duration;

use futures::future::join_all;
use store::formats::{AUDIT_LEVEL, RECOVERABLE_LEVEL};
use types::{GroupId, NodeId, NodeState, Role};

use super::AdminService;
use crate::clock::ticks;

/// Interval of checks for a locked leader.
const CHECK: Duration = Duration::from_millis(200);
/// Interval of checks whether this node leads its share of the groups.
const BALANCE: Duration = Duration::from_secs(1);
/// Longest pause of the schedule of rotations after a failure.
const ROTATION_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Interval at which the clock is read for the expiry of invitations, and the readings between two searches.
const INVITATION_CHECK: Duration = Duration::from_secs(3600);
const CHECKS_PER_EXPIRY: u64 = 24;
/// Interval of metrics that take longer to collect.
const SLOW_METRICS: Duration = Duration::from_secs(5);
/// Number of checks between two attempts of a locked leader to hand over.
const CHECKS_PER_HAND_OVER: u32 = 11;

impl AdminService {
    /// Runs the background tasks of all services. Never returns.
    pub async fn run_background(&self) {
        tokio::join!(
            self.update_slow_metrics(),
            self.monitor_lock(),
            self.monitor_readiness(),
            self.balance_leaders(),
            self.keys.keep_keys(),
            self.follow_rotation(),
            self.monitor_recoverability(),
            self.archives.trim_journals(),
            self.expire_invitations(),
            self.remember_bars(),
        );
    }

    /// Deletes expired invitations once a day, while this node leads group 1.
    ///
    /// No clock decides alone: an invitation must have expired by the clocks of all data nodes that answer, and by
    /// this node's clock at the check before.
    async fn expire_invitations(&self) {
        let mut ticks = ticks(INVITATION_CHECK);
        let mut before_ms = 0;
        let mut checks = 0;
        loop {
            ticks.tick().await;
            if checks % CHECKS_PER_EXPIRY == 1
                && self.cx.node.is_leader(GroupId::PUBLIC)
                && self.cx.node.level() >= RECOVERABLE_LEVEL
            {
                let clocks = self.describe_data_nodes().await.into_iter().flatten();
                let time_ms = clocks.map(|node| node.time_ms).fold(before_ms, u64::min);
                if let Err(error) = self.invitations.delete_invitations(time_ms / 1000).await {
                    tracing::warn!(%error, "expired invitations are deleted later");
                }
            }
            (before_ms, checks) = (self.cx.clock.now_ms(), checks + 1);
        }
    }

    /// Carries out the schedule of rotations while this node leads group 1. Pauses longer after each failure.
    async fn follow_rotation(&self) {
        let mut pause = BALANCE;
        loop {
            tokio::time::sleep(pause).await;
            if !self.cx.node.is_leader(GroupId::PUBLIC) || self.cx.node.level() < AUDIT_LEVEL {
                pause = BALANCE;
                continue;
            }
            pause = match self.keys.follow_schedule(|| self.describe_data_nodes()).await {
                Ok(()) => BALANCE,
                Err(error) => {
                    tracing::warn!(%error, "the schedule of key epochs waits");
                    ROTATION_PAUSE_MAX.min(pause * 2)
                }
            };
        }
    }

    async fn balance_leaders(&self) {
        let mut ticks = ticks(BALANCE);
        loop {
            ticks.tick().await;
            if self.check_ready().is_ok() && !self.cx.node.is_paused() {
                self.cx.node.balance_leaders().await;
            }
        }
    }

    async fn update_slow_metrics(&self) {
        let metrics = &self.cx.metrics;
        let mut ticks = ticks(SLOW_METRICS);
        loop {
            ticks.tick().await;
            let node = &self.cx.node;
            for group in node.groups() {
                if let Ok(reader) = node.replica(group)
                    && let Ok(size) = reader.counters()
                {
                    metrics.group_size(group, size.leaves, size.wallets);
                } else {
                    metrics.remove_group(group);
                }
            }
            let report = self.report(false).await;
            metrics.self_healing.set(report.self_healing().held.into());
            metrics.clock_offset.set(report.clock_offset_s);
            metrics.activity.collect(self.cx.clock.now_ms(), report.pushes());
        }
    }

    /// Keeps a locked node from leading.
    async fn monitor_lock(&self) {
        let metrics = &self.cx.metrics;
        let mut ticks = ticks(CHECK);
        let mut checks = 0;
        loop {
            ticks.tick().await;
            let is_locked = self.cx.keyring.is_locked();
            metrics.locked.set(is_locked.into());
            metrics.backups(self.last_backups().map(|backup| Some(backup?.time_ms)));
            metrics.restore_estimate.set(self.restore_estimate_s() as f64);
            let node = &self.cx.node;
            metrics.paused.set(node.is_paused().into());
            metrics.level_held.set(node.is_level_held().into());
            node.abstain(is_locked && self.cx.keyring.has_other_key());
            if is_locked && node.groups().into_iter().any(|group| node.is_leader(group)) {
                // Only a failure is followed by a pause: another group may have elected this node meanwhile.
                if checks > 0 || !self.hand_over().await {
                    checks = (checks + 1) % CHECKS_PER_HAND_OVER;
                }
            } else {
                checks = 0;
            }
        }
    }

    /// Transfers the leaderships of a locked node to unlocked nodes, if there are any. Returns whether one has moved.
    async fn hand_over(&self) -> bool {
        let node = &self.cx.node;
        let mut has_moved = false;
        let (unlocked, status) = tokio::join!(self.unlocked_peers(), node.status());
        for group in status.groups.iter().filter(|status| node.is_leader(status.group)) {
            let voters = group.replicas.iter().filter(|replica| replica.voter);
            let mut able = Vec::from_iter(voters.map(|voter| voter.node));
            able.retain(|voter| unlocked.contains(voter));
            while let Some(to) = node.best_connected(able.clone()).await {
                able.retain(|voter| *voter != to);
                match node.transfer(group.group, to).await {
                    Ok(()) => {
                        tracing::info!(group = %group.group, %to, "this node is locked: another one leads now");
                        has_moved = true;
                        break;
                    }
                    Err(error) => {
                        tracing::warn!(group = %group.group, %to, %error, "this node is locked and still leads")
                    }
                }
            }
        }
        has_moved
    }

    /// Active data nodes that report an open epoch key.
    async fn unlocked_peers(&self) -> Vec<NodeId> {
        let nodes = self.cx.node.nodes().into_iter();
        let able = nodes.filter(|node| node.state == NodeState::Active && node.role == Role::Data);
        let unlocked = able.map(|node| async move {
            self.describe_peer(node.id).await.filter(|reply| !reply.locked).map(|_| node.id)
        });
        join_all(unlocked).await.into_iter().flatten().collect()
    }
}
