//! openraft's network interface to one peer: chooses the connection for each request and maps failures.
//!
//! `Unreachable` makes openraft back off, so it is returned only if the peer cannot be reached, is full or no
//! longer counts. After a refusal or a timeout, openraft retries soon.

use std::future::{Future, ready};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use tokio::sync::watch;
use types::{GroupId, NodeId};

use crate::log::open::SharedLog;
use crate::node::report::Report;
use crate::raft_types::{LeaderId, LogId, Replica, TypeConfig, Vote};
use crate::state_machine::snapshot::{Snapshot, SnapshotData};
use crate::transport::control::CallError;
use crate::transport::messages::{AppendResponse, ControlKind, conflict, encode_append};
use crate::transport::peers::{Peer, Peers};
use crate::transport::room::RoomCheck;
use crate::transport::session::{Session, SessionRoute, check_upto, last_of, network};
use crate::transport::snapshot;
use crate::wire::bounds::check_term_jump;
use crate::wire::{Format, decode, encode};

/// Creates the network clients of one group.
pub(crate) struct NetworkFactory {
    pub(crate) peers: Arc<Peers>,
    pub(crate) group: GroupId,
    pub(crate) from: u64,
    /// Set once the group runs.
    pub(crate) report: Arc<OnceLock<Report>>,
    pub(crate) log: Arc<SharedLog>,
    /// The last entry that this node has appended to the group's log.
    pub(crate) appended: watch::Receiver<Option<LogId>>,
    /// Deadline for the answer to an append.
    pub(crate) append_deadline: Duration,
}

/// Network client of one group for one peer.
pub(crate) struct Network {
    peers: Arc<Peers>,
    ends: SessionRoute,
    room: RoomCheck,
    appended: watch::Receiver<Option<LogId>>,
    append_deadline: Duration,
    heartbeat: bool,
    transfer: Option<Transfer>,
}

/// A snapshot on its way. When a leader misses its majority for a moment, openraft drops the call and later repeats it.
/// A large transfer that began again each time might never end.
struct Transfer {
    last: Option<LogId>,
    /// The mutex only makes it `Sync`.
    sending: Mutex<BoxFuture<'static, SnapshotResult>>,
}

type SnapshotResult = Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>>;

impl NetworkFactory {
    fn network(&self, target: u64, heartbeat: bool) -> Network {
        Network {
            peers: self.peers.clone(),
            ends: SessionRoute { group: self.group, from: self.from, to: target },
            room: RoomCheck {
                peers: self.peers.clone(),
                report: self.report.clone(),
                log: self.log.clone(),
                to: NodeId(target),
            },
            appended: self.appended.clone(),
            append_deadline: self.append_deadline,
            heartbeat,
            transfer: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, _node: &Replica) -> Network {
        self.network(target, false)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _node: &Replica) -> Network {
        self.network(target, true)
    }
}

impl Network {
    /// The peer, unless it lost entries that it had acknowledged.
    fn peer(&self) -> Result<Arc<Peer>, Unreachable<TypeConfig>> {
        let peer = self
            .peers
            .get(NodeId(self.ends.to))
            .ok_or_else(|| Unreachable::from_string("the node is not in the registry"))?;
        peer.acknowledged.check().map_err(|regression| Unreachable::new(&regression))?;
        Ok(peer)
    }

    async fn call<T: Format>(
        &self,
        kind: ControlKind,
        action: RPCTypes,
        body: Bytes,
        option: &RPCOption,
    ) -> Result<T, RPCError<TypeConfig>> {
        let body = self.call_raw(kind, action, body, option).await?;
        decode(&body).map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }

    async fn call_raw(
        &self,
        kind: ControlKind,
        action: RPCTypes,
        body: Bytes,
        option: &RPCOption,
    ) -> Result<Bytes, RPCError<TypeConfig>> {
        self.peer().map_err(RPCError::Unreachable)?;
        let SessionRoute { group, to, .. } = self.ends;
        let called = self.peers.call(NodeId(to), group, kind, body, option.hard_ttl()).await;
        called.map_err(|error| self.failure(error, action))
    }

    async fn request_vote(
        &self,
        kind: ControlKind,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer = self.call(kind, RPCTypes::Vote, encode(&request), &option).await?;
        check_vote(&request, answer)
    }

    /// Continues the transfer of this snapshot, or begins one.
    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        option: RPCOption,
    ) -> SnapshotResult {
        let last = snapshot.meta.last_log_id;
        let interrupted = self.transfer.take().filter(|transfer| transfer.last == last);
        let was_interrupted = interrupted.is_some();
        let peer = self.peer().map_err(StreamingError::Unreachable)?;
        // A transfer pins the state and delays purges, so none starts without a connection.
        if !was_interrupted && peer.control.is_down() {
            let reason = Unreachable::from_string("the last attempt to connect to the node failed");
            return Err(StreamingError::Unreachable(reason));
        }
        let transfer = interrupted.unwrap_or_else(|| {
            let sending =
                snapshot::send_if_it_fits(self.room.clone(), peer, self.ends, vote, snapshot);
            Transfer { last, sending: Mutex::new(Box::pin(sending)) }
        });
        let sent = self.transfer.insert(transfer).sending.get_mut().await;
        self.transfer = None;
        match sent? {
            answer if was_interrupted && answer.vote == vote => self.confirm(vote, option).await,
            answer => Ok(answer),
        }
    }

