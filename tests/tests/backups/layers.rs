//! Backups that upload only the changed rows, and continue after a kill of their leader.

use crate::backups::{admin, bodies, create_large_wallet, text};
use proto::admin::BackupTask;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::{
    fs,
    path::{Path, PathBuf},
};
use store::backup::{Manifest, SignedFile, SignedKind, Unfinished};
use tests::{ClusterPlan, TestCluster, push_record, until};

fn newest_manifest(archive: &Path) -> Option<Manifest> {
    let files = testkit::files_below(&archive.join("backups")).ok()?;
    let file = files.iter().rfind(|file| file.extension().is_some_and(|end| end == "manifest"))?;
    let bytes = fs::read(file).unwrap();
    Some(Manifest::parse(SignedFile::parse(SignedKind::Manifest, &bytes).unwrap().content).unwrap())
}

/// The first chunk of a group in the newest backup.
pub(super) fn first_chunk(archive: &Path, group: usize) -> PathBuf {
    let newest = newest_manifest(archive).unwrap();
    let store::backup::Layer::Inline(chunks) = &newest.groups[group].layers[0] else { panic!() };
    let name = hex::encode(chunks[0].hash);
    archive.join("rows").join(&name[..2]).join(name)
}

/// The unfinished backup, once it has two groups.
fn with_two_groups(archive: &Path) -> Option<Manifest> {
    let bytes = fs::read(archive.join("unfinished")).ok()?;
    let content = SignedFile::parse(SignedKind::Unfinished, &bytes).unwrap().content;
    Some(Unfinished::parse(content).unwrap().manifest).filter(|saved| saved.groups.len() == 2)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_layers_restores_its_changes_and_deletions() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = create_large_wallet(&cluster, 12).await;
    cluster.back_up().await;

    for round in 0..3 {
        phone.delete(&format!("photo {round}")).unwrap();
        push_record(&mut phone, "note", format!("version {round}").as_str()).await;
        let written = cluster.back_up().await["written_bytes"].as_u64().unwrap();
        assert!(written < 20_000, "{written} bytes in round {round}");
    }

    assert_eq!(newest_manifest(&cluster.archive()).unwrap().groups[2].layers.len(), 4);
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore(&cluster, "--without-journal").await.succeeded();
    assert!(bodies(&target.add_device(&code, "tablet").await) == bodies(&phone));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_above_damaged_layers_writes_a_new_base() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, _) = create_large_wallet(&cluster, 4).await;
    cluster.back_up().await;
    push_record(&mut phone, "note", "in a layer").await;
    cluster.back_up().await;
    let chunks = testkit::files_below(&cluster.archive().join("rows")).unwrap();
    let largest = chunks.iter().max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    fs::write(largest, "damaged").unwrap();

    let taken = cluster.run_admin(&["backup", "--to", text(&cluster.archive())]).await;

    assert!(taken.err.contains("writing all rows of group 2 again"), "{}", taken.err);
    taken.succeeded();
    let groups = newest_manifest(&cluster.archive()).unwrap().groups;
    assert_eq!(Vec::from_iter(groups.iter().map(|group| group.layers.len())), [3, 3, 1]);
    cluster.drill().await.succeeded();
}

/// A pipe in place of a chunk of group 1 stops the backup before that group, which comes last.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_keeps_the_finished_groups_and_then_meets_the_request() {
    let mut cluster = ClusterPlan::of(3).with_archive().start().await;
    let archive = cluster.archive();
    let (mut phone, code) = cluster.create_wallet("phone").await;
    cluster.back_up().await;
    let (chunk, aside) = (first_chunk(&archive, 1), archive.join("aside"));
    fs::rename(&chunk, &aside).unwrap();
    rustix::fs::mkfifoat(CWD, &chunk, rustix::fs::Mode::RUSR).unwrap();
    admin(&cluster, "backup now").await.succeeded();
    let saved = until("groups 0 and 2 are finished", async || with_two_groups(&archive)).await;
    push_record(&mut phone, "late", "after the export of its group").await;

    let leader = cluster.leader_of(0).await;
    cluster.signal(leader, ops::cluster::Signal::STOP);
    fs::rename(&aside, &chunk).unwrap();
    cluster.kill(leader);

    let other = (leader + 1) % 3;
    cluster.await_status(other, "the end of the backup", |status| !status.backup_requested).await;
    let list = format!("backup list --scheduled --from {}", text(&archive));
    let listed = admin(&cluster, &list).await.succeeded();
    let backups = listed["backups"].as_array().unwrap();
    assert_eq!(backups.len(), 3, "{listed}");
    assert_eq!(backups[1]["contents"]["created_ms"], saved.created_ms);
    assert_eq!(testkit::files_below(&archive.join("running")).unwrap().len(), 0);
    assert!(!archive.join("unfinished").exists());
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore(&cluster, "--scheduled --without-journal").await.succeeded();
    assert!(bodies(&target.add_device(&code, "tablet").await) == bodies(&phone));
}

