//! Background tasks of a node: metrics, readiness, keys, journals and invitations.

use std::time::Duration;

use store::formats::{AUDIT_LEVEL, RECOVERABLE_LEVEL};
use types::GroupId;

use super::AdminService;
use crate::clock::ticks;

/// Interval of metrics that are quick to collect.
const QUICK_METRICS: Duration = Duration::from_millis(200);
/// Interval of checks of the schedule of rotations.
const ROTATION_CHECK: Duration = Duration::from_secs(1);
/// Longest pause of the schedule of rotations after a failure.
const ROTATION_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Interval at which the clock is read for the expiry of invitations, and the readings between two searches.
const INVITATION_CHECK: Duration = Duration::from_secs(3600);
const CHECKS_PER_EXPIRY: u64 = 24;
/// Interval of metrics that take longer to collect.
const SLOW_METRICS: Duration = Duration::from_secs(5);

impl AdminService {
    /// Runs the background tasks of administration and keys. Never returns.
    pub(crate) async fn run_background(&self) {
        tokio::join!(
            self.update_slow_metrics(),
            self.update_quick_metrics(),
            self.monitor_readiness(),
            self.keys.keep_keys(),
            self.follow_rotation(),
            self.monitor_recoverability(),
            self.archives.trim_journals(),
            self.expire_invitations(),
            self.remember_bars(),
            self.use_proposer_time(),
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
        let mut pause = ROTATION_CHECK;
        loop {
            tokio::time::sleep(pause).await;
            if !self.cx.node.is_leader(GroupId::PUBLIC) || self.cx.node.level() < AUDIT_LEVEL {
                pause = ROTATION_CHECK;
                continue;
            }
            pause = match self.keys.follow_schedule(|| self.describe_data_nodes()).await {
                Ok(()) => ROTATION_CHECK,
                Err(error) => {
                    tracing::warn!(%error, "the schedule of key epochs waits");
                    ROTATION_PAUSE_MAX.min(pause * 2)
                }
            };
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
                    && let Ok(start) = reader.audit_start()
                {
                    metrics.group_size(group, start..size.leaves, size.wallets);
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

    async fn update_quick_metrics(&self) {
        let metrics = &self.cx.metrics;
        let mut ticks = ticks(QUICK_METRICS);
        loop {
            ticks.tick().await;
            metrics.locked.set(self.cx.keyring.is_locked().into());
            metrics.backups(self.last_backups().map(|backup| Some(backup?.time_ms)));
            metrics.restore_estimate.set(self.restore_estimate_s() as f64);
            let node = &self.cx.node;
            metrics.paused.set(node.is_paused().into());
            metrics.level_held.set(node.is_level_held().into());
        }
    }
}
