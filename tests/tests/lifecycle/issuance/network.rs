//! The default HTTP client, against servers of the test on loopback.

use std::process::Command;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, header::CONTENT_ENCODING};
use axum::{Router, response::Redirect, routing::get};
use client::HolderOptions;
use issuer::{Authority, Issuer, OfferOptions, Settings};
use rustls::pki_types::{PrivateKeyDer, pem::PemObject};
use tests::{TestCluster, binary, run, text};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::{assert_fails, new_wallet};
use crate::lifecycle::support::World;

async fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

fn gzip(plain: &[u8]) -> ([(axum::http::HeaderName, &'static str); 1], Vec<u8>) {
    let mut encoder = flate2::read::GzEncoder::new(plain, flate2::Compression::fast());
    let mut packed = Vec::new();
    std::io::Read::read_to_end(&mut encoder, &mut packed).unwrap();
    ([(CONTENT_ENCODING, "gzip")], packed)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_follow_redirects_have_limits_and_do_not_identify_the_wallet() {
    let world = World::start().await;
    let holder = new_wallet(&world.cluster).await.holder(HolderOptions::default()).unwrap();
    let offer = serde_json::json!({
        "credential_issuer": world.issuer.url(),
        "credential_configuration_ids": ["pid-mdoc", "unknown"],
    });
    let seen = Arc::new(Mutex::new(HeaderMap::new()));
    let noted = seen.clone();
    let serve_offer = move |headers: HeaderMap| async move {
        *noted.lock().unwrap() = headers;
        gzip(offer.to_string().as_bytes())
    };
    let router = Router::new()
        .route("/first", get(async || Redirect::to("/folder/second")))
        .route("/folder/second", get(async || Redirect::temporary("offer?a=b")))
        .route("/folder/offer", get(serve_offer))
        .route("/loop", get(async || Redirect::to("/loop")))
        .route("/large", get(async || vec![b' '; 200_000]))
        .route("/packed", get(async || gzip(&vec![b' '; 200_000])));
    let (listener, port) = listen().await;
    tokio::spawn(async { axum::serve(listener, router).await });
    let fetch = async |path: &str| {
        holder.offer(&format!("x://?credential_offer_uri=http://127.0.0.1:{port}{path}")).await
    };

    let offer = fetch("/first").await.unwrap();

    assert!(offer.needs_login() && offer.credentials.len() == 1 && offer.unsupported.len() == 1);
    let mut names = Vec::from_iter(seen.lock().unwrap().keys().map(ToString::to_string));
    names.sort();
    assert_eq!(names, ["accept", "host", "user-agent"]);
    assert_fails(fetch("/loop").await, "unreachable", "redirects");
    assert_fails(fetch("/large").await, "unreachable", "more than 131072 bytes");
    assert_fails(fetch("/packed").await, "unreachable", "more than 131072 bytes");
    assert_fails(fetch("/missing").await, "http_404", "127.0.0.1");
}

/// Serves an issuer behind TLS 1.2.
async fn issuer_with_tls(authority: &Authority) -> Issuer {
    let ((outer, outer_port), (inner, inner_port)) = (listen().await, listen().await);
    let url = format!("https://127.0.0.1:{outer_port}");
    let issuer = Issuer::new(&url, authority, Settings::default()).unwrap();
    let router = issuer.router();
    tokio::spawn(async { axum::serve(inner, router).await });
    let site = authority.certify("Specimen Site", "127.0.0.1").unwrap();
    let key = PrivateKeyDer::from_pem_slice(site.key_pem.expose()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS12])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(site.chain.into_iter().map(Into::into).collect(), key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    tokio::spawn(async move {
        while let Ok((stream, _)) = outer.accept().await {
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let mut plain = TcpStream::connect(("127.0.0.1", inner_port)).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut stream, &mut plain).await },
            );
        }
    });
    issuer
}

/// Only another process can have another `SSL_CERT_FILE`.
#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_with_tls_12_is_reached_only_under_the_roots_of_the_system() {
    let (cluster, authority) = (TestCluster::start(1).await, Authority::new("Web").unwrap());
    let link = issuer_with_tls(&authority).await.offer(OfferOptions::default());
    let (roots, ca) = (cluster.scratch().join("roots.pem"), cluster.ca());
    std::fs::write(&roots, authority.pem()).unwrap();
    let wallet = async |roots: &std::path::Path, args: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["wallet", "--profile"]).arg(cluster.scratch().join("phone")).args(args);
        command.env("SSL_CERT_FILE", roots).env_remove("SSL_CERT_DIR");
        run(command).await
    };
    let endpoint = &cluster.endpoints()[0];
    let create = ["create", "--no-passphrase", "--endpoints", endpoint, "--ca", text(&ca)];
    wallet(&ca, &create).await.succeeded();

    let refused = format!("{:?}", wallet(&ca, &["receive", &link]).await);
    assert!(refused.contains("which the system does not trust"), "{refused}");
    wallet(&roots, &["receive", &link]).await.succeeded();
}
