//! A damaged file costs only the backups that need it, and the cluster shows that while it keeps them.

use super::layers::first_chunk;
use crate::backups::{admin, text};
use client::RecoveryCode;
use serde_json::Value;
use std::{fs, path::PathBuf, process::Command};
use testkit::Unreadable;
use tests::{ClusterPlan, TestCluster, binary, eventually, push_record, run};

/// Starts a cluster with a wallet and one scheduled backup.
async fn start(plan: ClusterPlan) -> (TestCluster, client::Wallet, RecoveryCode) {
    let cluster = plan.with_archive().with_metrics().start().await;
    cluster.await_newest_level().await;
    let (phone, code) = cluster.create_wallet("phone").await;
    admin(&cluster, "backup schedule --every 1000d --keep 0 --drill-every 0").await.succeeded();
    admin(&cluster, "status --wait recoverable").await.succeeded();
    cluster.await_status(0, "the end of the backup", |status| status.backup_task.is_none()).await;
    (cluster, phone, code)
}

async fn await_problem(cluster: &TestCluster, node: usize, part: &str) {
    cluster
        .await_status(node, part, |status| status.archive_problems.concat().contains(part))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_chunk_stops_no_backup_and_every_leader_shows_the_broken_ones() {
    let (mut cluster, mut phone, _) = start(ClusterPlan::of(3)).await;
    let archive = cluster.archive();
    let from = format!("--scheduled --from {}", text(&archive));
    cluster.back_up_now(0).await;
    push_record(&mut phone, "note", "a new base has other chunks").await;
    let chunk = first_chunk(&archive, 2);
    let fault = Unreadable::make(&chunk).unwrap();

    cluster.back_up_now(0).await;

    admin(&cluster, &format!("backup verify {from}")).await.succeeded();
    for node in 0..3 {
        await_problem(&cluster, node, "damage affects 2 of 3 backups").await;
    }
    admin(&cluster, "status --wait recoverable").await.succeeded();
    let file = text(chunk.strip_prefix(&archive).unwrap());
    eventually("the status names the file", async || {
        admin(&cluster, "status").await.succeeded()["archive_problems"].to_string().contains(file)
    })
    .await;
    let listed = admin(&cluster, &format!("backup list {from}")).await;
    let backups: Value = serde_json::from_str(&listed.out).unwrap();
    let has_error = [0, 1, 2].map(|at| backups["backups"][at]["error"].is_string());
    assert_eq!(has_error, [true, true, false]);
    listed.failed(4, file);
    eventually("the doctor names the file", async || {
        let mut doctor = Command::new(binary());
        doctor.args(["doctor", "--dev", text(cluster.dir())]);
        run(doctor).await.out.contains(file)
    })
    .await;

    let leader = cluster.leader_of(0).await;
    cluster.kill(leader);
    let others = [1, 2].map(|step| (leader + step) % 3);
    let count = async |node| cluster.metric(node, "holdfast_backups_damaged").await;
    eventually("the next leader counts them", async || {
        count(others[0]).await + count(others[1]).await == 2.0
    })
    .await;

    fault.mend().unwrap();
    cluster.back_up_now(others[0]).await;
    cluster
        .await_status(others[0], "no problem", |status| status.archive_problems.is_empty())
        .await;
    admin(&cluster, &format!("backup list {from}")).await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_check_counts_only_for_the_archive_that_it_has_read() {
    let (cluster, ..) = start(ClusterPlan::of(1)).await;
    let archive = cluster.archive();
    let copy = cluster.scratch().join("copy");
    for file in testkit::files_below(&archive).unwrap() {
        let copied = copy.join(file.strip_prefix(&archive).unwrap());
        fs::create_dir_all(copied.parent().unwrap()).unwrap();
        fs::copy(file, copied).unwrap();
    }
    let read = async |command: &str, from| {
        admin(&cluster, &format!("backup {command} --scheduled --from {}", text(from))).await
    };

    fs::remove_file(first_chunk(&copy, 2)).unwrap();
    read("verify", &copy).await.failed(4, "it is missing");

    read("list", &copy).await.failed(4, "it is missing");
    read("list", &archive).await.succeeded();
    assert_eq!(admin(&cluster, "status").await.succeeded()["recoverable"]["held"], true);

    fs::remove_file(first_chunk(&archive, 2)).unwrap();
    read("verify", &archive).await.failed(4, "it is missing");

    await_problem(&cluster, 0, "damage affects 1 of 1 backups").await;
    eventually("the cluster is not recoverable", async || {
        admin(&cluster, "status").await.out.contains("failed its drill")
    })
    .await;
}

/// Revokes a new device, and returns the last segment of the journal once that has the revocation.
async fn revoke_one(
    cluster: &TestCluster,
    phone: &mut client::Wallet,
    code: &RecoveryCode,
) -> PathBuf {
    let stolen = cluster.add_device(code, "stolen").await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    admin(cluster, "status --wait recoverable").await.succeeded();

    let files = testkit::files_below(&cluster.archive()).unwrap().into_iter();
    files.filter(|file| text(file).contains("/2/") && text(file).ends_with(".facts")).max().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_segment_fails_drill_and_restore_until_it_is_mended() {
    let (cluster, mut phone, code) = start(ClusterPlan::of(1)).await;
    let fault = Unreadable::make(&revoke_one(&cluster, &mut phone, &code).await).unwrap();

    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore_with_journal(&cluster, "--scheduled").await.failed(4, "journal/");
    admin(&cluster, "backup schedule --drill-every 1h").await.succeeded();
    await_problem(&cluster, 0, "journal/").await;

    fault.mend().unwrap();
    cluster.await_status(0, "no problem", |status| status.archive_problems.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_that_stops_the_journal_marks_all_backups() {
    let (mut cluster, mut phone, code) = start(ClusterPlan::of(1)).await;
    let id = hex::encode(cluster.status(0).await.unwrap().cluster);
    let last_segment = revoke_one(&cluster, &mut phone, &code).await;

    cluster.kill(0);
    Unreadable::make(&cluster.archive().join(format!("journal/{id}/reach"))).unwrap();
    fs::write(last_segment, "changed").unwrap();
    cluster.start_node(0).await;

    await_problem(&cluster, 0, "damage affects 1 of 1 backups").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_goes_on_after_damage_and_continues_the_next_backup() {
    let (mut cluster, mut phone, code) = start(ClusterPlan::of(1)).await;
    let id = hex::encode(cluster.status(0).await.unwrap().cluster);
    Unreadable::make(&cluster.archive().join(format!("journal/{id}/reach"))).unwrap();
    let last_segment = revoke_one(&cluster, &mut phone, &code).await;

    cluster.kill(0);
    Unreadable::make(&last_segment).unwrap();
    cluster.start_node(0).await;

    await_problem(&cluster, 0, "damage affects 1 of 2 backups").await;
    revoke_one(&cluster, &mut phone, &code).await;
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    let restored = target.restore_with_journal(&cluster, "--scheduled").await.succeeded();
    assert!(restored["journal"]["facts"].as_u64() > Some(0), "{restored}");
}
