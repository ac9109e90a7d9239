//! Adapter between openraft's state machine and the store's.
//!
//! Entries are applied in batches of bounded size, on the group's thread ([`apply_threads`]), so that a slow disk
//! does not delay heartbeats. openraft hears of a batch when it has been handed to that thread, and can commit
//! further entries meanwhile. Everything else that openraft asks of the state waits for that batch.
//!
//! A batch that meets missing or inconsistent rows waits for the replica's repair, while the group goes on voting and
//! storing entries. The repair may bring a newer state; the entries that it includes are then skipped. Any other fault
//! ends the node.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use store::Applied;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Span;

use crate::error::with_causes;
use crate::log::RUN_BYTES;
use crate::log::open::SharedLog;
use crate::raft_types::command::Trace;
use crate::raft_types::{
    Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig, log_id, position,
};
use crate::wire::{decode, encode};

pub(crate) mod apply_threads;
mod changes;
pub(crate) mod checkpoints;
mod condition;
pub(crate) mod group_state;
pub(crate) mod snapshot;

use apply_threads::ApplyThread;
use group_state::GroupState;
use snapshot::{PinnedState, Snapshot, SnapshotBuilder, SnapshotData};

/// openraft's handle on one group.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// How long a due snapshot may be delayed while the state is being sent. Without this limit, a slow
/// connection would let the log grow without bound.
const SNAPSHOT_DELAY_MAX: Duration = Duration::from_secs(3600);

/// openraft's handle on one group's state.
pub(crate) struct StateMachine {
    state: Arc<GroupState>,
    log: Arc<SharedLog>,
    thread: ApplyThread,
    /// The result of the last batch, which may still be in progress.
    last_run: Option<oneshot::Receiver<io::Result<()>>>,
    /// The last entry that openraft takes for applied. After a repair, the state may be ahead of it.
    last_index: Option<u64>,
    /// Number of entries between two recorded digests.
    digest_entries: u64,
    /// When the first delayed snapshot became due.
    delayed_since: Option<Instant>,
    /// The view that is being sent, as long as the log has all entries after it.
    pinned: Weak<PinnedState>,
}

/// A batch of entries to apply.
#[derive(Default)]
struct Run {
    entries: Vec<store::Entry>,
    answers: Vec<Option<ApplyResponder<TypeConfig>>>,
    /// Trace contexts of the entries that belong to a recorded trace.
    traces: Vec<Trace>,
    /// Whether the digest after the last entry is recorded.
    is_checkpoint: bool,
}

impl Run {
    fn push(&mut self, (entry, answer): EntryResponder<TypeConfig>) {
        if let EntryPayload::Normal(command) = &entry.payload {
            self.traces.extend(command.trace.followed());
        }
        self.entries.push(to_store(entry));
        self.answers.push(answer);
    }

    /// Applies the batch and sends the replies, now or after a repair. The group may have dropped `done`.
    fn apply(mut self, state: &GroupState, done: oneshot::Sender<io::Result<()>>) {
        let mut machine = state.machine.lock();
        // The callers of skipped entries learn that the outcome is unknown.
        let skipped =
            self.entries.partition_point(|entry| state.repair_includes(entry.position.index));
        self.entries.drain(..skipped);
        self.answers.drain(..skipped);
        let Some(last) = self.entries.last().map(|entry| entry.position) else {
            return drop(done.send(Ok(())));
        };
        if state.condition.is_held() {
            return state.park(|state| self.apply(state, done));
        }
        let spans: Vec<Span> =
            self.traces.iter().filter_map(|trace| trace.apply(state.group)).collect();
        let replies = match machine.apply(&self.entries) {
            Ok(replies) => replies,
            Err(fault) if fault.concerns_rows() => {
                if state.condition.set_blocked(true) {
                    let (group, error) = (state.group, with_causes(&fault));
                    tracing::warn!(%group, error, "applying waits for the repair of this replica");
                }
                return state.park(|state| self.apply(state, done));
            }
            Err(fault) => return drop(done.send(Err(state.stop(&fault)))),
        };
        state.condition.set_blocked(false);
        let digest = machine.digest();
        drop(spans);
        state.checkpoints.lock().record(last, digest, self.is_checkpoint);
        for (answer, reply) in self.answers.into_iter().zip(replies) {
            if let Some(answer) = answer {
                answer.send(reply);
            }
        }
        state.changes.applied(&self.entries);
        state.applied.send_replace(Some(last));
        drop(machine);
        drop(done.send(Ok(())));
    }
}

impl StateMachine {
    pub(crate) fn new(
        state: Arc<GroupState>,
        log: Arc<SharedLog>,
        thread: ApplyThread,
        digest_entries: u64,
    ) -> Self {
        StateMachine {
            last_index: state.applied_index(),
            state,
            log,
            thread,
            last_run: None,
            digest_entries,
            delayed_since: None,
            pinned: Weak::new(),
        }
    }

    /// Whether the batch must end with this entry, so that the digest covers exactly the entries up to it.
    fn is_checkpoint(&self, index: u64) -> bool {
        index > 0 && index.is_multiple_of(self.digest_entries)
    }

