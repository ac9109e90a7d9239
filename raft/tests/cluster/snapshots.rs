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

/// Logs are purged by their size too. A leader keeps the entries that a replica lacks which is away, so the replica
/// needs no snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn logs_above_their_budget_are_purged() {
    let mut cluster = Cluster::fresh(&["a", "b", "c"], &Timing::default()).await;
    for machine in &mut cluster.machines {
        machine.stop(Duration::ZERO).await;
        machine.maintenance.log_bytes = 128 << 10;
        machine.start().await.unwrap();
    }
    cluster.node(0).bootstrap(operation(), &new_cluster(&cluster.machines)).await.unwrap();
    let purged =
        |cluster: &Cluster, at: usize| cluster.machines[at].metric("holdfast_raft_purged_index");
    // These entries alone are above the budget, wherever a node has cut its log before.
    let fill = async |cluster: &Cluster, value: u32| {
        for _ in 0..20 {
            join_all((0..50).map(|_| cluster.set(WALLETS, value))).await;
        }
    };
    fill(&cluster, 1_000).await;
    within(PATIENCE, "every node purges its log", async || {
        (0..3).all(|at| purged(&cluster, at) > 50.0)
    })
    .await;

    let leader = cluster.leader(WALLETS).await;
    let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.machines[away].stop(Duration::ZERO).await;
    let last = cluster.machines[leader].metric("holdfast_raft_last_index");
    fill(&cluster, 2_000).await;
    within(PATIENCE, "the other follower purges new entries", async || {
        purged(&cluster, other) > last
    })
    .await;
    // A wrong purge would show only after the leader's next call to the stopped node has failed.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(purged(&cluster, leader) <= last, "the leader keeps what the replica lacks");
    cluster.machines[away].start().await.unwrap();
    assert_eq!(cluster.get(away, WALLETS).await, 2_000);
    assert_eq!(cluster.machines[away].metric("holdfast_raft_snapshots_installed_total"), 0.0);
    within(PATIENCE, "the leader purges again", async || purged(&cluster, leader) > last).await;
    cluster.agree().await;
    cluster.stop().await;
}
