//! Appends over the log connection. A session carries one uninterrupted stream of one group's requests.
//!
//! openraft passes a stream of requests and expects the answers in the same order. A session ends with the first
//! answer that is not a success; openraft then opens another one. Answers about entries that were not sent are refused.
//!
//! A message costs far more than an entry. So new entries wait while two small requests are pending, and then travel
//! together; on a busy group that adds up to one round trip. Large requests are pipelined, limited in number and bytes.
//! A request that only announces a commit waits briefly, and the next request replaces it.

mod connection;

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use openraft::errors::{NetworkError, RPCError, Timeout, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use proto::peer::{LogClose, LogFrame, LogRequest, log_frame::Frame};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Sleep, sleep};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::PollSender;
use types::GroupId;

use crate::raft_types::{LeaderId, LogId, TypeConfig};
use crate::transport::acknowledged::Acknowledged;
use crate::transport::messages::encode_append;
use crate::wire::bounds::check_term_jump;
use crate::wire::decode;

use connection::Event;
pub(crate) use connection::Log;

/// Maximum number of pending requests per session.
pub(crate) const WINDOW: usize = 16;
/// Maximum bytes of pending requests per session. A single larger request is sent alone.
const WINDOW_BYTES: usize = 4 << 20;
/// Number of pending requests from which new entries wait. With one, most pushes would wait for part of a round trip.
const SMALL_WINDOW: usize = 2;
/// Size of a request from which the next one is sent without waiting for its answer.
const PIPELINE_BYTES: usize = 128 << 10;
/// How long the announcement of a commit waits for entries. Followers apply that much later.
const COMMIT_DELAY: Duration = Duration::from_millis(10);
/// The deadline grows by [`ALLOWANCE`] for each of these many pending bytes: the slowest usable connection
/// carries as much in a second.
const ALLOWANCE_BYTES: usize = 256 << 10;
const ALLOWANCE: Duration = Duration::from_secs(1);

/// A pending request.
struct Sent {
    bytes: usize,
    has_entries: bool,
    /// The last entry that the peer has after this request.
    last: Option<LogId>,
}

/// The group and the two nodes of a session.
#[derive(Clone, Copy)]
pub(crate) struct SessionRoute {
    pub(crate) group: GroupId,
    pub(crate) from: u64,
    pub(crate) to: u64,
}

/// The stream of answers to a stream of appends.
pub(crate) struct Session<S> {
    log: Arc<Log>,
    acknowledged: Arc<Acknowledged>,
    ends: SessionRoute,
    id: u64,
    input: Option<S>,
    /// The last entry of the leader's log, and its changes.
    appended: Option<LogId>,
    appends: WatchStream<Option<LogId>>,
    /// The leader that sends the requests.
    leader: Option<LeaderId>,
    /// The last entry that the peer has confirmed in this session.
    matched: Option<LogId>,
    /// A request that only announces a commit. It is sent when `alarm` rings.
    delayed: Option<AppendEntriesRequest<TypeConfig>>,
    /// Read from the input, but not yet passed to the link.
    staged: Option<(LogFrame, Sent)>,
    out: PollSender<LogFrame>,
    events: mpsc::UnboundedReceiver<Event>,
    pending: VecDeque<Sent>,
    pending_bytes: usize,
    deadline: Duration,
    alarm: Pin<Box<Sleep>>,
    ended: bool,
}

type Item = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

