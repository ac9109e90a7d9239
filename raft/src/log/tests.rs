use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use futures::TryStreamExt;
use openraft::storage::{
    IOFlushed, RaftLogReader, RaftLogStorage, RaftLogStorageExt, RaftStateMachine,
};
use openraft::type_config::TypeConfigExt;
use store::engine::memory::{Crash, MemoryEngine};
use store::engine::rocks::{Memory, RocksEngine};
use store::{Batch, Column, Durability, Engine};
use types::GroupId;

use super::open::{CACHE_BYTES, LogError, open_log, open_watermarks};
use super::watermarks::{self, DurableWatermarks, Watermark};
use super::{GroupLog, RUN_BYTES, keys};
use crate::fixtures::{blank, id, vote};
use crate::metrics::NodeMetrics;
use crate::raft_types::TypeConfig;
use crate::state_machine::StateMachine;
use crate::state_machine::group_state::GroupState;
use crate::wire::bounds::END;
use crate::wire::encode;

pub(super) mod harness;

use harness::{HookedEngine, Logs, entry};

async fn indexes(log: &mut GroupLog) -> Vec<u64> {
    log.try_get_log_entries(..).await.unwrap().iter().map(|entry| entry.log_id.index).collect()
}

/// Changes of any number of groups that queue up during a sync share the next one.
#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::async_yields_async, reason = "queued now, awaited later")]
async fn one_sync_serves_all_groups() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, entered, release) = HookedEngine::held_syncs();
    let logs = Logs::open(engine, directory.path());
    let append = |group: u32| {
        let mut log = logs.group(group).unwrap();
        let (done, answer) = TypeConfig::oneshot();
        async move {
            log.append([entry(1, 0, 10), entry(1, 1, 10)], IOFlushed::signal(done)).await.unwrap();
            answer
        }
    };
    let first = append(0).await;
    entered.recv().unwrap();
    let mut rest = Vec::new();
    for group in 1..=8 {
        rest.push(append(group).await);
    }
    let mut log = logs.group(9).unwrap();
    let third = vote(3);
    let mut voted = std::pin::pin!(log.save_vote(&third));
    assert!(futures::poll!(voted.as_mut()).is_pending(), "a vote waits for its sync");
    release.send(true).unwrap();
    first.await.unwrap().unwrap();
    entered.recv().unwrap();
    release.send(true).unwrap();
    for answer in rest {
        answer.await.unwrap().unwrap();
    }
    voted.await.unwrap();
    assert_eq!(logs.metrics.syncs.get(), 2, "one for the first, one for all that waited");
    drop(release);
}

/// A failed sync acknowledges nothing, then or later, and ends the node.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_sync_acknowledges_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, entered, release) = HookedEngine::held_syncs();
    let logs = Logs::open(engine, directory.path());
    let mut log = logs.group(0).unwrap();
    release.send(false).unwrap();
    log.blocking_append([entry(1, 0, 10)]).await.unwrap_err();
    entered.recv().unwrap();
    assert!(logs.fatal.wait().await.reason().contains("sync the column log"));
    log.save_vote(&vote(2)).await.unwrap_err();
    log.blocking_append([entry(1, 1, 10)]).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_changes_survive_a_power_loss() {
    let directory = tempfile::tempdir().unwrap();
    let engine = Arc::new(MemoryEngine::new());
    let logs = Logs::open(engine.clone(), directory.path());
    let mut log = logs.group(3).unwrap();
    log.save_vote(&vote(4)).await.unwrap();
    log.blocking_append((0..10).map(|index| entry(4, index, 100))).await.unwrap();
    log.truncate_after(Some(id(4, 6))).await.unwrap();
    log.purge(id(4, 2)).await.unwrap();
    log.blocking_append([entry(5, 7, 100)]).await.unwrap();
    engine.crash(Crash::Power);

    let logs = Logs::open(engine, directory.path());
    let mut log = logs.group(3).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(vote(4)));
    assert_eq!(indexes(&mut log).await, [3, 4, 5, 6, 7]);
    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(4, 2)), Some(id(5, 7))));
}

/// A log that is shorter than it was on disk, or has an older vote, is refused.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_below_its_watermark_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let logs = Logs::open(Arc::new(MemoryEngine::new()), directory.path());
    let mut voted = logs.group(1).unwrap();
    voted.save_vote(&vote(4)).await.unwrap();
    let mut written = logs.group(2).unwrap();
    written.blocking_append([entry(1, 0, 10), entry(1, 1, 10)]).await.unwrap();
    logs.stop();

    // A new engine has lost everything, but the watermarks remain.
    let logs = Logs::open(Arc::new(MemoryEngine::new()), directory.path());
    let error = |group| logs.group(group).err().unwrap().to_string();
    assert!(error(1).contains("the log of group 1 regressed: the vote"), "{}", error(1));
    assert!(error(2).contains("the log of group 2 regressed: the last entry"), "{}", error(2));
    logs.group(3).unwrap();
}

