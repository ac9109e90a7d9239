//! State machine of a group: applies committed entries and returns replies.
//!
//! [`Machine::apply`] depends on the state and the entries only. A run of entries becomes one batch with the
//! data, the digest and the position, so a crash loses all of them or none, and applying the same entries
//! again restores them.
//!
//! The batch is not written to the write-ahead log ([`crate::engine`]), because the Raft log already has the
//! entries. The Raft log may therefore be purged only up to the position that [`Machine::flush`] returned.
//!
//! `services` checks signatures and roots before it proposes; `raft` decides when to apply, flush or take a
//! snapshot.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use types::ids::GroupId;

use crate::command::{Command, Reply};
use crate::digest::StateDigest;
use crate::engine::{Batch, Change, Column, Durability, Engine, KeyRange};
use crate::entry::{Applied, Entry, Payload, Position};
use crate::fault::Fault;
use crate::keys::{Key, Prefix};
use crate::patch::Patch;
use crate::read::Reader;
use crate::rows::{AppliedRow, MembershipAt};
use crate::snapshot::{SnapshotError, SnapshotMeta, SnapshotSink, SnapshotSource};
use crate::{codec, incarnation};

mod access;
mod apply;
mod archives;
mod bars;
mod bookkeeping;
mod bootstrap;
mod epochs;
mod error;
mod expiry;
mod groups;
mod guards;
mod min_membership;
mod moves;
mod nodes;
mod placement;
mod push;
mod read_ahead;
mod receipts;
mod registers;
mod restore;
mod row_cache;
mod settings;
mod transfer;
mod view;
mod wallet;

use row_cache::RowCache;
use view::View;

/// The state machine of one group on one node.
///
/// There is one per group and engine. Its owner is the only writer of the group's state.
pub struct Machine {
    engine: Arc<dyn Engine>,
    prefix: Prefix,
    applied: AppliedRow,
    /// Rows of the current incarnation. Empty after a fault.
    rows: RowCache,
    /// The next incarnation that no snapshot uses yet.
    next_incarnation: AtomicU64,
}

impl Machine {
    /// Opens the state of `group`, which may be empty, and removes the leftovers of an interrupted install.
    pub fn open(engine: Arc<dyn Engine>, group: GroupId) -> Result<Self, Fault> {
        let mut machine = Machine::open_lost(engine, group)?;
        match machine.reader()?.get(&Key::Applied)? {
            Some(applied) => machine.applied = applied,
            None if incarnation::is_empty(&*machine.engine, machine.prefix)? => {}
            None => return Err(Fault::Inconsistent { group, what: Key::Applied.kind() }),
        }
        Ok(machine)
    }

    /// Opens a state without reading its position, only to replace or delete it.
    pub fn open_lost(engine: Arc<dyn Engine>, group: GroupId) -> Result<Self, Fault> {
        let prefix = incarnation::current(&*engine, group)?;
        incarnation::remove_others(&*engine, prefix)?;
        let applied = AppliedRow::default();
        let next = prefix.incarnation.checked_add(1);
        let next = next.ok_or(Fault::Inconsistent { group, what: "its incarnation" })?;
        let (rows, next_incarnation) = (RowCache::default(), AtomicU64::new(next));
        Ok(Machine { engine, prefix, applied, rows, next_incarnation })
    }

    pub fn group(&self) -> GroupId {
        self.prefix.group
    }

    /// The last entry and membership applied. Not all of it need be durable: see [`Machine::flush`].
    pub fn applied(&self) -> Applied {
        self.applied.clone().into()
    }

    /// The digest of the complete state: equal on every replica at the same position.
    pub fn digest(&self) -> StateDigest {
        self.applied.digest
    }

    /// Applies a run of committed entries as one batch and returns the reply to each.
    ///
    /// Every replica applies the same entries in the same order. Time and ciphertext were fixed when the
    /// command was proposed, so `apply` needs no clock, no randomness and no key. It does not sync.
    ///
    /// After a [`Fault`] the machine still has the state before the run.
    pub fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Reply>, Fault> {
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        let mut applied = self.applied.clone();
        let mut commands = Vec::with_capacity(entries.len());
        for Entry { position, payload } in entries {
            check_order(applied.position, *position)?;
            applied.position = Some(*position);
            commands.push(match payload {
                Payload::Blank => None,
                Payload::Membership(bytes) => {
                    let (position, bytes) = (*position, bytes.clone());
                    applied.membership = Some(MembershipAt { position, bytes });
                    None
                }
                Payload::Command(bytes) => Some(self.decode(*position, bytes)?),
            });
        }

        let mut rows = std::mem::take(&mut self.rows);
        read_ahead::fill(&mut rows, &self.engine, self.prefix, commands.iter().flatten())?;
        let mut view = View::new(&*self.engine, self.prefix, rows);
        let mut replies = Vec::with_capacity(entries.len());
        for command in commands {
            replies.push(match command {
                Some(command) => apply::apply(&mut view, &command)?,
                None => Reply::Nothing,
            });
        }

        let (mut batch, rows) = view.finish(&mut applied.digest)?;
        let key = Key::Applied.encode(self.prefix);
        batch.put_owned(Column::State, &key, codec::encode(&applied));
        self.engine.write(batch, Durability::Unlogged)?;
        (self.applied, self.rows) = (applied, rows);
        Ok(replies)
    }

