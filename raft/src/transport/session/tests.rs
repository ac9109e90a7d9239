use futures::{StreamExt, poll};
use net::metrics::Registry;
use proto::peer::LogResponse;
use tokio_stream::wrappers::ReceiverStream;
use types::NodeId;

use super::*;
use crate::metrics::NodeMetrics;
use crate::raft_types::Entry;
use crate::raft_types::{LogId, Vote, leader_id};
use crate::transport::link::Protocol;
use crate::transport::messages::conflict;
use crate::wire::bounds::{END, TERM_JUMP_MAX};
use crate::wire::encode;

const ENDS: SessionRoute = SessionRoute { group: GroupId(2), from: 1, to: 3 };

type Requests = ReceiverStream<AppendEntriesRequest<TypeConfig>>;

/// A session with both of its ends.
struct Line {
    log: Arc<Log>,
    session: Session<Requests>,
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
    sent: mpsc::Receiver<LogFrame>,
    appended: watch::Sender<Option<LogId>>,
}

impl Line {
    /// The link has room for one frame.
    fn open(deadline: Duration) -> Self {
        let (out, sent) = mpsc::channel(1);
        let (requests, input) = mpsc::channel(4);
        let log = Arc::new(Log::new(out));
        let metrics = NodeMetrics::register(&mut Registry::default()).peers;
        let acknowledged = Arc::new(Acknowledged::new(NodeId(ENDS.to), metrics));
        let input = ReceiverStream::new(input);
        let (appended, last) = watch::channel(None);
        let session = Session::open(log.clone(), acknowledged, ENDS, input, last, deadline);
        Line { log, session: session.ok().unwrap(), requests, sent, appended }
    }

    /// A session in which the peer has acknowledged entry 7.
    async fn acknowledged(deadline: Duration) -> Self {
        let mut line = Line::open(deadline);
        line.ask(7).await;
        line.answer(&Ok(Some(id(7)))).await.unwrap().unwrap();
        line
    }

    /// Lets the peer answer the session's oldest request.
    async fn answer(&mut self, answer: &AppendResult<TypeConfig>) -> Item {
        self.receive(answer);
        self.session.next().await.unwrap()
    }

    fn receive(&self, answer: &AppendResult<TypeConfig>) {
        let response = LogResponse { session: self.session.id, body: encode(answer) };
        self.log.receive(LogFrame { frame: Some(Frame::Response(response)) }).unwrap();
    }

    /// Passes a request to the session, if any. Returns whether the peer gets one.
    async fn is_sent(&mut self, request: Option<AppendEntriesRequest<TypeConfig>>) -> bool {
        if let Some(request) = request {
            self.appended.send_replace(last_of(&request));
            self.requests.send(request).await.unwrap();
        }
        assert!(poll!(self.session.next()).is_pending());
        self.sent.try_recv().is_ok()
    }

    /// Sends one request that covers entries up to `last`, and waits until the peer has it.
    async fn ask(&mut self, last: u64) {
        let request = AppendEntriesRequest { prev_log_id: Some(id(last)), ..request() };
        self.requests.send(request).await.unwrap();
        assert!(poll!(self.session.next()).is_pending());
        assert!(matches!(self.sent.recv().await.unwrap().frame, Some(Frame::Request(_))));
    }
}

fn request() -> AppendEntriesRequest<TypeConfig> {
    let vote = Vote { leader_id: leader_id(5, 1), committed: true };
    AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None }
}

fn id(index: u64) -> LogId {
    LogId::new(leader_id(5, 1), index)
}

fn another() -> LogFrame {
    LogFrame { frame: Some(Frame::Close(LogClose { session: 99, error: String::new() })) }
}

/// Idle time does not count towards the deadline, even if the link is full and the request has to wait.
#[tokio::test]
async fn idle_time_before_a_request_does_not_count() {
    let deadline = Duration::from_millis(50);
    let mut line = Line::open(deadline);
    line.log.out.send(another()).await.unwrap();
    assert!(poll!(line.session.next()).is_pending());
    tokio::time::sleep(2 * deadline).await;
    line.requests.send(request()).await.unwrap();
    assert!(poll!(line.session.next()).is_pending(), "it was asked only now");
}

/// Idle time after an answer does not count either.
#[tokio::test]
async fn idle_time_after_an_answer_does_not_count() {
    let deadline = Duration::from_millis(50);
    let mut line = Line::acknowledged(deadline).await;
    line.log.out.send(another()).await.unwrap();
    tokio::time::sleep(2 * deadline).await;
    line.requests.send(request()).await.unwrap();
    assert!(poll!(line.session.next()).is_pending(), "it was asked only now");
}

