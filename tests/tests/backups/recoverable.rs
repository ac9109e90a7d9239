//! G11: `recoverable` is true exactly while a restore keeps every change of members, and the journal stays small.

use crate::backups::{admin, create_clock, rotate, text};
use client::Class;
use proto::admin::{
    JournalRequest, Promise, RestoreBegin, RestoreRequest, StatusReply, restore_request::Step,
};
use serde_json::Value;
use std::{fs, path::Path};
use tests::{ClusterPlan, GROUP, TestCluster, eventually, until};

async fn recoverable(cluster: &TestCluster) -> Promise {
    let status = admin(cluster, "status").await.succeeded();
    let promise = &status["recoverable"];
    Promise {
        held: promise["held"].as_bool().unwrap(),
        reason: promise["reason"].as_str().unwrap().into(),
        ..Promise::default()
    }
}

async fn assert_not_recoverable(cluster: &TestCluster, reason: &str) {
    let promise = recoverable(cluster).await;
    assert!(!promise.held && promise.reason.contains(reason), "{reason}: {promise:?}");
}

async fn await_recoverable(cluster: &TestCluster) {
    eventually("the cluster is recoverable", async || recoverable(cluster).await.held).await;
}

/// Destroys a cluster, and restores a new one from the scheduled backups. Returns it with the output.
async fn restore(mut lost: TestCluster, journal: &Path) -> (TestCluster, Value) {
    lost.kill_all();
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let options = format!("--scheduled --journal {}", text(journal));
    let restored = target.restore(&lost, &options).await.succeeded();
    (target, restored)
}

