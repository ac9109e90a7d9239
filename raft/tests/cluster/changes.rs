//! Membership changes: nodes join, are drained, and are removed.

use std::collections::BTreeSet;
use std::time::Duration;

use raft::{GroupStatus, Timing};
use testkit::wait::within;
use types::{NodeId, NodeState, WalletId};

use crate::harness::{Cluster, Machine, PATIENCE, WALLETS, new_cluster, operation, refusal};

/// The voters of every group, as one node sees them; `None` if they differ or a change is in progress.
async fn voters(cluster: &Cluster, at: usize) -> Option<BTreeSet<u64>> {
    let status = cluster.node(at).status().await;
    let voters = |group: &GroupStatus| -> BTreeSet<u64> {
        let voters = group.replicas.iter().filter(|replica| replica.voter);
        voters.map(|replica| replica.node.0).collect()
    };
    let first = voters(status.groups.first()?);
    let is_settled = |group: &GroupStatus| !group.changing && voters(group) == first;
    status.groups.iter().all(is_settled).then_some(first)
}

/// A bootstrap that is interrupted at any moment and repeated creates one cluster and gives every node
/// one id.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_bootstrap_continues() {
    let mut cluster = Cluster::fresh(&["a", "b", "c"], &Timing::default()).await;
    let (first, new) = (operation(), new_cluster(&cluster.machines));
    for delay_ms in [1, 5, 10, 20, 40, 80] {
        let attempt = cluster.node(0).bootstrap(first, &new);
        let _ = tokio::time::timeout(Duration::from_millis(delay_ms), attempt).await;
    }
    let begun = cluster.node(0).bootstrap(first, &new).await.unwrap();
    assert_eq!(cluster.node(0).bootstrap(operation(), &new).await.unwrap(), begun);
    let mut named = new.clone();
    named.peers.iter_mut().for_each(|peer| *peer = peer.replace("127.0.0.1", "localhost"));
    assert_eq!(
        cluster.node(0).bootstrap(operation(), &named).await.unwrap(),
        begun,
        "the same nodes"
    );
    let ids: BTreeSet<_> =
        (0..3).map(|at| cluster.node(at).identity().assignment.unwrap().node).collect();
    assert_eq!(ids, [1, 2, 3].map(NodeId).into());
    assert!((0..3).all(|at| cluster.node(at).identity().assignment.unwrap().cluster == begun));

    let mut other = new.clone();
    other.wallet_groups = 3;
    let refused = refusal(cluster.node(0).bootstrap(operation(), &other).await);
    assert!(refused.contains("2 wallet groups"), "{refused}");
    let refused = refusal(cluster.node(1).bootstrap(operation(), &new).await);
    assert!(refused.contains("node node-2 belongs to a cluster already"), "{refused}");
    within(PATIENCE, "the cluster serves", async || {
        cluster.node(2).group_of(&WalletId::ZERO).is_some()
    })
    .await;
    cluster.stop().await;
}

