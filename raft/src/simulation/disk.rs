//! A node's simulated disk: the memory engine, which tracks which data is durable, with injected faults.
//!
//! A handle belongs to one process of its node. When the process ends, data that is not durable is lost,
//! up to a prefix that the seed chooses (whole records: the engine shows nothing of a torn one). From
//! then on the handle refuses every call, so remaining tasks of the dead process can do no harm.
//!
//! Failed writes and syncs keep failing until the process ends. A read fails only once, so a node that
//! ignored the error would continue without the data.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::RngExt;
use store::engine::memory::{Crash, MemoryEngine, Pending};
use store::engine::{Change, Direction, DiskError, Visit};
use store::{Batch, Column, Durability, Engine, EngineView, Fault};
use tokio::time::Instant;
use types::GroupId;

use super::event::{Event, content};
use super::show_vote;
use super::stage::Stage;
use crate::log::{entry, keys};
use crate::raft_types::{LogId, Vote};
use crate::wire::decode;

pub(super) mod records;

use records::Records;

/// How long syncs of a healthy disk take, in milliseconds.
const SYNC_MS: (u64, u64) = (0, 2);

/// The disk of one node. It outlives the node's processes.
pub(super) struct Disk {
    node: u64,
    pub(super) records: Arc<Records>,
    boot: AtomicU64,
    faults: Mutex<Faults>,
    stage: Arc<Stage>,
}

/// Faults that the disk causes.
#[derive(Default)]
struct Faults {
    /// While syncs are slow: their event counter, and their minimum and maximum duration in milliseconds.
    slow: Option<(&'static str, (u64, u64))>,
    /// The number of writing calls before one fails. All later ones fail too.
    fails_in: Option<u32>,
    /// A read that will fail.
    unreadable: Option<Unreadable>,
    /// When the disk first refused a call of the current process.
    refused: Option<Instant>,
}

/// A read that fails once.
#[derive(Clone, Copy)]
pub(super) struct Unreadable {
    pub(super) column: Column,
    /// For the log: only this group, or any if `None`. Other columns ignore it.
    pub(super) group: Option<GroupId>,
    /// The number of matching reads before the failure.
    pub(super) after: u32,
}

impl Disk {
    pub(super) fn new(node: u64, stage: Arc<Stage>) -> Arc<Self> {
        let (records, boot) = (Arc::new(Records(MemoryEngine::new())), AtomicU64::new(0));
        Arc::new(Disk { node, records, boot, faults: Mutex::default(), stage })
    }

    pub(super) fn boot(&self) -> u64 {
        self.boot.load(Ordering::Relaxed)
    }

    /// A handle for the node's current process.
    pub(super) fn handle(self: &Arc<Self>) -> Arc<Handle> {
        Arc::new(Handle { disk: self.clone(), boot: self.boot(), pinned: None })
    }

    /// Ends the current process. Returns the number of lost records.
    pub(super) fn crash(&self, crash: Crash) -> Pending {
        self.boot.fetch_add(1, Ordering::Relaxed);
        let pending = self.records.0.pending();
        let left = |pending: usize| {
            self.stage.draw(|random| match random.random_range(0..3) {
                0 => 0,
                _ => random.random_range(0..=pending),
            })
        };
        let left = Pending { logged: left(pending.logged), unlogged: left(pending.unlogged) };
        self.records.0.crash_leaving(crash, left);
        self.end_failures();
        let logged = if crash == Crash::Power { pending.logged - left.logged } else { 0 };
        Pending { logged, unlogged: pending.unlogged - left.unlogged }
    }

    /// Loses everything that such a crash can lose.
    pub(super) fn lose_all(&self, crash: Crash) {
        self.records.0.crash(crash);
    }

    /// Makes a later writing call fail with EIO.
    pub(super) fn fail_in(&self, calls: u32) {
        self.faults.lock().fails_in = Some(calls);
    }

    /// Makes a later reading call fail with EIO.
    pub(super) fn fail_read(&self, unreadable: Unreadable) {
        self.faults.lock().unreadable = Some(unreadable);
    }

    /// Ends all failures.
    pub(super) fn end_failures(&self) {
        let mut faults = self.faults.lock();
        (faults.fails_in, faults.unreadable, faults.refused) = (None, None, None);
    }

    /// Time since the disk first refused a call of the current process.
    pub(super) fn refused(&self) -> Option<Duration> {
        Some(self.faults.lock().refused?.elapsed())
    }

    /// Makes syncs slow, with a duration in milliseconds. Each one is counted as `counter`.
    pub(super) fn slow(&self, counter: &'static str, from_ms: u64, to_ms: u64) {
        self.faults.lock().slow = Some((counter, (from_ms, to_ms)));
    }

    /// Restores the normal sync duration.
    pub(super) fn end_slowness(&self) {
        self.faults.lock().slow = None;
    }

    /// The duration of the sync that begins now.
    pub(super) fn sync_time(&self) -> Duration {
        let slow = self.faults.lock().slow.inspect(|(counter, _)| self.stage.count(counter, 1));
        let (from, to) = slow.map_or(SYNC_MS, |(_, sync_ms)| sync_ms);
        self.stage.time(from, to)
    }

