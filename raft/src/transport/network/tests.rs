use std::io;
use std::path::Path;
use std::thread::JoinHandle;

use net::metrics::Registry;
use store::engine::memory::MemoryEngine;
use testkit::certificates::Certificate;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::*;
use crate::config::NodeConfig;
use crate::fatal::FatalSignal;
use crate::fixtures::vote;
use crate::log::writer::Writer;
use crate::membership::cluster_view::ClusterView;
use crate::membership::registry::NodeRegistry;
use crate::metrics::NodeMetrics;
use crate::node::env::{Env, Tasks};
use crate::node::identity::Identity;
use crate::raft_types::leader_id;
use crate::state_machine::apply_threads::ApplyThreads;
use crate::transport::host::{Connected, Host, Purpose};
use crate::wire::bounds::{END, TERM_JUMP_MAX};

/// A host without a network.
struct NoNetwork;

impl Host for NoNetwork {
    fn connect<'a>(&'a self, _: &'a str, _: Purpose) -> BoxFuture<'a, io::Result<Connected>> {
        Box::pin(async { Err(io::ErrorKind::NetworkUnreachable.into()) })
    }

    fn write_log(&self, _: Writer) -> io::Result<Option<JoinHandle<()>>> {
        Ok(None)
    }
}

/// openraft's backoff delays the first request. An attempt that failed before reading it would be repeated at
/// once, and a leader with an unreachable follower would be busy with nothing else.
#[tokio::test(flavor = "current_thread", start_paused = true)]
async fn an_unreachable_peer_is_not_given_up_before_its_first_request() {
    let env = Env {
        config: NodeConfig::test("node-1", "a", "127.0.0.1:1", Path::new("/")),
        engine: Arc::new(MemoryEngine::new()),
        disk: Arc::default(),
        apply_threads: ApplyThreads::default(),
        host: Arc::new(NoNetwork),
        tls: Certificate::authority("test CA").node("node-1", "a"),
        cluster: ClusterView::new(Identity::UNKNOWN, NodeRegistry::default()),
        metrics: NodeMetrics::register(&mut Registry::default()),
        fatal: FatalSignal::new(),
        tasks: Tasks::default(),
    };
    let mut factory = NetworkFactory {
        appended: watch::channel(None).1,
        peers: Arc::new(Peers::new(Arc::new(env))),
        group: GroupId(2),
        from: 1,
        report: Arc::default(),
        append_deadline: Duration::from_secs(1),
    };
    let mut network = factory.new_client(2, &Replica::default()).await;
    let (requests, input) = mpsc::channel(1);
    let option = RPCOption::new(Duration::from_millis(100));
    let mut attempt = network.stream_append(ReceiverStream::new(input), option);
    let early = tokio::time::timeout(Duration::from_secs(60), &mut attempt).await;
    assert!(early.is_err(), "it waits for the first request");
    let vote = vote(1);
    let request =
        AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    requests.send(request).await.unwrap();
    assert!(matches!(attempt.await, Err(RPCError::Unreachable(_))));
}

/// Nodes keep every higher term, so one answer must not use up the terms of a group.
#[test]
fn an_answer_with_a_term_far_ahead_is_refused() {
    let vote = |term| Vote { leader_id: leader_id(term, 1), committed: false };
    let asked = VoteRequest { vote: vote(3), last_log_id: None, leadership_transfer: false };
    let check = |term, logged| {
        let last_log_id = Some(LogId::new(leader_id(logged, 1), 9));
        check_vote(&asked, VoteResponse { vote: vote(term), vote_granted: false, last_log_id })
    };
    check(3 + TERM_JUMP_MAX, 3 + TERM_JUMP_MAX).unwrap();
    for (term, logged) in [(4 + TERM_JUMP_MAX, 3), (3, 4 + TERM_JUMP_MAX), (END - 1, END - 1)] {
        let refused = check(term, logged).unwrap_err();
        assert!(matches!(refused, RPCError::Network(_)), "{refused}");
    }
}

/// Heartbeat answers are checked in the same way. openraft would panic on a conflict without an entry.
#[test]
fn an_answer_to_a_heartbeat_is_checked_against_the_request() {
    let at = |index| Some(LogId::new(leader_id(3, 1), index));
    let asked = |prev_log_id| AppendEntriesRequest {
        vote: vote(3),
        prev_log_id,
        entries: Vec::new(),
        leader_commit: None,
    };
    let check = |prev, answer| check_append(&asked(prev), &answer);
    use AppendEntriesResponse::{Conflict, HigherVote, PartialSuccess, Success};
    assert_eq!(check(at(7), Success).unwrap(), None);
    assert_eq!(check(at(7), PartialSuccess(at(7))).unwrap(), None);
    assert_eq!(check(at(7), HigherVote(vote(3 + TERM_JUMP_MAX))).unwrap(), None);
    assert_eq!(check(at(7), Conflict).unwrap(), at(7));
    for (prev, answer) in [
        (at(7), PartialSuccess(at(8))),
        (None, PartialSuccess(at(0))),
        (at(7), HigherVote(vote(4 + TERM_JUMP_MAX))),
        (None, Conflict),
    ] {
        let checked = check(prev, answer);
        assert!(matches!(checked, Err(RPCError::Network(_))), "{checked:?}");
    }
}
