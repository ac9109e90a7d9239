//! Waits until a cluster has repaired all damage, and survives the next fault.

use super::{FIRST_GROUP, HarnessError, TestCluster};
use crate::setup::VOTERS_MAX;
use std::time::{Duration, Instant};

impl TestCluster {
    /// Waits until every node answers, every group has all its voters, all damage is found and repaired, and the status
    /// promises `self_healing`. Restarts nodes that end meanwhile.
    ///
    /// The inner error says what is missing after the time limit.
    ///
    /// # Errors
    /// A process cannot be started.
    pub async fn wait_complete(
        &mut self,
        within: Duration,
    ) -> Result<Result<(), String>, HarnessError> {
        let since = Instant::now();
        loop {
            self.supervise()?;
            match self.missing().await {
                None => return Ok(Ok(())),
                Some(missing) if since.elapsed() > within => return Ok(Err(missing)),
                Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// As [`TestCluster::wait_complete`], after each node has also read its damaged blob files. Such a file may stay, so
    /// only a whole scrub shows that. The first one to finish may have begun before the damage.
    pub(crate) async fn wait_healed(
        &mut self,
        within: Duration,
    ) -> Result<Result<(), String>, HarnessError> {
        let since = Instant::now();
        for (node, before) in self.damaged_blobs.clone() {
            while self.finished_scrubs(node) < before + 2 {
                if since.elapsed() > within {
                    return Ok(Err(format!("{} has not scrubbed its blob files", self.name(node))));
                }
                self.supervise()?;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        self.wait_complete(within.saturating_sub(since.elapsed())).await
    }

    pub(crate) fn finished_scrubs(&self, node: usize) -> usize {
        self.log_after(node, 0).matches("scrub finished").count()
    }

    async fn missing(&self) -> Option<String> {
        if let Some(table) = self.damaged_tables.iter().find(|table| table.is_in_place()) {
            return Some(format!("the damaged table {} is not replaced", table.file.display()));
        }
        for node in 0..self.count() {
            let name = self.name(node);
            match self.cluster.status(node).await {
                Err(error) => return Some(format!("{name}: {error}")),
                Ok(status) if !status.repair.is_empty() => {
                    return Some(format!("{name}: {}", status.repair));
                }
                Ok(status) if status.groups.iter().any(|group| group.leader.is_empty()) => {
                    return Some(format!("{name} does not know every leader"));
                }
                Ok(_) => {}
            }
        }
        let groups = self.operator.groups().await;
        let lacks_voters = groups.iter().find(|group| {
            let voters = group.replicas.iter().filter(|replica| replica.kind == "voter");
            match (voters.count(), self.count()) {
                (voters, ..=VOTERS_MAX) => voters != self.count(),
                (voters, _) => voters < if group.id < FIRST_GROUP { VOTERS_MAX } else { 3 },
            }
        });
        if let Some(group) = lacks_voters {
            return Some(format!("group {} lacks voters", group.id));
        }
        let status = self.operator.status(&self.name(0)).await;
        let promise = status.and_then(|status| status.self_healing).unwrap_or_default();
        (!promise.held).then(|| format!("`self_healing` is not promised: {}", promise.reason))
    }
}