    /// Applies consecutive entries as one batch, unless a checkpoint lies between them.
    pub(crate) async fn apply_entries(
        &mut self,
        entries: Vec<EntryResponder<TypeConfig>>,
    ) -> io::Result<()> {
        let mut run = Run::default();
        for entry in entries {
            run.is_checkpoint = self.is_checkpoint(entry.0.log_id.index);
            run.push(entry);
            if run.is_checkpoint {
                self.start(std::mem::take(&mut run)).await?;
            }
        }
        if run.entries.is_empty() { Ok(()) } else { self.start(run).await }
    }

    /// Hands a batch to the group's thread, once the last one is applied.
    async fn start(&mut self, run: Run) -> io::Result<()> {
        self.settle().await?;
        let state = self.state.clone();
        self.last_index = run.entries.last().map(|entry| entry.position.index);
        let (done, mut result) = oneshot::channel();
        drop(self.thread.run(move || run.apply(&state, done)));
        if let Ok(applied) = result.try_recv() {
            return applied;
        }
        self.last_run = Some(result);
        Ok(())
    }

    /// Waits until the last batch is applied.
    async fn settle(&mut self) -> io::Result<()> {
        match self.last_run.take() {
            Some(result) => result.await.map_err(io::Error::other)?,
            None => Ok(()),
        }
    }

    /// The snapshot meta for the current state: its position and membership.
    fn meta(&self) -> io::Result<SnapshotMeta> {
        meta(self.state.machine.lock().applied())
    }
}

pub(crate) fn to_store(entry: Entry) -> store::Entry {
    let payload = match &entry.payload {
        EntryPayload::Blank => store::Payload::Blank,
        EntryPayload::Normal(command) => store::Payload::Command(command.bytes.clone()),
        EntryPayload::Membership(membership) => {
            store::Payload::Membership(encode(membership).to_vec())
        }
    };
    store::Entry { position: position(&entry.log_id), payload }
}

/// The snapshot meta for an applied position and membership.
pub(crate) fn meta(applied: Applied) -> io::Result<SnapshotMeta> {
    let last_membership = match applied.membership {
        None => StoredMembership::default(),
        Some((at, bytes)) => {
            let membership = decode(&bytes).map_err(io::Error::other)?;
            StoredMembership::new(Some(log_id(&at)), membership)
        }
    };
    Ok(SnapshotMeta { last_log_id: applied.position.as_ref().map(log_id), last_membership })
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.settle().await?;
        self.meta().map(|meta| (meta.last_log_id, meta.last_membership))
    }

    /// Gets only an outline of the entries, with their callers, and reads the entries from the log.
    async fn apply<S>(&mut self, outline: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut outline: VecDeque<_> = outline.try_collect().await?;
        let Some(mut next) = outline.front().map(|(entry, _)| entry.log_id.index) else {
            return Ok(());
        };

        while let Some(end) = outline.back().map(|(entry, _)| entry.log_id.index + 1) {
            let entries = self.log.read(next, end, RUN_BYTES, &self.state.fatal).await?;
            if entries.first().is_none_or(|first| first.log_id.index != next) {
                return Err(io::Error::other(format!("the log lacks the committed entry {next}")));
            }
            next += entries.len() as u64;

            let with_caller = |entry: Entry| {
                let outlined =
                    outline.pop_front_if(|(outlined, _)| outlined.log_id == entry.log_id);
                (entry, outlined.and_then(|(_, caller)| caller))
            };
            self.apply_entries(entries.into_iter().map(with_caller).collect()).await?;
        }
        Ok(())
    }

    /// Delays snapshots while the state is being sent. A snapshot allows a log purge; the receiving replica
    /// would then lack the entries after the state and need another transfer.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let may_wait = !force && self.state.is_sending();
        if may_wait
            && self.delayed_since.get_or_insert_with(Instant::now).elapsed() < SNAPSHOT_DELAY_MAX
        {
            return None;
        }
        self.delayed_since = None;
        let builder = self.get_snapshot_builder().await;
        // openraft must not purge entries that it has yet to hand over.
        let is_ahead = self.state.repair_includes(self.last_index.map_or(0, |index| index + 1));
        (force || !is_ahead).then_some(builder)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.pinned = Weak::new();
        let meta = self.settle().await.and_then(|()| self.meta());
        SnapshotBuilder { state: self.state.clone(), meta }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> Result<(), io::Error> {
        self.settle().await?;
        self.pinned = Weak::new();
        self.last_index = meta.last_log_id.map(|id| id.index);
        let installed = data.install(&self.state).await;
        if self.last_index.is_some_and(|index| self.state.repair_includes(index + 1)) {
            return Ok(());
        }
        installed?;
        if self.meta()?.last_log_id != meta.last_log_id {
            let group = self.state.group;
            let reason =
                format!("snapshot of group {group}: it ends at another position than announced");
            self.state.fatal.raise(reason.clone());
            return Err(io::Error::other(reason));
        }
        self.state.announce(&self.state.machine.lock());
        self.state.metrics.count(|groups| &groups.snapshots_installed);
        Ok(())
    }

    /// Returns the view of a running transfer if there is one, so that a retry can continue that transfer.
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.settle().await?;
        let meta = self.meta()?;
        if meta.last_log_id.is_none() {
            return Ok(None);
        }
        let pinned = match self.pinned.upgrade() {
            Some(pinned) => pinned,
            None => Arc::new(PinnedState::new(&self.state, meta).await?),
        };
        self.pinned = Arc::downgrade(&pinned);
        Ok(Some(Snapshot { meta: pinned.meta.clone(), snapshot: SnapshotData::Source(pinned) }))
    }
}

#[cfg(test)]
mod tests;
