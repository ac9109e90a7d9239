//! Serves appends from a leader. The requests of each session go to openraft in order, and the answers return
//! in order.

use std::collections::HashMap;
use std::sync::Arc;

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
use crate::transport::messages::decode_append;
use crate::transport::session::WINDOW;
use crate::wire::encode;

/// Maximum number of sessions per connection. A correct peer has at most one per group.
const SESSIONS: usize = 4096;

/// An open session.
struct Session {
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
    report: Report,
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
        let append = match decode_append(request.body) {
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
            sessions.insert(session, Session { requests, report: group.report() });
            tokio::spawn(run(group.raft.clone(), session, queue, out.clone()).boxed());
        }
        let Some(open) = sessions.get(&session) else { continue };
        if let Err(jump) = open.report.check_term(append.vote.leader_id.term) {
            tracing::error!(from = %from.id, group = request.group, error = %jump, "refusing an append");
            sessions.remove(&session);
            close(&out, session, &jump.to_string()).await;
            continue;
        }
        // A closed queue means that the session has ended and its leader already knows. A full queue means
        // that the peer exceeded its window; the session is closed so that it does not delay others.
        if let Err(mpsc::error::TrySendError::Full(_)) = open.requests.try_send(append) {
            sessions.remove(&session);
            close(&out, session, "too many pending requests in one session").await;
        }
    }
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
