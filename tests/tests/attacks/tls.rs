//! The protocols that the ports of a node accept.

use rustls::{ClientConnection, pki_types::ServerName};
use std::{process::Stdio, sync::Arc, time::Duration};
use tests::{ClusterPlan, TestCluster, http};
use tokio::{process::Command, time::timeout};

/// Output of `openssl s_client` for a connection with these options.
async fn openssl(to: &str, options: &[&str]) -> Option<String> {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-brief", "-connect", to]).args(options).kill_on_drop(true);
    let output = timeout(Duration::from_secs(20), command.stdin(Stdio::null()).output());
    let output = output.await.expect("openssl ends");
    let output = testkit::available(output.map_err(|error| format!("openssl: {error}")))?;
    Some(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Attack 3: both ports accept TLS 1.3 only.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn tls_before_1_3_is_refused() {
    let cluster = TestCluster::start(1).await;
    let public = http::address(&cluster.endpoints()[0]).to_string();
    let peer = cluster.nodes()[0].peer.clone();
    let [certificate, key] = ["node.pem", "node.key"]
        .map(|name| cluster.nodes()[0].dir.join(name).display().to_string());
    // Without a certificate, the peer port would refuse an older version even if it supported it.
    let as_node = ["-cert", &certificate, "-key", &key];
    for (to, identity) in [(&public, &[][..]), (&peer, &as_node[..])] {
        let Some(modern) = openssl(to, &[identity, &["-tls1_3"]].concat()).await else { return };
        assert!(modern.contains("CONNECTION ESTABLISHED"), "{to}: {modern}");
        assert!(modern.contains("TLSv1.3"), "{to}: {modern}");
        for options in [
            &["-tls1_2"][..],
            &["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"],
            &["-tls1", "-cipher", "ALL:@SECLEVEL=0"],
            &["-tls1_2", "-cipher", "AES128-SHA:@SECLEVEL=0"],
            &["-tls1_2", "-legacy_renegotiation"],
            &["-tls1_3", "-ciphersuites", "TLS_AES_128_CCM_SHA256"],
            &["-tls1_3", "-groups", "ffdhe2048"],
        ] {
            let output = openssl(to, &[identity, options].concat()).await.unwrap();
            assert!(!output.contains("CONNECTION ESTABLISHED"), "{to} {options:?}: {output}");
        }
    }
    // IP addresses have no server name, so the public port must work without one.
    let unnamed = openssl(&public, &["-tls1_3", "-noservername"]).await.unwrap();
    assert!(unnamed.contains("CONNECTION ESTABLISHED"), "{unnamed}");
}

/// Attack 4: a TLS port closes connections without TLS, and the plaintext port closes TLS connections.
#[tokio::test(flavor = "multi_thread")]
async fn a_port_speaks_one_protocol() {
    let cluster = ClusterPlan::of(1).with_metrics().start().await;
    for to in [&cluster.endpoints()[0], &cluster.nodes()[0].peer] {
        for sent in [
            "GET /livez HTTP/1.1\r\nhost: a\r\n\r\n",
            "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\u{4}\0\0\0\0\0",
            "SSH-2.0-OpenSSH_9.2\r\n",
        ] {
            let stream = http::connect_tcp(None, http::address(to)).await.unwrap();
            let response = http::exchange(stream, sent).await;
            assert!(response.closed, "{sent:?} is left waiting");
            assert!(!response.text.contains("HTTP") && !response.text.contains("ok"), "{sent:?}");
        }
    }
    let to = cluster.metrics_address(0);
    let refused = http::connect_from(None, to, http::tls(&cluster, &["h2"])).await;
    refused.expect_err("the plaintext port refuses TLS");
    let stream = http::connect_tcp(None, to).await.unwrap();
    assert_eq!(http::exchange(stream, http::get("/livez")).await.statuses(), [200]);
}

/// Attack 95: no data is accepted before the handshake is complete, even when a session is resumed.
#[tokio::test(flavor = "multi_thread")]
async fn early_data_is_refused() {
    let cluster = TestCluster::start(1).await;
    let mut config = (*http::tls(&cluster, &["http/1.1"])).clone();
    config.enable_early_data = true;
    let config = Arc::new(config);
    for _ in 0..3 {
        let stream = http::connect(&cluster, config.clone()).await.unwrap();
        assert!(!stream.get_ref().1.is_early_data_accepted());
        // Session tickets arrive after the handshake.
        assert_eq!(http::exchange(stream, http::get("/livez")).await.statuses(), [200]);
    }
    let address = http::address(&cluster.endpoints()[0]);
    let mut next = ClientConnection::new(config, ServerName::IpAddress(address.ip().into()));
    assert!(next.as_mut().unwrap().early_data().is_none(), "a ticket allows early data");
}
