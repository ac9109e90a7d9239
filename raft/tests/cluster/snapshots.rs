//! Nodes that are too far behind to catch up from the log.

use std::time::Duration;

use futures::future::join_all;
use raft::Timing;
use testkit::wait::within;

use crate::harness::{Cluster, PATIENCE, WALLETS, new_cluster, operation};

/// A node that was away for a short time catches up from the log. After a longer time it installs a snapshot, and
/// then has the same state as the others, byte for byte.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_catches_up_from_the_log_or_a_snapshot() {
    let ms = Duration::from_millis;
    let timing = Timing::new(ms(100), ms(300), ms(500), 100).unwrap();
    let mut cluster = Cluster::begun(&["a", "b", "c"], &timing).await;
    let away = (cluster.leader(WALLETS).await + 1) % 3;
    let installed = "holdfast_raft_snapshots_installed_total";
    cluster.machines[away].stop(Duration::ZERO).await;
    for value in 0..50 {
        cluster.set(WALLETS, 1_000 + value).await;
    }
    cluster.machines[away].start().await.unwrap();
    assert_eq!(cluster.get(away, WALLETS).await, 1_049);
    assert_eq!(cluster.machines[away].metric(installed), 0.0);

    cluster.machines[away].stop(Duration::ZERO).await;
    for value in 0..600 {
        cluster.set(WALLETS, 2_000 + value).await;
    }
    let purged = |at: usize| cluster.machines[at].metric("holdfast_raft_purged_index");
    // Purged on both other nodes, so that any leader has only a snapshot to send.
    within(PATIENCE, "the log is purged", async || {
        (0..3).all(|at| at == away || purged(at) > 300.0)
    })
    .await;
    cluster.machines[away].start().await.unwrap();
    assert_eq!(cluster.get(away, WALLETS).await, 2_599);
    assert!(cluster.machines[away].metric(installed) >= 1.0);
    assert!(cluster.machines[away].metric("holdfast_snapshot_frames_received_total") >= 2.0);
    cluster.agree().await;

    // The installed snapshot is durable: the node restarts with it.
    cluster.machines[away].stop(Duration::ZERO).await;
    cluster.machines[away].start().await.unwrap();
    assert_eq!(cluster.get(away, WALLETS).await, 2_599);
    cluster.set(WALLETS, 3_000).await;
    cluster.agree().await;
    cluster.stop().await;
}

/// A cluster that has purged its logs by their size.
async fn with_small_logs(lagging_log_bytes: Option<u64>) -> Cluster {
    let mut cluster = Cluster::fresh(&["a", "b", "c"], &Timing::default()).await;
    for machine in &mut cluster.machines {
        machine.stop(Duration::ZERO).await;
        machine.maintenance.log_bytes = 128 << 10;
        machine.maintenance.lagging_log_bytes = lagging_log_bytes;
        machine.start().await.unwrap();
    }
    cluster.node(0).bootstrap(operation(), &new_cluster(&cluster.machines)).await.unwrap();
    fill(&cluster, 1, 1_000).await;
    await_purge(&cluster, &[0, 1, 2], 50.0).await;
    cluster
}

/// Appends more than so many budgets.
async fn fill(cluster: &Cluster, budgets: u32, value: u32) {
    for _ in 0..20 * budgets {
        join_all((0..50).map(|_| cluster.set(WALLETS, value))).await;
    }
}

async fn await_purge(cluster: &Cluster, nodes: &[usize], index: f64) {
    let is_purged = |at: &usize| cluster.machines[*at].metric("holdfast_raft_purged_index") > index;
    within(PATIENCE, "the log is purged", async || nodes.iter().all(is_purged)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_for_many_budgets_catches_up_from_the_log_of_a_new_leader() {
    let mut cluster = with_small_logs(None).await;
    let leader = cluster.leader(WALLETS).await;
    let away = (leader + 1) % 3;
    cluster.machines[away].stop(Duration::ZERO).await;
    let last = cluster.machines[leader].metric("holdfast_raft_last_index");
    fill(&cluster, 6, 2_000).await;
    // A wrong purge would show only after the leader's next call to the stopped node has failed.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(cluster.machines[leader].metric("holdfast_raft_purged_index") <= last);

    cluster.machines[leader].stop(Duration::ZERO).await;
    cluster.machines[away].start().await.unwrap();

    cluster.set(WALLETS, 3_000).await;
    assert_eq!(cluster.get(away, WALLETS).await, 3_000);
    assert_eq!(cluster.machines[away].metric("holdfast_raft_snapshots_installed_total"), 0.0);
    cluster.machines[leader].start().await.unwrap();
    await_purge(&cluster, &[0, 1, 2], last).await;
    cluster.agree().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_log_is_kept_for_a_node_that_has_been_away_beyond_the_limit() {
    let mut cluster = with_small_logs(Some(512 << 10)).await;
    let leader = cluster.leader(WALLETS).await;
    let (away, others) = ((leader + 1) % 3, [leader, (leader + 2) % 3]);
    cluster.machines[away].stop(Duration::ZERO).await;
    for at in others {
        within(PATIENCE, "the node is missed", async || {
            cluster.node(at).status().await.heard.len() == 2
        })
        .await;
    }

    for budgets in [5, 1] {
        let last = cluster.machines[leader].metric("holdfast_raft_last_index");
        fill(&cluster, budgets, 2_000).await;
        await_purge(&cluster, &others, last).await;
    }

    cluster.machines[away].start().await.unwrap();
    assert_eq!(cluster.get(away, WALLETS).await, 2_000);
    assert!(cluster.machines[away].metric("holdfast_raft_snapshots_installed_total") >= 1.0);
    cluster.agree().await;
    cluster.stop().await;
}
