//! Group commit: concurrent writes of one wallet share a transaction.
//!
//! Callers put their writes into a [`Queue`]. One task applies all that wait, in their order, and commits them. Each
//! write keeps its own result. If the cluster refuses the commit, its writes run again in smaller groups, until the
//! refusal concerns a single one. The task ends with its last caller.

use std::collections::{HashMap, HashSet};
use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sync::draft::SMALL_BYTES;
use tokio::sync::oneshot;
use tracing::{Instrument, Span};

use super::outcome::{Doubt, TransactionError};
use super::transaction::{Options, Transaction};
use super::{Call, SharedWallet};
use crate::deadline::Deadline;
use crate::error::{Class, Result};
use crate::runtime::{self, Instant, OwnedTask, sleep};
use crate::span::Effort;
use crate::wallet::Wallet;

mod queue;

use queue::{Answer, Effect, Queue, Write};

/// Most bytes of a commit with several writes.
const ROOM_MAX: usize = 2 << 20;
/// Time for the callers of a commit to queue their next writes. Otherwise they would split into two groups.
const LINGER: Duration = Duration::from_millis(1);

/// Each runtime has its own writer, because another one may be idle.
#[derive(Default)]
pub(super) struct Writers(Mutex<HashMap<runtime::Id, Weak<Running>>>);

struct Running {
    queue: Arc<Queue>,
    task: OwnedTask,
}

impl SharedWallet {
    /// Like [`SharedWallet::try_update`], for a function that writes so many `bytes` under one name, which is in NFC.
    /// Also returns whether a later write of the same commit has replaced this one.
    pub(crate) async fn update_in_group<T: Send + 'static, E: Send + 'static>(
        &self,
        name: String,
        bytes: usize,
        function: impl Fn(&Transaction) -> Result<T, E> + Send + 'static,
    ) -> Result<(T, bool), TransactionError<E>> {
        let result = Arc::new(Mutex::new(None));
        let last_result = result.clone();
        let apply =
            Box::new(move |tx: &Transaction| last_result.lock().insert(function(tx)).is_ok());
        let answer = self.queue_write(name, bytes, apply).await;
        let effect =
            answer.map_err(TransactionError::Failed)?.map_err(TransactionError::Unknown)?;
        let value = result.lock().take().expect("the write has run");
        Ok((value.map_err(TransactionError::Aborted)?, effect == Effect::Replaced))
    }

    async fn queue_write(&self, name: String, bytes: usize, apply: queue::Apply) -> Answer {
        let (writer, deadline, since) = (self.writer()?, self.deadline(), Instant::now());
        // The other half is for the commit. With less time, its outcome could stay unknown.
        let (latest_start, (reply, mut answer)) = (deadline.half(), oneshot::channel());
        let (span, effort, effect) = (Span::current(), Effort::default(), Effect::None);
        let write = Write {
            name,
            bytes,
            apply,
            deadline,
            latest_start: latest_start.clone(),
            since,
            span,
            effort,
            effect,
            reply,
        };
        writer.queue.push(write)?;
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
    core: Wallet,
    queue: Arc<Queue>,
}

impl Writer {
    async fn run(self) {
        let (mut room, mut knows_head, forever) =
            (SMALL_BYTES, false, Deadline::detached(Duration::MAX));
        loop {
            self.queue.await_write().await;
            let turn = self.wallet.await_turn(&forever).await.ok();
            let (group, wallet) = (self.queue.take(room), self.view());
            let bytes: usize = group.iter().map(Write::size).sum();
            // A commit takes a small part of the deadline, also on a slow link.
            let target = wallet.client.deadlines.overall / 16;

            let took = self
                .commit(group, wallet, Options { resolves: true, is_optimistic: knows_head, turn })
                .await;

            knows_head = took.is_some();
            room = took.map_or(bytes / 2, |took| {
                let possible = (bytes as f64 * target.div_duration_f64(took)) as usize;
                possible.clamp(SMALL_BYTES, ROOM_MAX).min(4 * room.max(bytes))
            });
            if took > Some(10 * LINGER) {
                sleep(LINGER).await;
            }
        }
    }

    /// Answers each write, or returns it to the queue. After a success, returns the time of the last attempt.
    async fn commit(
        &self,
        mut group: Vec<Write>,
        wallet: Wallet,
        options: Options<'_>,
    ) -> Option<Duration> {
        let first = group.iter().min_by_key(|write| write.deadline.left())?;
        let (deadline, span, mut last_run) = (first.deadline.clone(), first.span.clone(), None);
        let transaction = self.wallet.run_in(&self.call, wallet, options, |tx| {
            last_run = Some(Instant::now());
            ready(apply(&mut group, &tx))
        });
        let (outcome, effort) = Effort::of(deadline.scope(transaction)).instrument(span).await;
        group.iter_mut().for_each(|write| write.effort.retries += effort.retries);
        match outcome {
            Ok(()) => {
                group.into_iter().for_each(Write::succeed);
                return last_run.map(|since| since.elapsed());
            }
            Err(TransactionError::Aborted(position)) => {
                group.remove(position).succeed();
                self.queue.put_back(group);
            }
            Err(TransactionError::Failed(error))
                if last_run.is_some()
                    && group.len() > 1
                    && matches!(error.class(), Class::Refused | Class::Usage) =>
            {
                self.queue.put_back(group);
            }
            Err(TransactionError::Failed(error)) => {
                group.into_iter().for_each(|write| write.answer(Err(error.duplicate())));
            }
            Err(TransactionError::Unknown(doubt)) => self.resolve(group, doubt).await,
        }
        None
    }

    /// Keeps asking for the outcome of a commit while one of its writes has time left.
    async fn resolve(&self, group: Vec<Write>, doubt: Doubt) {
        // The results of the others depend on the commit, but they have written nothing.
        let (unwritten, written) =
            group.into_iter().partition(|write| write.effect == Effect::None);
        self.queue.put_back(unwritten);
        let (mut has_committed, mut lost) = (None, Vec::new());
        for write in written {
            if has_committed.is_none() {
                let mut wallet = self.view();
                let resolve = self.call.run(async {
                    wallet.resume().await?;
                    wallet.resolve(&doubt).await
                });
                has_committed = write.deadline.scope(resolve).await.ok();
            }
            match has_committed {
                Some(true) => write.succeed(),
                Some(false) => lost.push(write),
                None => write.answer(Ok(Err(doubt))),
            }
        }
        self.queue.put_back(lost);
    }

    fn view(&self) -> Wallet {
        let mut view = self.core.view();
        view.client = self.wallet.0.connection.client.borrow().clone();
        view
    }
}

/// Runs the writes whose callers still wait. Fails with the position of one that has failed after a part of its changes.
fn apply(group: &mut Vec<Write>, tx: &Transaction) -> Result<(), usize> {
    let edits = || tx.with(|wallet| Ok(wallet.local.edits())).ok();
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
