use net::metrics::Registry;
use store::Machine;
use store::engine::memory::MemoryEngine;
use types::GroupId;

use super::*;
use crate::fatal::FatalSignal;
use crate::log::open::open_log;
use crate::metrics::NodeMetrics;
use crate::raft_types::leader_id;
use crate::state_machine::apply_threads::ApplyThreads;
use crate::wire::bounds::END;

fn opened(engine: Arc<MemoryEngine>) -> Result<Arc<GroupState>, store::Fault> {
    let metrics = NodeMetrics::register(&mut Registry::default()).group(GroupId(2));
    GroupState::open(engine, GroupId(2), metrics, FatalSignal::new())
}

fn machine() -> StateMachine {
    on_thread(ApplyThread::default())
}

fn on_thread(thread: ApplyThread) -> StateMachine {
    let engine = Arc::new(MemoryEngine::new());
    let log = open_log(&(engine.clone() as Arc<_>), GroupId(2), Default::default()).unwrap();
    StateMachine::new(opened(engine).unwrap(), log, thread, 10_000)
}

/// openraft goes on while a batch is applied, but sees the state only after it.
#[tokio::test]
async fn the_state_is_shown_after_the_batch_in_progress() {
    let threads = ApplyThreads::start(&FatalSignal::new()).unwrap();
    let mut machine = on_thread(threads.of(GroupId(2)));
    let (release, held) = std::sync::mpsc::channel();
    let _busy = machine.thread.run(move || held.recv());
    let log_id = LogId::new(leader_id(1, 1), 1);
    let entry = Entry { log_id, payload: EntryPayload::Blank };
    machine.apply_entries(vec![(entry, None)]).await.unwrap();
    assert_eq!(machine.state.applied_index(), None);

    let mut shown = std::pin::pin!(machine.applied_state());
    assert!(futures::poll!(shown.as_mut()).is_pending());
    release.send(()).unwrap();
    assert_eq!(shown.await.unwrap().0, Some(log_id));
}

/// An entry that was not applied must not be taken for applied.
#[tokio::test]
async fn a_panic_while_applying_ends_the_node() {
    let fatal = FatalSignal::new();
    let thread = ApplyThreads::start(&fatal).unwrap().of(GroupId(2));
    let lost = thread.run::<()>(|| panic!("as a bug may"));
    assert!(lost.await.is_err());
    assert_eq!(fatal.wait().await.reason(), "applying entries panicked");
}

/// A snapshot allows a log purge, but a replica that is receiving the state needs the entries after it.
#[tokio::test]
async fn a_snapshot_waits_while_the_state_is_sent() {
    let mut machine = machine();
    let one = PinnedState::new(&machine.state, SnapshotMeta::default()).await.unwrap();
    let other = PinnedState::new(&machine.state, SnapshotMeta::default()).await.unwrap();
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    drop(one);
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    assert!(machine.try_create_snapshot_builder(true).await.is_some(), "an order is an order");
    drop(other);
    assert!(machine.try_create_snapshot_builder(false).await.is_some());
}

#[tokio::test]
async fn transfers_share_a_view_until_they_end_or_the_log_may_be_purged() {
    let mut machine = machine();
    let snapshot_after = async |machine: &mut StateMachine, index| {
        let log_id = LogId::new(leader_id(1, 1), index);
        let entry = Entry { log_id, payload: EntryPayload::Blank };
        machine.apply_entries(vec![(entry, None)]).await.unwrap();
        let snapshot = machine.get_current_snapshot().await.unwrap().unwrap();
        (snapshot.meta.last_log_id.unwrap().index, snapshot)
    };

    let _running = snapshot_after(&mut machine, 1).await;
    assert_eq!(snapshot_after(&mut machine, 2).await.0, 1);
    machine.get_snapshot_builder().await;
    assert_eq!(snapshot_after(&mut machine, 3).await.0, 3);
    assert_eq!(snapshot_after(&mut machine, 4).await.0, 4);
}

/// Back-to-back transfers must not let the log grow without bound.
#[tokio::test]
async fn a_snapshot_waits_for_a_limited_time() {
    let mut machine = machine();
    let _sending = PinnedState::new(&machine.state, SnapshotMeta::default()).await.unwrap();
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    machine.delayed_since =
        machine.delayed_since.and_then(|since| since.checked_sub(SNAPSHOT_DELAY_MAX));
    assert!(machine.try_create_snapshot_builder(false).await.is_some());
    assert!(machine.try_create_snapshot_builder(false).await.is_none(), "the next one waits again");
}

/// openraft would continue from such a position at every start.
#[test]
fn a_position_out_of_range_is_damage() {
    let applied = |term, index| {
        let engine = Arc::new(MemoryEngine::new());
        let mut machine = Machine::open(engine.clone(), GroupId(2)).unwrap();
        let position = store::Position { term, leader: 1, index };
        machine.apply(&[store::Entry { position, payload: store::Payload::Blank }]).unwrap();
        opened(engine)
    };
    assert!(applied(END - 1, END - 1).is_ok());
    for (term, index) in [(1, END), (1, u64::MAX), (u64::MAX, 1)] {
        let fault = applied(term, index).err().unwrap();
        assert_eq!(fault.damage(), Some(store::Damage::State), "{fault}");
    }
}
