//! Nodes that come back under other addresses than the registry has.

use std::time::Duration;

use testkit::wait::within;
use types::{GroupId, NodeId};

use crate::harness::{Cluster, Machine, PATIENCE, WALLETS};

/// Waits until every node knows the current address of every node.
async fn addresses_are_known(cluster: &Cluster) {
    let addresses: Vec<&str> =
        cluster.machines.iter().map(|machine| machine.address.as_str()).collect();
    within(PATIENCE, "every node knows all addresses", async || {
        cluster.machines.iter().all(|machine| {
            let known = machine.node().nodes();
            known.iter().map(|node| node.peer.as_str()).eq(addresses.iter().copied())
        })
    })
    .await;
}

/// Starts all nodes with new addresses. `seeds` chooses the seeds of each node among them.
async fn start_elsewhere(cluster: &mut Cluster, seeds: impl Fn(usize, &[String]) -> Vec<String>) {
    cluster.stop().await;
    for machine in &mut cluster.machines {
        machine.move_to_free_port();
    }
    let addresses: Vec<String> =
        cluster.machines.iter().map(|machine| machine.address.clone()).collect();
    for (at, machine) in cluster.machines.iter_mut().enumerate() {
        machine.seeds = seeds(at, &addresses);
        machine.start().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_all_move_at_once_find_each_other() {
    let mut cluster = Cluster::three().await;
    start_elsewhere(&mut cluster, |at, addresses| {
        vec![addresses[(at + 1) % 3].clone(), addresses[(at + 2) % 3].clone()]
    })
    .await;
    cluster.set(WALLETS, 101).await;
    addresses_are_known(&cluster).await;

    // All nodes have the middle one as a seed, which has no seeds but itself. It learns of the others when they
    // connect, and tells each about the other.
    start_elsewhere(&mut cluster, |at, addresses| {
        vec![addresses[at].clone(), addresses[1].clone()]
    })
    .await;
    cluster.set(WALLETS, 102).await;
    addresses_are_known(&cluster).await;

    // A machine with the name and certificate of a node, but not its directory, is not accepted as that node.
    let mut twin = Machine::new(&cluster.ca, "node-2", "b");
    twin.start().await.unwrap();
    start_elsewhere(&mut cluster, |_, addresses| vec![twin.address.clone(), addresses[2].clone()])
        .await;
    cluster.set(WALLETS, 103).await;
    addresses_are_known(&cluster).await;
    cluster.agree().await;
    twin.stop(Duration::ZERO).await;
    cluster.stop().await;
}

/// Without any seeds.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_move_one_after_the_other_or_swap_addresses_are_found() {
    let mut cluster = Cluster::three().await;
    // The third node last knew itself as the leader, and the next leader does not find it.
    cluster.node(0).transfer(GroupId::SYSTEM, NodeId(3)).await.unwrap();
    for at in [2, 1, 0] {
        cluster.machines[at].stop(Duration::ZERO).await;
        within(PATIENCE, "the others have a leader", async || {
            (0..3).any(|other| other != at && cluster.node(other).is_leader(GroupId::SYSTEM))
        })
        .await;
        cluster.machines[at].move_to_free_port();
        cluster.machines[at].start().await.unwrap();
        cluster.set(WALLETS, 200 + at as u32).await;
        addresses_are_known(&cluster).await;
    }
    cluster.stop().await;
    let [first, second, _] = &mut cluster.machines[..] else { panic!("three machines") };
    std::mem::swap(&mut first.address, &mut second.address);
    cluster.start().await;
    cluster.set(WALLETS, 300).await;
    addresses_are_known(&cluster).await;
    cluster.node(0).transfer(WALLETS, NodeId(3)).await.unwrap();
    cluster.set(WALLETS, 301).await;
    cluster.agree().await;
    cluster.stop().await;
}
