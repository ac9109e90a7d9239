//! With full, failing and slow disks, no answer is wrong and no acknowledged write is lost.

use client::{ClientError, Deadlines, Record, Wallet};
use jepsen::inject::{
    calls::{Injected, SYNCS},
    disk::{LossyDisk, SmallDisk},
};
use ops::cluster::Scratch;
use std::time::{Duration, Instant};
use testkit::available;
use tests::{ClusterPlan, TestCluster, Writers, push_record, until, verify};

/// Changes the syncs of a running node, with the syntax of strace.
fn inject(cluster: &TestCluster, node: usize, effect: &str) -> Option<Injected> {
    available(Injected::into(cluster.nodes()[node].pid().unwrap(), SYNCS, effect))
}

/// A failed sync ends the process with the reason. The others go on, and the node comes back with its disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_failed_sync_ends_the_process() {
    let mut cluster = TestCluster::start(3).await;
    let writers = Writers::start(&cluster, 2, 600).await;
    writers.await_pushes(10).await;
    let leader = cluster.leader().await;
    let Some(failing) = inject(&cluster, leader, "error=EIO") else { return };
    let (code, log) = cluster.await_exit(leader).await;
    drop(failing);
    assert_eq!(code, 3, "{log}");
    assert!(log.contains("stopping this node") && log.contains("Input/output error"), "{log}");
    writers.await_pushes(10).await;
    cluster.start_node(leader).await;
    let written = writers.stop().await;
    cluster.await_equal_state().await;
    verify(&cluster, &written).await;
}

/// The syncs of a follower take a second each. Pushes do not wait for them.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_slow_disk_of_a_follower_does_not_slow_pushes() {
    let cluster = TestCluster::start(3).await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let follower = (cluster.leader().await + 1) % 3;
    let Some(_slow) = inject(&cluster, follower, "delay_enter=1000000") else { return };
    let mut times = Vec::new();
    for number in 0..15 {
        let start = Instant::now();
        push_record(&mut phone, &format!("record {number}"), "body").await;
        times.push(start.elapsed());
    }
    times.sort();
    assert!(times[times.len() / 2] < Duration::from_millis(500), "{times:?}");
}

/// A leader whose syncs take far longer than those of its peers transfers leadership, and does not get it back
/// while its disk is slow.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_leader_with_a_slow_disk_transfers_leadership() {
    let cluster = TestCluster::start(3).await;
    let writers = Writers::start(&cluster, 2, 600).await;
    writers.await_pushes(10).await;
    let slow = cluster.leader().await;
    let Some(_slow) = inject(&cluster, slow, "delay_enter=400000") else { return };
    await_no_leadership(&cluster, slow).await;
    assert!(cluster.log(slow).contains("far slower than its peers'"), "it says why");
    writers.await_pushes(20).await;
    writers.stop_and_verify(&cluster).await;
}

async fn await_no_leadership(cluster: &TestCluster, node: usize) {
    let name = &cluster.nodes()[node].plan.name;
    let is_other = |leader: &str| !leader.is_empty() && leader != name;
    cluster
        .await_status((node + 1) % 3, &format!("{name} leads no group"), |status| {
            status.groups.iter().all(|group| is_other(&group.leader))
        })
        .await;
}

/// Starts a cluster in which these nodes have disks of 256 MiB, mounted below `mounts`.
async fn start_on_small_disks(
    mounts: &Scratch,
    nodes: &[usize],
    reserve_percent: i64,
) -> Option<(Vec<SmallDisk>, TestCluster)> {
    let mut plan = ClusterPlan::of(3)
        .setting("disk.reserve_percent", reserve_percent)
        .setting("memory.write_buffer_mib", 4);
    let mut disks = Vec::new();
    for node in nodes {
        let disk = available(SmallDisk::mount(&mounts.path().join(node.to_string()), 256))?;
        plan = plan.node_setting(*node, "data_dir", disk.path().join("data").to_str().unwrap());
        disks.push(disk);
    }
    Some((disks, plan.start().await))
}

