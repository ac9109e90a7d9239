//! Leader election, loss and transfer.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use raft::Timing;
use testkit::wait::within;
use types::{NodeId, Role};

use crate::harness::{Cluster, Machine, PATIENCE, WALLETS, new_cluster, operation, refusal};

/// After the bootstrap every group has a leader, and every node leads a group.
#[tokio::test(flavor = "multi_thread")]
async fn leaders_spread_over_the_nodes() {
    let mut cluster = Cluster::three().await;
    let groups = cluster.node(0).groups();
    assert_eq!(groups.len(), 4, "system, public, and two that hold wallets");
    let mut leaders = BTreeSet::new();
    for group in groups {
        leaders.insert(cluster.leader(group).await);
    }
    assert_eq!(leaders.len(), 3);
    cluster.stop().await;
}

/// A lost leader is replaced within the outage that the settings promise. No acknowledged write is lost,
/// and the node catches up when it comes back.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_leader_is_replaced() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 111).await;
    let lost = cluster.leader(WALLETS).await;
    cluster.machines[lost].stop(Duration::ZERO).await;
    let began = Instant::now();
    cluster.set(WALLETS, 222).await;
    let outage = began.elapsed();
    let promised = Timing::default().outage_max();
    assert!(
        outage < promised + Duration::from_secs(2),
        "{outage:?} without a leader, promised: {promised:?}"
    );
    let other = (lost + 1) % 3;
    assert_eq!(cluster.get(other, WALLETS).await, 222);
    cluster.machines[lost].start().await.unwrap();
    assert_eq!(cluster.get(lost, WALLETS).await, 222);
    cluster.agree().await;
    cluster.stop().await;
}

/// A witness votes, and hands leadership to a data node if it is elected. A transfer to a witness is
/// refused.
#[tokio::test(flavor = "multi_thread")]
async fn a_witness_does_not_lead() {
    let mut cluster = Cluster::fresh(&["a", "b"], &Timing::default()).await;
    let mut witness = Machine::new(&cluster.ca, "node-3", "c");
    witness.role = Role::Witness;
    witness.start().await.unwrap();
    cluster.machines.push(witness);
    let new = new_cluster(&cluster.machines);
    cluster.node(0).bootstrap(operation(), &new).await.unwrap();
    for lost in [0, 1] {
        let other = 1 - lost;
        cluster.node(other).transfer(WALLETS, cluster.id(lost)).await.unwrap();
        cluster.machines[lost].stop(Duration::ZERO).await;
        for group in cluster.node(other).groups() {
            within(PATIENCE, "the data node leads", async || cluster.node(other).is_leader(group))
                .await;
        }
        cluster.set(WALLETS, 600 + lost as u32).await;
        cluster.machines[lost].start().await.unwrap();
        assert_eq!(cluster.get(lost, WALLETS).await, 600 + lost as u32);
    }
    let refused = refusal(cluster.node(0).transfer(WALLETS, NodeId(3)).await);
    assert!(refused.contains("node 3 is a witness"), "{refused}");
    cluster.agree().await;
    cluster.stop().await;
}

/// Any node can transfer leadership to any other. A planned stop transfers leadership first, so that the
/// cluster does not have to wait for an election.
#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred() {
    let mut cluster = Cluster::three().await;
    for to in [0, 1, 2, 1] {
        let asked = (to + 1) % 3;
        cluster.node(asked).transfer(WALLETS, cluster.id(to)).await.unwrap();
        assert_eq!(cluster.leader(WALLETS).await, to);
        cluster.set(WALLETS, 500 + to as u32).await;
    }
    let refused = refusal(cluster.node(0).transfer(WALLETS, NodeId(9)).await);
    assert!(refused.contains("node 9 has no vote in group 2"), "{refused}");

    let leaving = cluster.leader(WALLETS).await;
    let id = cluster.id(leaving);
    cluster.machines[leaving].stop(Duration::from_secs(10)).await;
    // The remaining nodes know another leader at once: it was elected before the node ended.
    for at in (0..3).filter(|at| *at != leaving) {
        assert_ne!(cluster.node(at).leader(WALLETS).unwrap().id, id, "node {at} still follows it");
    }
    cluster.set(WALLETS, 444).await;
    cluster.stop().await;
}
