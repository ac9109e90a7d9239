//! An open connection outlives neither its certificate nor the trust in its authority.

use ops::cluster::Signal;
use ops::cluster::admin::{OperatorFiles, channel, connect, operator_tls};
use proto::admin::IdentityRequest;
use proto::peer::{IdentifyRequest, peer_client::PeerClient};
use std::fs;
use std::time::{Duration, SystemTime};
use testkit::certificates::{Certificate, Subject};
use tests::{TestCluster, admin, eventually};

const EVE: &str = "spiffe://holdfast.local/operator/eve";
const CLOSED: &str = "closed a connection whose certificate is no longer valid";

fn files(cluster: &TestCluster, name: &str, certificate: &Certificate) -> OperatorFiles {
    certificate.write(cluster.scratch(), name);
    let path = |end: &str| cluster.scratch().join(format!("{name}.{end}"));
    OperatorFiles { ca: cluster.ca(), cert: path("pem"), key: path("key") }
}

async fn trust(cluster: &mut TestCluster, authorities: &str) {
    let reloads = |cluster: &TestCluster| cluster.log(0).matches("certificates reloaded").count();
    let before = reloads(cluster);
    fs::write(cluster.nodes()[0].dir.join("ca.pem"), authorities).unwrap();
    cluster.signal(0, Signal::HUP);
    eventually("the node has reloaded", async || reloads(cluster) > before).await;
}

/// Attack 2.
#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_expires_on_an_open_connection() {
    let cluster = TestCluster::start(1).await;
    let ends = SystemTime::now() + Duration::from_secs(4);
    let subject = Subject::identity(EVE, "ops").with(|params| params.not_after = ends.into());
    let eve = operator_tls(&files(&cluster, "eve", &cluster.certify(subject))).unwrap();
    let mut open = connect(&cluster.endpoints()[0], eve).await.unwrap();
    open.identity(IdentityRequest {}).await.unwrap();

    // A certificate is valid through its last second.
    eventually("it has expired", async || SystemTime::now() > ends + Duration::from_secs(1)).await;

    open.identity(IdentityRequest {}).await.unwrap_err();
    cluster.await_log(0, CLOSED).await;
}

/// Attack 2.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_authority_loses_its_connections_and_approvals() {
    let mut cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (own, other) = (fs::read_to_string(cluster.ca()).unwrap(), Certificate::authority("other"));
    trust(&mut cluster, &format!("{own}{}", other.pem())).await;
    let eve = files(&cluster, "eve", &Subject::identity(EVE, "ops").signed_by(&other));
    let mut open = connect(&cluster.endpoints()[0], operator_tls(&eve).unwrap()).await.unwrap();
    open.identity(IdentityRequest {}).await.unwrap();
    cluster.run_as(&eve, "limits --records 50").await.failed(1, "a second person");
    let node = Subject::identity("spiffe://holdfast.local/node/old", "a").signed_by(&other);
    let node = operator_tls(&files(&cluster, "old", &node)).unwrap();
    let port = format!("https://{}", cluster.nodes()[0].peer);
    let mut peer = PeerClient::new(channel(&port, node).await.unwrap());
    peer.identify(IdentifyRequest::default()).await.unwrap();
    let mut kept = cluster.admin(0).await;

    trust(&mut cluster, &own).await;

    open.identity(IdentityRequest {}).await.unwrap_err();
    peer.identify(IdentifyRequest::default()).await.unwrap_err();
    kept.identity(IdentityRequest {}).await.unwrap();
    admin(&cluster, "limits --records 50").await.failed(1, "a second person");
    cluster.await_log(0, CLOSED).await;
}