/// A leader below its disk reserve transfers leadership to a node with space. If every disk is below its reserve,
/// pushes are refused with a named error. Revocations pass, also from a device whose push was refused, and reads go
/// on. With free space everything works again, without a restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn disks_below_their_reserve_refuse_pushes_but_not_revocations() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some((disks, cluster)) = start_on_small_disks(&mounts, &[0, 1, 2], 25).await else {
        return;
    };
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let full = cluster.leader().await;
    disks[full].ballast().fill(200).unwrap();
    await_no_leadership(&cluster, full).await;
    assert!(cluster.status(full).await.unwrap().disk_low);
    push_record(&mut phone, "before", "others have room").await;

    let mut tablet = cluster.add_device(&code, "tablet").await;
    phone.pull().await.unwrap();
    disks.iter().for_each(|disk| disk.ballast().fill(200).unwrap());
    for node in 0..3 {
        cluster.await_status(node, "it is below its reserve", |status| status.disk_low).await;
    }
    for device in [&mut tablet, &mut phone] {
        let overall = Duration::from_secs(3);
        device.set_deadlines(Deadlines { overall, ..Deadlines::default() }).unwrap();
        device.put(Record::new("opaque", "too much", "no room")).unwrap();
        match device.push().await {
            Err(ClientError::Unavailable(reason)) => {
                assert!(format!("{reason:?}").contains("disk"), "{reason:?}");
            }
            other => panic!("a push below the reserve: {other:?}"),
        }
    }
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    assert!(tablet.pull().await.is_err(), "the tablet is revoked");

    disks.iter().for_each(|disk| disk.ballast().free().unwrap());
    phone.put(Record::new("opaque", "after", "room again")).unwrap();
    until("pushes go on", async || phone.push().await.ok()).await;
    let recovered = cluster.add_device(&code, "another").await;
    let record = |wallet: &Wallet, name: &str| wallet.get(name).unwrap();
    for name in ["before", "too much", "after"] {
        assert_eq!(record(&recovered, name), record(&phone, name), "{name}");
    }
}

/// Garbage takes the disk to its reserve of 15 MiB many times. These pushes would fill that in under a second.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_node_with_default_settings_outlasts_overwrites_on_a_small_disk() {
    const RECORDS: usize = 32;
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = available(SmallDisk::mount(mounts.path(), 300)) else { return };
    disk.ballast().fill(215).unwrap();
    let plan = ClusterPlan::of(1).setting("data_dir", tests::text(&disk.path().join("data")));
    let mut cluster = plan.start().await;
    let mut wallets = Vec::new();
    for _ in 0..4 {
        wallets.push(cluster.create_wallet("phone").await.0);
    }

    for number in 0..8 * RECORDS {
        for wallet in &mut wallets {
            let body = vec![(number / RECORDS) as u8; 250 << 10];
            wallet.put(Record::new("opaque", (number % RECORDS).to_string(), body)).unwrap();
            let pushed = wallet.push().await;
            assert_eq!(cluster.exit_code(0), None, "{}", cluster.log(0));
            pushed.unwrap();
        }
    }
}

/// Without a reserve, writes reach the full disk. The process ends and says so. No acknowledged write is lost, and the
/// node comes back when there is space.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_full_disk_ends_the_process() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some((disks, mut cluster)) = start_on_small_disks(&mounts, &[2], 0).await else { return };
    let writers = Writers::start(&cluster, 2, 4000).await;
    writers.await_pushes(10).await;
    disks[0].ballast().fill_up().unwrap();
    let (code, log) = cluster.await_exit(2).await;
    assert!(code == 3 && log.contains("No space left on device"), "{code}: {log}");
    writers.await_pushes(10).await;
    disks[0].ballast().free().unwrap();
    cluster.start_node(2).await;
    let written = writers.stop().await;
    cluster.await_equal_state().await;
    cluster.kill(0);
    verify(&cluster, &written).await;
}

/// All nodes lose power at one moment, and with it all unsynced data. Every acknowledged write is still there.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn acknowledged_pushes_survive_the_loss_of_power_everywhere() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let (mut plan, mut disks) = (ClusterPlan::of(3), Vec::new());
    for node in 0..3 {
        let mounted = LossyDisk::mount(&mounts.path().join(node.to_string()), 128);
        let Some(disk) = available(mounted) else { return };
        plan = plan.node_setting(node, "data_dir", disk.path().join("data").to_str().unwrap());
        disks.push(disk);
    }
    let mut cluster = plan.start().await;
    for _ in 0..2 {
        let writers = Writers::start(&cluster, 4, 600).await;
        writers.await_pushes(100).await;
        // The devices stop first, so that every acknowledgement that they got is checked.
        let written = writers.stop().await;
        disks.iter().for_each(|disk| disk.lose_power().unwrap());
        cluster.kill_all();
        for (node, disk) in disks.iter().enumerate() {
            disk.power_up().unwrap();
            cluster.start_node(node).await;
        }
        verify(&cluster, &written).await;
    }
}
