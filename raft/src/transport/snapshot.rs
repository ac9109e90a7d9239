//! Sends a group's snapshot to a peer, frame by frame.
//!
//! There is no deadline for the whole transfer, because a large state may take long over a slow connection.
//! If the peer does not take a frame within [`STALL`], the transfer ends and openraft starts a new one.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::errors::{NetworkError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use proto::peer::peer_client::PeerClient;
use proto::peer::{
    Hello, SnapshotEnd, SnapshotFrame, SnapshotReply, SnapshotStart, snapshot_frame, snapshot_reply,
};
use store::SnapshotSource;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use types::NodeId;

use crate::disk::run_blocking;
use crate::metrics::PeerMetrics;
use crate::node::identity::Assignment;
use crate::raft_types::{TypeConfig, Vote};
use crate::state_machine::snapshot::{Snapshot, SnapshotData};
use crate::transport::handshake;
use crate::transport::messages::MESSAGE_BYTES;
use crate::transport::peers::{Peer, Peers};
use crate::transport::room::RoomCheck;
use crate::transport::session::SessionRoute;
use crate::transport::transfers::Progress;
use crate::wire::bounds::check_term_jump;
use crate::wire::{decode, encode};

/// Timeout for each frame.
pub(crate) const STALL: Duration = Duration::from_secs(20);
/// Timeout for the peer to verify, flush and install the snapshot.
const INSTALL: Duration = Duration::from_secs(300);
/// Frames that are read ahead of the network.
const AHEAD: usize = 2;

type Failure = StreamingError<TypeConfig>;

/// Sends a snapshot while the peer has room. Otherwise waits for room, and fails so that openraft takes a new one.
pub(super) async fn send_if_it_fits(
    room: RoomCheck,
    peer: Arc<Peer>,
    ends: SessionRoute,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<SnapshotResponse<TypeConfig>, Failure> {
    let (peers, group) = (&*room.peers, ends.group);
    let (size, name) = (room.size().await, &peer.node.name);
    let fits = room.check_snapshot(size).await;
    if fits.ok_or_else(|| unreachable("the node does not report its room"))?.is_ok() {
        let progress = peers.transfers.begin(format!("sending group {group} to {name}"), size);
        tokio::select! {
            biased;
            sent = send(peers, &peer, ends, vote, snapshot, &progress) => return sent,
            () = room.exhausted() => {}
        }
    } else {
        // It pins old files, and delays purges.
        drop(snapshot);
    }
    room.await_room().await;
    Err(unreachable("the node had no room"))
}

/// Sends a snapshot and waits until the peer has installed or refused it.
async fn send(
    peers: &Peers,
    peer: &Peer,
    ends: SessionRoute,
    vote: Vote,
    snapshot: Snapshot,
    progress: &Progress,
) -> Result<SnapshotResponse<TypeConfig>, Failure> {
    let SnapshotData::Source(pinned) = snapshot.snapshot else {
        return Err(network("this snapshot has no frames"));
    };
    let cluster = &peers.env.cluster;
    let node = cluster.node(NodeId(ends.to));
    let node = node.ok_or_else(|| unreachable("the node is not in the registry"))?;
    let hello = handshake::hello(&cluster.identity.load(), &node).map_err(network)?;
    let _permit = transfer_permit(&peer.snapshots, STALL).await?;

    let (out, frames) = mpsc::channel(AHEAD);
    let start = SnapshotStart { group: ends.group.0, meta: encode(&(vote, snapshot.meta)) };
    let metrics = &peers.env.metrics.peers;
    let sender = Sender { out, metrics, progress, stall: STALL, install: INSTALL };
    let mut client =
        PeerClient::new(peer.snapshot.clone()).max_encoding_message_size(MESSAGE_BYTES);
    let exchange = async {
        let replies = timeout(STALL, client.snapshot(ReceiverStream::new(frames)))
            .await
            .map_err(unreachable)?;
        let mut replies = replies.map_err(|status| unreachable(status.message()))?.into_inner();
        let greeting = within(STALL, next(&mut replies)).await?;
        let snapshot_reply::Reply::Hello(hello) = greeting else {
            return Err(network("the peer did not greet"));
        };
        Ok((replies, hello))
    };
    sender.push(snapshot_frame::Frame::Hello(hello)).await?;
    sender.push(snapshot_frame::Frame::Start(start)).await?;
    let (mut replies, Hello { cluster: answered_by, from, .. }) = exchange.await?;
    let is_meant = |own: Assignment| own.cluster.as_bytes()[..] == answered_by[..];
    if from != ends.to || !cluster.assignment().is_some_and(is_meant) {
        return Err(network("another node answered"));
    }
    match sender.transfer(pinned.frames(), &mut replies).await? {
        snapshot_reply::Reply::Body(body) => {
            let answer: SnapshotResponse<TypeConfig> = decode(&body).map_err(network)?;
            check_term_jump(vote.leader_id.term, answer.vote.leader_id.term).map_err(network)?;
            Ok(answer)
        }
        snapshot_reply::Reply::Error(reason) => Err(network(reason)),
        snapshot_reply::Reply::Hello(_) => Err(network("the peer greeted twice")),
    }
}

/// Waits for one of the peer's transfer slots. A waiting transfer holds a view that keeps old files alive, so
/// after a timeout it fails and openraft retries with a new snapshot.
async fn transfer_permit(
    permits: &Semaphore,
    patience: Duration,
) -> Result<SemaphorePermit<'_>, Failure> {
    let permit = timeout(patience, permits.acquire()).await;
    permit.map_err(|_| network("other snapshots are being sent"))?.map_err(network)
}

