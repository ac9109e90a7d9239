//! Starts the rules of format level 12: the retention time of a new cluster, and the proposer's time in audit leaves.

use std::time::Duration;

use futures::future::try_join_all;
use raft::OperationId;
use store::command::SystemCommand;
use store::formats::EXPIRY_LEVEL;
use types::GroupId;

use super::AdminService;
use crate::clock::ticks;
use crate::error::Result;

const DEFAULT_RETENTION_S: u64 = 90 * 24 * 3600;

impl AdminService {
    /// Gives a new cluster the default retention time. A repeated bootstrap may meet an upgraded cluster, so it does
    /// that only if there has never been a wallet.
    pub(super) async fn begin_retention(
        &self,
        operation: OperationId,
        is_first: bool,
    ) -> Result<()> {
        let node = &self.cx.node;
        if node.config().levels.known < EXPIRY_LEVEL
            || node.require_level(EXPIRY_LEVEL).await.is_err()
        {
            tracing::warn!(
                "histories expire only once `holdfast admin limits --history` sets a time"
            );
            return Ok(());
        }
        let public = node.read(GroupId::PUBLIC).await?;
        if public.retention_s()?.is_some()
            || public.restore()?.is_some()
            || !is_first && self.archives.positions().await?.iter().any(|(_, group)| group.in_use)
        {
            return Ok(());
        }
        let date = |group| self.cx.submit_repeatable(group, SystemCommand::UseProposerTime);
        try_join_all(node.groups().into_iter().map(date)).await?;
        let command = SystemCommand::SetRetention(DEFAULT_RETENTION_S);
        self.submit(GroupId::PUBLIC, operation.step("retention", 0), command).await.map(drop)
    }

    /// Lets upgraded and added groups use the proposer's time, while this node leads them. Never returns.
    pub(super) async fn use_proposer_time(&self) {
        let (node, mut ticks) = (&self.cx.node, ticks(Duration::from_secs(1)));
        let uses_it = |group| node.replica(group).ok()?.uses_proposer_time().ok();
        loop {
            ticks.tick().await;
            for group in node.groups() {
                if node.level() >= EXPIRY_LEVEL
                    && node.is_leader(group)
                    && uses_it(group) == Some(false)
                    && let Err(error) =
                        self.cx.submit_repeatable(group, SystemCommand::UseProposerTime).await
                {
                    tracing::debug!(%group, %error, "audit leaves get the proposer's time later");
                }
            }
        }
    }
}