impl<S> Session<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    pub(crate) fn open(
        log: Arc<Log>,
        acknowledged: Arc<Acknowledged>,
        ends: SessionRoute,
        input: S,
        appended: watch::Receiver<Option<LogId>>,
        deadline: Duration,
    ) -> Result<Self, RPCError<TypeConfig>> {
        let id = log.next.fetch_add(1, Ordering::Relaxed);
        let (sender, events) = mpsc::unbounded_channel();
        {
            let mut sessions = log.sessions.lock();
            if sessions.closed {
                return Err(unreachable("the connection is lost"));
            }
            sessions.open.insert(id, sender);
        }
        Ok(Session {
            out: PollSender::new(log.out.clone()),
            log,
            acknowledged,
            ends,
            id,
            input: Some(input),
            appended: None,
            appends: WatchStream::new(appended),
            leader: None,
            matched: None,
            delayed: None,
            staged: None,
            events,
            pending: VecDeque::new(),
            pending_bytes: 0,
            deadline,
            alarm: Box::pin(sleep(deadline)),
            ended: false,
        })
    }

    /// Moves requests from the input to the link, up to the session's limits.
    fn fill(&mut self, context: &mut Context<'_>) -> Result<(), RPCError<TypeConfig>> {
        loop {
            if self.staged.is_none() {
                let Some(request) = self.next_request(context) else { return Ok(()) };
                self.leader = Some(request.vote.leader_id);
                let body = encode_append(&request);
                let has_entries = !request.entries.is_empty();
                let sent = Sent { bytes: body.len(), has_entries, last: last_of(&request) };
                let request = LogRequest { session: self.id, group: self.ends.group.0, body };
                self.staged = Some((LogFrame { frame: Some(Frame::Request(request)) }, sent));
                // The timer of an idle session has expired long ago.
                if self.pending.is_empty() {
                    self.reset_timeout();
                }
            }
            match self.out.poll_reserve(context) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Err(_)) => return Err(unreachable("the connection is lost")),
                Poll::Ready(Ok(())) => {}
            }
            if let Some((frame, sent)) = self.staged.take() {
                let first = self.pending.is_empty();
                self.pending_bytes += sent.bytes;
                self.log.pending_bytes.fetch_add(sent.bytes, Ordering::Relaxed);
                self.pending.push_back(sent);
                if first {
                    self.reset_timeout();
                }
                self.out.send_item(frame).map_err(|_| unreachable("the connection is lost"))?;
            }
        }
    }

    /// The request to send now, if any.
    fn next_request(
        &mut self,
        context: &mut Context<'_>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let collects = self.collects(context);
        if collects || self.pending.len() >= WINDOW || self.pending_bytes >= WINDOW_BYTES {
            return None;
        }
        while let Poll::Ready(next) = Pin::new(self.input.as_mut()?).poll_next(context) {
            let replaced = self.delayed.take();
            let Some(request) = next else {
                self.input = None;
                return replaced;
            };
            let only_commits = request.entries.is_empty()
                && request.leader_commit.is_some()
                && self.matched.is_some()
                && request.prev_log_id == self.matched;
            if !only_commits || !self.pending.is_empty() {
                return Some(request);
            }
            if replaced.is_none() {
                self.alarm.as_mut().reset(Instant::now() + COMMIT_DELAY);
            }
            self.delayed = Some(request);
        }
        self.delayed.take_if(|_| self.alarm.as_mut().poll(context).is_ready())
    }

    /// Whether the next request waits for the answer to a small one. Without new entries, it could only announce a
    /// commit, and would take the place of the next entries.
    fn collects(&mut self, context: &mut Context<'_>) -> bool {
        let is_small = |sent: &&Sent| sent.has_entries && sent.bytes < PIPELINE_BYTES;
        let Some(sent) = self.pending.back().filter(is_small) else { return false };
        if self.pending.len() >= SMALL_WINDOW {
            return true;
        }
        while let Poll::Ready(Some(last)) = Pin::new(&mut self.appends).poll_next(context) {
            self.appended = last;
        }
        self.appended <= sent.last
    }

    /// Restarts the timer for the next answer.
    fn reset_timeout(&mut self) {
        let allowance = ALLOWANCE * (self.pending_bytes / ALLOWANCE_BYTES) as u32;
        self.alarm.as_mut().reset(Instant::now() + self.deadline + allowance);
    }

    fn answer(&mut self, body: Bytes) -> Item {
        let Some(sent) = self.pending.pop_front() else {
            return Err(network("the peer answered a request that was not sent"));
        };
        self.pending_bytes -= sent.bytes;
        self.log.pending_bytes.fetch_sub(sent.bytes, Ordering::Relaxed);
        self.reset_timeout();
        let answer: AppendResult<TypeConfig> =
            decode(&body).map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        if let Some(leader) = self.leader {
            let group = self.ends.group;
            let checked = match answer {
                Ok(upto) => check_upto(upto, sent.last),
                Err(AppendError::Conflict { log_id: at, .. }) => check_upto(Some(at), sent.last),
                Err(AppendError::HigherVote(vote)) => {
                    check_term_jump(leader.term, vote.leader_id.term).map_err(network)
                }
            };
            checked.inspect_err(|error| {
                tracing::error!(%group, from = self.ends.to, %error, "refusing a peer's answer");
            })?;
            match answer {
                Ok(Some(upto)) => {
                    self.matched = Some(upto);
                    self.acknowledged.note(group, leader, upto);
                }
                Err(AppendError::Conflict { log_id: at, .. }) => self
                    .acknowledged
                    .lacks(group, leader, at)
                    .map_err(|regression| RPCError::Unreachable(Unreachable::new(&regression)))?,
                Ok(None) | Err(AppendError::HigherVote(_)) => {}
            }
        }
        Ok(answer)
    }
}