#[tokio::test]
async fn a_missing_answer_is_a_timeout() {
    let mut line = Line::open(Duration::from_millis(50));
    line.ask(7).await;
    let late = line.session.next().await.unwrap();
    assert!(matches!(late, Err(RPCError::Timeout(_))), "{late:?}");
    assert!(line.session.next().await.is_none(), "openraft opens another");
}

/// openraft would treat it as an ordinary conflict and keep counting the peer.
#[tokio::test]
async fn a_peer_that_lost_acknowledged_entries_counts_as_unreachable() {
    let patience = Duration::from_secs(30);
    let mut line = Line::acknowledged(patience).await;
    line.ask(8).await;
    let new = line.answer(&Err(conflict(id(8)))).await.unwrap();
    assert!(matches!(new, Err(AppendError::Conflict { .. })), "it never had that one");

    let mut line = Line::acknowledged(patience).await;
    line.ask(7).await;
    let old = line.answer(&Err(conflict(id(7)))).await;
    assert!(matches!(old, Err(RPCError::Unreachable(_))), "{old:?}");
}

/// openraft would continue counting from such an answer, beyond the valid range or into entries that were
/// never sent.
#[tokio::test]
async fn answers_about_entries_that_were_not_sent_are_refused() {
    let elsewhere = |term, index| LogId::new(leader_id(term, 1), index);
    let vote = |term| Vote { leader_id: leader_id(term, 2), committed: false };
    let jump = 5 + TERM_JUMP_MAX;
    let answers = [
        Ok(Some(id(8))),
        Ok(Some(id(END - 1))),
        Ok(Some(elsewhere(6, 7))),
        Ok(Some(elsewhere(4, 8))),
        Err(conflict(id(8))),
        Err(AppendError::HigherVote(vote(jump + 1))),
    ];
    for answer in answers {
        let mut line = Line::open(Duration::from_secs(30));
        line.ask(7).await;
        let result = line.answer(&answer).await;
        assert!(matches!(result, Err(RPCError::Network(_))), "{answer:?} became {result:?}");
        assert!(line.session.next().await.is_none(), "{answer:?} is the session's last");
    }
    let mut line = Line::open(Duration::from_secs(30));
    let unasked = line.answer(&Ok(None)).await;
    assert!(matches!(unasked, Err(RPCError::Network(_))), "{unasked:?}");

    for answer in [Ok(Some(id(6))), Ok(None), Err(AppendError::HigherVote(vote(jump)))] {
        let mut line = Line::open(Duration::from_secs(30));
        line.ask(7).await;
        assert_eq!(line.answer(&answer).await.unwrap(), answer);
    }
}

#[tokio::test(start_paused = true)]
async fn entries_wait_for_an_answer_and_commits_for_entries() {
    let commit = |index| AppendEntriesRequest {
        prev_log_id: Some(id(index)),
        leader_commit: Some(id(index)),
        ..request()
    };
    let entry = |index| AppendEntriesRequest {
        entries: vec![Entry { log_id: id(index), payload: openraft::EntryPayload::Blank }],
        ..commit(index - 1)
    };
    let mut line = Line::open(Duration::from_secs(30));
    assert!(line.is_sent(Some(entry(6))).await);
    assert!(line.is_sent(Some(entry(7))).await, "two may be pending");
    assert!(!line.is_sent(Some(entry(8))).await);
    line.answer(&Ok(Some(id(6)))).await.unwrap().unwrap();
    assert!(line.is_sent(None).await);
    line.answer(&Ok(Some(id(7)))).await.unwrap().unwrap();

    assert!(!line.is_sent(Some(commit(8))).await, "entry 8 is pending");
    line.answer(&Ok(Some(id(8)))).await.unwrap().unwrap();
    assert!(!line.is_sent(None).await);
    assert!(line.is_sent(Some(entry(9))).await, "in place of the commit");
    line.answer(&Ok(Some(id(9)))).await.unwrap().unwrap();

    assert!(!line.is_sent(Some(commit(9))).await);
    sleep(2 * COMMIT_DELAY).await;
    assert!(line.is_sent(None).await);
}

#[tokio::test]
async fn a_connection_is_loaded_until_its_large_requests_are_answered_or_given_up() {
    let blank = |index| Entry { log_id: id(index), payload: openraft::EntryPayload::Blank };
    let large = || AppendEntriesRequest { entries: (1..=30_000).map(blank).collect(), ..request() };
    let mut line = Line::open(Duration::from_secs(30));

    assert!(line.is_sent(Some(large())).await && line.log.is_loaded());
    line.answer(&Ok(Some(id(30_000)))).await.unwrap().unwrap();
    assert!(!line.log.is_loaded());

    assert!(line.is_sent(Some(large())).await && line.log.is_loaded());
    drop(line.session);
    assert!(!line.log.is_loaded());
}
