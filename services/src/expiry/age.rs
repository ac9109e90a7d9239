//! Measures the cluster's running time with monotonic clocks, and notes the sizes of the audit logs along it.
//!
//! Each node starts a stopwatch when it sees a new running time, and the leader of group 0 adds its own. So the running
//! time never gains on real time. A restart of all nodes loses one step of it. Group 0 is not restored, so a restored
//! cluster waits a whole retention time.

use std::time::{Duration, Instant};

use store::command::{ExpiryStep, SystemCommand};
use store::rows::{AgeMark, AgeRow};
use types::GroupId;

use super::{Expiry, TICK, retention_ms};
use crate::clock::ticks;
use crate::error::Result;

const STEP_MAX: Duration = Duration::from_secs(600);

impl Expiry {
    pub(super) fn running_ms(&self) -> Result<u64> {
        Ok(self.cx.node.replica(GroupId::SYSTEM)?.age()?.running_ms)
    }

    /// Never returns.
    pub(super) async fn measure_age(&self) {
        let (mut ticks, mut seen) = (ticks(TICK), (0, Instant::now()));
        loop {
            ticks.tick().await;
            if self.cx.node.is_leader(GroupId::SYSTEM)
                && let Err(error) = self.advance(seen).await
            {
                tracing::debug!(%error, "the running time advances later");
            }
            if let Some(running_ms) = self.running_ms().ok().filter(|now| *now != seen.0) {
                seen = (running_ms, Instant::now());
            }
        }
    }

    async fn advance(&self, (from_ms, since): (u64, Instant)) -> Result<()> {
        let Some(retention_ms) = retention_ms(&self.cx.node.replica(GroupId::PUBLIC)?)? else {
            return Ok(());
        };
        if since.elapsed() < STEP_MAX.min(Duration::from_millis(retention_ms / AgeRow::MARKS)) {
            return Ok(());
        }
        let positions = self.archives.positions().await?.into_iter();
        let of_wallets = positions.filter(|(group, _)| group.holds_wallets());
        let now = AgeMark {
            running_ms: from_ms.saturating_add(since.elapsed().as_millis() as u64),
            leaves: of_wallets.map(|(group, position)| (group, position.leaves)).collect(),
        };
        let step = ExpiryStep::Age { from_ms, now, retention_ms };
        self.cx.submit_repeatable(GroupId::SYSTEM, SystemCommand::Expiry(step)).await.map(drop)
    }
}
