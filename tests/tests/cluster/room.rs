//! Each way out of full disks works: larger disks, deletions, more nodes and a larger machine.

use crate::cluster::{readiness::await_readyz, slots::add_photos};
use client::{ClientError, Deadlines, Record, Wallet};
use jepsen::inject::disk::SmallDisk;
use ops::cluster::Scratch;
use std::{fs, path::Path, time::Duration};
use store::engine::{
    Collection,
    rocks::{Memory, RocksEngine},
};
use store::{Batch, Column, Durability, Engine};
use tests::{ClusterPlan, GROUP, TestCluster, admin, is_healthy, push_record, text, until, voters};

const RESERVE: i64 = 32;
/// Free MiB below the reserve, and below half of it.
const LOW: u32 = 28;
const FULL: u32 = 14;
const AMPLE: u32 = 200;

/// Machines with a disk each. The first three form the cluster.
struct Site {
    cluster: TestCluster,
    disks: Vec<SmallDisk>,
    _mounts: Scratch,
}

impl Site {
    async fn start(machines: usize) -> Option<Site> {
        Self::start_with(machines, 1, |plan| plan).await
    }

    async fn start_with(
        machines: usize,
        groups: u32,
        adjust: impl FnOnce(ClusterPlan) -> ClusterPlan,
    ) -> Option<Site> {
        let mounts = Scratch::new("holdfast-test").unwrap();
        let mut plan = ClusterPlan::in_dcs(&["dc1", "dc2", "dc3"].repeat(2)[..machines])
            .setting("disk.reserve_mib", RESERVE)
            .setting("disk.reserve_percent", 90);
        let mut disks = Vec::new();
        for node in 0..machines {
            let disk =
                testkit::available(SmallDisk::mount(&mounts.path().join(node.to_string()), AMPLE))?;
            disk.ballast().fill(24).unwrap();
            plan = plan.node_setting(node, "data_dir", text(&disk.path().join("data")));
            disks.push(disk);
        }
        let mut cluster = adjust(plan).with_metrics().create();
        cluster.form(&[0, 1, 2], groups).await;
        cluster.await_newest_level().await;
        Some(Site { cluster, disks, _mounts: mounts })
    }

    /// Five nodes with 30 MiB of photos, which their logs still have too. The third node gets this reserve. Replicas
    /// move once the sixth joins.
    async fn with_long_logs(reserve_mib: i64) -> Option<Site> {
        let adjust = |plan: ClusterPlan| {
            // Six unoptimised nodes that copy their data share few cores.
            plan.setting("raft.heartbeat_ms", 200)
                .setting("raft.election_min_ms", 1000)
                .setting("raft.election_max_ms", 1300)
                .setting("raft.log_mib", 100)
                .node_setting(2, "disk.reserve_mib", reserve_mib)
        };
        let mut site = Site::start_with(6, 6, adjust).await?;
        for node in 3..5 {
            site.cluster.join(node).await;
        }
        for _ in 0..40 {
            let (mut phone, _) = site.cluster.create_wallet("phone").await;
            add_photos(&mut phone, 3).await;
        }
        site.cluster.await_equal_state().await;
        Some(site)
    }

    /// The size of the node's database files with this extension.
    fn stored_mib(&self, node: usize, extension: &str) -> u64 {
        let directory = self.disks[node].path().join("data/db");
        files(&directory, extension)
            .flat_map(|file| file.metadata())
            .map(|file| file.len())
            .sum::<u64>()
            >> 20
    }

    fn assert_no_write_has_failed(&mut self, node: usize) {
        assert_eq!(self.cluster.exit_code(node), None, "{}", self.cluster.log(node));
        let log = fs::read_to_string(self.disks[node].path().join("data/db/LOG")).unwrap();
        assert_eq!(log.lines().find(|line| line.contains("No space left")), None);
    }

    /// Resizes disks, and waits until their nodes have noticed.
    async fn leave_free(&self, nodes: &[usize], mib: u32) {
        for &node in nodes {
            self.disks[node].leave_free(mib).unwrap();
            self.cluster
                .await_status(node, "it has measured its disk", |it| it.disk_low == (mib < AMPLE))
                .await;
        }
    }

    /// Waits until each of the first three nodes gives this reason against `self_healing`.
    async fn await_reason(&self, part: &str) {
        for node in 0..3 {
            self.cluster
                .await_status(node, part, |it| {
                    it.self_healing.as_ref().unwrap().reason.contains(part)
                })
                .await;
        }
    }
}