    /// Asks whether the peer still follows this leader. openraft takes the answer to a snapshot as a confirmation from
    /// after its latest call, but the answer to an interrupted transfer may be older.
    async fn confirm(&mut self, vote: Vote, option: RPCOption) -> SnapshotResult {
        let heartbeat = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        match self.append_entries(heartbeat, option).await? {
            Err(AppendError::HigherVote(vote)) => Ok(SnapshotResponse::new(vote)),
            _ => Ok(SnapshotResponse::new(vote)),
        }
    }

    fn failure(&self, error: CallError, action: RPCTypes) -> RPCError<TypeConfig> {
        match error {
            CallError::Unreachable(_) => RPCError::Unreachable(Unreachable::new(&error)),
            CallError::Refused(_) => RPCError::Network(NetworkError::new(&error)),
            CallError::Timeout(timeout) => RPCError::Timeout(Timeout {
                action,
                id: self.ends.from,
                target: self.ends.to,
                timeout,
            }),
        }
    }
}

type Responses<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        // openraft also counts an answer that takes longer than a heartbeat, as that of a busy peer does.
        let option = RPCOption::new(self.peers.env.config.timing.election_max());
        let body = encode_append(&request);
        let answer =
            self.call(ControlKind::Heartbeat, RPCTypes::AppendEntries, body, &option).await?;
        let answer = check_append(&request, answer)?;
        if let Err(AppendError::Conflict { log_id: at, .. }) = answer {
            let peer = self.peer().map_err(RPCError::Unreachable)?;
            peer.acknowledged
                .lacks(self.ends.group, request.vote.leader_id, at)
                .map_err(|regression| RPCError::Unreachable(Unreachable::new(&regression)))?;
        }
        Ok(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Responses<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.heartbeat {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            let peer = self.peer().map_err(RPCError::Unreachable)?;
            let room = self.room.clone();
            if !room.allows_entries() {
                return Err(RPCError::Unreachable(Unreachable::from_string(
                    "the node's disk is full",
                )));
            }
            let input = input.take_while(move |_| ready(room.allows_entries()));
            let log = peer.log.get(option.soft_ttl()).await;
            let log =
                log.map_err(|reason| RPCError::Unreachable(Unreachable::from_string(reason)))?;
            let (known, appended) = (peer.acknowledged.clone(), self.appended.clone());
            // If all disks are slow, the peer's syncs take as long as those of this node.
            let sync = self.peers.env.metrics.log.times.median().unwrap_or_default();
            Ok(Session::open(
                log,
                known,
                self.ends,
                input,
                appended,
                self.append_deadline + 3 * sync,
            )?
            .boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(ControlKind::Vote, request, option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(ControlKind::PreVote, request, option).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        // Success has an empty body; a refusal arrives as an error.
        let (kind, action) = (ControlKind::TransferLeader, RPCTypes::TransferLeader);
        self.call_raw(kind, action, encode(&request), &option).await.map(|_| Ok(()))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> SnapshotResult {
        tokio::select! {
            sent = self.send_snapshot(vote, snapshot, option) => sent,
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }
}

/// Refuses an answer whose term is too far ahead of the request's.
fn check_term(asked: &Vote, answered: Option<LeaderId>) -> Result<(), RPCError<TypeConfig>> {
    let term = answered.map_or(0, |leader| leader.term);
    check_term_jump(asked.leader_id.term, term).map_err(|jump| {
        tracing::error!(error = %jump, "refusing a peer's answer");
        network(jump)
    })
}

/// Checks an answer against its request, and adds the position that it refers to.
fn check_append(
    asked: &AppendEntriesRequest<TypeConfig>,
    answer: AppendResponse,
) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
    match answer {
        AppendResponse::Success => Ok(Ok(last_of(asked))),
        AppendResponse::PartialSuccess(upto) => {
            check_upto(asked.prev_log_id, upto)?;
            check_upto(upto, last_of(asked)).map(|()| Ok(upto))
        }
        AppendResponse::Conflict => match asked.prev_log_id {
            Some(at) => Ok(Err(conflict(at))),
            None => Err(network("the peer lacks a previous entry, and the request named none")),
        },
        AppendResponse::HigherVote(vote) => {
            check_term(&asked.vote, Some(vote.leader_id))?;
            Ok(Err(AppendError::HigherVote(vote)))
        }
    }
}

fn check_vote(
    asked: &VoteRequest<TypeConfig>,
    answer: VoteResponse<TypeConfig>,
) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
    check_term(&asked.vote, Some(answer.vote.leader_id))?;
    check_term(&asked.vote, answer.last_log_id.map(|id| id.leader_id))?;
    Ok(answer)
}

#[cfg(test)]
mod tests;
