//! The leader takes, verifies and deletes backups by the cluster's schedule: in a directory, and in MinIO with Object
//! Lock behind a proxy that fails.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};
use tests::{ClusterPlan, TestCluster, admin, eventually, push_record, s3::S3, until};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// Waits for a backup that begins after this call.
async fn await_backup(cluster: &TestCluster, node: usize) {
    for _ in 0..2 {
        let last = cluster.status(node).await.unwrap().backup_taken;
        cluster.await_status(node, "a further backup", |status| status.backup_taken != last).await;
    }
}

fn manifests(archive: &Path) -> Vec<std::path::PathBuf> {
    let mut files = testkit::files_below(&archive.join("backups")).unwrap();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "manifest"));
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schedule_outlives_its_leader_and_its_backups_restore_with_the_journal() {
    let plan = ClusterPlan::of(3);
    let archive = plan.scratch().join("archive");
    let place = archive.to_str().unwrap();
    let mut cluster =
        plan.setting("backup.to", place).setting("backup.journal_to", place).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut stolen = cluster.add_device(&code, "stolen").await;
    cluster.back_up().await;
    admin(&cluster, "backup schedule --every 1s --keep 2s --drill-every 1h").await.succeeded();
    cluster.await_status(0, "a drill", |status| status.backup_verified.is_some()).await;
    // A backup that has doubled would get a drill, and then not expire.
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    await_backup(&cluster, 0).await;

    let leader = cluster.leader_of(0).await;
    cluster.kill(leader);
    let other = (leader + 1) % 3;
    push_record(&mut phone, "licence", "after the failover").await;
    let newest = manifests(&archive).pop().unwrap();
    await_backup(&cluster, other).await;
    eventually("the earlier backups expire", async || !newest.exists()).await;
    // That of the operator stays, with the chunks that it shared with them.
    let oldest = manifests(&archive).remove(0);
    let name = oldest.file_stem().unwrap().to_str().unwrap();
    cluster.run_admin(&["backup", "verify", "--from", place, "--backup", name]).await.succeeded();

    // The journal goes on without further backups.
    admin(&cluster, "backup schedule --every 1000d").await.succeeded();
    cluster.back_up_now(other).await;
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    until("the journal has the revocation", async || {
        let status: serde_json::Value =
            serde_json::from_str(&cluster.run_admin(&["status"]).await.out).ok()?;
        (status["recoverable"]["held"] == true).then_some(())
    })
    .await;
    cluster.kill_all();
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore_with_journal(&cluster, "").await.failed(4, "add --scheduled");
    target.restore_with_journal(&cluster, "--scheduled").await.succeeded();

    stolen.reconnect(target.settings()).unwrap();
    assert_eq!(stolen.pull().await.unwrap_err().class(), client::Class::Refused);
    phone.reconnect(target.settings()).unwrap();
    phone.heal("", false).await.unwrap();
    let tablet = target.add_device(&code, "tablet").await;
    assert_eq!(*tablet.get("licence").unwrap().body, b"after the failover");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_shows_in_the_status_until_the_task_succeeds() {
    let plan = ClusterPlan::of(1);
    let archive = plan.scratch().join("archive");
    std::fs::write(&archive, "a file is in the way").unwrap();
    let cluster = plan.setting("backup.to", archive.to_str().unwrap()).start().await;
    admin(&cluster, "backup schedule --every 0").await.failed(2, "--off");
    admin(&cluster, "backup schedule --keep 200y").await.failed(1, "a hundred years");

    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    let error = async || Some(cluster.status(0).await?.backup_task?.error);
    until("a failure", async || {
        error().await.filter(|text| text.contains("cannot hold an archive"))
    })
    .await;
    std::fs::remove_file(&archive).unwrap();

    cluster
        .await_status(0, "a backup", |status| {
            status.backup_taken.is_some() && status.backup_task.is_none()
        })
        .await;
    let off = admin(&cluster, "backup schedule --off").await.succeeded();
    assert_eq!(cluster.run_admin(&["status"]).await.succeeded()["backup_schedule"], off);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_cleanup_shows_in_the_status_and_neither_repeats_the_backup_nor_stops_the_drill() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    cluster.create_wallet("phone").await;
    let folder = cluster.archive().join("backups");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("2026.manifest"), "it could need any chunk").unwrap();

    admin(&cluster, "backup schedule --every 365d --keep 3650d --drill-every 3s").await.succeeded();

    let mut drilled = None;
    for _ in 0..2 {
        let status = until("a drill and a failure", async || {
            let status = cluster.status(0).await?;
            let has_failed = !status.backup_task.as_ref()?.error.is_empty();
            (has_failed && status.backup_verified != drilled).then_some(status)
        })
        .await;
        let task = status.backup_task.unwrap();
        assert!(task.task == "cleanup" && task.error.contains("2026.manifest"), "{task:?}");
        drilled = status.backup_verified;
    }
    assert_eq!(testkit::files_below(&folder).unwrap().len(), 2);
    std::fs::remove_file(folder.join("2026.manifest")).unwrap();
    cluster.await_status(0, "a cleanup", |status| status.backup_task.is_none()).await;
}

