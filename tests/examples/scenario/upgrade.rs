//! Upgrades three nodes under load, from the `holdfast` of an earlier release.
//!
//! Building that program takes too long for every run of the tests.

use std::path::PathBuf;
use store::formats::{LEVEL, REGISTER_LEVEL, SCHEDULE_LEVEL};
use tests::{ClusterPlan, Writers, binary};

#[tokio::main]
pub(crate) async fn run(earlier: PathBuf) {
    let mut plan = ClusterPlan::of(3).wallet_groups(2).setting("raft.snapshot_entries", 100);
    plan.options.program = earlier.clone();
    let mut cluster = plan.start().await;
    let (writers, archive) = (Writers::start_with(&cluster, 4, 5_000, 50).await, cluster.archive());

    let level = cluster.status(0).await.unwrap().format_level;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    phone.put(client::Record::new("opaque", "photo", vec![7; 1 << 20])).unwrap();
    // The first node also goes back once.
    for (node, program) in
        [(0, binary()), (0, earlier), (0, binary()), (1, binary()), (2, binary())]
    {
        if node == 2 && level < SCHEDULE_LEVEL.into() {
            cluster.run_admin(&["backup", "schedule"]).await.failed(1, "still older: n3");
        }
        if node == 2 && level < REGISTER_LEVEL.into() {
            let refusal = phone.push().await.unwrap_err().to_string();
            assert!(refusal.contains("still older: n3"), "{refusal}");
        }
        cluster.stop_node(node).await;
        // So many that it catches up by a snapshot.
        writers.await_pushes(700).await;
        cluster.install(node, program);
        cluster.start_node(node).await;
        cluster.await_leaders().await;
        for (group, to) in ["n3", "n2", "n1"].into_iter().flat_map(|to| [("2", to), ("3", to)]) {
            cluster.run_admin(&["transfer", "--group", group, "--to", to]).await.succeeded();
            writers.await_pushes(10).await;
        }
        cluster.run_admin(&["backup", "--to", archive.to_str().unwrap()]).await.succeeded();
    }

    cluster
        .await_status(0, "the level rises", |status| status.format_level == u32::from(LEVEL))
        .await;
    writers.await_pushes(100).await;
    phone.push().await.unwrap();
    cluster.run_admin(&["backup", "schedule"]).await.succeeded();
    cluster.move_wallet(writers.wallets[0]).await;
    writers.stop_and_verify(&cluster).await;
}
