//! Nodes serve a publicly trusted certificate beside the cluster's own, and clients without a CA file trust it.

use ops::cluster::Signal;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};
use testkit::certificates::{Certificate, Subject};
use tests::{ClusterPlan, Finished, TestCluster, binary, eventually, http, run, text};
use tokio_rustls::TlsConnector;

/// Only sent as server name, to an address of loopback.
const NAME: &str = "wallets.example.org";

/// An authority that is not the cluster's, and the files of the certificate that it issued last.
struct PublicAuthority {
    issuer: Certificate,
    root: PathBuf,
    dir: PathBuf,
}

impl PublicAuthority {
    fn new(dir: &Path) -> Self {
        let issuer = Certificate::authority("public root");
        issuer.write_certificate(dir, "root");
        Self { issuer, root: dir.join("root.pem"), dir: dir.to_owned() }
    }

    fn issue(&self, names: &[&str], days: u32) -> CertificateDer<'static> {
        let subject = names.iter().copied().fold(Subject::named("public"), Subject::host);
        let certificate = subject.days(days).signed_by(&self.issuer);
        certificate.write(&self.dir, "public");
        certificate.der().clone()
    }

    fn configure(&self, plan: ClusterPlan) -> ClusterPlan {
        plan.setting("tls.public_cert", text(&self.dir.join("public.pem")))
            .setting("tls.public_cert_key", text(&self.dir.join("public.key")))
    }
}

/// The certificate that the first node presents for this name. The client trusts only `ca`.
async fn presented(cluster: &TestCluster, name: &str, ca: &Path) -> CertificateDer<'static> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca).unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.unwrap().with_root_certificates(roots).with_no_client_auth();
    let tcp = http::connect_tcp(None, http::address(&cluster.endpoints()[0])).await.unwrap();
    let name = name.to_owned().try_into().unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.unwrap();
    stream.get_ref().1.peer_certificates().unwrap()[0].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_public_certificate_is_chosen_by_name_reloaded_and_watched_for_expiry() {
    let plan = ClusterPlan::of(1).with_metrics();
    let public = PublicAuthority::new(plan.scratch());
    let first = public.issue(&["*.example.org", "localhost"], 20);
    let mut cluster = public.configure(plan).start().await;

    assert_eq!(presented(&cluster, NAME, &public.root).await, first);
    // A name of both certificates, and an address, which is sent as no name.
    let own = presented(&cluster, "localhost", &cluster.ca()).await;
    assert_eq!(presented(&cluster, "127.0.0.1", &cluster.ca()).await, own);
    cluster.await_log(0, "both certificates have this name").await;
    assert!(!cluster.log(0).contains("the public certificate of node"));

    Subject::named("another key").self_signed().write_key(&public.dir, "public");
    cluster.signal(0, Signal::HUP);
    cluster.await_log(0, "the old ones stay in use").await;
    assert_eq!(presented(&cluster, NAME, &public.root).await, first);

    let second = public.issue(&[NAME], 3);
    cluster.signal(0, Signal::HUP);
    let warning = "the public certificate of node n1 expires on";
    cluster.await_log(0, warning).await;
    assert_eq!(presented(&cluster, NAME, &public.root).await, second);
    let ends_s = net::certificate::ends_s(&second);
    let sample = format!("expiry_timestamp_seconds{{certificate=\"public\"}} {ends_s}");
    assert!(cluster.metrics(0).await.unwrap().contains(&sample));
    let status = cluster.run_admin(&["status"]).await;
    assert!(status.out.contains(warning), "{status:?}");
    assert_eq!(status.succeeded()["nodes"][0]["public_certificate_ends_s"], ends_s);
    let mut doctor = Command::new(binary());
    doctor.args(["doctor", "--dev", text(cluster.dir())]);
    let doctor = run(doctor).await;
    assert!(doctor.out.contains(warning), "{doctor:?}");
}

/// Runs a wallet command on a system whose roots are in this file.
async fn wallet(cluster: &TestCluster, roots: &Path, arguments: &[&str]) -> Finished {
    let mut command = Command::new(binary());
    command.env("SSL_CERT_FILE", roots).env_remove("SSL_CERT_DIR");
    command.args(["wallet", "--profile", text(&cluster.scratch().join("phone"))]).args(arguments);
    run(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_a_ca_file_trusts_the_system_and_needs_no_leader_hint() {
    let plan = ClusterPlan::of(3);
    let public = PublicAuthority::new(plan.scratch());
    public.issue(&["localhost"], 20);
    let mut cluster = public.configure(plan).start().await;
    // A follower gets an own certificate without that name. Hints name the leader by its address.
    let follower = (cluster.leader().await + 1) % 3;
    cluster.certify_node(follower, 700).write(&cluster.nodes()[follower].dir, "node");
    cluster.signal(follower, Signal::HUP);
    cluster.await_log(follower, "certificates reloaded").await;
    let by_address = &cluster.endpoints()[follower];
    let by_name = &by_address.replace("127.0.0.1", "localhost");

    let (root, ca) = (&public.root, cluster.ca());
    let create = ["create", "--no-passphrase", "--endpoints"];
    let refusals: [(&Path, &[&str], &str); 3] = [
        (root, &[by_address], "which the system does not trust; give the CA file"),
        (
            root,
            &[by_name, "--ca", text(&ca)],
            "is signed by \"CN=public root\", but the given CA file",
        ),
        (&public.dir.join("public.key"), &[by_name], "the system has no root certificates"),
    ];
    for (roots, arguments, reason) in refusals {
        wallet(&cluster, roots, &[&create, arguments].concat()).await.failed(2, reason);
    }
    wallet(&cluster, root, &[&create[..], &[by_name]].concat()).await.succeeded();
    // The profile remembers that it has no CA.
    wallet(&cluster, root, &["pull"]).await.succeeded();

    // Peers, operators and devices with the cluster's CA work as before.
    tests::create_wallet(cluster.settings_at(follower), "tablet").await;
    eventually("the cluster is healthy", async || {
        cluster.status(follower).await.is_some_and(|status| tests::is_healthy(&status))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_a_public_certificate_that_it_cannot_serve() {
    let endpoint = format!("https://{NAME}:7600");
    for (name, setting, value, reason) in [
        (NAME, "tls.public_cert_key", "", "or in neither"),
        (NAME, "tls.public_cert_key", "node.key", "the certificate of the key in"),
        (NAME, "advertise.public", endpoint.as_str(), "operators would get it"),
        ("127.0.0.1", "listen.metrics", "", "it has no DNS name"),
    ] {
        let plan = ClusterPlan::of(1);
        let public = PublicAuthority::new(plan.scratch());
        public.issue(&[name], 20);
        let mut cluster = public.configure(plan).setting(setting, value).create();
        let (code, log) = cluster.run_node(0).await;
        assert!(code == 2 && log.contains(reason), "{reason}: {code}: {log}");
    }
}