/// Answers to writes, in turn. 0 drops the response; 409 refuses; 500 and 503 come after the server has stored.
const FAULTS: [u16; 8] = [0, 200, 409, 200, 500, 200, 503, 200];

/// Passes one request. Returns `None` if the connection breaks.
async fn relay(mut client: TcpStream, server: SocketAddr, writes: &AtomicUsize) -> Option<()> {
    let (head, body) = crate::operations::read_request(&mut client).await?;
    let fault = if !head.starts_with("PUT") {
        200
    } else {
        FAULTS[writes.fetch_add(1, Relaxed) % FAULTS.len()]
    };
    let mut response = Vec::new();
    if fault != 409 {
        let mut server = TcpStream::connect(server).await.ok()?;
        let head = head.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        server.write_all(&[head.into_bytes(), body].concat()).await.ok()?;
        server.read_to_end(&mut response).await.ok()?;
    }
    match fault {
        0 => Some(()),
        200 => client.write_all(&response).await.ok(),
        _ => crate::operations::respond(&mut client, fault, "").await,
    }
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_locked_bucket_gets_backups_through_a_proxy_that_fails() {
        let plan = ClusterPlan::of(1);
        let Some(minio) = S3::start("minio", plan.scratch()).await else { return };
        let server = minio.port.address();
        let create = "s3.create_bucket(Bucket='locked', ObjectLockEnabledForBucket=True)\n\
            rule = {'DefaultRetention': {'Mode': 'COMPLIANCE', 'Days': 1}}\n\
            s3.put_object_lock_configuration(Bucket='locked', ObjectLockConfiguration={'ObjectLockEnabled': 'Enabled', 'Rule': rule})";
        minio.ask(create).await.succeeded();
        let (proxy, writes) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(AtomicUsize::new(0)));
        let prefix = minio.shell_prefix();
        let plan = plan.shell_prefix(
            &prefix.replace(&server.to_string(), &proxy.local_addr().unwrap().to_string()),
        );
        let counted = writes.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = proxy.accept().await {
                let writes = counted.clone();
                tokio::spawn(async move { relay(client, server, &writes).await });
            }
        });
        let place = "s3://locked/wallets";
        let mut cluster =
            plan.setting("backup.to", place).setting("backup.journal_to", place).start().await;
        let (mut phone, code) = cluster.create_wallet("phone").await;
        push_record(&mut phone, "licence", "in a locked bucket").await;

        admin(&cluster, "backup schedule --every 1s --keep 1s --drill-every 1h").await.succeeded();

        cluster.await_log(0, "restore drill passed").await;
        cluster.await_log(0, "expired backup deleted").await;
        cluster.kill(0);
        assert!(writes.load(Relaxed) >= 2 * FAULTS.len());
        assert!(!cluster.log(0).contains("a scheduled task failed"), "{}", cluster.log(0));
        let destroy = "versions = s3.list_object_versions(Bucket='locked', Prefix='wallets/backups/')\n\
            expired = next(one for one in versions['Versions'] if one['Key'] == versions['DeleteMarkers'][0]['Key'])\n\
            s3.delete_object(Bucket='locked', Key=expired['Key'], VersionId=expired['VersionId'])";
        minio.ask(destroy).await.failed(1, "WORM protected");
        let (target, ca) = (TestCluster::start_for_restore(&cluster, 1).await, cluster.ca());
        let restore = format!("restore --from {place} --without-journal --scheduled --backup-ca");
        minio.admin(&target, &format!("{restore} {}", ca.display())).await.succeeded();
        let tablet = target.add_device(&code, "tablet").await;
        assert_eq!(*tablet.get("licence").unwrap().body, b"in a locked bucket");
    }
}
