//! The export of the audit log to a directory and to MinIO.

use crate::custody::{admin, audit, cli, holdfast, lines, log_key, text};
use std::{fs, process::Command};
use tests::{ClusterPlan, Finished, GROUP, TestCluster, Writers, eventually, push_record, s3::S3};

const FAILING: &str = "holdfast_audit_export_failing";

/// Waits until an export is intact and has every leaf of the cluster. Their checkpoints are in the file `kept`.
async fn await_export(cluster: &TestCluster, verify: impl AsyncFn(&str) -> Finished) {
    let notes: String = lines(audit(cluster, "checkpoints").await)
        .iter()
        .map(|line| line["checkpoint"].as_str().unwrap())
        .collect();
    fs::write(cluster.scratch().join("kept"), notes).unwrap();
    eventually("the export is complete", async || verify("--against kept").await.code == 0).await;
}

/// Attack 89.
#[tokio::test(flavor = "multi_thread")]
async fn changes_of_an_exported_directory_are_reported() {
    let plan = ClusterPlan::of(1).with_metrics();
    let export = plan.scratch().join("export");
    let mut cluster =
        plan.setting("audit.export_to", text(&export)).setting("audit.export_s", 1).start().await;
    cluster.await_newest_level().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let key = log_key(&cluster).await;
    let verify = async |cluster: &TestCluster, more: &str| {
        cli(cluster, &format!("audit verify --from export --log-key {key} {more}")).await
    };
    cluster.stop_node(0).await;
    let (data, before) = (cluster.data(0), cluster.scratch().join("before"));
    assert!(Command::new("cp").arg("-a").arg(&data).arg(&before).status().unwrap().success());
    cluster.start_node(0).await;
    for n in 0..3 {
        push_record(&mut phone, "licence", [n]).await;
    }
    await_export(&cluster, async |more| verify(&cluster, more).await).await;

    // The operator turns the cluster back and lets it write another history.
    cluster.stop_node(0).await;
    fs::remove_dir_all(&data).unwrap();
    fs::rename(before, data).unwrap();
    cluster.start_node(0).await;
    eventually("the node leads", async || audit(&cluster, "checkpoints").await.code == 0).await;
    assert!(audit(&cluster, "verify --against kept").await.out.contains(r#""kind":"missing""#));
    for _ in 0..4 {
        cluster.create_wallet("another history").await;
    }
    let forked = audit(&cluster, "verify --against kept").await;
    assert!(forked.code == 4 && forked.out.contains(r#""kind":"forked""#), "{forked:?}");
    cluster.await_log(0, "contradicts this cluster's log").await;
    assert_eq!(cluster.metric(0, FAILING).await, 1.0);
    cluster.kill_all();
    verify(&cluster, "--against kept").await.succeeded();

    let bundles = testkit::files_below(&export.join(format!("{GROUP}/tile/entries"))).unwrap();
    let bundle = bundles.iter().max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    let good = fs::read(bundle).unwrap();
    let (start, last) = good.split_at(good.len() - 60);
    let (start_but_one, before_last) = start.split_at(start.len() - 60);
    for (kind, bad) in [
        ("changed", [start, &last[..59], &[!last[59]]].concat()),
        ("missing", start.to_vec()),
        ("reordered", [start_but_one, last, before_last].concat()),
    ] {
        fs::write(bundle, bad).unwrap();
        let found = verify(&cluster, "").await;
        let expected = format!(r#"[{{"kind":"{kind}","group":{GROUP},"#);
        assert!(found.code == 4 && found.out.contains(&expected), "{kind}: {found:?}");
    }
}

mod system {
    use super::*;

    /// Attack 50.
    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    #[ignore = "make test-system"]
    async fn the_export_needs_object_lock_and_resumes_after_a_failover() {
        let plan = ClusterPlan::of(3).with_metrics();
        let Some(minio) = S3::start("minio", plan.scratch()).await else { return };
        let s3 = async |code: &str| minio.ask(code).await;
        s3("s3.create_bucket(Bucket='audit')").await.succeeded();

        let mut cluster = plan
            .shell_prefix(&minio.shell_prefix())
            .setting("audit.export_to", "s3://audit/log")
            .setting("audit.export_s", 1)
            .setting("audit.retain_days", 30)
            .start()
            .await;
        cluster.await_newest_level().await;
        let writers = Writers::start(&cluster, 2, 10).await;
        eventually("the alert is raised", async || {
            cluster.metric(cluster.leader_of(0).await, FAILING).await == 1.0
        })
        .await;
        cluster.await_log(cluster.leader_of(0).await, "has no Object Lock").await;
        writers.await_pushes(20).await;
        s3("s3.delete_bucket(Bucket='audit'); s3.create_bucket(Bucket='audit', ObjectLockEnabledForBucket=True)").await.succeeded();

        let verify = async |cluster: &TestCluster, more: &str| {
            minio
                .run(holdfast(cluster, &format!("audit verify --from s3://audit/log {more}")))
                .await
        };
        await_export(&cluster, async |more| verify(&cluster, more).await).await;
        let first = cluster.leader_of(0).await;
        cluster.kill(first);
        writers.await_pushes(280).await;
        writers.stop().await;
        // The node that was killed gets no leadership back, and so cannot be the one that continues.
        eventually("the export continues", async || {
            verify(&cluster, "").await.succeeded()["leaves"].as_u64() > Some(300)
        })
        .await;
        cluster.start_node(first).await;
        cluster.await_leaders().await;
        admin(&cluster, "keys rotate").await.succeeded();
        await_export(&cluster, async |more| verify(&cluster, more).await).await;

        let locked = s3("
import datetime
versions = [one for one in s3.list_object_versions(Bucket='audit')['Versions'] if one['Key'] != 'log/probe']
for version in versions:
    at = dict(Bucket='audit', Key=version['Key'], VersionId=version['VersionId'])
    kept = s3.get_object_retention(**at)['Retention']
    assert kept['Mode'] == 'COMPLIANCE' and kept['RetainUntilDate'] > version['LastModified'] + datetime.timedelta(days=29.9)
once = [version['Key'] for version in versions if not version['Key'].endswith('/checkpoint')]
assert len(once) == len(set(once)) > 10
s3.delete_object(**at)");
        locked.await.failed(1, "WORM protected");
        assert!((0..3).all(|node| !cluster.log(node).contains("testing-secret")));
    }
}