    /// Whether applying a command to this state would read or write in a gap. Changes nothing.
    pub fn meets_gap(state: &Reader, command: &Command) -> bool {
        let mut view = View::new(&*state.view, state.prefix, RowCache::default());
        let applied =
            apply::apply(&mut view, command).and_then(|_| view.finish(&mut StateDigest::default()));
        let gaps = state.view.gaps();
        let is_in_gap = |change: &Change| matches!(change, Change::Put { key, .. } | Change::Delete { key, .. } if gaps.contains(key));
        match applied {
            Ok((batch, _)) => batch.changes().iter().any(is_in_gap),
            Err(fault) => fault.is_gap(),
        }
    }

    /// Closes the gaps that a patch covers, durably. Rows outside the gaps stay as they are.
    pub fn fill(&mut self, patch: &Patch) -> Result<(), Fault> {
        let gaps = self.reader()?.gaps();
        let closed = gaps.without(&gaps.without(&patch.ranges));
        let mut batch = Batch::new();
        for range in closed.iter().map(|range| self.prefix.with_range(range)) {
            batch.delete_range(Column::State, &range.start, &range.end);
        }
        for (key, value) in patch.rows.iter().filter(|(key, _)| closed.contains(key)) {
            batch.put(Column::State, &self.prefix.with(key), value);
        }
        self.engine.write(batch, Durability::Unlogged)
    }

    fn decode(&self, position: Position, command: &[u8]) -> Result<Command, Fault> {
        let (group, index) = (self.group(), position.index);
        Command::decode(command).map_err(|source| Fault::Command { group, index, source })
    }

    /// Makes the state durable and returns its position, up to which the log may be purged. The engine
    /// flushes the state of all its groups at once.
    pub fn flush(&self) -> Result<Option<Position>, Fault> {
        self.engine.flush(Column::State)?;
        Ok(self.applied.position)
    }

    /// Deletes the whole state and returns its range, whose space [`Engine::compact`] frees. After a crash the state is
    /// complete or empty.
    pub fn delete(self) -> Result<KeyRange, Fault> {
        incarnation::remove(&*self.engine, self.prefix)?;
        self.engine.flush(Column::State)?;
        let (from, to) = self.prefix.range();
        Ok(from..to)
    }

    pub fn reader(&self) -> Result<Reader, Fault> {
        Reader::open(&*self.engine, self.prefix.group)
    }

    /// Opens a snapshot of the current state, to be sent to another replica frame by frame.
    pub fn snapshot(&self) -> Result<SnapshotSource, Fault> {
        SnapshotSource::open(&*self.engine, self.prefix.group)
    }

    /// Starts to install a snapshot. The frames go into a new incarnation of the group's keys, which is not
    /// read until [`Machine::finish_install`]. If the sink is dropped before, it removes what it wrote.
    pub fn begin_install(&self) -> SnapshotSink {
        let incarnation = self.next_incarnation.fetch_add(1, Ordering::Relaxed);
        SnapshotSink::new(Arc::clone(&self.engine), Prefix { incarnation, ..self.prefix })
    }

    /// Replaces the current state with a received snapshot.
    ///
    /// This verifies the digest, flushes the rows, makes their incarnation the current one with one synced
    /// batch, and then removes the old incarnation. After a crash before the synced batch the group has its
    /// old state, and after it the snapshot.
    ///
    /// Returns [`SnapshotError::Refused`] if the snapshot is unfinished, does not have the announced digest,
    /// belongs to another group or is older than the current state. The group then keeps its state.
    /// [`SnapshotError::Fault`] stops the node.
    pub fn finish_install(&mut self, sink: SnapshotSink) -> Result<SnapshotMeta, SnapshotError> {
        self.finish_install_with(sink, Batch::new())
    }

    /// Like [`Machine::finish_install`], and writes `beside`, changes of `Log` and `Meta`, in the same synced
    /// batch.
    pub fn finish_install_with(
        &mut self,
        sink: SnapshotSink,
        beside: Batch,
    ) -> Result<SnapshotMeta, SnapshotError> {
        let (prefix, applied, meta) = sink.finish(self.applied.position)?;
        incarnation::set_current(&*self.engine, prefix, beside)?;
        let former = std::mem::replace(&mut self.prefix, prefix);
        (self.applied, self.rows) = (applied, RowCache::default());
        // Only the old incarnation: another snapshot may be arriving in yet another one.
        incarnation::remove(&*self.engine, former)?;
        Ok(meta)
    }
}

fn check_order(after: Option<Position>, found: Position) -> Result<(), Fault> {
    match after {
        Some(after)
            if after.index.checked_add(1) != Some(found.index) || found.term < after.term =>
        {
            Err(Fault::OutOfOrder { after, found })
        }
        _ => Ok(()),
    }
}
