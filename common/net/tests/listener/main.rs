//! The listener: the client's certificate reaches the request, and abusive connections are closed.

#![allow(clippy::unwrap_used, missing_docs)]

mod floods;
mod unread;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use axum::body::Body;
use axum::routing::get;
use axum::{Extension, Router};
use futures::StreamExt;
use net::listener::{self, ConnectionLimits, PeerAddress};
use net::{ConnectionIdentity, IdentityKind};
use rustls::crypto::aws_lc_rs;
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use testkit::certificates::{Certificate, Subject};
use testkit::wait::PATIENCE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

async fn identity(
    identity: Option<Extension<ConnectionIdentity>>,
    Extension(PeerAddress(address)): Extension<PeerAddress>,
) -> String {
    let Some(Extension(identity)) = identity else {
        return format!("a stranger at {}", address.ip());
    };
    let kind = if identity.kind == IdentityKind::Node { "node" } else { "operator" };
    format!("{kind} {} in {:?} of {}", identity.name, identity.dc, identity.cluster)
}

struct Served {
    address: SocketAddr,
    ca: Certificate,
    tls: Arc<ArcSwap<ServerConfig>>,
    end: CancellationToken,
    serving: JoinHandle<()>,
}

fn roots(ca: &Certificate) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    Arc::new(roots)
}

/// TLS settings of a public port: a client certificate is optional, but must come from the CA.
fn server(ca: &Certificate) -> ServerConfig {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(roots(ca), provider.clone());
    let clients = clients.allow_unauthenticated().build().unwrap();
    let own =
        Subject::identity("spiffe://holdfast-test/node/one", "a").host("localhost").signed_by(ca);
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients)
        .with_single_cert(own.chain(), own.key())
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config
}

async fn serve(limits: ConnectionLimits) -> Served {
    serve_router(limits, Router::new().route("/", get(identity))).await
}

async fn serve_router(limits: ConnectionLimits, router: Router) -> Served {
    let ca = Certificate::authority("test CA");
    let tls = Arc::new(ArcSwap::from_pointee(server(&ca)));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, end) = (listener.local_addr().unwrap(), CancellationToken::new());
    let serving = tokio::spawn(listener::serve(listener, tls.clone(), router, end.clone(), limits));
    Served { address, ca, tls, end, serving }
}

/// The TLS handshake of a client that offers this protocol, or none, and shows this certificate, or none.
async fn handshake(
    served: &Served,
    stream: TcpStream,
    alpn: &[u8],
    shown: Option<Certificate>,
) -> io::Result<TlsStream<TcpStream>> {
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots(&served.ca));
    let mut config = match shown {
        Some(own) => config.with_client_auth_cert(own.chain(), own.key()).unwrap(),
        None => config.with_no_client_auth(),
    };
    if !alpn.is_empty() {
        config.alpn_protocols = vec![alpn.to_vec()];
    }
    TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), stream).await
}

/// A connection on which the client has sent nothing yet.
async fn connect(served: &Served, alpn: &[u8]) -> TlsStream<TcpStream> {
    let stream = TcpStream::connect(served.address).await.unwrap();
    handshake(served, stream, alpn, None).await.unwrap()
}

