//! Logs of several groups on one engine, and an engine that the test can hold.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use bytes::Bytes;
use net::metrics::Registry;
use openraft::EntryPayload;
use parking_lot::Mutex;
use store::engine::memory::MemoryEngine;
use store::engine::{Direction, DiskError, Visit};
use store::{Batch, Column, Durability, Engine, EngineView, Fault};
use types::GroupId;

use crate::fatal::FatalSignal;
use crate::fixtures::id;
use crate::log::GroupLog;
use crate::log::open::{LogError, open_log, open_watermarks};
use crate::log::watermarks::{DurableWatermarks, Watermark};
use crate::log::writer::{Job, LogQueue};
use crate::metrics::{LogMetrics, NodeMetrics};
use crate::raft_types::{CommandBytes, Entry};

/// The logs of all groups on one engine, with their watermarks in a directory.
pub(in crate::log) struct Logs {
    engine: Arc<dyn Engine>,
    pub(in crate::log) queue: LogQueue,
    pub(in crate::log) metrics: LogMetrics,
    pub(in crate::log) fatal: FatalSignal,
    watermarks: BTreeMap<GroupId, Watermark>,
    writer: JoinHandle<()>,
}

impl Logs {
    pub(in crate::log) fn open(engine: Arc<dyn Engine>, directory: &Path) -> Self {
        let path = directory.join("marks");
        if !path.exists() {
            DurableWatermarks::create(&path).unwrap();
        }
        let file = open_watermarks(&path).unwrap();
        let watermarks = file.all().clone();
        let metrics = NodeMetrics::register(&mut Registry::default()).log;
        let fatal = FatalSignal::new();
        let (queue, writer) = LogQueue::new(engine.clone(), file, metrics.clone(), fatal.clone());
        let writer = writer.start().unwrap();
        Logs { engine, queue, metrics, fatal, watermarks, writer }
    }

    pub(in crate::log) fn group(&self, group: u32) -> Result<GroupLog, LogError> {
        let watermark = self.watermarks.get(&GroupId(group)).copied().unwrap_or_default();
        let shared = open_log(&self.engine, GroupId(group), watermark)?;
        Ok(GroupLog::new(shared, self.queue.clone(), self.fatal.clone()))
    }

    pub(in crate::log) fn stop(self) {
        let _ = self.queue.push(Job::Stop);
        self.writer.join().unwrap();
    }
}

pub(in crate::log) fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let payload = EntryPayload::Normal(CommandBytes::from(Bytes::from(vec![index as u8; bytes])));
    Entry { log_id: id(term, index), payload }
}

/// A memory engine that calls the test before it syncs, and before and after it scans forwards.
pub(in crate::log) struct HookedEngine {
    inner: MemoryEngine,
    /// Returns whether the sync succeeds.
    on_sync: Box<dyn Fn() -> bool + Send + Sync>,
    /// Gets whether the scan has read.
    on_scan: Box<dyn Fn(bool) + Send + Sync>,
}

impl HookedEngine {
    /// An engine whose syncs wait for the test and can fail. Returns a signal for each sync, and its release.
    pub(in crate::log) fn held_syncs() -> (Arc<Self>, Receiver<()>, SyncSender<bool>) {
        let (entered, seen) = sync_channel(16);
        let (let_go, release) = sync_channel(16);
        let release = Mutex::new(release);
        let on_sync = Box::new(move || {
            entered.send(()).unwrap();
            release.lock().recv().unwrap()
        });
        let inner = MemoryEngine::new();
        (Arc::new(HookedEngine { inner, on_sync, on_scan: Box::new(|_| {}) }), seen, let_go)
    }

    /// An engine that holds its first forward scan, before or after it has read. Returns a signal that the scan is
    /// held, and its release.
    pub(in crate::log) fn held_scan(has_read: bool) -> (Arc<Self>, Receiver<()>, SyncSender<()>) {
        let (entered, reading) = sync_channel(1);
        let (let_go, release) = sync_channel(1);
        let first = Mutex::new(Some((entered, release)));
        let on_scan = Box::new(move |read| {
            let held = if read == has_read { first.lock().take() } else { None };
            if let Some((entered, release)) = held {
                entered.send(()).unwrap();
                release.recv().unwrap();
            }
        });
        let inner = MemoryEngine::new();
        (Arc::new(HookedEngine { inner, on_sync: Box::new(|| true), on_scan }), reading, let_go)
    }
}

impl EngineView for HookedEngine {
    fn get(&self, column: Column, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.inner.get(column, key)
    }

    fn scan(
        &self,
        column: Column,
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        if matches!(direction, Direction::Reverse) {
            return self.inner.scan(column, from, to, direction, visit);
        }
        (self.on_scan)(false);
        self.inner.scan(column, from, to, direction, visit)?;
        (self.on_scan)(true);
        Ok(())
    }
}

impl Engine for HookedEngine {
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), Fault> {
        self.inner.write(batch, durability)
    }

    fn sync(&self) -> Result<(), Fault> {
        if (self.on_sync)() {
            return self.inner.sync();
        }
        let source = DiskError::new("the disk is gone");
        Err(Fault::Disk { action: "sync", column: Column::Log, source })
    }

    fn flush(&self, column: Column) -> Result<(), Fault> {
        self.inner.flush(column)
    }

    fn snapshot(&self) -> Arc<dyn EngineView> {
        self.inner.snapshot()
    }
}
