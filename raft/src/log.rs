//! The Raft logs of all groups of this node.
//!
//! * An entry or vote is reported as stored after its fsync.
//! * Votes, appends, truncations and purges of a group reach the disk in order.
//! * The log has no holes.
//! * A log that holds less than it once had on disk is refused at startup.
//!
//! Appended entries are readable at once from an in-memory [`entry_cache::EntryCache`]. The [`writer`] thread
//! writes the queued changes of all groups with one fsync. Reads use the cache; for followers that are far
//! behind, they use the engine, off the async threads.
//!
//! The engine compacts the log. The `state_machine` module applies the entries.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use futures::future::BoxFuture;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::fatal::FatalSignal;
use crate::log::open::SharedLog;
use crate::log::writer::{Append, Job, LogQueue};
use crate::raft_types::{Entry, LogId, TypeConfig, Vote};

pub(crate) mod entry;
mod entry_cache;
pub(crate) mod keys;
pub(crate) mod open;
mod outline;
mod read;
pub(crate) mod replay;
mod size;
pub(crate) mod watermarks;
pub(crate) mod writer;

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod tests;

/// Bytes of entries in one message to a peer, and in one batch that is applied.
pub(crate) const RUN_BYTES: usize = 1 << 20;

/// A candidacy within this time after an undecided one repeats it.
const REPEATED_WITHIN: Duration = Duration::from_secs(5);

/// Gets a new vote, the last entry, and whether the vote repeats a candidacy. May return work that runs while the vote is
/// stored. After that, the work has twice the time of the sync, or of the undecided candidacy.
pub(crate) type OnVote =
    Arc<dyn Fn(Vote, Option<LogId>, bool) -> Option<BoxFuture<'static, ()>> + Send + Sync>;

/// One group's log, as used by openraft. Clones share their state.
#[derive(Clone)]
pub(crate) struct GroupLog {
    shared: Arc<SharedLog>,
    queue: LogQueue,
    fatal: FatalSignal,
    appended: watch::Sender<Option<LogId>>,
    pub(crate) on_vote: OnVote,
}

impl GroupLog {
    pub(crate) fn new(shared: Arc<SharedLog>, queue: LogQueue, fatal: FatalSignal) -> Self {
        GroupLog {
            shared,
            queue,
            fatal,
            appended: watch::Sender::new(None),
            on_vote: Arc::new(|_, _, _| None),
        }
    }

    /// Subscribes to the last entry that was appended since the start.
    pub(crate) fn appended(&self) -> watch::Receiver<Option<LogId>> {
        self.appended.subscribe()
    }

    /// The age of the stored vote, if it is for a recent, undecided candidacy of the same node.
    fn undecided_for(&self, vote: Vote) -> Option<Duration> {
        let stored = (*self.shared.vote.lock())?;
        let (began, _) = (*self.shared.vote_sync.lock())?;
        let is_undecided = !stored.committed && stored.leader_id.node_id == vote.leader_id.node_id;
        Some(began.elapsed()).filter(|age| is_undecided && *age < REPEATED_WITHIN)
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for GroupLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        self.shared.read(start, end, usize::MAX, &self.fatal).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.shared.read(start, end, RUN_BYTES, &self.fatal).await
    }

    /// openraft calls this only for the entries to apply, and gets their [`outline`].
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        let items = match self.shared.outline(start, end, &self.fatal).await {
            Ok(entries) => entries.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        };
        futures::stream::iter(items)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(*self.shared.vote.lock())
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let cache = self.shared.cache.lock();
        Ok(LogState { last_purged_log_id: cache.purged(), last_log_id: cache.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (group, vote) = (self.shared.group, *vote);
        let undecided = self.undecided_for(vote);
        let began = Instant::now();
        let beside =
            (self.on_vote)(vote, self.shared.last(), undecided.is_some()).map(tokio::spawn);
        *self.shared.vote_sync.lock() = Some((began, None));
        self.queue.push_and_wait(|done| Job::Vote { group, vote, done }).await?;
        *self.shared.vote.lock() = Some(vote);
        let mut took = began.elapsed();
        if let Some(work) = beside
            && timeout(2 * took.max(undecided.unwrap_or_default()), work).await.is_ok()
        {
            took = took.max(began.elapsed() - took);
        }
        *self.shared.vote_sync.lock() = Some((began, Some(took)));
        Ok(())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut entries: Vec<Entry> = entries.into_iter().collect();
        let Some(last) = entries.last().map(|entry| entry.log_id) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let encode = |entry: &mut Entry| (entry.log_id.index, entry::encode_and_share(entry));
        let values: Vec<_> = entries.iter_mut().map(encode).collect();
        let bytes = values.iter().map(|(_, value)| value.len()).sum();
        let group = self.shared.group;
        let spans = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => command.trace.append(group),
            _ => None,
        });
        let spans = spans.collect();
        let permit = self.queue.permit(bytes).await?;
        let epoch = {
            let mut cache = self.shared.cache.lock();
            for entry in entries {
                cache.push(entry);
            }
            cache.epoch()
        };
        let shared = self.shared.clone();
        self.queue.push(Job::Append(Append {
            shared,
            values,
            bytes,
            last,
            epoch,
            flushed: callback,
            permit,
            spans,
        }))?;
        self.appended.send_replace(Some(last));
        Ok(())
    }

    async fn truncate_after(&mut self, after: Option<LogId>) -> Result<(), io::Error> {
        let group = self.shared.group;
        {
            let mut cache = self.shared.cache.lock();
            if after.is_some_and(|after| after.index + 1 >= cache.end_index()) {
                return Ok(());
            }
            cache.truncate_after(after);
        }
        self.queue.push_and_wait(|done| Job::Truncate { group, after, done }).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let group = self.shared.group;
        self.shared.cache.lock().purge(upto);
        self.queue.push(Job::Purge { group, upto })
    }
}
