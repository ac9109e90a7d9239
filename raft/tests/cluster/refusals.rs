//! Peers that a cluster refuses.

use std::time::Duration;

use net::{PeerTls, TlsError};
use testkit::certificates::{CLUSTER, Certificate, Subject};
use testkit::wait::within;
use types::NodeState;

use crate::harness::{Cluster, Machine, PATIENCE, WALLETS, new_cluster, operation, refusal};

/// A node with a known name and an empty directory is refused while its old id still counts.
#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_directory_is_refused_while_its_old_id_counts() {
    let mut cluster = Cluster::three().await;
    cluster.machines[2].stop(Duration::ZERO).await;
    cluster.machines[2].wipe();
    // The other nodes do not contact it, and refuse to add it.
    cluster.machines[2].start().await.unwrap();
    let address = cluster.machines[2].address.clone();
    let refused = refusal(cluster.node(0).join(operation(), &address).await);
    assert!(refused.contains("belongs to node 3, which has another directory"), "{refused}");
    cluster.set(WALLETS, 55).await;
    assert!(cluster.node(2).groups().is_empty());
    cluster.stop().await;
}

/// A second process with the name of a running node does not displace that node.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_process_under_a_name_is_refused() {
    // Only the twin's log shows the refusal.
    let log = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt()
        .with_env_filter("raft::membership::rejoin=info")
        .with_writer(log.reopen().unwrap())
        .init();
    let mut cluster = Cluster::three().await;
    let mut twin = Machine::new(&cluster.ca, "node-3", "c");
    twin.seeds = vec![cluster.machines[0].address.clone()];
    twin.start().await.unwrap();
    within(PATIENCE, "the twin asks for an id and is refused", async || {
        std::fs::read_to_string(&log).unwrap().contains("node 3 still runs as node-3")
    })
    .await;
    cluster.set(WALLETS, 55).await;
    assert!(twin.node().groups().is_empty());
    assert_eq!(cluster.node(0).node(types::NodeId(3)).unwrap().state, NodeState::Active);
    twin.stop(Duration::ZERO).await;
    cluster.stop().await;
}

/// Certificates of another cluster or another CA, certificates that name no node, and expired ones are
/// refused.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_certificates_are_refused() {
    let ca = Certificate::authority("test CA");
    let tls = |cluster: &str, ca: &Certificate, uri: &str, dc: &str| {
        let own = Subject::identity(uri, dc).signed_by(ca);
        PeerTls::new(cluster, ca.chain(), own.chain(), own.key())
    };
    let own = |uri: &str, dc: &str| tls(CLUSTER, &ca, uri, dc).err().unwrap().to_string();
    assert!(own("spiffe://holdfast-test/operator/eve", "a").contains("must name a node"));
    assert!(own("spiffe://elsewhere/node/node-1", "a").contains("must name a node"));
    assert!(own("https://holdfast-test/node/node-1", "a").contains("spiffe://CLUSTER/node/NAME"));
    assert!(matches!(
        PeerTls::new(CLUSTER, ca.chain(), Vec::new(), ca.key()),
        Err(TlsError::NoCertificate)
    ));

    let mut first = Machine::new(&ca, "node-1", "a");
    first.start().await.unwrap();
    // Each of these would be the second node of a cluster, with a certificate that the first must
    // refuse.
    let other_ca = Certificate::authority("test CA");
    let expired = Subject::identity("spiffe://holdfast-test/node/node-2", "b")
        .years(2020..2021)
        .signed_by(&ca);
    let strangers = [
        other_ca.node("node-2", "b"),
        tls("elsewhere", &ca, "spiffe://elsewhere/node/node-2", "b").unwrap(),
        PeerTls::new(CLUSTER, ca.chain(), expired.chain(), expired.key()).unwrap(),
    ];
    for tls in strangers {
        let mut second = Machine::with_tls(tls, "node-2", "b");
        second.start().await.unwrap();
        let new = new_cluster(std::slice::from_ref(&second));
        let asked = first.node().bootstrap(operation(), &new).await.unwrap_err().to_string();
        assert!(asked.contains(&second.address), "{asked}");
        let new = new_cluster(std::slice::from_ref(&first));
        let asked = second.node().bootstrap(operation(), &new).await.unwrap_err().to_string();
        assert!(asked.contains(&first.address), "{asked}");
        second.stop(Duration::ZERO).await;
    }
    first.stop(Duration::ZERO).await;
}

/// A machine with a valid certificate at the address of another one is not accepted as that node,
/// because its name differs.
#[tokio::test(flavor = "multi_thread")]
async fn another_machine_at_the_same_address_is_refused() {
    let mut cluster = Cluster::three().await;
    cluster.machines[2].stop(Duration::ZERO).await;
    let mut impostor = Machine::new(&cluster.ca, "node-9", "c");
    impostor.address = cluster.machines[2].address.clone();
    impostor.start().await.unwrap();
    cluster.set(WALLETS, 55).await;
    within(PATIENCE, "the others look", async || {
        cluster.machines[0].metric("holdfast_peer_connections") <= 2.0
    })
    .await;
    assert!(impostor.node().groups().is_empty());
    impostor.stop(Duration::ZERO).await;
    cluster.machines[2].start().await.unwrap();
    assert_eq!(cluster.get(2, WALLETS).await, 55);
    cluster.stop().await;
}

/// A node of one cluster is not added to another one, and cannot take part in a new one.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_has_one_cluster() {
    let mut first = Cluster::three().await;
    let mut other = Machine::new(&first.ca, "node-7", "a");
    other.start().await.unwrap();
    let mut new = new_cluster(std::slice::from_ref(&other));
    new.allow_single_dc = true;
    other.node().bootstrap(operation(), &new).await.unwrap();
    let refused = refusal(first.node(0).join(operation(), &other.address).await);
    assert!(refused.contains("node-7 belongs to another cluster"), "{refused}");
    let mut fresh = Machine::new(&first.ca, "node-8", "b");
    fresh.start().await.unwrap();
    new.peers = vec![fresh.address.clone(), other.address.clone()];
    let refused = refusal(fresh.node().bootstrap(operation(), &new).await);
    assert!(refused.contains("node-7 belongs to a cluster already"), "{refused}");
    other.stop(Duration::ZERO).await;
    fresh.stop(Duration::ZERO).await;
    first.stop().await;
}
