//! Background work waits for room, and for the end of a pause.

use crate::cluster::{readiness::await_readyz, slots::add_photos};
use jepsen::inject::disk::SmallDisk;
use serde_json::json;
use std::fs;
use tests::{ClusterPlan, GROUP, TestCluster, Writers, admin, until};

/// Restarts the only node with these settings. The stop also writes the files that sizes count.
async fn restart_with(cluster: &mut TestCluster, settings: &[(&str, &str, i64)]) {
    cluster.stop_node(0).await;
    let file = &cluster.nodes()[0].config;
    let mut config: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
    for (table, key, value) in settings {
        let table = config.entry(*table).or_insert(toml::Table::new().into());
        table.as_table_mut().unwrap().insert((*key).into(), (*value).into());
    }
    fs::write(file, config.to_string()).unwrap();
    cluster.start_node(0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn growth_moves_and_rewraps_wait_for_room() {
    let mounts = ops::cluster::Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 256)) else { return };
    disk.ballast().fill(32).unwrap();
    let plan = ClusterPlan::of(1).fixed_groups(2).with_metrics();
    let mut cluster =
        plan.setting("data_dir", tests::text(&disk.path().join("data"))).start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    add_photos(&mut phone, 10).await;

    let low =
        [("raft", "group_mib", 1), ("disk", "reserve_mib", 256), ("disk", "reserve_percent", 90)];
    restart_with(&mut cluster, &low).await;

    await_readyz(&cluster, 0, "ok").await;
    admin(&cluster, "move-slots 0 --to 3").await.failed(1, "node n1 lacks");
    admin(&cluster, "keys rotate").await.succeeded();
    cluster.await_log(0, "the rewrap waits").await;
    cluster.await_log(0, "the growth of the cluster waits").await;
    let status = cluster.status(0).await.unwrap();
    assert!(status.outage.contains("below its reserve on n1"), "{}", status.outage);
    assert_eq!((status.groups.len(), status.progress.len()), (4, 1));
    assert!(status.progress[0].contains("the rewrap of epoch 1 waits: node n1 lacks"));
    assert_eq!(status.keys.unwrap().epochs[0].state, "in_use");

    restart_with(&mut cluster, &[("disk", "reserve_mib", 0)]).await;
    cluster.await_slots(GROUP + 2, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_outlasts_a_power_loss_and_stops_a_resize_between_two_moves() {
    let mut cluster = TestCluster::start(3).await;
    let writers = Writers::start(&cluster, 2, 100).await;
    writers.slow_down();
    admin(&cluster, "resize-groups 2").await.succeeded();
    cluster.await_slots(GROUP + 1, 2).await;

    admin(&cluster, "background pause").await.succeeded();
    cluster.kill_all();
    for node in 0..3 {
        cluster.start_node(node).await;
    }

    admin(&cluster, "status --wait self_healing").await.succeeded();
    let paused = until("the last move ends", async || {
        Some(admin(&cluster, "slots").await.succeeded()).filter(|slots| slots["moving"].is_null())
    })
    .await;
    admin(&cluster, "keys rotate").await.succeeded();
    admin(&cluster, "status --wait rewrapped --deadline 3s").await.failed(3, "rewrapped");
    writers.await_pushes(5).await;
    let status = cluster.status(0).await.unwrap();
    assert!(status.background_paused && status.keys.unwrap().pending >= 2);
    assert_eq!(status.progress[0], paused["progress"]);
    assert!(status.progress[1].contains("the rewrap of epoch 1 waits: background work is paused"));
    assert!(status.progress[0].contains("slots left to move; it waits: background work is paused"));
    assert_eq!(admin(&cluster, "roles").await.succeeded()["subjects"], json!([]));

    admin(&cluster, "background resume").await.succeeded();
    admin(&cluster, "resize-groups 1 --wait").await.succeeded();
    cluster.await_rewrap().await;
    writers.stop_and_verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_new_node_gets_its_replicas_only_when_it_has_room() {
    let mounts = ops::cluster::Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 256)) else { return };
    disk.ballast().fill(160).unwrap();
    let mut cluster = ClusterPlan::of(3)
        .node_setting(1, "data_dir", tests::text(&disk.path().join("data")))
        .node_setting(1, "disk.reserve_percent", 50)
        .create();
    cluster.form(&[0], 1).await;
    add_photos(&mut cluster.create_wallet("phone").await.0, 10).await;
    restart_with(&mut cluster, &[]).await;
    cluster.await_leaders().await;
    let replicas =
        |status: &proto::admin::StatusReply| status.groups[GROUP as usize].replicas.len();

    cluster.join(1).await;

    cluster.await_log(0, "node n2 lacks").await;
    assert_eq!(replicas(&cluster.status(0).await.unwrap()), 1);
    disk.ballast().free().unwrap();
    cluster.await_status(0, "n2 has a replica", |status| replicas(status) == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_that_wait_for_a_resize_name_its_obstacle() {
    let cluster = ClusterPlan::of(1).fixed_groups(2).start().await;
    admin(&cluster, "background pause").await.succeeded();

    let resize = admin(&cluster, "resize-groups 1 --wait --deadline 3s").await;
    let request = proto::admin::MoveSlotRequest { slot: 0, to: GROUP + 1 };
    let moved = cluster.admin(0).await.move_slot(request).await.unwrap().into_inner();

    assert!(moved.waiting.contains("background work is paused"), "{}", moved.waiting);
    resize.failed(3, "background work is paused");

    let hold = proto::admin::HoldSlotsRequest { release: false };
    cluster.admin(0).await.hold_slots(hold).await.unwrap();
    admin(&cluster, "background resume").await.succeeded();
    let held = "1 wallet group has 2048 slots left to move; it waits: a backup holds the slots";
    admin(&cluster, "resize-groups 1 --wait --deadline 3s").await.failed(3, held);
}
