//! Nodes that return after a crash, with another history, or without room for a snapshot.

use client::Deadlines;
use proto::admin::StatusReply;
use std::{fs, time::Duration};
use testkit::{copy_directory, files_below};
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, admin, create_wallet, damage::change_row, eventually,
    push_record, text, verify,
};

async fn await_new_id(cluster: &TestCluster, asked: usize) {
    let has_returned = |status: &StatusReply| {
        status.nodes.iter().any(|node| node.id > 3 && node.state == "active")
    };
    cluster.await_status(asked, "the node has a new id", has_returned).await;
    cluster.await_equal_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_single_node_that_is_killed_after_a_purge_of_its_log_has_all_pushes() {
    let plan = ClusterPlan::of(1).fixed_groups(1).setting("raft.snapshot_entries", 100);
    let mut cluster = plan.with_metrics().start().await;
    let writers = Writers::start_with(&cluster, 4, 100, 5).await;
    eventually("the log is purged", async || {
        cluster.metric(0, "holdfast_raft_purged_index").await > 150.0
    })
    .await;
    let written = writers.stop().await;

    cluster.kill(0);
    cluster.start_node(0).await;

    verify(&cluster, &written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_node_that_returns_alone_after_a_kill_has_its_state() {
    let mut cluster = ClusterPlan::of(3).with_metrics().start().await;
    cluster.await_newest_level().await;
    cluster.create_wallet("phone").await;
    cluster.await_equal_state().await;
    let applied = cluster.metric(0, "holdfast_raft_applied_index").await;
    assert!(applied > 0.0);
    // The promise is for entries that are a second old.
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.kill_all();
    cluster.start_node(0).await;
    assert!(cluster.metric(0, "holdfast_raft_applied_index").await >= applied);
}

/// n3 returns from an old image and elects n2, which missed a push. Only n1 still has it.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_with_another_history_serves_nothing_and_is_kept() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, _) = create_wallet(cluster.settings_at(0), "phone").await;
    cluster.await_equal_state().await;
    cluster.back_up().await;
    let image = cluster.scratch().join("image");
    cluster.stop_node(2).await;
    copy_directory(&cluster.data(2), &image);
    cluster.start_node(2).await;
    cluster.await_leaders().await;
    cluster.stop_node(1).await;
    push_record(&mut phone, "lost", "by the others").await;
    cluster.create_wallet("lost too").await;
    cluster.write_journal().await;
    cluster.await_equal_state().await;
    cluster.kill(2);
    cluster.stop_node(0).await;
    fs::remove_dir_all(cluster.data(2)).unwrap();
    copy_directory(&image, &cluster.data(2));
    cluster.start_node(1).await;
    cluster.start_node(2).await;
    cluster.await_leaders().await;
    let journal = format!("journal --to {}", text(&cluster.archive()));
    admin(&cluster, &journal).await.failed(1, "cannot be continued");
    let writers = Writers::start(&cluster, 2, 600).await;
    writers.await_pushes(5).await;
    let written = writers.stop().await;
    // The new wallets have taken the offset of the lost one.
    admin(&cluster, &journal).await.failed(1, "cannot be continued");

    cluster.spawn_node(0);
    cluster.await_log(0, "may hold the only copy of acknowledged writes").await;
    phone
        .set_deadlines(Deadlines { overall: Duration::from_secs(3), ..Deadlines::default() })
        .unwrap();
    eventually("the device learns of the loss", async || phone.pull().await.is_err()).await;
    await_new_id(&cluster, 1).await;
    written[0].verify(&cluster, &cluster.endpoints()[..1]).await;
    let files = files_below(&cluster.data(0)).unwrap();
    let marker = files.iter().find(|file| file.ends_with("diverged")).expect("its files are kept");

    for command in ["backup", "journal"] {
        let archive = cluster.scratch().join("new archive");
        cluster.run_admin(&[command, "--to", text(&archive)]).await.succeeded();
    }
    let names_it = |status: &StatusReply| {
        status.recoverable.as_ref().is_some_and(|promise| promise.reason.contains("has diverged"))
    };
    cluster.await_status(1, "recoverable waits for an operator", names_it).await;
    fs::remove_dir_all(marker.parent().unwrap()).unwrap();
    admin(&cluster, "status --wait recoverable").await.succeeded();
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    let restored = target.restore_with_journal(&cluster, "").await;
    assert!(restored.err.contains("the journal was closed"), "{restored:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_quiet_group_reports_different_digests_and_a_majority_decides() {
    let mut cluster = ClusterPlan::of(3).setting("repair.scrub_s", 0).with_metrics().start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    cluster.await_equal_state().await;
    cluster.stop_node(2).await;
    change_row(&cluster.database(2), GROUP);
    push_record(&mut phone, "one push", "carries the change into the digest").await;
    cluster.kill(1);

    cluster.start_node(2).await;
    eventually("two replicas report it", async || {
        cluster.metric(2, "holdfast_diverged").await == 1.0
    })
    .await;
    assert!(!cluster.log(2).contains("has diverged"), "either may be right");
    cluster.start_node(1).await;
    cluster.await_log(2, "differs from the majority's").await;
    await_new_id(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "make test-faults"]
async fn a_snapshot_waits_for_room_until_the_majority_needs_it() {
    let plan = ClusterPlan::of(3).setting("raft.snapshot_entries", 100).with_metrics();
    let mounts = ops::cluster::Scratch::new("holdfast-test").unwrap();
    let disk = jepsen::inject::disk::SmallDisk::mount(&mounts.path().join("disk"), 256);
    let Some(disk) = testkit::available(disk) else { return };
    let plan = plan
        .node_setting(2, "data_dir", disk.path().join("data").to_str().unwrap())
        .setting("disk.reserve_percent", 25)
        .setting("memory.write_buffer_mib", 4);
    let mut cluster = plan.start().await;
    cluster.stop_node(2).await;
    let writers = Writers::start_with(&cluster, 4, 100, 5).await;
    for node in [0, 1] {
        eventually("the log is purged", async || {
            cluster.metric(node, "holdfast_raft_purged_index").await > 50.0
        })
        .await;
    }
    writers.slow_down();
    disk.ballast().fill(200).unwrap();

    let leader = cluster.leader().await;
    cluster.start_node(2).await;
    let waits = "a snapshot of group 2 waits for room on n3";
    cluster
        .await_status(leader, waits, |status| {
            status.progress.iter().any(|line| line.contains(waits))
        })
        .await;
    assert_eq!(cluster.metric(2, "holdfast_snapshot_frames_received_total").await, 0.0);
    cluster.kill(1 - leader);
    cluster.await_status(2, "n3 has the snapshot", |status| status.groups[2].applied > 50).await;
    // Pushes need a majority with room.
    disk.ballast().free().unwrap();
    writers.await_pushes(10).await;
    verify(&cluster, &writers.stop().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_machine_that_starts_on_the_image_of_a_former_id_returns() {
    let mut cluster = TestCluster::start(3).await;
    let image = cluster.scratch().join("image");
    cluster.stop_node(2).await;
    fs::rename(cluster.data(2), &image).unwrap();
    cluster.start_node(2).await;
    await_new_id(&cluster, 0).await;
    cluster.stop_node(2).await;
    fs::remove_dir_all(cluster.data(2)).unwrap();
    fs::rename(image, cluster.data(2)).unwrap();

    cluster.spawn_node(2);

    cluster.await_log(2, "returns as node 5").await;
    admin(&cluster, "status --wait self_healing").await.succeeded();
}
