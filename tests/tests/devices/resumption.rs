//! Resumption of TLS sessions on the public port.

use std::sync::Arc;
use std::time::Duration;

use client::{Endpoint, tls::Trust};
use proto::v1::{ChallengeRequest, devices_client::DevicesClient};
use rustix::process::Signal;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, HandshakeKind};
use tests::{PATIENCE, TestCluster, eventually, http};
use tokio::net::{TcpListener, TcpStream};

async fn resumes(cluster: &TestCluster, config: &Arc<ClientConfig>) -> bool {
    let stream = http::connect(cluster, config.clone()).await.unwrap();
    let kind = stream.get_ref().1.handshake_kind();
    // Tickets arrive after the handshake.
    let request = "GET /livez HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
    assert_eq!(http::exchange(stream, request).await.statuses(), [200]);
    kind == Some(HandshakeKind::Resumed)
}

#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_devices_resume_until_the_certificates_are_reloaded() {
    let mut cluster = TestCluster::start(1).await;
    let devices: Vec<_> = (0..300).map(|_| http::tls(&cluster, &["http/1.1"])).collect();
    for device in &devices {
        assert!(!resumes(&cluster, device).await);
    }
    assert!(resumes(&cluster, &devices[0]).await);
    assert!(resumes(&cluster, &devices[0]).await);

    cluster.signal(0, Signal::HUP);

    eventually("the ticket is void", async || !resumes(&cluster, &devices[0]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_certificate_is_verified_in_every_handshake() {
    let cluster = TestCluster::start(1).await;
    cluster.certify_node(0, 1).write(cluster.scratch(), "own");
    let chain = vec![CertificateDer::from_pem_file(cluster.scratch().join("own.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(cluster.scratch().join("own.key")).unwrap();
    let mut config = ClientConfig::clone(&http::tls(&cluster, &["http/1.1"]));
    let own = CertifiedKey::from_der(chain, key, config.crypto_provider()).unwrap();
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
    let config = Arc::new(config);

    for _ in 0..2 {
        assert!(!resumes(&cluster, &config).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_resumes_when_it_reconnects() {
    let cluster = TestCluster::start(1).await;
    let node = http::address(&cluster.endpoints()[0]);
    let relay = TcpListener::bind((node.ip(), 0)).await.unwrap();
    let endpoint = Endpoint::parse(&format!("https://{}", relay.local_addr().unwrap())).unwrap();
    let trust = Trust::from_pem(cluster.settings().ca_pem.as_bytes()).unwrap();
    let connection = trust.connection(&endpoint, PATIENCE).unwrap();

    for is_resumed in [false, true] {
        let server_hello = async {
            let mut near = relay.accept().await.unwrap().0;
            let mut far = TcpStream::connect(node).await.unwrap();
            let (mut bytes, (mut from, mut to)) = (vec![0; 4096], far.split());
            tokio::select! {
                _ = tokio::io::copy(&mut near, &mut to) => panic!("the client left"),
                read = from.peek(&mut bytes) => read.unwrap(),
            };
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
            bytes
        };
        let (hello, binding) = tokio::join!(server_hello, connection.binding(Duration::ZERO));
        binding.unwrap();
        DevicesClient::new(connection.channel()).challenge(ChallengeRequest {}).await.unwrap();

        // The extension `pre_shared_key` selects the first ticket (RFC 8446, 4.2.11).
        assert_eq!(hello.windows(6).any(|bytes| bytes == [0, 41, 0, 2, 0, 0]), is_resumed);
    }
}
