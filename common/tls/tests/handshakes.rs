//! Handshakes with a server on the loopback address.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use rustls::ServerConfig;
use testkit::certificates::{Certificate, Subject};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use tls::{SetupError, client_config, connect};

/// The diagnosis of a client that trusts `trusted`, for a server with a certificate of `signer` for `host`.
async fn diagnosis(trusted: &Certificate, signer: &Certificate, host: &str) -> Option<String> {
    let leaf = Subject::named("server").host(host).signed_by(signer);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let server = server.unwrap().with_no_client_auth().with_single_cert(leaf.chain(), leaf.key());
    let acceptor = TlsAcceptor::from(Arc::new(server.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let uri = format!("https://{}", listener.local_addr().unwrap()).parse().unwrap();
    tokio::spawn(async move { acceptor.accept(listener.accept().await?.0).await });

    let config = client_config("this cluster", &[trusted.der().clone()], None).unwrap();
    let error = connect(uri, config).await.err()?;
    Some(SetupError::behind(&*error).unwrap().to_string())
}

#[tokio::test]
async fn a_wrong_ca_or_host_is_explained() {
    let ours = Certificate::authority("ours");
    assert_eq!(diagnosis(&ours, &ours, "127.0.0.1").await, None);
    let problem = if cfg!(feature = "diagnosis") {
        "is signed by \"CN=theirs\", but the given CA file holds \"CN=ours\""
    } else {
        "is not signed by a CA in the given file"
    };
    assert_eq!(
        diagnosis(&ours, &Certificate::authority("theirs"), "127.0.0.1").await.unwrap(),
        format!("its certificate {problem}; give the CA file of this cluster")
    );
    let same_name = diagnosis(&ours, &Certificate::authority("ours"), "127.0.0.1").await.unwrap();
    let names_keys = same_name.contains("holds \"CN=ours\" with the key ");
    assert_eq!(names_keys, cfg!(feature = "diagnosis"), "{same_name}");
    let other_host = diagnosis(&ours, &ours, "node.example").await.unwrap();
    assert!(other_host.ends_with("use a name that the certificate has"), "{other_host}");
}

#[test]
fn missing_and_invalid_authorities_are_refused() {
    let problem = |authorities| client_config("", authorities, None).unwrap_err().to_string();
    let mixed = [Certificate::authority("ours").der().clone(), vec![1, 2, 3].into()];
    assert_eq!(problem(&[]), "holds no certificate");
    assert_eq!(problem(&mixed), "holds something that is not a certificate");
}
