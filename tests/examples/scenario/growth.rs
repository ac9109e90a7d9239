//! Grows a cluster from three nodes and one wallet group to nine nodes and 64 groups.
//!
//! Devices push all the time, and one node after the other is killed. In the end, every acknowledged push must be
//! there, the export of the audit log must verify, and backups from before and after must restore with the journal.

use ops::audit::{Source, verify};
use serde_json::Value;
use std::{path::PathBuf, time::Instant};
use tests::{ClusterPlan, TestCluster, Writers, admin, text, until};

#[tokio::main]
pub(crate) async fn run(program: PathBuf) {
    let mut plan = ClusterPlan::in_dcs(&["a", "b", "c"].repeat(3)).with_archive();
    plan.options.program = program;
    let export = plan.scratch().join("export");
    let mut cluster =
        plan.setting("audit.export_to", text(&export)).setting("audit.export_s", 10).create();
    cluster.form(&[0, 1, 2], 0).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut stolen = cluster.add_device(&code, "stolen").await;
    let writers = Writers::start_with(&cluster, 8, 100, 50).await;
    writers.slow_down();
    admin(&cluster, "backup schedule --drill-every 0").await.succeeded();
    let before = cluster.back_up().await;
    let began = Instant::now();

    for node in 3..9 {
        cluster.join(node).await;
    }
    until("the cluster grows by itself", async || (target(&cluster).await? == 9).then_some(()))
        .await;
    admin(&cluster, "resize-groups 64").await.succeeded();
    let mut kills = 0;
    while target(&cluster).await != Some(Value::Null) {
        cluster.kill(kills % 9);
        writers.await_pushes(100).await;
        cluster.start_node(kills % 9).await;
        kills += 1;
        for _ in 0..10 {
            writers.await_pushes(100).await;
        }
    }
    println!(
        "64 groups after {:.0?}, {kills} kills and {} pushes",
        began.elapsed(),
        writers.acknowledged()
    );

    let written = writers.stop().await;
    tests::verify(&cluster, &written).await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    let after = cluster.back_up().await;
    admin(&cluster, "status --wait recoverable,zero_loss").await.succeeded();
    assert_eq!(cluster.await_equal_state().await.len(), 66);
    cluster.kill_all();
    let source = Source::open(text(&export), None).unwrap();
    let index = source.index(None).await.unwrap();
    let findings = verify(&source, &index, &[], &[]).await.unwrap().findings;
    assert!(index.logs == 66 && findings.is_empty(), "{} logs: {findings:?}", index.logs);
    for (backup, pushes) in [(before, &[][..]), (after, &written[..])] {
        let restored = TestCluster::start_for_restore(&cluster, 0).await;
        let options = format!("--scheduled --backup {}", backup["backup"].as_str().unwrap());
        restored.restore_with_journal(&cluster, &options).await.succeeded();
        tests::verify(&restored, pushes).await;
        stolen.reconnect(restored.settings()).unwrap();
        assert!(matches!(
            stolen.pull().await,
            Err(client::ClientError::Refused(client::Refusal::NotActive(_)))
        ));
    }
    println!("all pushes, the audit log and both backups are intact");
}

/// The target of the running resize, or null. `None` while the cluster does not answer.
async fn target(cluster: &TestCluster) -> Option<Value> {
    let listed = admin(cluster, "slots").await;
    (listed.code == 0).then(|| listed.succeeded()["resizing_to"].take())
}
