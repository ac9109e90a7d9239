//! Group commit: concurrent writes of one wallet share a transaction.
//!
//! Callers put their writes into a [`Queue`]. One task applies those that fit into a commit, in their order, and
//! commits them. Each write keeps its own result. If the cluster refuses the commit, its writes run again in smaller
//! groups, until the refusal concerns a single one. The task ends with its last caller.

use std::collections::{HashMap, HashSet};
use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sync::draft::SMALL_BYTES;
use tokio::sync::oneshot;
use tracing::{Instrument, Span};

use super::attempts::Options;
use super::outcome::TransactionError;
use super::transaction::Transaction;
use super::{Call, SharedWallet};
use crate::deadline::Deadline;
use crate::error::{Class, Result};
use crate::runtime::{self, Instant, OwnedTask, sleep};
use crate::span::Effort;
use crate::wallet::core::Core;
use crate::wallet::exchange::outcome::Doubt;

mod queue;

use queue::{CommitError, Effect, Queue, Write};

/// Most bytes of a commit with several writes.
const COMMIT_BYTES_MAX: usize = 2 << 20;
/// Time for the callers of a commit to queue their next writes. Otherwise they would split into two groups.
const LINGER: Duration = Duration::from_millis(1);

/// Each runtime has its own writer, because another one may be idle.
#[derive(Default)]
pub(super) struct Writers(Mutex<HashMap<runtime::Id, Weak<Running>>>);

struct Running {
    queue: Arc<Queue>,
    task: OwnedTask,
}

/// The record that a write changes.
pub(crate) struct Target {
    /// In NFC.
    pub(crate) name: String,
    pub(crate) bytes: usize,
    /// Whether the write changes the record in every state of the wallet.
    pub(crate) is_unconditional: bool,
}

/// The result of a write that has finished.
pub(crate) struct Written<T> {
    pub(crate) value: T,
    /// Whether a later write of the same commit has replaced it.
    pub(crate) is_replaced: bool,
}

