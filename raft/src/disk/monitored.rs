//! A storage engine wrapper that ends the node on damage and disk errors.
//!
//! Any failed read ends the node, and the next start checks the files: a leader that cannot read its log must step
//! aside for others. Callers cannot bypass that.
//!
//! It also times each call ([`crate::disk::stall`]), except compactions and scrubs, which take long.

use std::sync::Arc;

use store::engine::{Direction, KeyRange, KeyRanges, Visit};
use store::{Batch, Column, Durability, Engine, EngineView, Fault};

use crate::disk::shared_flush::SharedFlush;
use crate::disk::stall::{Call, StallDetector};
use crate::error::with_causes;
use crate::fatal::FatalSignal;

/// An engine, or a pinned view of one, that reports faults to the node.
pub(crate) struct MonitoredEngine<E: ?Sized> {
    inner: Arc<E>,
    fatal: FatalSignal,
    disk: Arc<StallDetector>,
    state_flush: SharedFlush,
}

impl<E: ?Sized> MonitoredEngine<E> {
    pub(crate) fn new(inner: Arc<E>, fatal: FatalSignal, disk: Arc<StallDetector>) -> Self {
        MonitoredEngine { inner, fatal, disk, state_flush: SharedFlush::default() }
    }

    fn report<T>(&self, result: Result<T, Fault>) -> Result<T, Fault> {
        result.inspect_err(|fault| self.fatal.end_by(fault, with_causes(fault)))
    }
}

impl<E: EngineView + ?Sized> EngineView for MonitoredEngine<E> {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let _running = self.disk.begin(Call::Device);
        self.report(self.inner.get(column, key))
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        // Each step is timed by itself, and the visitor not at all: it may pause.
        let mut running = Some(self.disk.begin(Call::Device));
        let visit = &mut |key: &[u8], value: &[u8]| {
            drop(running.take());
            let flow = visit(key, value);
            running = Some(self.disk.begin(Call::Device));
            flow
        };
        self.report(self.inner.scan(column, from, to, direction, visit))
    }

    fn size(&self, column: Column, from: &[u8], to: &[u8]) -> Result<u64, Fault> {
        let _running = self.disk.begin(Call::Device);
        self.report(self.inner.size(column, from, to))
    }

    fn blob_size(&self, from: &[u8], to: &[u8]) -> Result<u64, Fault> {
        let _running = self.disk.begin(Call::Device);
        self.report(self.inner.blob_size(from, to))
    }

    fn gaps(&self) -> KeyRanges {
        self.inner.gaps()
    }

    fn blocks(&self) -> bool {
        self.inner.blocks()
    }
}

impl<E: Engine + ?Sized> Engine for MonitoredEngine<E> {
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault> {
        let _running = self.disk.begin(Call::Write);
        self.report(self.inner.write(batch, durability))
    }

    fn sync(&self) -> Result<(), Fault> {
        let _running = self.disk.begin(Call::Device);
        self.report(self.inner.sync())
    }

    fn flush(&self, column: Column) -> Result<(), Fault> {
        let flush = || self.disk.time(Call::Flush, || self.inner.flush(column));
        self.report(match column {
            Column::State => self.state_flush.run(flush),
            _ => flush(),
        })
    }

    fn compact(&self, column: Column, from: &[u8], to: &[u8]) -> Result<(), Fault> {
        self.report(self.inner.compact(column, from, to))
    }

    fn compaction_bytes(
        &self,
        column: Column,
        deleted: &KeyRange,
        kept_bytes: u64,
    ) -> Result<u64, Fault> {
        self.report(self.inner.compaction_bytes(column, deleted, kept_bytes))
    }

    fn buffered_bytes(&self) -> u64 {
        self.inner.buffered_bytes()
    }

    /// A failure loses nothing.
    fn collect_garbage(&self, collection: store::engine::Collection<'_>) -> Result<(), Fault> {
        self.inner.collect_garbage(collection)
    }

    fn scrub(&self, below: u64, go_on: &mut dyn FnMut() -> bool) -> Result<u64, Fault> {
        self.report(self.inner.scrub(below, go_on))
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        let _running = self.disk.begin(Call::Device);
        Arc::new(MonitoredEngine::new(self.inner.snapshot(), self.fatal.clone(), self.disk.clone()))
    }
}
