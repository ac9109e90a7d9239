//! Archives and the audit export on real Ceph, Swift and MinIO servers.

use crate::backups::{bodies, text};
use std::process::Command;
use tests::{ClusterPlan, Finished, TestCluster, binary, eventually, push_record, s3::S3, until};

async fn verify(s3: &S3) -> Finished {
    let mut command = Command::new(binary());
    command.args(["--json", "audit", "verify", "--from", "s3://locked/log"]);
    s3.run(command).await
}

/// Starts a cluster that exports its audit log to the bucket `locked`.
async fn exporting_cluster(s3: &S3) -> TestCluster {
    let plan = ClusterPlan::of(1).shell_prefix(&s3.shell_prefix()).setting("audit.export_s", 1);
    plan.setting("audit.export_to", "s3://locked/log").start().await
}

async fn versions(s3: &S3, prefix: &str) -> u64 {
    let count = format!(
        "print(len(s3.list_object_versions(Bucket='locked', Prefix='{prefix}').get('Versions', [])))"
    );
    s3.ask(&count).await.succeeded().as_u64().unwrap()
}

/// Takes a backup and a journal into a bucket, and restores a cluster from both.
async fn back_up_and_restore(s3: &S3, cluster: &TestCluster, place: &str) {
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "in a bucket").await;
    let write = async |command| s3.admin(cluster, &format!("{command} --to {place}")).await;
    write("backup").await.succeeded();
    assert!(write("backup").await.succeeded()["shared_chunks"].as_u64() > Some(0));
    write("journal").await.succeeded();
    s3.admin(cluster, &format!("backup verify --from {place}")).await.succeeded();
    s3.admin(cluster, "backup --to s3://nowhere/at/all").await.failed(3, "s3://nowhere");
    let target = TestCluster::start_for_restore(cluster, 1).await;
    let restore =
        format!("restore --from {place} --journal {place} --backup-ca {}", text(&cluster.ca()));
    s3.admin(&target, &restore).await.succeeded();
    assert_eq!(bodies(&target.add_device(&code, "tablet").await), bodies(&phone));
}

const CREATE_LOCKED: &str = "s3.create_bucket(Bucket='locked', ObjectLockEnabledForBucket=True)";

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn hidden_versions_of_an_export_are_found_and_an_idle_journal_adds_none() {
        let scratch = tempfile::tempdir().unwrap();
        let Some(minio) = S3::start("minio", scratch.path()).await else { return };
        minio.ask(CREATE_LOCKED).await.succeeded();
        let mut cluster = exporting_cluster(&minio).await;
        back_up_and_restore(&minio, &cluster, "s3://locked/backups").await;
        let written = versions(&minio, "backups/").await;
        for _ in 0..3 {
            minio.admin(&cluster, "journal --to s3://locked/backups").await.succeeded();
        }
        assert_eq!(versions(&minio, "backups/").await, written);
        until("a group has two checkpoints", async || {
            // Each request adds a leaf.
            cluster.run_admin(&["roles"]).await.succeeded();
            (versions(&minio, "log/0/checkpoints/").await > 1).then_some(())
        })
        .await;
        eventually("the export is intact", async || verify(&minio).await.code == 0).await;
        cluster.kill_all();

        // The retention of the index ends, and the next leader locks it again.
        let short = "import datetime as d, time; at = dict(Bucket='locked', Key='log/index'); end = time.time() + 3\n\
            s3.put_object(**at, Body=s3.get_object(**at)['Body'].read(), ObjectLockMode='COMPLIANCE', \
            ObjectLockRetainUntilDate=d.datetime.fromtimestamp(end, d.timezone.utc)); time.sleep(3)";
        minio.ask(short).await.succeeded();
        cluster.start_node(0).await;
        eventually("it has a third version", async || versions(&minio, "log/index").await == 3)
            .await;
        cluster.kill_all();

        // Each change leaves the current version of every file as it was.
        let restore = |file: &str, change: &str| {
            format!(
                "at = dict(Bucket='locked', Key=s3.list_objects_v2(Bucket='locked', Prefix='log/{file}')['Contents'][0]['Key'])\n\
                 good = s3.get_object(**at)['Body'].read(); {change}; s3.put_object(**at, Body=good)"
            )
        };
        for (file, change, expected) in [
            (
                "0/tile/entries",
                "s3.put_object(**at, Body=good[1:])",
                r#""kind":"replaced","group":0"#,
            ),
            (
                "2/checkpoint",
                "s3.put_object(**at, Body=b'another')",
                r#""kind":"replaced","group":2"#,
            ),
            ("index", "s3.delete_object(**at)", r#""kind":"deleted""#),
        ] {
            minio.ask(&restore(file, change)).await.succeeded();
            let found = verify(&minio).await;
            assert!(found.code == 4 && found.out.contains(expected), "{file}: {found:?}");
        }
    }
}

mod platforms {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn swift_without_conditional_writes_holds_backups_and_the_journal() {
        let cluster = TestCluster::start(1).await;
        let Some(swift) = S3::start("swift", cluster.scratch()).await else { return };
        swift.ask("s3.create_bucket(Bucket='plain')").await.succeeded();

        back_up_and_restore(&swift, &cluster, "s3://plain/some/where").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn on_ceph_a_second_cluster_does_not_overwrite_a_locked_export() {
        let scratch = tempfile::tempdir().unwrap();
        let Some(ceph) = S3::start("ceph", scratch.path()).await else { return };
        ceph.ask(CREATE_LOCKED).await.succeeded();
        let mut first = exporting_cluster(&ceph).await;
        back_up_and_restore(&ceph, &first, "s3://locked/backups").await;
        eventually("the export is intact", async || verify(&ceph).await.code == 0).await;
        first.kill_all();

        exporting_cluster(&ceph).await.await_log(0, "index contradicts this cluster's log").await;

        assert_eq!(versions(&ceph, "log/index").await, 1);
        verify(&ceph).await.succeeded();
    }
}