fn files(directory: &Path, extension: &str) -> impl Iterator<Item = fs::DirEntry> {
    let files = fs::read_dir(directory).unwrap().flatten();
    files.filter(move |file| file.path().extension() == Some(extension.as_ref()))
}

async fn assert_push_is_refused(device: &mut Wallet) {
    device
        .set_deadlines(Deadlines { overall: Duration::from_secs(3), ..Deadlines::default() })
        .unwrap();
    device.put(Record::new("opaque", "too much", "no room")).unwrap();
    let refused = device.push().await;
    assert!(
        matches!(&refused, Err(ClientError::Unavailable(it)) if format!("{it:?}").contains("disk")),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_push_needs_a_majority_with_room_and_a_deletion_needs_none() {
    let Some(site) = Site::start(3).await else { return };
    let (mut phone, _) = site.cluster.create_wallet("phone").await;
    push_record(&mut phone, "old", "to be deleted").await;
    site.leave_free(&[0, 1, 2], LOW).await;
    phone.delete("old").unwrap();
    phone.push().await.unwrap();

    site.leave_free(&[0], AMPLE).await;
    site.cluster.await_status(0, "n1 leads", |it| it.groups[GROUP as usize].leader == "n1").await;
    site.await_reason("refuses pushes: the disk is below its reserve on n2 (by").await;
    assert_push_is_refused(&mut phone).await;

    site.leave_free(&[1], AMPLE).await;
    until("pushes go on", async || phone.push().await.ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_full_follower_stays_up_relays_reads_and_catches_up_later() {
    let Some(mut site) = Site::start(3).await else { return };
    let (mut phone, code) = site.cluster.create_wallet("phone").await;
    site.leave_free(&[2], FULL).await;
    site.await_reason("node n3 lacks").await;

    for number in 0..8 * FULL {
        push_record(&mut phone, "photo", vec![number as u8; 200 << 10]).await;
    }

    assert_eq!(site.cluster.exit_code(2), None, "{}", site.cluster.log(2));
    let tablet = site.cluster.add_device_at(2, &code, "tablet").await;
    assert_eq!(tablet.get("photo").unwrap(), phone.get("photo").unwrap());
    await_readyz(&site.cluster, 2, "disk full").await;
    admin(&site.cluster, "drain n2").await.failed(1, "node n3 lacks");
    site.leave_free(&[2], AMPLE).await;
    site.cluster.await_equal_state().await;
    site.cluster.await_status(0, "it is healthy", is_healthy).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_full_follower_stores_a_revocation_when_another_node_fails() {
    let Some(mut site) = Site::start(3).await else { return };
    let (mut phone, code) = site.cluster.create_wallet("phone").await;
    site.leave_free(&[2], FULL).await;
    let mut tablet = site.cluster.add_device(&code, "tablet").await;
    phone.pull().await.unwrap();
    until("the group goes on without n3", async || {
        push_record(&mut phone, "note", rand::random::<[u8; 8]>()).await;
        let lag = site.cluster.status(0).await?.groups[GROUP as usize].replicas[2].lag?;
        (lag >= 3).then_some(())
    })
    .await;
    push_record(&mut phone, "a large part of its free space", vec![7; 2_500_000]).await;
    assert!(site.cluster.status(2).await.unwrap().groups[GROUP as usize].applied > 0);

    site.cluster.kill(1);

    phone.members_mut().revoke(tablet.device()).await.unwrap();
    assert!(tablet.pull().await.is_err());
    assert_push_is_refused(&mut phone).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn added_nodes_take_the_votes_of_nodes_without_room() {
    let Some(mut site) = Site::start(6).await else { return };
    let (mut phone, _) = site.cluster.create_wallet("phone").await;
    site.leave_free(&[0, 1, 2], LOW).await;

    for node in 3..6 {
        site.cluster.join(node).await;
    }

    let has_moved = |status: &proto::admin::StatusReply| {
        let groups = &status.groups[GROUP as usize..];
        groups.len() == 6 && groups.iter().all(|group| voters(group) == ["n4", "n5", "n6"])
    };
    site.cluster.await_status(0, "the cluster has grown on the new nodes", has_moved).await;
    push_record(&mut phone, "ticket", "room again").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_full_node_frees_the_space_of_its_deleted_replicas() {
    let Some(mut site) = Site::with_long_logs(RESERVE).await else { return };

    site.leave_free(&[2], 8).await;
    site.cluster.join(5).await;

    site.cluster.await_log(2, "above its reserve again").await;
    site.assert_no_write_has_failed(2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn the_log_of_a_deleted_replica_stays_until_its_compaction_fits() {
    // With this reserve, the node keeps half of its replicas.
    let Some(mut site) = Site::with_long_logs(2).await else { return };
    let [bodies, tables] = ["blob", "sst"].map(|kind| site.stored_mib(2, kind));

    site.disks[2].leave_free(8).unwrap();
    site.cluster.join(5).await;

    until("bodies are freed", async || (site.stored_mib(2, "blob") < bodies).then_some(())).await;
    site.leave_free(&[2], AMPLE).await;
    until("the log is freed", async || (site.stored_mib(2, "sst") < tables).then_some(())).await;
    site.assert_no_write_has_failed(2);
}

#[tokio::test]
#[ignore = "make test-faults"]
async fn a_start_on_a_nearly_full_disk_leaves_compactions_to_the_collector() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(&mounts.path().join("0"), AMPLE)) else {
        return;
    };
    let open = |free_mib: u32| {
        let free_bytes = u64::from(free_mib) << 20;
        let reserve_bytes = (RESERVE as u64) << 20;
        RocksEngine::open_with_space(disk.path(), Memory::default(), free_bytes, reserve_bytes)
    };
    let add_table = |engine: &RocksEngine| {
        let mut batch = Batch::new();
        // RocksDB would only move tables with a single key.
        batch.put(Column::State, b"first", &vec![0; 256 << 10]);
        batch.put(Column::State, b"last", &vec![0; 256 << 10]);
        engine.write(batch, Durability::Unlogged).unwrap();
        engine.flush(Column::State).unwrap();
    };
    let tables = || files(disk.path(), "sst").count();
    let earlier = open(0).unwrap();
    (0..40).for_each(|_| add_table(&earlier));
    drop(earlier);
    disk.leave_free(FULL).unwrap();

    let engine = open(FULL).unwrap();

    // With compactions, every flush after the twentieth would wait for one.
    add_table(&engine);
    assert_eq!(tables(), 41);

    let enlarged = Collection {
        uses_blob_files: false,
        free_bytes: u64::MAX,
        reserve_bytes: 0,
        is_paused: false,
        stagger: 0,
        report: &drop,
    };
    engine.collect_garbage(enlarged).unwrap();
    until("the tables are compacted", async || (tables() == 1).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_drain_needs_room_only_on_the_new_machine_and_works_through_the_old_one() {
    let Some(mut site) = Site::start(4).await else { return };
    add_photos(&mut site.cluster.create_wallet("phone").await.0, 10).await;
    site.leave_free(&[1, 2, 0], LOW).await;
    site.disks[3].leave_free(LOW).unwrap();
    site.cluster.join(3).await;
    site.await_reason("node n4 lacks").await;
    admin(&site.cluster, "drain n1").await.failed(1, "node n4 lacks");

    site.leave_free(&[3], AMPLE).await;

    site.cluster.drain(0, "n1").await.unwrap();
    let groups = site.cluster.status(1).await.unwrap().groups;
    assert!(groups.iter().all(|group| voters(group) == ["n2", "n3", "n4"]), "{groups:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_that_cannot_end_says_why_and_goes_on_later() {
    let mut cluster = ClusterPlan::of(3).node("dc1").create();
    cluster.form(&[0, 1, 2], 1).await;
    cluster.join(3).await;
    cluster.kill(3);
    cluster.await_status(1, "n4 is silent", |status| !status.nodes[3].reachable).await;

    admin(&cluster, "drain n1 --deadline 8s").await.failed(3, "node n4 does not answer");

    cluster.start_node(3).await;
    admin(&cluster, "drain n1").await.succeeded();
}

/// Kubernetes would otherwise evict one of the two voters next.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_node_on_a_new_disk_is_ready_only_when_it_votes_again() {
    let Some(mut site) = Site::start(3).await else { return };
    site.cluster.create_wallet("phone").await;
    site.cluster.stop_node(2).await;
    std::fs::remove_dir_all(site.disks[2].path().join("data")).unwrap();
    site.disks[2].leave_free(LOW).unwrap();

    site.cluster.spawn_node(2);

    site.await_reason("node n3 lacks").await;
    await_readyz(&site.cluster, 2, "catching up").await;
    site.leave_free(&[2], AMPLE).await;
    await_readyz(&site.cluster, 2, "ok").await;
}
