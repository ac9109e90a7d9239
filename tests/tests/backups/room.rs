//! Full archives, and restores onto disks that are too small.

use crate::backups::{admin, bodies, create_large_wallet, text, two_operators};
use jepsen::inject::disk::SmallDisk;
use ops::cluster::Scratch;
use std::fs;
use tests::{ClusterPlan, TestCluster, damage::blob_files, until};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_full_archive_frees_expired_backups_and_unnamed_chunks() {
    let mount = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mount.path(), 16)) else { return };
    let cluster = ClusterPlan::of(1).setting("backup.to", text(disk.path())).start().await;
    let backups = || testkit::files_below(&disk.path().join("backups")).unwrap_or_default();
    let await_failure = async |has_failed| {
        cluster
            .await_status(0, "the outcome of a backup", |status| match &status.backup_task {
                Some(task) => has_failed && task.task == "backup" && !task.error.is_empty(),
                None => !has_failed && !status.backup_requested,
            })
            .await;
    };
    admin(&cluster, "backup schedule --every 1s --at 0s --keep 1h --drill-every 0")
        .await
        .succeeded();
    until("twelve backups", async || (backups().len() >= 12).then_some(())).await;
    disk.ballast().fill_up().unwrap();
    await_failure(true).await;
    let newest = backups().into_iter().max();

    two_operators(&cluster, "backup schedule --keep 1s").await.succeeded();

    await_failure(false).await;
    until("a new backup", async || (backups().into_iter().max() > newest).then_some(())).await;

    let unnamed = disk.path().join("rows/00").join("0".repeat(64));
    fs::create_dir_all(unnamed.parent().unwrap()).unwrap();
    fs::rename(disk.path().join("ballast"), &unnamed).unwrap();
    until("the sweep", async || (!unnamed.exists()).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_restore_needs_room_only_for_the_rows_that_the_cluster_lacks() {
    const RESERVE_MIB: u32 = 64;
    let mount = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mount.path(), 256)) else { return };
    // The reserve takes at most 90 % of the disk.
    disk.ballast().fill(8).unwrap();
    let lost = TestCluster::start(1).await;
    let (phone, code) = create_large_wallet(&lost, 160).await;
    lost.back_up().await;
    let plan = ClusterPlan::of(1)
        .setting("data_dir", text(&disk.path().join("data")))
        .setting("disk.reserve_mib", RESERVE_MIB)
        .setting("disk.reserve_percent", 90)
        .setting("memory.write_buffer_mib", 4);
    let target = plan.start_with_key_of(&lost).await;
    target.await_newest_level().await;
    let room = async || target.status(0).await?.nodes[0].room_bytes;
    let restore = || target.restore(&lost, "--without-journal");
    // The room excludes the rows in up to three write buffers.
    let leave_room = async |mib: u32| {
        let buffered_mib = until("the node has measured its disk", async || {
            disk.leave_free(RESERVE_MIB + mib).unwrap();
            let room_mib = u32::try_from((room().await? + (1 << 19)) >> 20).ok()?;
            mib.checked_sub(room_mib).filter(|buffered_mib| *buffered_mib <= 12)
        })
        .await;
        disk.leave_free(RESERVE_MIB + mib + buffered_mib).unwrap();
        let has_room = |bytes: &i64| *bytes >= i64::from(mib - 1) << 20;
        until("the node has that room", async || room().await.filter(has_room)).await;
    };

    leave_room(5).await;
    restore().await.failed(1, "node n1 lacks 3");
    // A group refuses exports once its restore has begun.
    target.back_up().await;
    // The 40 MiB of rows fit, until the disk shrinks in the middle. The rest must fit into less, with 20 MiB of log.
    leave_room(42).await;
    let shrink = async {
        let files = || blob_files(&disk.path().join("data/db")).into_iter().flat_map(fs::metadata);
        let stored = || files().map(|file| file.len()).sum::<u64>();
        until("half of the rows arrive", async || (stored() >= 20 << 20).then_some(())).await;
        disk.leave_free(RESERVE_MIB / 2).unwrap();
    };
    let (stopped, ()) = tokio::join!(restore(), shrink);
    stopped.failed(3, "run the same command again to continue");
    leave_room(39).await;
    restore().await.succeeded();

    disk.leave_free(256).unwrap();
    assert!(bodies(&target.add_device(&code, "tablet").await) == bodies(&phone));
}
