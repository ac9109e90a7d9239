//! Serves control requests.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use proto::peer::{ControlFrame, ControlRequest, ControlResponse, control_frame::Frame};
use store::Command;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tonic::{Status, Streaming};
use types::{GroupId, NodeId, NodeInfo, Slot};

use crate::error::{ProposeError, with_causes};
use crate::leadership::hand_over::hand_over;
use crate::leadership::rule::{Fitness, Preference};
use crate::leadership::{fitness, relay};
use crate::node::group::Group;
use crate::node::status::GroupView;
use crate::node::{Inner, reach};
use crate::raft_types::{LogId, TypeConfig};
use crate::slots::sizes;
use crate::transport::messages::{AppendResponse, Candidacy, ControlKind, decode_append};
use crate::wire::{decode, encode};

/// Concurrent requests per peer. Further ones wait in the connection.
const AT_ONCE: usize = 512;
/// A node that has waited this long for its disk no longer supports leaders or candidates.
const SILENT_AFTER: Duration = Duration::from_secs(4);

const DISK_STALLED: &str = "this node waits for its disk";

pub(super) async fn serve(
    node: Arc<Inner>,
    from: NodeInfo,
    mut frames: Streaming<ControlFrame>,
    out: mpsc::Sender<Result<ControlFrame, Status>>,
) {
    let room = Arc::new(Semaphore::new(AT_ONCE));
    let mut stopped = std::pin::pin!(node.env.tasks.stopping.clone().cancelled_owned());
    loop {
        let frame = tokio::select! {
            frame = frames.message() => frame,
            () = stopped.as_mut() => return,
        };
        let Ok(Some(ControlFrame { frame: Some(Frame::Request(request)) })) = frame else { return };
        if node.env.cluster.is_excluded(from.id) {
            return;
        }
        let Ok(permit) = room.clone().acquire_owned().await else { return };
        let (node, from, out) = (node.clone(), from.id, out.clone());
        let answering = async move {
            let id = request.id;
            let (error, body) = match answer(&node, from, request).await {
                Ok(body) => (String::new(), body),
                Err(error) => (error, Bytes::new()),
            };
            let response = ControlResponse { id, error, body };
            // Fails only if the connection is closed.
            let _ = out.send(Ok(ControlFrame { frame: Some(Frame::Response(response)) })).await;
            drop(permit);
        };
        tokio::spawn(answering.boxed());
    }
}