/// A truncation lowers the watermark first, so an intact log is never refused.
#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_log_is_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let engine = Arc::new(MemoryEngine::new());
    let logs = Logs::open(engine.clone(), directory.path());
    let mut log = logs.group(1).unwrap();
    log.blocking_append((0..10).map(|index| entry(1, index, 10))).await.unwrap();
    log.truncate_after(Some(id(1, 4))).await.unwrap();
    engine.crash(Crash::Power);

    let logs = Logs::open(engine.clone(), directory.path());
    let mut log = logs.group(1).unwrap();
    assert_eq!(indexes(&mut log).await, [0, 1, 2, 3, 4]);
    log.truncate_after(None).await.unwrap();
    engine.crash(Crash::Power);
    let logs = Logs::open(engine, directory.path());
    assert!(indexes(&mut logs.group(1).unwrap()).await.is_empty());
}

#[test]
fn damaged_watermarks_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("marks");
    DurableWatermarks::create(&path).unwrap();
    let mut file = open_watermarks(&path).unwrap();
    file.raise(GroupId(2), Some(vote(3)), Some(id(3, 9))).unwrap();
    let found = open_watermarks(&path).unwrap().all()[&GroupId(2)];
    assert_eq!((found.vote, found.last), (Some(vote(3)), Some(id(3, 9))));

    let whole = std::fs::read(&path).unwrap();
    for at in [0, 3 * 64 + 1, 3 * 64 + 30, 3 * 64 + 63] {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(open_watermarks(&path).is_err(), "byte {at}");
    }
    std::fs::remove_file(&path).unwrap();
    assert!(matches!(open_watermarks(&path), Err(LogError::DurableWatermarks { .. })));
    DurableWatermarks::create(&path).unwrap();
    assert!(
        DurableWatermarks::create(&path).is_err(),
        "watermarks are never replaced by a new file"
    );
}

/// Evicted entries are read from disk. There is no hole between disk and cache, and each read respects its
/// byte limit.
#[tokio::test(flavor = "multi_thread")]
async fn reads_join_disk_and_cache_without_a_hole() {
    let directory = tempfile::tempdir().unwrap();
    let logs = Logs::open(Arc::new(MemoryEngine::new()), directory.path());
    let mut log = logs.group(1).unwrap();
    // Twice the capacity of the cache.
    let count = 2 * CACHE_BYTES as u64 / (64 << 10);
    for index in 0..count {
        log.blocking_append([entry(1, index, 64 << 10)]).await.unwrap();
    }
    assert!(log.shared.cache.lock().first_index() > 0, "nothing was evicted");
    assert_eq!(indexes(&mut log).await, (0..count).collect::<Vec<_>>());
    let run = log.limited_get_log_entries(0, count).await.unwrap();
    assert_eq!(run.len(), RUN_BYTES / (64 << 10) - 1, "a run is bounded in bytes");
    assert_eq!(run[0], entry(1, 0, 64 << 10));
}

const CHILD: &str = "HOLDFAST_TEST_LOG_DIRECTORY";

/// Runs in a child process of the next test: appends until it is killed and prints each acknowledged index.
#[tokio::test(flavor = "multi_thread")]
async fn appends_until_killed() {
    let Ok(directory) = std::env::var(CHILD) else { return };
    let directory = Path::new(&directory);
    let engine = RocksEngine::open(&directory.join("db"), Memory::default()).unwrap();
    let logs = Logs::open(Arc::new(engine), directory);
    let mut log = logs.group(1).unwrap();
    let mut next = log.get_log_state().await.unwrap().last_log_id.map_or(0, |id| id.index + 1);
    loop {
        log.blocking_append([entry(1, next, 100)]).await.unwrap();
        writeln!(std::io::stdout(), "\nacknowledged {next}").unwrap();
        next += 1;
    }
}

