//! The thread that writes the logs of all groups.
//!
//! It takes all queued jobs, writes them as one batch, syncs once and then answers every caller in the batch,
//! so that all groups share the cost of a sync. Votes, appends, truncations and purges of a group reach the
//! disk in the order in which they were queued.
//!
//! A failed write or sync ends the thread and the node. No job in that batch or after it is acknowledged,
//! because the disk may have lost the data.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use openraft::storage::IOFlushed;
use store::{Batch, Column, Durability, Engine};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use types::GroupId;

use crate::error::with_causes;
use crate::fatal::FatalSignal;
use crate::log::keys;
use crate::log::open::SharedLog;
use crate::log::watermarks::DurableWatermarks;
use crate::metrics::LogMetrics;
use crate::raft_types::{LogId, TypeConfig, Vote};
use crate::wire::encode;

#[cfg(test)]
mod paced;

/// Bytes that may be queued before further appends have to wait.
const QUEUE_BYTES: usize = 64 << 20;
/// A batch is closed at this size, to bound the time of one sync.
const BATCH_BYTES: usize = 8 << 20;
/// Bytes per semaphore permit.
const PERMIT_BYTES: usize = 1024;

/// A change to a group's log.
pub(crate) enum Job {
    Append(Append),
    Vote {
        group: GroupId,
        vote: Vote,
        done: oneshot::Sender<io::Result<()>>,
    },
    Truncate {
        group: GroupId,
        after: Option<LogId>,
        done: oneshot::Sender<io::Result<()>>,
    },
    /// Deletes entries up to a position. Needs no answer: entries that reappear after a crash are harmless.
    Purge {
        group: GroupId,
        upto: LogId,
    },
    /// Marks entries as applied. Needs no answer and no sync: an older mark is still true.
    Applied {
        group: GroupId,
        upto: LogId,
    },
    /// Answers when all earlier jobs are on disk.
    Sync {
        done: oneshot::Sender<io::Result<()>>,
    },
    /// Ends the thread after all earlier jobs.
    Stop,
}

/// Consecutive entries of one group.
pub(crate) struct Append {
    pub(crate) shared: Arc<SharedLog>,
    pub(crate) values: Vec<(u64, Bytes)>,
    pub(crate) bytes: usize,
    pub(crate) last: LogId,
    pub(crate) epoch: u64,
    pub(crate) flushed: IOFlushed<TypeConfig>,
    pub(crate) permit: OwnedSemaphorePermit,
    /// Trace spans that end when the entries are on disk.
    pub(crate) spans: Vec<tracing::Span>,
}

/// The sending side of the writer's queue.
#[derive(Clone)]
pub(crate) struct LogQueue {
    jobs: mpsc::UnboundedSender<Job>,
    budget: Arc<Semaphore>,
}

impl LogQueue {
    /// Creates a queue and its writer, which is not running yet.
    pub(crate) fn new(
        engine: Arc<dyn Engine>,
        watermarks: DurableWatermarks,
        metrics: LogMetrics,
        fatal: FatalSignal,
    ) -> (Self, Writer) {
        let (jobs, queue) = mpsc::unbounded_channel();
        let budget = Arc::new(Semaphore::new(QUEUE_BYTES / PERMIT_BYTES));
        (LogQueue { jobs, budget }, Writer { queue, engine, watermarks, metrics, fatal })
    }

    /// A queue that refuses every job.
    pub(crate) fn stopped() -> Self {
        let (jobs, _) = mpsc::unbounded_channel();
        LogQueue { jobs, budget: Arc::new(Semaphore::new(0)) }
    }

    /// Waits until `bytes` more may be queued.
    pub(crate) async fn permit(&self, bytes: usize) -> io::Result<OwnedSemaphorePermit> {
        let permits = bytes.div_ceil(PERMIT_BYTES).clamp(1, QUEUE_BYTES / PERMIT_BYTES) as u32;
        self.budget.clone().acquire_many_owned(permits).await.map_err(|_| stopped())
    }

    pub(crate) fn push(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).map_err(|_| stopped())
    }

    /// Queues a job and waits until it is on disk.
    pub(crate) async fn push_and_wait(
        &self,
        job: impl FnOnce(oneshot::Sender<io::Result<()>>) -> Job,
    ) -> io::Result<()> {
        let (done, answer) = oneshot::channel();
        self.push(job(done))?;
        answer.await.unwrap_or_else(|_| Err(stopped()))
    }
}

fn stopped() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log writer has stopped")
}

/// Writes the queued jobs in batches, in two steps: [`Writer::write`] hands a batch to the engine, and
/// [`Writer::sync`] makes it durable and then acknowledges it.
pub(crate) struct Writer {
    queue: mpsc::UnboundedReceiver<Job>,
    engine: Arc<dyn Engine>,
    watermarks: DurableWatermarks,
    metrics: LogMetrics,
    fatal: FatalSignal,
}

/// Everything to do after a batch is on disk.
#[derive(Default)]
pub(crate) struct Effects {
    appends: Vec<Append>,
    answers: Vec<oneshot::Sender<io::Result<()>>>,
    truncations: BTreeMap<GroupId, Option<LogId>>,
    watermarks: BTreeMap<GroupId, (Option<Vote>, Option<LogId>)>,
    entries: usize,
    bytes: usize,
    needs_sync: bool,
    stop: bool,
}

