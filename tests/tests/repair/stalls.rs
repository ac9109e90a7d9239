//! Only a node that makes progress leads, and slow disks on all nodes stop nothing.

use ops::cluster::Signal;
use std::{
    os::unix::net::UnixDatagram,
    time::{Duration, Instant},
};
use testkit::stall::{Call, Stall};
use tests::damage::blob_files;
use tests::{ClusterPlan, TestCluster, Writers, binary, eventually, push_record, write_script};
use tokio::time::timeout;

/// Three nodes, each on a disk that the test controls.
async fn start() -> (TestCluster, [Stall; 3]) {
    let mut cluster = ClusterPlan::of(3).with_metrics().create();
    let disks = [0, 1, 2].map(|node| {
        let disk = Stall::new(&binary(), &cluster.data(node)).unwrap();
        cluster.install(node, disk.program());
        disk
    });
    cluster.form(&[0, 1, 2], 1).await;
    (cluster, disks)
}

async fn await_other_leaders(cluster: &TestCluster, node: usize) {
    let name = &cluster.nodes()[node].plan.name;
    cluster
        .await_status((node + 1) % 3, "other nodes lead", |status| {
            status.groups.iter().all(|group| !group.leader.is_empty() && group.leader != *name)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn writes_resume_within_five_seconds_when_the_disk_of_the_leader_hangs() {
    let (mut cluster, disks) = start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    for call in [Call::Write, Call::Sync, Call::Read] {
        let (hung, began) = (cluster.leader().await, Instant::now());
        disks[hung].hang(&[call]);
        push_record(&mut phone, &format!("{call:?}"), "during the stall").await;
        assert!(began.elapsed() < Duration::from_secs(5), "{call:?}: {:?}", began.elapsed());
        await_other_leaders(&cluster, hung).await;
        disks[hung].release();
        cluster.await_equal_state().await;
        assert_eq!(cluster.exit_code(hung), None, "{call:?}: a short stall ends no node");
    }
    cluster.add_device(&code, "tablet").await.get("Write").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn writes_resume_within_five_seconds_when_the_leader_is_frozen() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    phone.set_deadlines(client::Deadlines::default()).unwrap();
    push_record(&mut phone, "first", "finds the leader").await;

    let leader = cluster.leader().await;
    cluster.signal(leader, Signal::STOP);
    let began = Instant::now();
    push_record(&mut phone, "second", "goes to the frozen node").await;

    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
}

/// Starts the only node again, with these variables, on a disk that the test controls.
async fn restart_with(cluster: &mut TestCluster, variables: &str) -> Stall {
    let disk = Stall::new(&binary(), &cluster.data(0)).unwrap();
    let script = cluster.scratch().join("holdfast");
    write_script(&script, &format!("{variables} exec {} \"$@\"", disk.program().display()));
    cluster.stop_node(0).await;
    cluster.install(0, script);
    cluster.start_node(0).await;
    cluster.await_leaders().await;
    disk
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_hung_read_blocks_no_runtime_thread_and_ends_the_node() {
    let mut cluster = ClusterPlan::of(1).setting("repair.scrub_s", 0).with_metrics().start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    for number in 0..4 {
        push_record(&mut phone, &format!("in no cache after a restart {number}"), vec![7; 20_000])
            .await;
    }
    let disk = restart_with(&mut cluster, "TOKIO_WORKER_THREADS=1").await;

    disk.hang(&[Call::Read]);
    let (endpoints, patience) = (cluster.endpoints(), Duration::from_secs(5));
    assert!(timeout(patience, cluster.try_add_device(&code, "tablet", &endpoints)).await.is_err());
    assert!(timeout(patience, cluster.metrics(0)).await.expect("the runtime runs").is_some());

    let (code, log) = cluster.await_exit(0).await;
    assert!(code == 3 && log.contains("has not returned for 20 s"), "{code}: {log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_watchdog_is_not_fed_while_the_disk_hangs() {
    let mut cluster = TestCluster::start(1).await;
    let path = cluster.scratch().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
    let watched = format!("NOTIFY_SOCKET={} WATCHDOG_USEC=400000", path.display());
    let disk = restart_with(&mut cluster, &watched).await;

    disk.hang(&[Call::Sync]);
    let fed = std::iter::from_fn(|| socket.recv(&mut [0; 64]).ok()).take(200).count();
    assert!(fed < 200 && cluster.exit_code(0).is_none(), "{fed} messages");
    disk.release();
    socket.recv(&mut [0; 64]).expect("it is fed again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn pushes_go_on_when_the_clock_is_set_back_during_a_flush() {
    let mut cluster = ClusterPlan::of(1).setting("memory.write_buffer_mib", 4).start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let disk = restart_with(&mut cluster, "").await;

    disk.let_flushes_oversleep(3_600);
    // These records fill all write buffers twice.
    for number in 0..100 {
        push_record(&mut phone, &number.to_string(), vec![7; 250 << 10]).await;
    }

    assert!(!blob_files(&cluster.database(0)).is_empty());
}

/// Only the collector reads the oldest blob file.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_shutdown_does_not_wait_for_a_collection_of_garbage() {
    let plan = ClusterPlan::of(1).setting("memory.write_buffer_mib", 4);
    let mut cluster = plan.setting("repair.scrub_s", 0).start().await;
    let ((mut phone, code), body) = (cluster.create_wallet("phone").await, vec![7; 250 << 10]);
    let (database, mut pushes) = (cluster.database(0), 0);
    eventually("a blob file exists", async || {
        pushes += 1;
        push_record(&mut phone, &format!("kept {pushes}"), body.clone()).await;
        !blob_files(&database).is_empty()
    })
    .await;
    cluster.stop_node(0).await;
    let oldest = Stall::new(&binary(), blob_files(&database).iter().min().unwrap()).unwrap();
    cluster.install(0, oldest.program());
    cluster.start_node(0).await;
    oldest.hang(&[Call::Read]);
    eventually("the collection hangs", async || {
        pushes += 1;
        // A file without live values goes at once, and makes no pass read the oldest.
        push_record(&mut phone, &format!("kept {pushes}"), body.clone()).await;
        for name in 0..8 {
            push_record(&mut phone, &name.to_string(), vec![pushes as u8; body.len()]).await;
        }
        oldest.held() > 0
    })
    .await;

    cluster.signal(0, Signal::TERM);

    assert_eq!(cluster.await_exit(0).await.0, 0);
    oldest.release();
    cluster.start_node(0).await;
    let tablet = cluster.add_device(&code, "tablet").await;
    for name in ["kept 1", "7"] {
        assert_eq!(tablet.get(name).unwrap(), phone.get(name).unwrap());
    }
}

/// The second node is paused for as long, in the middle of a sync.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_idle_node_with_a_hung_disk_gets_no_leadership_and_exits_but_a_paused_one_goes_on() {
    let (mut cluster, disks) = start().await;
    cluster.await_newest_level().await;
    let (paused, hung) = (1, 2);
    disks[hung].hang(&[Call::Write]);
    cluster.await_log(hung, "the disk is stalled").await;
    assert_eq!(cluster.metric(hung, "holdfast_disk_stalled").await, 1.0);
    await_other_leaders(&cluster, hung).await;
    cluster.run_admin(&["transfer", "--group", "2", "--to", "n3"]).await.failed(1, "must not lead");

    disks[paused].hang(&[Call::Sync]);
    eventually("a sync waits", async || disks[paused].held() > 0).await;
    cluster.signal(paused, Signal::STOP);
    let longer_than_the_limit = tokio::time::sleep(Duration::from_secs(21));
    let (code, log) = cluster.await_exit(hung).await;
    assert!(code == 3 && log.contains("has not returned for 20 s"), "{code}: {log}");

    longer_than_the_limit.await;
    cluster.signal(paused, Signal::CONT);
    cluster.await_log(paused, "the disk is stalled").await;
    disks[paused].release();
    cluster.create_wallet("phone").await;
    assert_eq!(cluster.exit_code(paused), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn pushes_go_on_when_every_sync_on_every_node_is_a_stall() {
    let (cluster, disks) = start().await;
    let writers = Writers::start(&cluster, 2, 600).await;
    disks.iter().for_each(|disk| disk.delay(&[Call::Sync], Duration::from_millis(2500)));
    cluster.await_log(0, "the disk is stalled").await;
    writers.await_pushes(4).await;
    assert!((0..3).all(|node| !cluster.log(node).contains("handing over")));
    disks.iter().for_each(Stall::release);
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn nodes_elect_a_leader_when_all_syncs_take_longer_than_the_election_timeout() {
    let (mut cluster, disks) = start().await;
    let (writers, leader) = (Writers::start(&cluster, 1, 600).await, cluster.leader().await);
    disks.iter().for_each(|disk| disk.delay(&[Call::Sync], Duration::from_millis(600)));
    writers.await_pushes(2).await;
    cluster.kill(leader);
    writers.await_pushes(3).await;
    disks.iter().for_each(Stall::release);
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_fast_and_a_slow_survivor_replace_a_leader_that_hangs_or_dies() {
    for is_killed in [true, false] {
        let (mut cluster, disks) = start().await;
        let writers = Writers::start(&cluster, 1, 600).await;
        let leader = cluster.leader().await;
        disks[(leader + 1) % 3].delay(&[Call::Sync], Duration::from_millis(450));
        writers.await_pushes(20).await;

        match is_killed {
            true => cluster.kill(leader),
            false => disks[leader].hang(&[Call::Write]),
        }

        let before_the_exit = Duration::from_secs(18);
        timeout(before_the_exit, writers.await_pushes(3)).await.expect("writes resume");
        disks.iter().for_each(Stall::release);
        writers.stop_and_verify(&cluster).await;
    }
}