/// Connects, asks for the identity that the server sees, and closes.
async fn ask(served: &Served, shown: Option<Certificate>) -> io::Result<String> {
    let stream = TcpStream::connect(served.address).await?;
    let mut stream = handshake(served, stream, b"", shown).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer.rsplit("\r\n").next().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_certificate_reaches_the_request() {
    let served = serve(ConnectionLimits::PUBLIC).await;
    assert_eq!(ask(&served, None).await.unwrap(), "a stranger at 127.0.0.1");
    let operator =
        Subject::identity("spiffe://holdfast-test/operator/eve", "ops").signed_by(&served.ca);
    let answer = ask(&served, Some(operator)).await.unwrap();
    assert_eq!(answer, "operator eve in \"ops\" of holdfast-test");
    let node = Subject::identity("spiffe://holdfast-test/node/two", "b").signed_by(&served.ca);
    let answer = ask(&served, Some(node)).await.unwrap();
    assert_eq!(answer, "node two in \"b\" of holdfast-test");

    let eve = "spiffe://holdfast-test/operator/eve";
    let invalid = ["spiffe://holdfast-test/person/eve", "spiffe://holdfast-test/node/a/b", "x:y"]
        .map(|uri| Subject::identity(uri, "a").signed_by(&served.ca));
    let foreign = [
        Subject::identity(eve, "ops").signed_by(&Certificate::authority("test CA")),
        Subject::identity(eve, "ops").years(2020..2021).signed_by(&served.ca),
    ];
    for refused in invalid.into_iter().chain(foreign) {
        assert!(ask(&served, Some(refused)).await.map_or(true, |answer| answer.is_empty()));
    }
}

/// A new certificate applies from the next connection on, and the listener is not interrupted.
#[tokio::test(flavor = "multi_thread")]
async fn new_certificates_apply_to_new_connections() {
    let mut served = serve(ConnectionLimits::PUBLIC).await;
    ask(&served, None).await.unwrap();
    let other = Certificate::authority("test CA");
    served.tls.store(Arc::new(server(&other)));
    ask(&served, None).await.unwrap_err();
    served.ca = other;
    ask(&served, None).await.unwrap();
}

/// They take all places but one, and never reach their timeout.
#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_hold_up_no_other_client() {
    let handshake = 10 * PATIENCE;
    let served =
        serve(ConnectionLimits { connections: 3, handshake, ..ConnectionLimits::PUBLIC }).await;
    let mut silent = Vec::new();
    for _ in 0..2 {
        silent.push(TcpStream::connect(served.address).await.unwrap());
    }

    let answer = tokio::time::timeout(PATIENCE, ask(&served, None)).await;

    answer.expect("a silent connection held up another").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_are_closed() {
    let handshake = Duration::from_millis(300);
    let served = serve(ConnectionLimits { handshake, ..ConnectionLimits::PUBLIC }).await;
    let began = Instant::now();

    let mut silent = TcpStream::connect(served.address).await.unwrap();

    assert_eq!(silent.read(&mut [0]).await.unwrap_or(0), 0, "nothing is said to the silent");
    assert!(began.elapsed() >= handshake);
}

/// A connection over the limit is closed at once, so the client can ask another node.
#[tokio::test(flavor = "multi_thread")]
async fn connections_are_limited() {
    let one_place = ConnectionLimits { connections: 1, ..ConnectionLimits::PUBLIC };
    let one_each = ConnectionLimits { connections_per_address: 1, ..ConnectionLimits::PUBLIC };
    for limits in [one_place, one_each] {
        let served = serve(limits).await;
        let mut held = connect(&served, b"").await;
        held.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
        held.read_exact(&mut [0; 15]).await.unwrap();
        ask(&served, None).await.unwrap_err();
        drop(held);
        let mut answer = ask(&served, None).await;
        while answer.is_err() {
            answer = ask(&served, None).await;
        }
        assert_eq!(answer.unwrap(), "a stranger at 127.0.0.1");
    }
}

/// An address that uses all its connections does not block other addresses.
#[tokio::test(flavor = "multi_thread")]
async fn an_address_over_its_limit_does_not_block_others() {
    let served =
        serve(ConnectionLimits { connections_per_address: 2, ..ConnectionLimits::PUBLIC }).await;
    let mut held = Vec::new();
    for _ in 0..2 {
        held.push(TcpStream::connect(served.address).await.unwrap());
    }
    ask(&served, None).await.unwrap_err();
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let stream = socket.connect(served.address).await.unwrap();
    handshake(&served, stream, b"", None).await.unwrap();
}

/// Attack 40: a client that does not read its response is disconnected, and the response is dropped.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_do_not_read_are_disconnected() {
    let limits = ConnectionLimits { stall: Duration::from_millis(300), ..ConnectionLimits::PUBLIC };
    let ended = CancellationToken::new();
    let dropped = ended.clone();
    let endless = move || {
        let held = dropped.clone().drop_guard();
        async move {
            let chunk =
                Ok::<_, std::convert::Infallible>(bytes::Bytes::from_static(&[0; 16 << 10]));
            Body::from_stream(futures::stream::repeat(chunk).map(move |chunk| {
                let _held = &held;
                chunk
            }))
        }
    };
    let served = serve_router(limits, Router::new().route("/", get(endless))).await;
    let mut stream = connect(&served, b"").await;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    stream.read_exact(&mut [0; 15]).await.unwrap();
    tokio::time::timeout(Duration::from_secs(10), ended.cancelled()).await.expect("it was cut off");
}

/// A shutdown ends the listener and its idle connections within the drain time.
#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_everything() {
    let served =
        serve(ConnectionLimits { drain: Duration::from_millis(200), ..ConnectionLimits::PUBLIC })
            .await;
    let mut silent = TcpStream::connect(served.address).await.unwrap();
    ask(&served, None).await.unwrap();
    served.end.cancel();
    served.serving.await.unwrap();
    assert_eq!(silent.read(&mut [0]).await.unwrap_or(0), 0);
    TcpStream::connect(served.address).await.unwrap_err();
}

mod speed {
    use super::*;

    /// Attack 40: after the handshake, a connection that sends nothing, or single bytes, is closed in time.
    #[tokio::test(flavor = "multi_thread")]
    async fn clients_without_a_request_are_disconnected() {
        let served = serve(ConnectionLimits {
            handshake: Duration::from_millis(300),
            ..ConnectionLimits::PUBLIC
        })
        .await;
        let half_preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r";
        let cases = [("", ""), ("", "P"), ("h2", half_preface), ("", "GET / HTTP/1.1\r\nhost: lo")];
        for (alpn, said) in cases {
            let began = Instant::now();
            let mut stream = connect(&served, alpn.as_bytes()).await;
            stream.write_all(said.as_bytes()).await.unwrap();
            let _ = stream.read_to_end(&mut Vec::new()).await;
            assert!(began.elapsed() >= Duration::from_millis(300), "{said:?}");
            assert!(began.elapsed() < Duration::from_secs(10), "{said:?}");
        }
        // Single bytes now and then do not extend the time limit.
        let mut stream = connect(&served, b"").await;
        let trickle = async {
            for byte in "GET / HTTP/1.1\r\nhost: localhost\r\nx-filler: 0123456789".bytes().cycle()
            {
                if stream.write_all(&[byte]).await.is_err() {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), trickle).await.expect("it was cut off");
    }

    /// A connection is kept longer for its next request than for its first one, but not forever.
    #[tokio::test(flavor = "multi_thread")]
    async fn idle_connections_have_their_own_limit() {
        let (handshake, idle) = (Duration::from_millis(200), Duration::from_secs(1));
        let served = serve(ConnectionLimits { handshake, idle, ..ConnectionLimits::PUBLIC }).await;
        let mut stream = connect(&served, b"http/1.1").await;
        for _ in 0..2 {
            stream.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
            let mut answer = Vec::new();
            while !answer.ends_with(b"127.0.0.1") {
                assert_ne!(stream.read_buf(&mut answer).await.unwrap(), 0, "it was closed");
            }
            tokio::time::sleep(2 * handshake).await;
        }
        let began = Instant::now();
        let _ = stream.read_to_end(&mut Vec::new()).await;
        assert!(began.elapsed() < Duration::from_secs(10));
    }
}