impl Writer {
    /// Starts the writer thread. It ends on [`Job::Stop`] or on a failure.
    pub(crate) fn start(self) -> io::Result<JoinHandle<()>> {
        std::thread::Builder::new().name("log-writer".to_owned()).spawn(move || self.run())
    }

    fn run(mut self) {
        while let Some(first) = self.queue.blocking_recv() {
            let Some(effects) = self.write(first) else { return };
            if !self.sync(effects) {
                return;
            }
        }
    }

    /// Writes `first` and the jobs queued behind it. Returns `None` if the write failed and the writer has
    /// ended.
    fn write(&mut self, first: Job) -> Option<Effects> {
        let mut batch = Batch::new();
        let mut effects = Effects::default();
        effects.take(first, &mut batch);
        while effects.bytes < BATCH_BYTES && !effects.stop {
            let Ok(job) = self.queue.try_recv() else { break };
            effects.take(job, &mut batch);
        }
        match self.put(batch, &effects) {
            Ok(()) => Some(effects),
            Err(error) => {
                self.fail(effects, &error);
                None
            }
        }
    }

    /// Syncs a batch and answers its callers. Returns false if the writer has ended.
    fn sync(&mut self, effects: Effects) -> bool {
        let (stop, synced) = (effects.stop, self.make_durable(&effects));
        match synced {
            Ok(()) => effects.complete(),
            Err(error) => {
                self.fail(effects, &error);
                return false;
            }
        }
        !stop
    }

    fn put(&mut self, batch: Batch, effects: &Effects) -> io::Result<()> {
        if effects.needs_sync {
            self.metrics.times.begin();
        }
        if !effects.truncations.is_empty() {
            self.watermarks.lower(&effects.truncations)?;
        }
        self.engine.write(batch, Durability::Buffered).map_err(io::Error::other)?;
        for append in &effects.appends {
            append.shared.cache.lock().written(append.epoch, append.last.index + 1);
        }
        Ok(())
    }

    fn make_durable(&mut self, effects: &Effects) -> io::Result<()> {
        if !effects.needs_sync {
            return Ok(());
        }
        self.engine.sync().map_err(io::Error::other)?;
        self.metrics.synced(effects.entries, effects.bytes);
        for (group, (vote, last)) in &effects.watermarks {
            self.watermarks.raise(*group, *vote, *last)?;
        }
        if effects.stop {
            self.watermarks.sync()?;
        }
        Ok(())
    }

    fn fail(&self, effects: Effects, error: &io::Error) {
        self.fatal.raise(format!("write the log: {}", with_causes(error)));
        effects.fail(error);
    }
}

impl Effects {
    fn take(&mut self, job: Job, batch: &mut Batch) {
        match job {
            Job::Append(mut append) => {
                let group = append.shared.group;
                self.entries += append.values.len();
                for (index, value) in std::mem::take(&mut append.values) {
                    batch.put_owned(Column::Log, &keys::entry(group, index), value);
                }
                self.bytes += append.bytes;
                self.watermarks.entry(group).or_default().1 = Some(append.last);
                self.appends.push(append);
                self.needs_sync = true;
            }
            Job::Vote { group, vote, done } => {
                batch.put(Column::Log, &keys::vote(group), &encode(&vote));
                self.watermarks.entry(group).or_default().0 = Some(vote);
                self.answers.push(done);
                self.needs_sync = true;
            }
            Job::Truncate { group, after, done } => {
                let from = after.map_or(0, |after| after.index + 1);
                let (from, to) = (keys::entry(group, from), keys::entries_end(group));
                batch.delete_range(Column::Log, &from, &to);
                let lowest = self.truncations.entry(group).or_insert(after);
                *lowest = (*lowest).min(after);
                self.watermarks.entry(group).or_default().1 = after;
                self.answers.push(done);
                self.needs_sync = true;
            }
            Job::Purge { group, upto } => {
                let (from, to) = (keys::entry(group, 0), keys::entry(group, upto.index + 1));
                batch.delete_range(Column::Log, &from, &to);
                batch.put(Column::Log, &keys::purged(group), &encode(&upto));
            }
            Job::Applied { group, upto } => {
                batch.put(Column::Log, &keys::applied(group), &encode(&upto));
            }
            Job::Sync { done } => {
                self.answers.push(done);
                self.needs_sync = true;
            }
            Job::Stop => {
                self.stop = true;
                self.needs_sync = true;
            }
        }
    }

    fn complete(self) {
        for append in self.appends {
            drop(append.spans);
            append.flushed.io_completed(Ok(()));
            drop(append.permit);
        }
        for answer in self.answers {
            // The caller may have been dropped with its group.
            let _ = answer.send(Ok(()));
        }
    }

    fn fail(self, error: &io::Error) {
        let same = || io::Error::new(error.kind(), error.to_string());
        for append in self.appends {
            append.flushed.io_completed(Err(same()));
        }
        for answer in self.answers {
            let _ = answer.send(Err(same()));
        }
    }
}