async fn next<R>(replies: &mut R) -> Result<snapshot_reply::Reply, Failure>
where
    R: Stream<Item = Result<SnapshotReply, Status>> + Unpin,
{
    let reply = replies.next().await.transpose();
    let reply = reply.map_err(|status| unreachable(status.message()))?;
    reply.and_then(|reply| reply.reply).ok_or_else(|| network("the peer ended the transfer"))
}

async fn within<T>(
    deadline: Duration,
    reply: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    timeout(deadline, reply).await.map_err(|_| network("the peer did not answer in time"))?
}

struct Sender<'a> {
    out: mpsc::Sender<SnapshotFrame>,
    metrics: &'a PeerMetrics,
    progress: &'a Progress,
    /// Timeout for each frame.
    stall: Duration,
    /// Timeout for the answer after the last frame.
    install: Duration,
}

impl Sender<'_> {
    /// Sends all frames and waits for the peer's answer. An answer before the last frame is a refusal and
    /// stops the transfer.
    async fn transfer<R>(
        &self,
        source: Box<SnapshotSource>,
        replies: &mut R,
    ) -> Result<snapshot_reply::Reply, Failure>
    where
        R: Stream<Item = Result<SnapshotReply, Status>> + Unpin,
    {
        tokio::select! {
            biased;
            early = next(replies) => return early,
            sent = self.frames(source) => sent?,
        }
        within(self.install, next(replies)).await
    }

    async fn push(&self, frame: snapshot_frame::Frame) -> Result<(), Failure> {
        let sent = timeout(self.stall, self.out.send(SnapshotFrame { frame: Some(frame) })).await;
        let sent = sent.map_err(|_| network("the peer takes no more frames"))?;
        sent.map_err(|_| unreachable("the connection is lost"))
    }

    async fn frames(&self, mut source: Box<SnapshotSource>) -> Result<(), Failure> {
        loop {
            // Reading may block, so the source moves to the blocking thread pool and back.
            let read = run_blocking(source.blocks(), move || {
                let frame = source.next_frame();
                frame.map(|frame| (frame, source))
            });
            let (frame, rest) = read.await.map_err(network)?.map_err(network)?;
            source = rest;
            let Some(frame) = frame else { break };
            self.progress.add(frame.len());
            self.push(snapshot_frame::Frame::Data(frame.into())).await?;
            self.metrics.frames_sent.inc();
        }
        self.push(snapshot_frame::Frame::End(SnapshotEnd {})).await
    }
}

fn unreachable(reason: impl ToString) -> Failure {
    StreamingError::Unreachable(Unreachable::from_string(reason))
}

fn network(reason: impl ToString) -> Failure {
    StreamingError::Network(NetworkError::from_string(reason))
}

#[cfg(test)]
mod tests;