impl SharedWallet {
    /// Like [`SharedWallet::try_update`], for a function that writes one record.
    pub(crate) async fn update_in_group<T: Send + 'static, E: Send + 'static>(
        &self,
        target: Target,
        function: impl Fn(&Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<Written<T>, TransactionError<E>> {
        // The writer may run the function several times. The result of its last run counts.
        let last_result = Arc::new(Mutex::new(None));
        let apply = {
            let last_result = last_result.clone();
            move |tx: &Transaction| last_result.lock().insert(function(tx)).is_ok()
        };

        let effect = match self.queue_write(target, Box::new(apply)).await {
            Ok(effect) => effect,
            Err(TransactionError::Failed(error)) => return Err(TransactionError::Failed(error)),
            Err(TransactionError::Unknown(doubt)) => return Err(TransactionError::Unknown(doubt)),
        };
        let result = last_result.lock().take().expect("the write has run");
        let value = result.map_err(TransactionError::Aborted)?;
        Ok(Written { value, is_replaced: effect == Effect::Replaced })
    }

    /// Hands a write to the [`Writer`], and waits for its answer.
    async fn queue_write(
        &self,
        target: Target,
        apply: queue::Apply,
    ) -> Result<Effect, CommitError> {
        let writer = self.writer().map_err(TransactionError::Failed)?;
        let deadline = self.deadline();
        // The other half is for the commit. With less time, its outcome could stay unknown.
        let latest_start = deadline.half();
        let since = Instant::now();
        let (reply, mut answer) = oneshot::channel();
        let write = Write {
            name: target.name,
            bytes: target.bytes,
            is_unconditional: target.is_unconditional,
            apply,
            deadline,
            latest_start: latest_start.clone(),
            since,
            span: Span::current(),
            effort: Effort::default(),
            effect: Effect::None,
            reply,
        };
        writer.queue.push(write).map_err(TransactionError::Failed)?;

        let answer = loop {
            match self.wait_for_others(&latest_start, &mut answer).await {
                Ok(answer) => break answer,
                // A write that is in a commit may return to the queue.
                Err(_) => writer.queue.refuse_late(since),
            }
            if let Some(answer) = runtime::timeout(queue::RECHECK, &mut answer).await {
                break answer;
            }
        };
        let (answer, effort) = answer.expect("the task that commits has panicked");
        effort.note();
        answer
    }

    /// Joins the running task, or starts one.
    fn writer(&self) -> Result<Arc<Running>> {
        let (call, core) = self.begin()?;
        let mut writers = self.0.writers.0.lock();
        writers.retain(|_, writer| writer.strong_count() > 0);
        let known = writers.entry(runtime::id()).or_default();
        if let Some(running) = known.upgrade().filter(|running| running.task.is_running()) {
            return Ok(running);
        }
        let queue = Arc::<Queue>::default();
        let writer = Writer { wallet: self.clone(), call, core, queue: queue.clone() };
        let running = Arc::new(Running { queue, task: OwnedTask::spawn(Box::pin(writer.run())) });
        *known = Arc::downgrade(&running);
        Ok(running)
    }
}

struct Writer {
    wallet: SharedWallet,
    /// Lets a `close` wait for the queued writes.
    call: Call,
    core: Core,
    queue: Arc<Queue>,
}

impl Writer {
    async fn run(self) {
        let no_deadline = Deadline::detached(Duration::MAX);
        let mut bytes_max = SMALL_BYTES;
        // After a successful commit, the next one needs no pull.
        let mut knows_head = false;
        loop {
            self.queue.await_write().await;
            let turn = self.wallet.await_turn(&no_deadline).await.ok();
            let group = self.queue.take(bytes_max);
            let bytes: usize = group.iter().map(Write::size).sum();

            let options = Options { resolves: true, is_optimistic: knows_head, turn };
            let took = self.commit(group, options).await;

            knows_head = took.is_some();
            bytes_max = match took {
                Some(took) => self.bytes_in_time(bytes, took).min(4 * bytes_max.max(bytes)),
                None => bytes / 2,
            };
            if took > Some(10 * LINGER) {
                sleep(LINGER).await;
            }
        }
    }

    /// The size of a commit that takes a small part of the deadline, at the speed of the last one.
    fn bytes_in_time(&self, last_bytes: usize, took: Duration) -> usize {
        let target = self.wallet.0.connection.client.borrow().deadlines.overall / 16;
        let possible = last_bytes as f64 * target.div_duration_f64(took);
        (possible as usize).clamp(SMALL_BYTES, COMMIT_BYTES_MAX)
    }

    /// Answers each write, or returns it to the queue. After a success, returns the time of the last attempt.
    async fn commit(&self, mut group: Vec<Write>, options: Options<'_>) -> Option<Duration> {
        let most_urgent = group.iter().min_by_key(|write| write.deadline.left())?;
        let deadline = most_urgent.deadline.clone();
        let span = most_urgent.span.clone();

        let mut core = self.view();
        // A place in the leader's queue that stays unused would delay the other writers.
        core.exchange.will_commit = group.iter().any(|write| write.is_unconditional);

        let mut last_run = None;
        let transaction = self.wallet.run_in(&self.call, core, options, |tx| {
            last_run = Some(Instant::now());
            ready(apply(&mut group, &tx))
        });
        let (outcome, effort) =
            Effort::of(deadline.scope(transaction)).instrument(span.clone()).await;
        group.iter_mut().for_each(|write| write.effort.retries += effort.retries);
        match outcome {
            Ok(()) => {
                group.into_iter().for_each(Write::finish);
                return last_run.map(|since| since.elapsed());
            }
            // That write has its own error as its result. The others run again without its changes.
            Err(TransactionError::Aborted(position)) => {
                group.remove(position).finish();
                self.queue.put_back(group);
            }
            // The refusal may concern one write only, so the next commit has half of them.
            Err(TransactionError::Failed(error))
                if last_run.is_some()
                    && group.len() > 1
                    && matches!(error.class(), Class::Refused | Class::Usage) =>
            {
                self.queue.put_back(group);
            }
            Err(TransactionError::Failed(error)) => {
                for write in group {
                    write.answer(Err(TransactionError::Failed(error.duplicate())));
                }
            }
            Err(TransactionError::Unknown(doubt)) => {
                self.settle(group, doubt).instrument(span).await
            }
        }
        None
    }

    /// Keeps asking for the outcome of a commit while one of its writes has time left.
    async fn settle(&self, group: Vec<Write>, doubt: Doubt) {
        // The results of the others depend on the commit, but they have written nothing.
        let (unwritten, written) =
            group.into_iter().partition(|write| write.effect == Effect::None);
        self.queue.put_back(unwritten);

        let mut has_committed = None;
        let mut lost = Vec::new();
        for write in written {
            if has_committed.is_none() {
                let Core { mut exchange, healing, .. } = self.view();
                let settling = self.call.run(async {
                    exchange.resume().await?;
                    healing.settle(&mut exchange, &doubt).await
                });
                has_committed = write.deadline.scope(settling).await.ok();
            }
            match has_committed {
                Some(true) => write.finish(),
                Some(false) => lost.push(write),
                None => write.answer(Err(TransactionError::Unknown(doubt))),
            }
        }
        self.queue.put_back(lost);
    }

    fn view(&self) -> Core {
        let mut view = self.core.view();
        view.exchange.client = self.wallet.0.connection.client.borrow().clone();
        view
    }
}

/// Runs the writes whose callers still wait. Fails with the position of one that has failed after a part of its changes.
fn apply(group: &mut Vec<Write>, tx: &Transaction) -> Result<(), usize> {
    let edits = || tx.with(|records| Ok(records.local.edits())).ok();
    group.retain(|write| !write.reply.is_closed());
    for (position, write) in group.iter_mut().enumerate() {
        let before = edits();
        write.effect = match ((write.apply)(tx), edits() == before) {
            (_, true) => Effect::None,
            (true, false) => Effect::Written,
            (false, false) => return Err(position),
        };
    }
    let mut later = HashSet::new();
    for Write { name, effect, .. } in group.iter_mut().rev() {
        if *effect == Effect::Written && !later.insert(name) {
            *effect = Effect::Replaced;
        }
    }
    Ok(())
}