fn files(dir: &Path, extension: &str) -> Vec<std::path::PathBuf> {
    let mut files = testkit::files_below(dir).unwrap_or_default();
    files.retain(|file| file.extension().is_some_and(|found| found == extension));
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_another_restore_say_how_an_interrupted_restore_continues() {
    let lost = TestCluster::start(1).await;
    lost.create_wallet("phone").await;
    lost.back_up().await;
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let (step, id) = (Some(Step::Begin(RestoreBegin {})), vec![7; 32]);
    let begin = RestoreRequest { group: GROUP, request_id: id.clone(), backup: id, step };

    target.admin(0).await.restore(begin).await.unwrap();

    assert_not_recoverable(&target, "the restore has not finished").await;
    let refused = target.restore(&lost, "--without-journal").await;
    refused.failed(1, "the same choice of --journal or --without-journal; otherwise restore into");
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_each_reason_why_a_restore_would_lose_something() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    assert_not_recoverable(&cluster, "no backup was taken").await;
    cluster.back_up().await;
    eventually("the key is committed", async || {
        recoverable(&cluster).await.reason.contains("no journal was written")
    })
    .await;
    cluster.write_journal().await;
    assert!(recoverable(&cluster).await.held);

    let tablet = cluster.add_device(&code, "tablet").await;
    cluster.write_journal().await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    assert_not_recoverable(&cluster, "the journal lacks").await;
    cluster.write_journal().await;
    assert!(recoverable(&cluster).await.held);

    fs::remove_dir_all(cluster.archive().join("rows")).unwrap();
    cluster.drill().await.failed(4, "it is missing");
    assert_not_recoverable(&cluster, "has failed its drill").await;
    cluster.back_up().await;
    assert!(recoverable(&cluster).await.held);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_schedule_writes_the_journal_and_a_node_without_the_archive_is_noticed() {
    let plan = ClusterPlan::of(3);
    let archive = plan.scratch().join("archive");
    let place = text(&archive);
    let mut cluster =
        plan.node_setting(0, "backup.to", place).node_setting(1, "backup.to", place).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut stolen = cluster.add_device(&code, "stolen").await;
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    until("a backup and its journal", async || {
        // The balance of leaders may undo a transfer.
        admin(&cluster, "transfer --group 0 --to n1").await;
        recoverable(&cluster).await.reason.contains("different archives").then_some(())
    })
    .await;

    cluster.kill(2);
    cluster.await_leaders().await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    await_recoverable(&cluster).await;

    let (target, restored) = restore(cluster, &archive).await;
    assert!(restored["journal"]["reaches_ms"].as_u64().unwrap() > 0, "{restored}");
    stolen.reconnect(target.settings()).unwrap();
    assert_eq!(stolen.pull().await.unwrap_err().class(), Class::Refused);
}

#[tokio::test(flavor = "multi_thread")]
async fn journals_are_trimmed_and_a_new_archive_continues_the_newest_backup() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    let archive = cluster.archive();
    let (mut phone, code) = cluster.create_wallet("phone").await;
    admin(&cluster, "backup schedule --every 1s --keep 1s --drill-every 0").await.succeeded();
    for _ in 0..2 {
        rotate(&cluster).await;
        await_recoverable(&cluster).await;
    }

    let segments = || files(&archive.join("journal"), "facts").len();
    eventually("each group has one segment left", async || segments() == 2).await;
    // The group trims after the archive, and one rotation at a time.
    until("the group has trimmed both rotations from its journal", async || {
        let request = JournalRequest { group: GROUP, ..JournalRequest::default() };
        let refusal = cluster.admin(0).await.journal(request).await.err()?;
        refusal.message().contains("begins at offset 2").then_some(())
    })
    .await;

    // The journal's archive is lost, and begins anew.
    admin(&cluster, "backup schedule --every 1000d").await.succeeded();
    cluster.back_up_now(0).await;
    fs::rename(archive.join("journal"), archive.join("lost")).unwrap();
    let mut stolen = cluster.add_device(&code, "stolen").await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    await_recoverable(&cluster).await;
    let (target, _) = restore(cluster, &archive).await;
    stolen.reconnect(target.settings()).unwrap();
    assert_eq!(stolen.pull().await.unwrap_err().class(), Class::Refused);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_clock_that_is_ahead_once_deletes_no_backup_and_stops_no_schedule() {
    let plan = ClusterPlan::of(1);
    let Some(clock) = create_clock(plan.scratch()) else {
        return;
    };
    let archive = plan.scratch().join("archive");
    let plan = plan.shell_prefix(&format!("exec env {}", clock.environment()));
    let cluster = plan.setting("backup.to", text(&archive)).start().await;
    let (_, code) = cluster.create_wallet("phone").await;
    admin(&cluster, "backup schedule --every 1s --keep 30d --drill-every 0").await.succeeded();
    let manifests = || files(&archive, "manifest");
    let before = until("backups", async || Some(manifests()).filter(|all| all.len() >= 4)).await;
    let (soon_ms, taken_ms) = (ops::clock::now_ms() + 86_400_000, async || {
        Some(cluster.status(0).await?.backup_taken?.time_ms)
    });

    clock.turn(40 * 86_400_000).unwrap();
    until("a backup in the future", async || taken_ms().await.filter(|time_ms| *time_ms > soon_ms))
        .await;
    clock.turn(0).unwrap();

    let first_ms = until("a backup that ends in the present", async || {
        taken_ms().await.filter(|time_ms| *time_ms < soon_ms)
    })
    .await;
    // That one may have begun in the future, and then has that date.
    until("a backup that begins in the present", async || {
        taken_ms().await.filter(|time_ms| *time_ms != first_ms)
    })
    .await;
    let task = until("a task", async || cluster.status(0).await?.backup_task).await;
    assert!(task.time_ms < soon_ms, "{task:?}");
    assert!(before.iter().all(|manifest| manifest.exists()));
    await_recoverable(&cluster).await;
    let (target, restored) = restore(cluster, &archive).await;
    let soon = ops::backup::time_text(soon_ms);
    assert!(restored["restored"].as_str().unwrap() < soon.as_str(), "{restored}");
    target.add_device(&code, "tablet").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_from_before_a_restore_does_not_count() {
    let lost = TestCluster::start(1).await;
    lost.create_wallet("phone").await;
    lost.back_up().await;
    let cluster = ClusterPlan::of(1).with_archive().start_with_key_of(&lost).await;
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    await_recoverable(&cluster).await;
    admin(&cluster, "backup schedule --off").await.succeeded();

    cluster.restore(&lost, "--without-journal").await.succeeded();

    assert_not_recoverable(&cluster, "from before the restore").await;
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    await_recoverable(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_whose_file_system_was_away_has_no_hole() {
    let plan = ClusterPlan::of(1);
    let [mount, disk, below] = ["mount", "disk", "below"].map(|name| plan.scratch().join(name));
    let point_to = |target: &Path| {
        fs::create_dir_all(target).unwrap();
        fs::create_dir_all(&mount).unwrap();
        std::os::unix::fs::symlink(target, mount.join("next")).unwrap();
        fs::rename(mount.join("next"), mount.join("journal")).unwrap();
    };
    let cluster = plan.with_archive().setting("backup.journal_to", text(&mount)).start().await;
    let mut codes = Vec::new();
    point_to(&disk);
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    await_recoverable(&cluster).await;

    for target in [&disk, &below, &disk] {
        point_to(target);
        codes.push(cluster.create_wallet("phone").await.1);
        await_recoverable(&cluster).await;
    }

    let (target, _) = restore(cluster, &mount).await;
    for code in &codes {
        target.add_device(code, "tablet").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_that_landed_on_another_file_system_is_not_continued() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (disk, below) = (cluster.archive(), cluster.scratch().join("below"));
    let run = async |command: &str, archive: &Path| {
        admin(&cluster, &format!("{command} --to {}", text(archive))).await.succeeded();
    };
    run("backup", &disk).await;
    let mut codes = Vec::new();
    for archive in [&disk, &below, &below] {
        codes.push(cluster.create_wallet("phone").await.1);
        run("journal", archive).await;
    }
    // The disk was mounted again between the start of the last round and its first write.
    let last = files(&below, "facts").into_iter().max().unwrap();
    fs::copy(&last, disk.join(last.strip_prefix(&below).unwrap())).unwrap();

    run("journal", &disk).await;
    // The same with a stray segment that has the name of the next one.
    codes.push(cluster.create_wallet("phone").await.1);
    run("journal", &below).await;
    let last = files(&below, "facts").into_iter().max().unwrap();
    fs::copy(&last, disk.join(last.strip_prefix(&below).unwrap())).unwrap();
    run("journal", &disk).await;

    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore_with_journal(&cluster, "").await.succeeded();
    for code in &codes {
        target.add_device(code, "tablet").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_into_an_unmounted_directory_keeps_the_journal_and_fails_the_next_drill() {
    let plan = ClusterPlan::of(1);
    let [mount, disk, journal] = ["mount", "disk", "journal"].map(|name| plan.scratch().join(name));
    let plan = plan.setting("backup.to", text(&mount)).setting("backup.journal_to", text(&journal));
    let mut cluster = plan.start().await;
    admin(&cluster, "backup schedule --every 1000d --keep 3000d --drill-every 0").await.succeeded();
    await_recoverable(&cluster).await;
    cluster.back_up_now(0).await;
    for _ in 0..3 {
        cluster.create_wallet("phone").await;
        await_recoverable(&cluster).await;
    }
    let segments = files(&journal, "facts");

    fs::rename(&mount, &disk).unwrap();
    cluster.back_up_now(0).await;
    fs::remove_dir_all(&mount).unwrap();
    fs::rename(&disk, &mount).unwrap();

    assert!(segments.iter().all(|segment| segment.exists()));
    admin(&cluster, "backup schedule --drill-every 1h").await.succeeded();
    cluster.await_log(0, "the archive lacks the last scheduled backup").await;
    cluster.await_log(0, "restore drill passed").await;
    await_recoverable(&cluster).await;

    // A new leader needs no drill to notice it.
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    cluster.back_up_now(0).await;
    let taken = cluster.status(0).await.unwrap().backup_taken;
    cluster.kill(0);
    fs::remove_file(files(&mount, "manifest").pop().unwrap()).unwrap();
    cluster.start_node(0).await;
    let is_new =
        |status: &StatusReply| status.backup_taken.is_some() && status.backup_taken != taken;
    cluster.await_status(0, "a further backup", is_new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_does_not_pick_the_empty_backup_of_the_new_cluster() {
    let lost = TestCluster::start(1).await;
    lost.create_wallet("phone").await;
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let [archive, both] = ["archive", "both.pem"].map(|name| lost.scratch().join(name));
    let backup = format!("backup --to {}", text(&archive));
    let name = admin(&lost, &backup).await.succeeded()["backup"].as_str().unwrap().to_owned();
    admin(&target, &backup).await.succeeded();
    fs::write(&both, [lost.ca(), target.ca()].map(|ca| fs::read(ca).unwrap()).concat()).unwrap();
    let restore = format!("restore --from {} --without-journal --backup-ca", text(&archive));

    admin(&target, &format!("{restore} {}", text(&lost.ca()))).await.failed(4, &name);
    admin(&target, &format!("{restore} {}", text(&both))).await.failed(1, &name);
    admin(&target, &format!("{restore} {} --backup {name}", text(&both))).await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_that_was_off_while_the_journal_was_trimmed_takes_a_backup() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    let dir = text(cluster.scratch());
    admin(&cluster, "backup schedule --every 1000d --drill-every 0").await.succeeded();
    await_recoverable(&cluster).await;
    admin(&cluster, "backup schedule --off").await.succeeded();
    for _ in 0..4 {
        cluster.create_wallet("phone").await;
        admin(&cluster, &format!("journal --to {dir}/manual")).await.succeeded();
        admin(&cluster, &format!("backup --to {dir}/manual")).await.succeeded();
    }
    let request = JournalRequest { group: GROUP, from: 1, accepts_gap: false };
    until("the journal is trimmed", async || cluster.admin(0).await.journal(request).await.err())
        .await;

    admin(&cluster, "backup schedule --every 1000d --drill-every 0").await.succeeded();

    let count = || files(&cluster.archive(), "manifest").len();
    eventually("a second scheduled backup", async || count() == 2).await;
}
