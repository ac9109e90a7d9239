//! A drill stays within the room that its disk has, and scheduled work spares the node.

use crate::backups::{admin, create_large_wallet, text};
use jepsen::inject::disk::SmallDisk;
use ops::cluster::Scratch;
use proto::admin::StatusReply;
use tests::{ClusterPlan, push_record, run};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_drill_takes_groups_in_turns_and_refuses_one_that_does_not_fit() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 116)) else { return };
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let mut wallets = Vec::new();
    for _ in 0..2 {
        wallets.push(create_large_wallet(&cluster, 24).await.0.id());
    }
    if cluster.owner(wallets[0]).await == cluster.owner(wallets[1]).await {
        cluster.move_wallet(wallets[0]).await;
    }
    let archive = cluster.archive();
    cluster.back_up().await;
    let drill = async || {
        let mut command = cluster.operator_command(&["backup", "verify", "--from", text(&archive)]);
        command.env("TMPDIR", disk.path());
        run(command).await
    };

    let drilled = drill().await;
    assert!(drilled.err.contains("takes 2 turns"), "{drilled:?}");
    assert_eq!(drilled.succeeded()["wallets"], 2);

    disk.ballast().fill(20).unwrap();
    drill().await.failed(1, "or set TMPDIR");
    assert!(!admin(&cluster, "status").await.out.contains("failed its drill"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_scheduled_backup_spares_the_reserve_and_a_drill_waits_for_the_end_of_a_pause() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 256)) else { return };
    // The disk is above this reserve, and never a quarter above it.
    let plan = ClusterPlan::of(1).setting("disk.reserve_percent", 80);
    let plan = plan.setting("memory.write_buffer_mib", 4);
    let plan = plan.setting("data_dir", text(&disk.path().join("data"))).with_archive();
    let cluster = plan.start().await;
    std::os::unix::fs::symlink(disk.path(), cluster.archive()).unwrap();
    let (mut phone, _) = cluster.create_wallet("phone").await;

    admin(&cluster, "backup now").await.succeeded();
    let is_refused = |status: &StatusReply| {
        status.backup_task.as_ref().is_some_and(|task| task.error.contains("near its reserve"))
    };
    cluster.await_status(0, "the backup stops", is_refused).await;
    push_record(&mut phone, "licence", "B").await;

    std::fs::remove_file(cluster.archive()).unwrap();
    admin(&cluster, "background pause").await.succeeded();
    admin(&cluster, "backup schedule --every 1d --drill-every 1h").await.succeeded();
    for _ in 0..2 {
        cluster.back_up_now(0).await;
    }
    assert_eq!(cluster.status(0).await.unwrap().backup_verified, None);
    admin(&cluster, "background resume").await.succeeded();
    cluster.await_status(0, "a drill", |status| status.backup_verified.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_drills_after_its_program_file_was_replaced() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let program = directory.path().join("holdfast");
    std::fs::hard_link(testkit::server(), &program).unwrap();
    let mut plan = ClusterPlan::of(1).with_archive();
    plan.options.program = program.clone();
    let cluster = plan.start().await;

    std::fs::remove_file(&program).unwrap();
    tests::write_script(&program, "exit 1");
    admin(&cluster, "backup schedule --every 1d --drill-every 1h").await.succeeded();

    cluster.await_status(0, "a drill", |status| status.backup_verified.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_estimates_a_restore_from_the_last_drill() {
    let cluster = ClusterPlan::of(1).start().await;
    create_large_wallet(&cluster, 2).await;
    let estimate =
        async || admin(&cluster, "status").await.succeeded()["restore_estimate_s"].clone();
    cluster.back_up().await;
    assert_eq!(estimate().await, 0);

    let took_ms = cluster.drill().await.succeeded()["restore_ms"].as_u64().unwrap();

    assert!(took_ms > 0);
    assert_eq!(estimate().await, took_ms.div_ceil(1_000));
    create_large_wallet(&cluster, 8).await;
    cluster.back_up().await;
    assert_eq!(estimate().await, 0, "so small a drill says nothing about this backup");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_that_drilled_the_empty_cluster_drills_again_after_a_restore() {
    let lost = ClusterPlan::of(1).start().await;
    create_large_wallet(&lost, 2).await;
    lost.back_up().await;
    let cluster = ClusterPlan::of(1).with_archive().start_with_key_of(&lost).await;
    admin(&cluster, "backup schedule --every 1000d --drill-every 7d").await.succeeded();
    admin(&cluster, "status --wait drilled").await.succeeded();
    let of_empty_cluster = cluster.status(0).await.unwrap().backup_verified;

    cluster.restore(&lost, "--without-journal").await.succeeded();

    let has_new_estimate = |status: &StatusReply| {
        status.backup_verified != of_empty_cluster && status.restore_estimate_s > 0
    };
    cluster.await_status(0, "a drill of the restored wallets", has_new_estimate).await;
}