/// After SIGKILL at any moment, all acknowledged entries are present, and the log passes its watermark check.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_process_keeps_acknowledged_entries() {
    let directory = tempfile::tempdir().unwrap();
    for round in 1..=3_u64 {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "log::tests::appends_until_killed", "--nocapture"])
            .env(CHILD, directory.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut acknowledged = None;
        for line in BufReader::new(child.stdout.take().unwrap()).lines() {
            let Ok(line) = line else { break };
            if let Some(index) = line.strip_prefix("acknowledged ") {
                acknowledged = Some(index.parse::<u64>().unwrap());
            }
            if acknowledged.is_some_and(|index| index >= 40 * round) {
                child.kill().unwrap();
            }
        }
        child.wait().unwrap();
        let acknowledged = acknowledged.unwrap();
        let engine = RocksEngine::open(&directory.path().join("db"), Memory::default()).unwrap();
        let logs = Logs::open(Arc::new(engine), directory.path());
        let mut log = logs.group(1).unwrap();
        let found = indexes(&mut log).await;
        assert!(found.len() as u64 > acknowledged, "{} of {acknowledged}", found.len());
        assert_eq!(found, (0..found.len() as u64).collect::<Vec<_>>());
        logs.stop();
    }
}

/// A term or index out of range on disk is damage. It is found when the log is opened, so that the node is
/// repaired instead of failing at every start.
#[test]
fn terms_and_indexes_out_of_range_are_damage() {
    let last = END - 1;
    let opened = |key: Vec<u8>, value: &[u8]| {
        let engine = MemoryEngine::new();
        let mut batch = Batch::new();
        batch.put(Column::Log, &key, value);
        engine.write(batch, Durability::Synced).unwrap();
        let engine: Arc<dyn Engine> = Arc::new(engine);
        open_log(&engine, GroupId(2), Watermark::default())
    };
    let entry_at = |term, index| {
        opened(keys::entry(GroupId(2), index), &super::entry::encode_entry(&blank(term, index)))
    };
    let purged_at = |term, index| opened(keys::purged(GroupId(2)), &encode(&id(term, index)));
    let voted_in = |term| opened(keys::vote(GroupId(2)), &encode(&vote(term)));
    for sound in [entry_at(last, last), purged_at(last, last), voted_in(last)] {
        sound.unwrap();
    }
    for number in [END, u64::MAX] {
        for damaged in [
            entry_at(1, number),
            entry_at(number, 1),
            purged_at(1, number),
            purged_at(number, 1),
            voted_in(number),
        ] {
            let error = damaged.err().unwrap();
            assert!(error.damage() == Some(store::Damage::Log), "{error}");
        }
    }
}

/// A watermark out of range would reject every log.
#[test]
fn watermarks_out_of_range_are_damage() {
    let marked = |term, index| Watermark { vote: Some(vote(term)), last: Some(id(1, index)) };
    let last = END - 1;
    for (term, index, sound) in [(last, last, true), (last + 1, 1, false), (1, u64::MAX, false)] {
        let slot = watermarks::encode(GroupId(2), &marked(term, index));
        assert_eq!(watermarks::decode(&slot).is_some(), sound, "{term} {index}");
    }
}

/// A file longer than the watermarks of all possible groups is refused before any memory is allocated.
#[test]
fn the_watermark_file_has_a_maximum_length() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("marks");
    DurableWatermarks::create(&path).unwrap();
    DurableWatermarks::reserve(&path, 2 + 4096).unwrap();
    open_watermarks(&path).unwrap();
    assert!(DurableWatermarks::reserve(&path, 3 + 4096).is_err());
    let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
    file.set_len(file.metadata().unwrap().len() + 1).unwrap();
    let error = open_watermarks(&path).err().unwrap();
    assert!(error.damage() == Some(store::Damage::Log), "{error}");
}

#[tokio::test]
async fn openraft_gets_no_commands_and_a_bounded_part_of_a_backlog_and_all_of_it_is_applied() {
    const BACKLOG: u64 = 100_000;
    let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
    let directory = tempfile::tempdir().unwrap();
    let logs = Logs::open(engine.clone(), directory.path());
    let mut log = logs.group(2).unwrap();
    log.blocking_append((0..BACKLOG).map(|index| blank(1, index))).await.unwrap();
    log.blocking_append([entry(1, BACKLOG, 1_000)]).await.unwrap();
    let metrics = NodeMetrics::register(&mut Default::default()).group(GroupId(2));
    let state = GroupState::open(engine, GroupId(2), metrics, logs.fatal.clone()).unwrap();
    let mut machine = StateMachine::new(state, log.shared.clone(), Default::default(), 10_000);

    let mut outline: Vec<_> = log.entries_stream(..=BACKLOG).await.try_collect().await.unwrap();
    let command = outline.pop().unwrap();

    assert_eq!(command.payload, openraft::EntryPayload::Blank);
    assert!(outline.len() < 85_000, "{}", outline.len());
    let outline = outline.into_iter().map(|entry| Ok((entry, None)));
    machine.apply(futures::stream::iter(outline)).await.unwrap();
    assert_eq!(machine.applied_state().await.unwrap().0, Some(id(1, BACKLOG - 1)));
}
