//! openraft's storage test suite, on the memory engine and on RocksDB.
//!
//! Tests that need openraft's types are unit tests, because these types do not leave the crate.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use futures::{Stream, StreamExt};
use net::metrics::Registry;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, OptionalSend, StorageError};
use store::Engine;
use store::engine::memory::MemoryEngine;
use store::engine::rocks::{Memory, RocksEngine};
use tempfile::TempDir;
use types::GroupId;

use crate::log::GroupLog;
use crate::log::tests::harness::Logs;
use crate::log::writer::{Job, LogQueue};
use crate::metrics::NodeMetrics;
use crate::raft_types::{Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::state_machine::StateMachine;
use crate::state_machine::apply_threads::{ApplyThread, ApplyThreads};
use crate::state_machine::group_state::GroupState;
use crate::state_machine::snapshot::{Snapshot, SnapshotBuilder, SnapshotData};

/// Fills a gap in the suite's entries with blank ones: it skips from index 3 to 5, which Raft never does and
/// the store refuses. The suite also applies entries that its log lacks. Everything else is production code.
struct GapFiller(StateMachine);

impl RaftStateMachine<TypeConfig> for GapFiller {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut last = self.0.applied_state().await?.0;
        let mut filled: Vec<EntryResponder<TypeConfig>> = Vec::new();
        while let Some(item) = entries.next().await {
            let (entry, answer) = item?;
            for index in last.map_or(entry.log_id.index, |last| last.index + 1)..entry.log_id.index
            {
                let log_id = LogId::new(entry.log_id.leader_id, index);
                filled.push((Entry { log_id, payload: EntryPayload::Blank }, None));
            }
            last = Some(entry.log_id);
            filled.push((entry, answer));
        }
        self.0.apply_entries(filled).await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        self.0.try_create_snapshot_builder(force).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> Result<(), io::Error> {
        self.0.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.0.get_current_snapshot().await
    }
}

/// Owns a store's directory and stops its writer. Waits until no file in the directory is open, because a
/// database that is being closed writes more files, which would be left behind.
struct Guard {
    directory: TempDir,
    queue: LogQueue,
}

impl Guard {
    fn is_in_use(&self) -> bool {
        let open = fs::read_dir("/proc/self/fd").unwrap().flatten();
        open.filter_map(|file| fs::read_link(file.path()).ok())
            .any(|file| file.starts_with(self.directory.path()))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // The writer may have stopped already.
        let _ = self.queue.push(Job::Stop);
        let until = Instant::now() + Duration::from_secs(30);
        while self.is_in_use() && Instant::now() < until {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

struct Builder {
    on_disk: bool,
}

impl StoreBuilder<TypeConfig, GroupLog, GapFiller, Guard> for Builder {
    async fn build(&self) -> Result<(Guard, GroupLog, GapFiller), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().unwrap();
        let engine: Arc<dyn Engine> = if self.on_disk {
            let path = directory.path().join("db");
            Arc::new(RocksEngine::open(&path, Memory::default()).unwrap())
        } else {
            Arc::new(MemoryEngine::new())
        };
        let logs = Logs::open(engine.clone(), directory.path());
        let group = GroupId(7);
        let metrics = NodeMetrics::register(&mut Registry::default()).group(group);
        let state = GroupState::open(engine, group, metrics, logs.fatal.clone()).unwrap();
        let thread = match self.on_disk {
            true => ApplyThreads::start(&logs.fatal).unwrap().of(group),
            false => ApplyThread::default(),
        };
        let guard = Guard { directory, queue: logs.queue.clone() };
        let log = logs.group(group.0).unwrap();
        let machine = StateMachine::new(state, log.shared.clone(), thread, 10_000);
        Ok((guard, log, GapFiller(machine)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_engine_passes_the_storage_suite() {
    Suite::test_all(Builder { on_disk: false }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rocksdb_passes_the_storage_suite() {
    Suite::test_all(Builder { on_disk: true }).await.unwrap();
}