/// A fourth node joins as a learner and replaces a drained one, which is removed. The removed node's
/// machine comes back with an empty directory, under another id.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_replaced() {
    let mut cluster = Cluster::three().await;
    cluster.set(WALLETS, 111).await;
    let mut fourth = Machine::new(&cluster.ca, "node-4", "a");
    fourth.seeds = cluster.machines.iter().map(|machine| machine.address.clone()).collect();
    fourth.start().await.unwrap();
    let first = operation();
    let joined = cluster.node(1).join(first, &fourth.address).await.unwrap();
    assert_eq!(joined, NodeId(4));
    assert_eq!(cluster.node(2).join(first, &fourth.address).await.unwrap(), joined, "once");
    cluster.machines.push(fourth);
    assert_eq!(cluster.get(3, WALLETS).await, 111, "a learner serves reads");
    within(PATIENCE, "four replicas of every group", async || {
        let status = cluster.node(0).status().await;
        status.groups.iter().all(|group| group.replicas.len() == 4)
    })
    .await;
    assert_eq!(
        voters(&cluster, 0).await,
        Some([1, 2, 3].into()),
        "a fourth vote survives no more failures"
    );

    cluster.node(0).drain(operation(), NodeId(1), PATIENCE).await.unwrap();
    cluster.node(1).remove(operation(), NodeId(1), PATIENCE).await.unwrap();
    within(PATIENCE, "the new voters", async || {
        voters(&cluster, 1).await == Some([2, 3, 4].into())
    })
    .await;
    let running = refusal(cluster.node(1).join(operation(), &cluster.machines[0].address).await);
    assert!(running.contains("was removed permanently"), "{running}");
    cluster.machines[0].stop(Duration::ZERO).await;
    cluster.set(WALLETS, 222).await;
    assert_eq!(cluster.get(3, WALLETS).await, 222);
    assert_eq!(cluster.node(3).status().await.zero_loss, Ok(()));

    // The removed node's directory must not come back, but its machine may.
    cluster.machines[0].seeds = vec![cluster.machines[1].address.clone()];
    let refused = cluster.machines[0].start().await.unwrap_err().to_string();
    assert!(refused.contains("has removed node 1"), "{refused}");
    cluster.machines[0].wipe();
    cluster.machines[0].start().await.unwrap();
    let again = cluster.node(1).join(operation(), &cluster.machines[0].address).await.unwrap();
    assert_eq!(again, NodeId(5), "ids are never used again");
    assert_eq!(cluster.get(0, WALLETS).await, 222);
    cluster.agree().await;
    cluster.stop().await;
}

/// A node is not drained if the remaining nodes could lose acknowledged writes.
#[tokio::test(flavor = "multi_thread")]
async fn the_rule_outranks_a_drain() {
    let mut cluster = Cluster::begun(&["a", "a", "b", "b", "c"], &Timing::default()).await;
    cluster.node(0).remove(operation(), NodeId(5), PATIENCE).await.unwrap();
    within(PATIENCE, "four in two data centres", async || {
        voters(&cluster, 0).await.is_some_and(|set| !set.contains(&5))
    })
    .await;
    cluster.node(0).remove(operation(), NodeId(4), PATIENCE).await.unwrap();
    // Two nodes in a and one in b are left: one voter in each of the two data centres remains.
    within(PATIENCE, "two in two data centres", async || {
        voters(&cluster, 0).await.is_some_and(|set| set.len() == 2)
    })
    .await;
    let refused = refusal(cluster.node(0).drain(operation(), NodeId(3), PATIENCE).await);
    assert!(refused.contains("without node 3"), "{refused}");
    assert_eq!(cluster.node(0).node(NodeId(3)).unwrap().state, NodeState::Active, "nothing moved");
    cluster.stop().await;
}

/// A bootstrap refuses layouts that can lose acknowledged writes, unless the operator allows them.
#[tokio::test(flavor = "multi_thread")]
async fn layouts_that_lose_writes_are_refused() {
    for dcs in [&["a"][..], &["a", "a", "b"], &["a", "a", "a"], &["a", "a", "a", "b", "c"]] {
        let mut cluster = Cluster::fresh(dcs, &Timing::default()).await;
        let mut new = new_cluster(&cluster.machines);
        let refused = refusal(cluster.node(0).bootstrap(operation(), &new).await);
        assert!(refused.contains("one data centre holds a majority"), "{dcs:?}: {refused}");
        assert!(
            cluster.machines.iter().all(|machine| machine.node().identity().assignment.is_none())
        );
        if dcs.len() < 5 {
            new.allow_single_dc = true;
            cluster.node(0).bootstrap(operation(), &new).await.unwrap();
            cluster.set(WALLETS, 99).await;
            // If some of the nodes can keep the zero-loss rule, only those get a vote.
            let kept = dcs.contains(&"b");
            if !kept {
                assert!(
                    cluster.node(0).status().await.zero_loss.is_err(),
                    "it is said, not hidden"
                );
            }
            within(PATIENCE, "the status tells", async || {
                cluster.node(0).status().await.zero_loss.is_ok() == kept
            })
            .await;
            within(PATIENCE, "the metric says so too", async || {
                cluster.machines[0].metric("holdfast_zero_loss") == f64::from(kept)
            })
            .await;
        }
        cluster.stop().await;
    }
}
