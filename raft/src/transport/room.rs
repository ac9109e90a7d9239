//! Holds back entries and snapshots for which a peer has no room.
//!
//! The peer keeps its old state until the new one is complete, so it needs room for the whole snapshot. The size is an
//! estimate, and other leaders send too. Therefore the check is repeated during the transfer.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use store::Reader;
use tokio::time::sleep;
use types::NodeId;

use crate::disk::run_blocking;
use crate::log::open::SharedLog;
use crate::node::report::{Report, stored_by};
use crate::room::replication::may_use_reserve;
use crate::transport::peers::Peers;

/// Interval between checks.
const INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct RoomCheck {
    pub(super) peers: Arc<Peers>,
    pub(super) report: Arc<OnceLock<Report>>,
    pub(super) log: Arc<SharedLog>,
    pub(super) to: NodeId,
}

impl RoomCheck {
    /// Whether the peer may get the entries that it lacks. It stores them twice, in its log and in its state.
    pub(super) fn allows_entries(&self) -> bool {
        let env = &self.peers.env;
        if !self.log.group.holds_wallets() || env.disks.peer(self.to).is_none_or(|it| !it.is_full())
        {
            return true;
        }
        let Some(leader) = self.report.get().map(|report| report.now().clone()) else {
            return true;
        };
        // A new leader first has to find the end of the peer's log.
        let lacks = stored_by(&leader, self.to)
            .map_or(0, |last| self.log.bytes().saturating_sub(self.log.bytes_below(last + 1)));
        may_use_reserve(env, &leader, self.to, lacks.saturating_mul(2))
    }

    /// An estimate of the snapshot's bytes. The transfer itself reports a state that cannot be read.
    pub(super) async fn size(&self) -> u64 {
        let (engine, group) = (self.peers.env.engine.clone(), self.log.group);
        let size = run_blocking(engine.blocks(), move || Reader::open(&*engine, group)?.size());
        size.await.ok().and_then(Result::ok).unwrap_or(0)
    }

    /// Checks that the peer may get `bytes` more of a snapshot. `None` if it does not answer.
    pub(super) async fn check_snapshot(&self, bytes: u64) -> Option<Result<(), String>> {
        let env = &self.peers.env;
        let space = self.peers.space(self.to, env.config.timing.append_deadline()).await?;
        let (name, group) = (env.cluster.node(self.to)?.name, self.log.group);
        Some(match space.shortage(&name, bytes) {
            Some(shortage) if !may_use_reserve(env, &self.report.get()?.now(), self.to, bytes) => {
                Err(format!("a snapshot of group {group} waits for room on {name}: {shortage}"))
            }
            _ => Ok(()),
        })
    }

    /// Returns when a running transfer has reached the peer's reserve.
    pub(super) async fn exhausted(&self) {
        sleep(INTERVAL).await;
        while !matches!(self.check_snapshot(0).await, Some(Err(_))) {
            sleep(INTERVAL).await;
        }
    }

    /// Waits while the peer lacks room for the snapshot, and shows that in the status.
    pub(super) async fn await_room(&self) {
        let mut listed = None;
        while let Some(Err(reason)) = self.check_snapshot(self.size().await).await {
            if listed.replace(self.peers.transfers.wait(&reason)).is_none() {
                tracing::warn!("{reason}");
            }
            sleep(INTERVAL).await;
        }
    }
}
