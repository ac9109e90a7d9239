//! The certificates that a node accepts.

use ops::cluster::admin::{OperatorFiles, channel, connect, operator_tls};
use proto::{
    admin::StatusRequest,
    peer::{IdentifyRequest, peer_client::PeerClient},
};
use rcgen::ExtendedKeyUsagePurpose::*;
use std::path::Path;
use testkit::certificates::Subject;
use tests::{ClusterPlan, TestCluster};

fn files(cluster: &TestCluster, directory: &Path, name: &str) -> OperatorFiles {
    let path = |end: &str| directory.join(format!("{name}.{end}"));
    OperatorFiles { ca: cluster.ca(), cert: path("pem"), key: path("key") }
}

async fn is_accepted(cluster: &TestCluster, files: &OperatorFiles) -> bool {
    let endpoint = &cluster.endpoints()[0];
    let Ok(mut admin) = connect(endpoint, operator_tls(files).unwrap()).await else { return false };
    admin.status(StatusRequest { local: true }).await.is_ok()
}

/// Attack 2: the certificate must be valid now, have the right purpose, and name an operator of this cluster.
#[tokio::test(flavor = "multi_thread")]
async fn only_valid_certificates_of_operators_are_accepted() {
    let cluster = TestCluster::start(1).await;
    assert!(is_accepted(&cluster, &cluster.operator()).await);
    let other = ClusterPlan::of(1).create();
    let foreign = files(&cluster, other.dir(), "operator");
    assert!(!is_accepted(&cluster, &foreign).await, "another authority");

    let eve = "spiffe://holdfast.local/operator/eve";
    for (name, uri, purpose, years, accepted) in [
        ("right", eve, ClientAuth, 2020..2100, true),
        ("expired", eve, ClientAuth, 2020..2021, false),
        ("not yet valid", eve, ClientAuth, 2100..2101, false),
        ("server", eve, ServerAuth, 2020..2100, false),
        ("email", eve, EmailProtection, 2020..2100, false),
        ("node", "spiffe://holdfast.local/node/eve", ClientAuth, 2020..2100, false),
        ("elsewhere", "spiffe://elsewhere/operator/eve", ClientAuth, 2020..2100, false),
        ("person", "spiffe://holdfast.local/person/eve", ClientAuth, 2020..2100, false),
        ("web", "https://holdfast.local/operator/eve", ClientAuth, 2020..2100, false),
    ] {
        let subject = Subject::named(name)
            .uri(uri)
            .years(years)
            .with(|params| params.extended_key_usages = vec![purpose]);
        cluster.certify(subject).write(cluster.scratch(), name);
        let files = files(&cluster, cluster.scratch(), name);
        assert_eq!(is_accepted(&cluster, &files).await, accepted, "{name}");
    }
}

/// Attack 5: the peer port accepts certificates of this cluster's nodes, not of operators or foreign nodes.
#[tokio::test(flavor = "multi_thread")]
async fn the_peer_port_accepts_only_nodes_of_its_cluster() {
    let cluster = TestCluster::start(1).await;
    let peer = format!("https://{}", cluster.nodes()[0].peer);
    let identify = async |files: &OperatorFiles| {
        let channel = channel(&peer, operator_tls(files).unwrap()).await?;
        PeerClient::new(channel).identify(IdentifyRequest::default()).await?;
        Ok::<(), Box<dyn std::error::Error>>(())
    };
    identify(&files(&cluster, &cluster.nodes()[0].dir, "node")).await.unwrap();
    assert!(identify(&cluster.operator()).await.is_err(), "an operator is no node");
    let other = ClusterPlan::of(1).create();
    let foreign = files(&cluster, &other.nodes()[0].dir, "node");
    assert!(identify(&foreign).await.is_err(), "another authority's node");
}
