//! Receives a snapshot from a leader into a new incarnation of the group's keys.

use std::sync::Arc;

use bytes::Bytes;
use proto::peer::{
    Hello, SnapshotFrame, SnapshotReply, snapshot_frame::Frame, snapshot_reply::Reply,
};
use store::{Applied, SnapshotError, SnapshotSink};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::{Status, Streaming};
use types::{GroupId, NodeInfo};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::node::Inner;
use crate::node::group::Group;
use crate::raft_types::{SnapshotMeta, Vote};
use crate::state_machine;
use crate::state_machine::group_state::GroupState;
use crate::state_machine::snapshot::{Snapshot, SnapshotData};
use crate::transport::snapshot::STALL;
use crate::transport::transfers::Progress;
use crate::wire::{decode, encode};

pub(super) fn greeting(frame: SnapshotFrame) -> Option<Hello> {
    match frame.frame {
        Some(Frame::Hello(hello)) => Some(hello),
        _ => None,
    }
}

pub(super) fn greet(hello: Hello) -> SnapshotReply {
    SnapshotReply { reply: Some(Reply::Hello(hello)) }
}

pub(super) async fn serve(
    node: Arc<Inner>,
    from: NodeInfo,
    frames: Streaming<SnapshotFrame>,
    out: mpsc::Sender<Result<SnapshotReply, Status>>,
) {
    let reply = match receive(&node, &from, frames).await {
        Ok(body) => Reply::Body(body),
        Err(reason) => {
            tracing::warn!(from = %from.id, reason, "a snapshot was not installed");
            Reply::Error(reason)
        }
    };
    // Fails only if the connection is closed.
    let _ = out.send(Ok(SnapshotReply { reply: Some(reply) })).await;
}

async fn receive(
    node: &Arc<Inner>,
    from: &NodeInfo,
    mut frames: Streaming<SnapshotFrame>,
) -> Result<Bytes, String> {
    let Some(Frame::Start(start)) = next(&mut frames).await? else {
        return Err("the first frame is missing".to_owned());
    };
    let group = node.groups.get(GroupId(start.group)).ok_or("this node does not hold the group")?;
    let (vote, meta): (Vote, SnapshotMeta) =
        decode(&start.meta).map_err(|error| error.to_string())?;
    group.report().check_term(vote.leader_id.term).map_err(|jump| jump.to_string())?;
    if node.health.divergence.has(group.id) {
        return Err("this replica has diverged, and keeps its state".to_owned());
    }
    // A new transfer replaces a stalled one: it comes from a newer leader, or from the same one again.
    let (turn, replaced) = group.installs.begin().await;
    tracing::info!(group = %group.id, from = %from.id, "receiving a snapshot");
    let title = format!("receiving group {} from {}", group.id, from.name);
    let progress = node.peers.transfers.begin(title, 0);
    let received = tokio::select! {
        received = collect(node, from, &group, frames, &progress) => received?,
        () = replaced.cancelled() => return Err("a newer transfer replaced this one".to_owned()),
        () = node.env.tasks.stopping.cancelled() => return Err("this node is stopping".to_owned()),
    };
    check(&group, &vote, &meta, &received)?;
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Received(received) };
    let installed = group
        .raft
        .install_full_snapshot(vote, snapshot)
        .await
        .map_err(|error| error.to_string())?;
    drop(turn);
    Ok(encode(&installed))
}

/// Validates a snapshot before openraft sees it. openraft treats a failed install as a disk error and a
/// contradiction as its own bug, and stops the group in both cases.
fn check(
    group: &Group,
    vote: &Vote,
    meta: &SnapshotMeta,
    received: &SnapshotSink,
) -> Result<(), String> {
    let found = received.verify().map_err(|refused| with_causes(&refused))?;
    let membership = found.membership.as_ref().map(|at| (at.position, at.bytes.clone()));
    let applied = Applied { position: found.position, membership };
    if state_machine::meta(applied).map_err(|error| error.to_string())? != *meta {
        return Err("the snapshot is not the one that its sender announced".to_owned());
    }
    let Some(last) = meta.last_log_id else { return Err("the snapshot is empty".to_owned()) };
    if last.leader_id > vote.leader_id {
        return Err("the snapshot holds entries of a later leader than its sender".to_owned());
    }
    let committed = group.report().now().local_committed;
    if committed.is_some_and(|here| last > here && last.index <= here.index) {
        return Err("the snapshot contradicts entries that are committed here".to_owned());
    }
    Ok(())
}

async fn collect(
    node: &Inner,
    from: &NodeInfo,
    group: &Group,
    mut frames: Streaming<SnapshotFrame>,
    progress: &Progress,
) -> Result<Box<SnapshotSink>, String> {
    // Not on the runtime: a batch that waits for the disk holds the lock.
    let sink = group.state.with(|machine| Ok(machine.begin_install())).await;
    let mut sink = Discard {
        sink: Some(Box::new(sink.map_err(|error| error.to_string())?)),
        blocks: node.env.engine.blocks(),
        state: group.state.clone(),
    };
    loop {
        match next(&mut frames).await? {
            _ if node.env.cluster.is_excluded(from.id) => {
                return Err("the sender is fenced or removed".to_owned());
            }
            Some(Frame::Data(bytes)) => {
                node.env.disks.admit_frame(bytes.len()).await?;
                progress.add(bytes.len());
                let Some(mut taken) = sink.sink.take() else {
                    return Err("the snapshot has failed already".to_owned());
                };
                let written = run_blocking(node.env.engine.blocks(), move || {
                    let written = taken.frame(&bytes);
                    (written, taken)
                });
                let (written, taken) = written.await.map_err(|error| error.to_string())?;
                sink.sink = Some(taken);
                written.map_err(|error| {
                    if let SnapshotError::Fault(fault) = &error {
                        group.state.stop(fault);
                    }
                    with_causes(&error)
                })?;
                node.env.metrics.peers.frames_received.inc();
            }
            Some(Frame::End(_)) => {
                return sink
                    .sink
                    .take()
                    .ok_or_else(|| "the snapshot has failed already".to_owned());
            }
            _ => return Err("the transfer ended early".to_owned()),
        }
    }
}

async fn next(frames: &mut Streaming<SnapshotFrame>) -> Result<Option<Frame>, String> {
    let frame =
        timeout(2 * STALL, frames.message()).await.map_err(|_| "no frame arrived in time")?;
    let frame = frame.map_err(|status| status.message().to_owned())?;
    Ok(frame.and_then(|frame| frame.frame))
}

/// Removes an unfinished snapshot on the blocking thread pool.
struct Discard {
    sink: Option<Box<SnapshotSink>>,
    blocks: bool,
    /// Keeps the group from starting again before the snapshot is removed.
    state: Arc<GroupState>,
}

impl Drop for Discard {
    fn drop(&mut self) {
        if let Some(sink) = self.sink.take()
            && self.blocks
        {
            let state = self.state.clone();
            tokio::task::spawn_blocking(move || drop((sink, state)));
        }
    }
}