/// Lets the archive fail a scheduled backup after groups 0 and 2, and changes the archive's files meanwhile. A pipe in place
/// of a chunk of group 1 holds the backup until then. Returns the failure.
async fn interrupt_backup(cluster: &TestCluster, change: impl FnOnce(&Path)) -> BackupTask {
    let archive = cluster.archive();
    let [aside, pipe, away] = ["aside", "pipe", "away"].map(|name| cluster.scratch().join(name));
    let chunk = first_chunk(&archive, 1);
    fs::rename(&chunk, &aside).unwrap();
    rustix::fs::mkfifoat(CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
    fs::hard_link(&pipe, &chunk).unwrap();
    admin(cluster, "backup now").await.succeeded();
    until("groups 0 and 2 are finished", async || with_two_groups(&archive)).await;

    // In one step, because the leader creates a missing directory.
    let exchange = || renameat_with(CWD, &away, CWD, &archive, RenameFlags::EXCHANGE).unwrap();
    fs::write(&away, "a file is in the way").unwrap();
    exchange();
    let _writer = fs::File::options().read(true).write(true).open(&pipe).unwrap();
    let failure = until("the backup fails", async || {
        cluster.status(0).await?.backup_task.filter(|task| !task.error.is_empty())
    })
    .await;

    fs::rename(&aside, away.join(chunk.strip_prefix(&archive).unwrap())).unwrap();
    change(&away);
    exchange();
    failure
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_begins_again_if_a_finished_group_has_lost_a_chunk() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    cluster.back_up().await;
    push_record(&mut phone, "note", "in a layer").await;

    let lose_chunk = |archive: &Path| fs::remove_file(first_chunk(archive, 2)).unwrap();
    interrupt_backup(&cluster, lose_chunk).await;

    cluster.await_status(0, "the end of the backup", |status| !status.backup_requested).await;
    let verify = format!("backup verify --scheduled --from {}", text(&cluster.archive()));
    admin(&cluster, &verify).await.succeeded();
    cluster.await_log(0, "beginning the backup again").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_keeps_its_finished_groups_through_a_failure_of_the_archive() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    let archive = cluster.archive();
    let (mut phone, _) = cluster.create_wallet("phone").await;
    cluster.back_up().await;
    push_record(&mut phone, "note", "in a layer").await;

    let failure = interrupt_backup(&cluster, |_| {}).await;

    cluster.await_status(0, "the end of the backup", |status| !status.backup_requested).await;
    let from = format!("--scheduled --from {}", text(&archive));
    let listed = admin(&cluster, &format!("backup list {from}")).await.succeeded();
    let resumed = &listed["backups"][1];
    assert!(
        resumed["contents"]["created_ms"].as_u64().unwrap() < failure.time_ms,
        "it began again"
    );
    let verify = format!("backup verify {from} --backup {}", resumed["backup"].as_str().unwrap());
    admin(&cluster, &verify).await.succeeded();
}

/// A pipe stops the drill in its second turn. After the kill, a pipe would stop a repetition of the first.
#[tokio::test(flavor = "multi_thread")]
async fn a_drill_continues_after_a_kill_of_its_leader() {
    let mut cluster = ClusterPlan::of(1).fixed_groups(4).with_archive().start().await;
    let (archive, aside) = (cluster.archive(), cluster.scratch().join("aside"));
    cluster.create_wallet("phone").await;
    admin(&cluster, "backup schedule --every 365d --drill-every 0").await.succeeded();
    cluster.back_up_now(0).await;
    let [early, late] = [2, 5].map(|group| first_chunk(&archive, group));
    let block = |chunk: &Path| {
        fs::rename(chunk, &aside).unwrap();
        rustix::fs::mkfifoat(CWD, chunk, rustix::fs::Mode::RUSR).unwrap();
    };
    block(&late);
    admin(&cluster, "backup schedule --drill-every 1h").await.succeeded();
    until("the first turn has passed", async || archive.join("drill").exists().then_some(())).await;

    cluster.kill(0);
    fs::rename(&aside, &late).unwrap();
    block(&early);
    cluster.start_node(0).await;

    cluster.await_status(0, "the drill", |status| status.backup_verified.is_some()).await;
    assert!(!archive.join("drill").exists());
}
