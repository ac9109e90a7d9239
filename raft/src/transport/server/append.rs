//! Serves appends from a leader. The requests of each session go to openraft in order, and the answers return
//! in order.
//!
//! A busy follower applies a wallet group's entries in batches: it ignores the commit index of appends until enough entries
//! wait, or takes that of the next heartbeat. While a read or a watch waits, it applies at once.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use futures::{FutureExt, StreamExt};
use openraft::raft::AppendEntriesRequest;
use proto::peer::{LogClose, LogFrame, LogResponse, log_frame::Frame};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use types::{GroupId, NodeInfo};

use crate::node::Inner;
use crate::node::report::Report;
use crate::raft_types::TypeConfig;
use crate::state_machine::Raft;
use crate::state_machine::group_state::GroupState;
use crate::transport::messages::decode_append;
use crate::transport::session::WINDOW;
use crate::wire::encode;

/// Maximum number of sessions per connection. A correct peer has at most one per group.
const SESSIONS: usize = 4096;
/// Committed entries that a follower applies without waiting for more. A larger batch saves little, and takes a core
/// for milliseconds.
const APPLY_BATCH: u64 = 12;

/// An open session.
struct Session {
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
    report: Report,
    state: Weak<GroupState>,
}

type Out = mpsc::Sender<Result<LogFrame, Status>>;

pub(super) async fn serve(
    node: Arc<Inner>,
    from: NodeInfo,
    mut frames: Streaming<LogFrame>,
    out: Out,
) {
    let mut sessions: HashMap<u64, Session> = HashMap::new();
    let mut stopped = std::pin::pin!(node.env.tasks.stopping.clone().cancelled_owned());
    loop {
        let frame = tokio::select! {
            frame = frames.message() => frame,
            () = stopped.as_mut() => return,
        };
        let Ok(Some(LogFrame { frame: Some(frame) })) = frame else { return };
        if node.env.cluster.is_excluded(from.id) {
            return;
        }
        let request = match frame {
            Frame::Request(request) => request,
            Frame::Close(close) => {
                sessions.remove(&close.session);
                continue;
            }
            Frame::Hello(_) | Frame::Response(_) => return,
        };
        let bytes = request.body.len();
        let mut append = match decode_append(request.body) {
            Ok(append) => append,
            Err(error) => {
                tracing::error!(from = %from.id, %error, "refusing a malformed append");
                return;
            }
        };
        let session = request.session;
        if !sessions.contains_key(&session) {
            sessions.retain(|_, session| !session.requests.is_closed());
            let Some(group) =
                node.groups.get(GroupId(request.group)).filter(|_| sessions.len() < SESSIONS)
            else {
                close(&out, session, "this node does not hold the group").await;
                continue;
            };
            let (requests, queue) = mpsc::channel(2 * WINDOW);
            let state = Arc::downgrade(&group.state);
            sessions.insert(session, Session { requests, report: group.report(), state });
            tokio::spawn(run(group.raft.clone(), session, queue, out.clone()).boxed());
        }
        let Some(open) = sessions.get(&session) else { continue };
        if let Err(jump) = open.report.check_term(append.vote.leader_id.term) {
            tracing::error!(from = %from.id, group = request.group, error = %jump, "refusing an append");
            sessions.remove(&session);
            close(&out, session, &jump.to_string()).await;
            continue;
        }
        let needs_room = GroupId(request.group).holds_wallets() && !append.entries.is_empty();
        if needs_room && !node.env.disks.admit(bytes) {
            sessions.remove(&session);
            let reason = format!("the disk of node {} is nearly full", node.env.config.name);
            close(&out, session, &reason).await;
            continue;
        }
        if let Some(state) = open.state.upgrade() {
            if let Err(reason) = node.health.divergence.check_append(&state, &append).await {
                sessions.remove(&session);
                close(&out, session, &reason).await;
                continue;
            }
            if may_defer_commit(&append, &state) {
                append.leader_commit = None;
            }
        }
        // A closed queue means that the session has ended and its leader already knows. A full queue means
        // that the peer exceeded its window; the session is closed so that it does not delay others.
        if let Err(mpsc::error::TrySendError::Full(_)) = open.requests.try_send(append) {
            sessions.remove(&session);
            close(&out, session, "too many pending requests in one session").await;
        }
    }
}

/// Whether the commit index of an append can wait. The leader sends another one when the append's entries are committed,
/// so a read that begins later does not depend on a heartbeat.
fn may_defer_commit(append: &AppendEntriesRequest<TypeConfig>, state: &GroupState) -> bool {
    let has_uncommitted = append.entries.last().map(|entry| entry.log_id) > append.leader_commit;
    let committed = append.leader_commit.map_or(0, |id| id.index);
    let waiting = committed.saturating_sub(state.applied_index().unwrap_or(0));

    has_uncommitted && waiting < APPLY_BATCH && state.group.holds_wallets() && !state.is_awaited()
}

async fn run(
    raft: Raft,
    session: u64,
    queue: mpsc::Receiver<AppendEntriesRequest<TypeConfig>>,
    out: Out,
) {
    let mut answers = std::pin::pin!(raft.stream_append(ReceiverStream::new(queue)));
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(answer) => {
                let body = encode(&answer);
                let frame = Frame::Response(LogResponse { session, body });
                if out.send(Ok(LogFrame { frame: Some(frame) })).await.is_err() {
                    return;
                }
            }
            Err(fatal) => return close(&out, session, &fatal.to_string()).await,
        }
    }
}

async fn close(out: &Out, session: u64, reason: &str) {
    let frame = Frame::Close(LogClose { session, error: reason.to_owned() });
    // Fails only if the connection is closed, which also ends its sessions.
    let _ = out.send(Ok(LogFrame { frame: Some(frame) })).await;
}

#[cfg(test)]
mod tests {
    use store::engine::memory::MemoryEngine;
    use types::WalletId;

    use super::*;
    use crate::fatal::FatalSignal;
    use crate::metrics::NodeMetrics;
    use crate::raft_types::{Entry, LogId, Vote, leader_id};

    #[test]
    fn a_commit_is_deferred_only_if_another_follows_and_neither_a_batch_nor_a_reader_waits() {
        let [public, wallets] = [GroupId::PUBLIC, GroupId::FIRST_WALLET].map(|group| {
            let metrics = NodeMetrics::register(&mut Default::default()).group(group);
            GroupState::open(Arc::new(MemoryEngine::new()), group, metrics, FatalSignal::new())
                .unwrap()
        });
        let id = |index| LogId::new(leader_id(1, 1), index);
        let append = |last, committed| AppendEntriesRequest {
            vote: Vote { leader_id: leader_id(1, 1), committed: true },
            prev_log_id: Some(id(5)),
            entries: (6..=last)
                .map(|index| Entry { log_id: id(index), payload: openraft::EntryPayload::Blank })
                .collect(),
            leader_commit: Some(id(committed)),
        };

        assert!(!may_defer_commit(&append(6, 5), &public));
        assert!(!may_defer_commit(&append(5, 5), &wallets), "no entries");
        assert!(!may_defer_commit(&append(6, 6), &wallets), "the last commit");
        assert!(!may_defer_commit(&append(APPLY_BATCH + 1, APPLY_BATCH), &wallets), "a full batch");
        let read = wallets.begin_reading();
        assert!(!may_defer_commit(&append(6, 5), &wallets));
        drop(read);
        let watch = wallets.changes.subscribe(WalletId::ZERO);
        assert!(!may_defer_commit(&append(6, 5), &wallets));
        drop(watch);
        assert!(may_defer_commit(&append(6, 5), &wallets));
    }
}
