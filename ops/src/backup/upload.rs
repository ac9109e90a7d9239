//! Sends the steps of a restore to one group.
//!
//! Several batches of rows are under way at once, so that network, disks and processors work at the same time. The
//! group accepts them only in order. A node restores that order, but not across a failover, and older nodes never do.
//! The group then refuses a batch that came early, and the sender repeats it after its predecessor.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use proto::admin::restore_request::Step;
use proto::admin::{RestoreReply, RestoreRequest, RestoreRows};
use store::backup::{GroupBackup, Manifest, chunk};
use store::keys::Key;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use types::GroupId;

use super::archive::Archive;
use super::check::parallel_groups;
use super::error::{BackupError, Result};
use super::part::Part;
use super::rows::{MergedRows, row_bytes};
use super::shape::{endpoints_for, local_status, no_cluster};
use super::{Progress, Report};
use crate::cluster::nodes::{Nodes, new_request_id};

/// Size of a request with rows or membership deltas, in bytes.
pub(super) const REQUEST_BYTES: usize = 1 << 20;
/// Batches of one group that are under way at once.
const WINDOW: usize = 4;
/// The same for one node, from all machines. It admits 16 admin requests by default, and operators need some of them.
const NODE_WINDOW: usize = 8;
/// Groups that are sent at once for each node.
const NODE_GROUPS: usize = 4;
/// Batches that are sent alone after one was early or slow.
const ALONE: usize = 8;
/// Batches that take longer would only wait for each other, and come near the time limit of a proposal.
const SLOW: Duration = Duration::from_millis(500);

/// The numbers of wallet groups whose rows one node receives.
#[derive(Clone, Copy, Default)]
struct NodeLoad {
    /// From all parts.
    groups: usize,
    /// From this part.
    own_groups: usize,
}

impl NodeLoad {
    /// This part's share of [`NODE_WINDOW`]. It is proportional to the number of groups that the part sends.
    fn window(self, part_count: usize) -> usize {
        let share = match self.own_groups {
            // The node may become a leader later.
            0 => NODE_WINDOW / part_count,
            own_groups => NODE_WINDOW * own_groups / self.groups,
        };
        share.max(1)
    }
}

/// This machine's share of the batches that may be under way to each node.
pub(super) struct NodeWindows(BTreeMap<String, Semaphore>);

impl NodeWindows {
    /// Asks the cluster for its leaders, and divides the window of each among the parts that send to it.
    pub(super) async fn new(nodes: &Nodes, manifest: &Manifest, part: Part) -> Result<Self> {
        let status = local_status(nodes).await?;
        let own_groups = part.groups(manifest)?;
        let mut loads: BTreeMap<String, NodeLoad> = BTreeMap::new();
        let groups = manifest.groups.iter().map(|group| group.meta.group);
        for group in groups.filter(|group| group.holds_wallets()) {
            let receiver = endpoints_for(nodes, &status, group).into_iter().next();
            let load = loads.entry(receiver.ok_or_else(no_cluster)?).or_default();
            load.groups += 1;
            load.own_groups += usize::from(own_groups.iter().any(|own| own.meta.group == group));
        }

        let windows = nodes.endpoints().iter().map(|endpoint| {
            let load = loads.get(endpoint).copied().unwrap_or_default();
            (endpoint.clone(), Semaphore::new(load.window(part.count)))
        });
        Ok(Self(windows.collect()))
    }

    /// The number of groups that this machine's cores and these nodes can work on at once.
    pub(super) fn parallel_groups(&self) -> usize {
        parallel_groups().min(NODE_GROUPS * self.0.len())
    }

    /// The window of the node that gets these requests, unless it fails.
    fn of_first(&self, nodes: &Nodes) -> Result<&Semaphore> {
        nodes.endpoints().first().and_then(|endpoint| self.0.get(endpoint)).ok_or_else(no_cluster)
    }
}

pub(super) struct Upload<'a> {
    pub(super) nodes: &'a Nodes,
    pub(super) group: GroupId,
    /// Names the restore on the nodes.
    pub(super) id: [u8; 32],
}

impl Upload<'_> {
    pub(super) async fn step(&self, step: Step) -> Result<RestoreReply> {
        let request = RestoreRequest {
            group: self.group.0,
            request_id: new_request_id(),
            backup: self.id.to_vec(),
            step: Some(step),
        };
        let call = self
            .nodes
            .ask_patiently(request, async |mut node, request| node.restore(request).await);
        Ok(call.await?)
    }

    /// Sends the group's rows, without the first `present`, which the cluster already has. Returns the number of all.
    pub(super) async fn rows(
        &self,
        archive: &Archive,
        backup: &GroupBackup,
        present: u64,
        windows: &NodeWindows,
        report: Report<'_>,
    ) -> Result<u64> {
        let (batches, ready) = mpsc::channel(1);
        let window = windows.of_first(self.nodes)?;
        let send =
            send_in_order(ready, window, async |rows| self.step(Step::Rows(rows)).await.map(drop));
        Ok(tokio::try_join!(read_rows(archive, backup, present, batches, report), send)?.0)
    }
}

async fn send_in_order<T: Clone>(
    mut batches: mpsc::Receiver<T>,
    node_window: &Semaphore,
    send: impl AsyncFn(T) -> Result<()>,
) -> Result<()> {
    let (mut pending, mut alone, send) = (FuturesOrdered::new(), 1_usize, &send);
    loop {
        let window = if alone > 0 { 1 } else { WINDOW };
        tokio::select! {
            Some(batch) = batches.recv(), if pending.len() < window => {
                pending.push_back(async move {
                    let _permit = node_window.acquire().await;
                    let began = Instant::now();
                    (send(batch.clone()).await, batch, began.elapsed())
                });
            }
            Some((sent, batch, took)) = pending.next() => match sent {
                Ok(()) if took > SLOW => alone = ALONE,
                Ok(()) => alone = alone.saturating_sub(1),
                Err(BackupError::Request(error)) if error.has_code("restore_gap") => {
                    alone = ALONE;
                    // Without a permit: the later batches may hold them all, and are not polled meanwhile.
                    send(batch).await?;
                }
                Err(error) => return Err(error),
            },
            else => return Ok(()),
        }
    }
}

/// The receiver of the batches outlives this call.
async fn read_rows(
    archive: &Archive,
    backup: &GroupBackup,
    present: u64,
    batches: mpsc::Sender<RestoreRows>,
    report: Report<'_>,
) -> Result<u64> {
    let mut merged = MergedRows::open(archive, &backup.layers).await?;
    let (mut first, mut next, mut rows) = (present, 0, Vec::new());
    while let Some(batch) = merged.next_batch().await? {
        for (key, value) in &batch {
            // The check has decoded the same keys.
            if !Key::decode_bare(key).is_ok_and(|key| key.is_restored()) {
                continue;
            }
            next += 1;
            if next > present {
                chunk::push_row(&mut rows, (key, value));
            }
            if rows.len() >= REQUEST_BYTES {
                let _ = batches.send(RestoreRows { first, rows: std::mem::take(&mut rows) }).await;
                first = next;
            }
        }
        let event = if next > present { Progress::Bytes } else { Progress::Skipped };
        report(event(batch.iter().map(row_bytes).sum()));
    }
    if !rows.is_empty() {
        let _ = batches.send(RestoreRows { first, rows }).await;
    }
    Ok(next)
}

#[cfg(test)]
mod tests;
