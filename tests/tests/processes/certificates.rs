//! Certificates are renewed while a node runs.

use ops::cluster::Signal;
use rustls::pki_types::CertificateDer;
use tests::{TestCluster, eventually, http, until};

async fn presented(cluster: &TestCluster) -> CertificateDer<'static> {
    let stream = http::connect(cluster, http::tls(cluster, &["h2"])).await.unwrap();
    stream.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_certificate_is_used_without_a_restart() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let dir = cluster.nodes()[0].dir.clone();
    let before = presented(&cluster).await;

    // A certificate without its key is not used, and neither is one that names another machine.
    let renewed = cluster.certify_node(0, 700);
    renewed.write_certificate(&dir, "node");
    for attempt in 1..=2 {
        cluster.signal(0, Signal::HUP);
        until("it keeps the old certificate", async || {
            let refusals = cluster.log(0).matches("the old ones stay in use").count();
            (refusals >= attempt).then_some(())
        })
        .await;
        assert_eq!(presented(&cluster).await, before, "attempt {attempt}");
        cluster.certify_node(1, 700).write(&dir, "node");
    }

    renewed.write(&dir, "node");
    cluster.signal(0, Signal::HUP);
    eventually("the new certificate is presented", async || presented(&cluster).await != before)
        .await;
    // A restarted node accepts the new certificate.
    cluster.stop_node(1).await;
    cluster.start_node(1).await;
    cluster.await_leaders().await;
    phone.pull().await.unwrap();
}