async fn answer(node: &Inner, from: NodeId, request: ControlRequest) -> Result<Bytes, String> {
    fn text(error: impl Error) -> String {
        with_causes(&error)
    }
    let ControlRequest { group, kind, body, .. } = request;
    let kind = ControlKind::parse(kind).ok_or("this node does not know the kind of request")?;
    let group = node.groups.get(GroupId(group)).ok_or("this node does not hold the group")?;
    let raft = &group.raft;
    // openraft would keep any higher term, so terms that are too far ahead are refused here.
    let check_terms = |terms: [Option<u64>; 2]| {
        let checked =
            terms.into_iter().flatten().try_for_each(|term| group.report().check_term(term));
        checked.map_err(|jump| {
            tracing::error!(%from, group = %group.id, error = %jump, ?kind, "a request is refused");
            jump.to_string()
        })
    };
    match kind {
        // These would wait for the disk, and use up the room of the requests that need none.
        ControlKind::Vote | ControlKind::PreVote | ControlKind::TransferLeader
            if node.env.disk.waited() >= SILENT_AFTER =>
        {
            Err(DISK_STALLED.to_owned())
        }
        ControlKind::ReadIndex | ControlKind::Status if group.is_withdrawn() => {
            Err(text(ProposeError::NotLeader(None)))
        }
        ControlKind::Vote | ControlKind::PreVote => {
            let mut asked: VoteRequest<TypeConfig> = decode(&body).map_err(text)?;
            let last: Option<LogId> = asked.last_log_id;
            check_terms([Some(asked.vote.leader_id.term), last.map(|id| id.leader_id.term)])?;
            // A successor campaigns in the term after that of the leader which has handed over.
            let leader = asked.leadership_transfer_from.map(|_| group.report().now().vote);
            asked.leadership_transfer_from =
                leader.filter(|leader| leader.leader_id.term + 1 == asked.vote.leader_id.term);
            let answer = match kind {
                ControlKind::Vote => raft.vote(asked).await,
                _ => raft.pre_vote(asked).await,
            };
            Ok(encode(&answer.map_err(text)?))
        }
        ControlKind::Heartbeat => {
            let asked = decode_append(body).map_err(text)?;
            check_terms([Some(asked.vote.leader_id.term), None])?;
            node.health.divergence.check_append(&group.state, &asked).await?;
            let answer = heartbeat(node, &group, asked).await?;
            if !matches!(answer, AppendResponse::HigherVote(_)) {
                *group.abstains_since.lock() = Instant::now();
            }
            Ok(encode(&answer))
        }
        ControlKind::ReadIndex => Ok(encode(&group.index.join().await?)),
        ControlKind::TransferLeader => {
            let asked: TransferLeaderRequest<TypeConfig> = decode(&body).map_err(text)?;
            check_terms([Some(asked.from_leader().leader_id.term), None])?;
            let is_for_this_node = node.env.cluster.id() == Some(NodeId(*asked.to_node_id()));
            if is_for_this_node && fitness::of_replica(node, &group) == Fitness::Refuses {
                return Err("this node must not lead".to_owned());
            }
            let answer = raft.handle_transfer_leader(asked).await.map_err(text)?;
            answer.map(|()| Bytes::new()).map_err(text)
        }
        ControlKind::Propose => {
            check_command(&body)?;
            Ok(encode(&group.propose(body, true).await))
        }
        ControlKind::HandOver => {
            let to: u64 = decode(&body).map_err(text)?;
            hand_over(node, &group, Preference::Node(NodeId(to))).boxed().await;
            Ok(Bytes::new())
        }
        ControlKind::Prefer => {
            *group.preferred_at.lock() = Some(Instant::now());
            Ok(Bytes::new())
        }
        ControlKind::Fitness => Ok(encode(&fitness::report(node, &group))),
        ControlKind::Reach => Ok(encode(&reach::answer(node, from))),
        ControlKind::Relay => Ok(encode(&relay::agree(node, &group, from).boxed().await)),
        ControlKind::Space => Ok(encode(&*node.env.disks.own())),
        ControlKind::Status => Ok(encode(&GroupView::of(&group.report().now()))),
        ControlKind::Summary if group.is_leader() => Ok(encode(&group.summary(&node.env).await?)),
        ControlKind::Summary => Err(text(ProposeError::NotLeader(None))),
        ControlKind::Size => Ok(encode(&sizes::of_replica(&node.env, &group).await?)),
        ControlKind::SlotDigest => {
            let slot: u64 = decode(&body).map_err(text)?;
            let slot = slot.try_into().ok().and_then(Slot::new).ok_or("there is no such slot")?;
            Ok(encode(&sizes::digest(&node.env, &group, slot).await?))
        }
        ControlKind::Health => Ok(encode(&node.health.report().disk)),
        ControlKind::NodeHealth => Ok(encode(&node.health.report())),
        ControlKind::Connected => Ok(encode(&Candidacy {
            hears_majority: !reach::is_cut_off(node),
            accepts_leadership: fitness::of_node(node) > Fitness::Impaired,
        })),
        ControlKind::Checkpoints => Ok(encode(&group.state.checkpoints.lock().all())),
    }
}

/// Answers a heartbeat, unless entries have long waited for the disk. The leader would otherwise count on this replica.
async fn heartbeat(
    node: &Inner,
    group: &Group,
    asked: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResponse, String> {
    if node.env.disk.waited() >= SILENT_AFTER && asked.prev_log_id < group.log.last() {
        return Err(DISK_STALLED.to_owned());
    }
    let answering =
        timeout(node.env.config.timing.election_max(), group.raft.append_entries(asked));
    Ok(match answering.await.map_err(|_| DISK_STALLED)?.map_err(|error| with_causes(&error))? {
        Ok(_) => AppendResponse::Success,
        Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
        Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
    })
}

/// Allows admin commands only. Nodes forward client pushes to the leader's API unchanged, and it validates
/// them there.
fn check_command(command: &[u8]) -> Result<(), String> {
    match Command::decode(command) {
        Ok(Command::System(..)) => Ok(()),
        Ok(_) => Err("a node may propose admin requests only".to_owned()),
        Err(error) => Err(with_causes(&error)),
    }
}

#[cfg(test)]
mod tests {
    use store::Policy;
    use store::command::SystemCommand;

    use super::*;
    use crate::membership::request::OperationId;
    use test_wallet::{Draft, device};

    #[test]
    fn nodes_propose_admin_commands_only() {
        let policy = Box::new(SystemCommand::SetPolicy(Policy::default()));
        let order = OperationId::named("test", &[]);
        let act = Command::System(order.admin_request(0), policy).encode().unwrap();
        check_command(&act).unwrap();
        let phone = device("phone");
        let (push, _) = Draft::new("a", 0, vec![phone]).push(&phone, &[], 0);
        let push = Command::Push(Box::new(push)).encode().unwrap();
        assert_eq!(check_command(&push).unwrap_err(), "a node may propose admin requests only");
        assert!(check_command(&act[..act.len() - 1]).is_err());
    }
}
