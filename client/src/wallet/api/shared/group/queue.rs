//! The writes that wait for a commit, and their admission.
//!
//! A write that cannot be sent in time fails without being sent, so overload causes no unknown outcome.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tracing::Span;
use types::{Envelope, padding::padded_size};

use crate::deadline::Deadline;
use crate::error::{ClientError, Result, Unavailable};
use crate::runtime::Instant;
use crate::span::Effort;
use crate::wallet::api::shared::{Transaction, TransactionError};

/// How often a caller whose write is late checks that it has not returned to the queue.
pub(super) const RECHECK: Duration = Duration::from_millis(100);
/// Most writes of one commit.
const GROUP_MAX: usize = 512;

/// Makes the changes of a write, keeps its result, and returns whether that is a success.
pub(super) type Apply = Box<dyn Fn(&Transaction) -> bool + Send>;
/// A failure of a whole commit. The function of a write keeps its own.
pub(super) type CommitError = TransactionError<Infallible>;

/// The part that a write has in its commit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    None,
    Written,
    /// A later write of the same name is in the commit too.
    Replaced,
}

pub(super) struct Write {
    pub(super) name: String,
    pub(super) bytes: usize,
    pub(super) is_unconditional: bool,
    pub(super) apply: Apply,
    pub(super) deadline: Deadline,
    pub(super) latest_start: Deadline,
    pub(super) since: Instant,
    pub(super) span: Span,
    pub(super) effort: Effort,
    pub(super) effect: Effect,
    pub(super) reply: oneshot::Sender<(Result<Effect, CommitError>, Effort)>,
}

impl Write {
    /// Roughly the bytes that it adds to a commit.
    pub(super) fn size(&self) -> usize {
        Envelope::OVERHEAD + padded_size(self.bytes + self.name.len()).unwrap_or(self.bytes)
    }

    /// Tells the caller that the last result of its function holds, which may be an error.
    pub(super) fn finish(self) {
        let effect = self.effect;
        self.answer(Ok(effect));
    }

    pub(super) fn answer(self, answer: Result<Effect, CommitError>) {
        // The caller may have stopped waiting.
        let _ = self.reply.send((answer, self.effort));
    }

    fn is_late(&self) -> bool {
        self.latest_start.has_passed() || self.reply.is_closed()
    }

    fn refuse(mut self) {
        self.effort.waited = self.since.elapsed();
        let error =
            unsent("the earlier writes of this wallet took half of the deadline; try again");
        self.answer(Err(TransactionError::Failed(error)));
    }
}

#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    arrival: Notify,
}

#[derive(Default)]
struct State {
    writes: VecDeque<Write>,
    /// Whether the last commit had no room for all writes.
    has_backlog: bool,
}

impl Queue {
    /// Fails while commits are full, and the oldest write has waited for an eighth of the time that this one has.
    pub(super) fn push(&self, write: Write) -> Result<()> {
        let mut state = self.state.lock();
        let is_old = |oldest: &Write| oldest.since.elapsed() > write.deadline.left() / 8;
        if state.has_backlog && state.writes.front().is_some_and(is_old) {
            return Err(unsent(
                "this wallet gets more writes than it can commit; write less, or use several wallets",
            ));
        }
        state.writes.push_back(write);
        self.arrival.notify_one();
        Ok(())
    }

    pub(super) async fn await_write(&self) {
        while self.state.lock().writes.is_empty() {
            self.arrival.notified().await;
        }
    }

    /// Takes the oldest writes that fit into so many bytes, or one that is larger.
    pub(super) fn take(&self, bytes_max: usize) -> Vec<Write> {
        let mut state = self.state.lock();
        let mut group = Vec::new();
        let mut bytes = 0;
        while group.len() < GROUP_MAX
            && let Some(mut write) =
                state.writes.pop_front_if(|next| bytes == 0 || bytes + next.size() <= bytes_max)
        {
            if write.is_late() {
                write.refuse();
            } else {
                bytes += write.size();
                write.effort.waited = write.since.elapsed();
                group.push(write);
            }
        }
        state.has_backlog = !state.writes.is_empty();
        group
    }

    /// Lets writes that have had no effect go first.
    pub(super) fn put_back(&self, group: Vec<Write>) {
        let mut state = self.state.lock();
        for mut write in group.into_iter().rev() {
            write.effort.retries += 1;
            state.writes.push_front(write);
        }
    }

    /// Refuses the writes that are late, up to the one that came at `since`.
    pub(super) fn refuse_late(&self, since: Instant) {
        let writes = &mut self.state.lock().writes;
        while let Some(position) =
            writes.iter().position(|write| write.since <= since && write.is_late())
        {
            writes.remove(position).into_iter().for_each(Write::refuse);
        }
    }
}

fn unsent(reason: &str) -> ClientError {
    Unavailable::NotDone { seconds: 0, last: format!("{}{reason}", Unavailable::UNSENT) }.into()
}