impl<S> Stream for Session<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    type Item = Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Item>> {
        let this = self.get_mut();
        if this.ended {
            return Poll::Ready(None);
        }
        let item = match this.events.poll_recv(context) {
            Poll::Ready(Some(Event::Answer(body))) => this.answer(body),
            Poll::Ready(Some(Event::Closed(reason))) => Err(unreachable(&reason)),
            Poll::Ready(None) => Err(unreachable("the connection is lost")),
            Poll::Pending => match this.fill(context) {
                Err(error) => Err(error),
                Ok(()) if this.pending.is_empty() && this.staged.is_none() => {
                    this.ended = this.input.is_none();
                    return if this.ended { Poll::Ready(None) } else { Poll::Pending };
                }
                Ok(()) => {
                    ready!(this.alarm.as_mut().poll(context));
                    Err(RPCError::Timeout(Timeout {
                        action: openraft::RPCTypes::AppendEntries,
                        id: this.ends.from,
                        target: this.ends.to,
                        timeout: this.deadline,
                    }))
                }
            },
        };
        // A session continues only after a success.
        this.ended = !matches!(item, Ok(Ok(_)));
        Poll::Ready(Some(item))
    }
}

impl<S> Drop for Session<S> {
    fn drop(&mut self) {
        self.log.pending_bytes.fetch_sub(self.pending_bytes, Ordering::Relaxed);
        let known = self.log.sessions.lock().open.remove(&self.id).is_some();
        if known {
            let close = LogClose { session: self.id, error: String::new() };
            let frame = LogFrame { frame: Some(Frame::Close(close)) };
            if let Err(mpsc::error::TrySendError::Full(frame)) = self.log.out.try_send(frame) {
                let out = self.log.out.clone();
                tokio::spawn(async move {
                    // Fails only if the connection is closed, which also ends the session.
                    let _ = out.send(frame).await;
                });
            }
        }
    }
}

impl Log {
    /// Whether so many bytes are on their way that a slow connection needs more time for the next answer.
    pub(crate) fn is_loaded(&self) -> bool {
        self.pending_bytes.load(Ordering::Relaxed) >= ALLOWANCE_BYTES
    }
}

/// The last log id that a request covers.
pub(crate) fn last_of(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

/// Refuses an answer about entries that were not sent: openraft would continue counting from it.
pub(crate) fn check_upto(
    upto: Option<LogId>,
    sent: Option<LogId>,
) -> Result<(), RPCError<TypeConfig>> {
    let index = |id: Option<LogId>| id.map(|id| id.index);
    if upto > sent || index(upto) > index(sent) {
        return Err(network("the peer names entries that were not sent"));
    }
    Ok(())
}

pub(crate) fn network(reason: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(reason))
}

fn unreachable(reason: &str) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

#[cfg(test)]
mod tests;
