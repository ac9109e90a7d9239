//! Certificates are renewed while a node runs.

use ops::cluster::Signal;
use rcgen::{BasicConstraints, IsCa, KeyPair};
use rustls::pki_types::CertificateDer;
use std::{fs, process::Command};
use testkit::certificates::{Certificate, Subject};
use tests::{ClusterPlan, TestCluster, admin, eventually, http, run, text, until};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_cross_certificate_is_watched_until_it_is_replaced_or_removed() {
    let mut cluster = ClusterPlan::of(1).with_metrics().start().await;
    let (dir, with_old_root) = (cluster.dir().to_owned(), cluster.settings());
    let (old, key) = (Certificate::read(&dir, "ca"), KeyPair::generate().unwrap().serialize_pem());
    let second = |days| {
        let subject = Subject::named("second").key(KeyPair::from_pem(&key).unwrap()).days(days);
        subject.with(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
    };
    let root = second(9_000).self_signed();
    let [short, long] = [100, 8_000].map(|days| second(days).signed_by(&old));
    root.write_key(&dir, "ca");

    for (crosses, warnings) in [(vec![&short], 1), (vec![&short, &long], 0), (vec![], 0)] {
        let all = crosses.iter().copied().chain([&root, &old]).map(Certificate::pem);
        fs::write(dir.join("ca.pem"), String::from_iter(all)).unwrap();
        fs::copy(dir.join("ca.pem"), cluster.nodes()[0].dir.join("ca.pem")).unwrap();
        let mut renew = Command::new(testkit::server());
        renew.args(["--json", "cluster", "renew", "--dir", text(&dir)]);
        let renewed = run(renew).await;
        let printed = renewed.err.clone();
        renewed.succeeded();
        cluster.signal(0, Signal::HUP);

        let ends_s = crosses.last().map(|cross| net::certificate::ends_s(cross.der()));
        eventually("the metric follows", async || {
            let metrics = cluster.metrics(0).await.unwrap();
            let sample = metrics.split_once("{certificate=\"cross\"} ");
            sample.and_then(|(_, rest)| rest.lines().next()?.parse().ok()) == ends_s
        })
        .await;
        let status = admin(&cluster, "status").await.succeeded();
        assert_eq!(status["nodes"][0]["cross_certificate_ends_s"].as_u64(), ends_s);
        for advice in [printed, status["warnings"].to_string()] {
            assert_eq!(advice.matches("sign a new one").count(), warnings, "{advice}");
            assert!(!advice.contains("which extends it"), "{advice}");
        }
        if ends_s.is_some() {
            tests::create_wallet(with_old_root.clone(), "phone").await;
        }
    }
    cluster.await_log(0, "a cross-certificate of node n1 expires").await;
}