    /// Reports log writes as events, which the invariants check. Returns the purges, to be reported after the write:
    /// a fetched state becomes current in the same batch.
    fn report(&self, batch: &Batch) -> Vec<Event<'static>> {
        let (node, mut purges) = (self.node, Vec::new());
        for change in batch.changes() {
            match change {
                Change::Put { column: Column::Log, key, value } => {
                    let Some(group) = group_of(key) else { continue };
                    if let Some(index) = keys::index(key) {
                        let read = entry::decode_entry(index, value.clone());
                        let Ok(read) = read else { continue };
                        let content = content(&read.payload);
                        let event = Event::Wrote { node, group, id: read.log_id, content };
                        self.stage.happened(&event);
                    } else if *key == keys::vote(group)
                        && let Ok(vote) = decode::<Vote>(value)
                    {
                        self.stage.note(format_args!("n{node} g{group} vote {}", show_vote(&vote)));
                        self.stage.happened(&Event::Voted { node, group, vote });
                    } else if *key == keys::purged(group)
                        && let Ok(upto) = decode::<LogId>(value)
                    {
                        purges.push(Event::Purged { node, group, upto });
                    }
                }
                Change::DeleteRange { column: Column::Log, from, to } => {
                    let Some(group) = group_of(from) else { continue };
                    let first = keys::index(from).unwrap_or(0);
                    if *to == keys::entries_end(group) {
                        self.stage.count("truncations", 1);
                        self.stage.note(format_args!("n{node} g{group} truncates from {first}"));
                        self.stage.happened(&Event::Truncated { node, group, first });
                    } else if keys::index(to).is_some() {
                        self.stage.count("purges", 1);
                    }
                }
                _ => {}
            }
        }
        purges
    }
}

impl Unreadable {
    fn hits(&self, column: Column, key: &[u8]) -> bool {
        let of_group = || self.group.is_none_or(|group| group_of(key) == Some(group));
        self.column == column && (column != Column::Log || of_group())
    }
}

/// A disk, as opened by one process of its node.
#[derive(Clone)]
pub(super) struct Handle {
    disk: Arc<Disk>,
    boot: u64,
    /// The snapshot that this handle reads, if it is one. Its reads fail as those of the disk do.
    pinned: Option<Arc<dyn EngineView>>,
}

impl Handle {
    fn view(&self) -> &dyn EngineView {
        self.pinned.as_deref().unwrap_or(&self.disk.records.0)
    }

    fn check(&self, column: Column) -> Result<(), Fault> {
        if self.boot == self.disk.boot() { Ok(()) } else { Err(fault("use", column)) }
    }

    /// Fails if this read must fail.
    fn attempt_read(&self, column: Column, key: &[u8]) -> Result<(), Fault> {
        self.check(column)?;
        let mut faults = self.disk.faults.lock();
        let Some(bad) = faults.unreadable.as_mut().filter(|bad| bad.hits(column, key)) else {
            return Ok(());
        };
        if bad.after > 0 {
            bad.after -= 1;
            return Ok(());
        }
        faults.unreadable = None;
        faults.refused.get_or_insert_with(Instant::now);
        drop(faults);
        let stage = &self.disk.stage;
        stage.count("read errors", 1);
        if column == Column::Log {
            stage.count("read errors of the log", 1);
        }
        stage.note(format_args!("n{} EIO on read {column}", self.disk.node));
        Err(fault("read", column))
    }

    /// Whether this writing call succeeds. A failing call may take effect all the same.
    fn attempt(&self, action: &'static str, column: Column) -> Result<bool, Fault> {
        self.check(column)?;
        let mut faults = self.disk.faults.lock();
        match &mut faults.fails_in {
            None => Ok(true),
            Some(0) => {
                faults.refused.get_or_insert_with(Instant::now);
                drop(faults);
                self.disk.stage.count("disk errors", 1);
                self.disk.stage.note(format_args!("n{} EIO on {action} {column}", self.disk.node));
                Ok(false)
            }
            Some(left) => {
                *left -= 1;
                Ok(true)
            }
        }
    }

    fn carry_out(
        &self,
        action: &'static str,
        column: Column,
        work: impl FnOnce(&MemoryEngine) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if self.attempt(action, column)? {
            return work(&self.disk.records.0);
        }
        if self.disk.stage.chance(0.5) {
            work(&self.disk.records.0)?;
        }
        Err(fault(action, column))
    }
}

fn fault(action: &'static str, column: Column) -> Fault {
    let source = DiskError::new(std::io::Error::from_raw_os_error(5));
    Fault::Disk { action, column, source }
}

impl EngineView for Handle {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.attempt_read(column, key)?;
        self.view().get(column, key)
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        // A failing scan may visit some rows before the error.
        let attempt = self.attempt_read(column, from);
        if attempt.is_ok() {
            return self.view().scan(column, from, to, direction, visit);
        }
        self.check(column)?;
        let mut left = self.disk.stage.time(0, 2).as_millis();
        self.view().scan(column, from, to, direction, &mut |key, value| {
            if left == 0 {
                return ControlFlow::Break(());
            }
            left -= 1;
            visit(key, value)
        })?;
        attempt
    }

    fn blocks(&self) -> bool {
        false
    }
}

impl Engine for Handle {
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault> {
        let column = if durability == Durability::Unlogged { Column::State } else { Column::Log };
        self.carry_out("write", column, |engine| {
            let purges = self.disk.report(&batch);
            engine.write(batch, durability)?;
            purges.iter().for_each(|purge| self.disk.stage.happened(purge));
            Ok(())
        })
    }

    fn sync(&self) -> Result<(), Fault> {
        self.carry_out("sync", Column::Log, Engine::sync)
    }

    fn flush(&self, column: Column) -> Result<(), Fault> {
        self.carry_out("flush", column, |engine| engine.flush(column))
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        Arc::new(Handle { pinned: Some(self.disk.records.0.snapshot()), ..self.clone() })
    }
}

/// The group of a log key.
fn group_of(key: &[u8]) -> Option<GroupId> {
    Some(GroupId(u32::from_be_bytes(key.get(..4)?.try_into().ok()?)))
}
