//! Accepts and serves connections: with TLS on the ports of a node, and also without it for a verifier.
//!
//! * Connections are closed if the handshake takes too long, the client does not read its responses, or it
//!   floods the server with HTTP/2 frames that carry no request.
//! * Limits apply per connection, per address and in total. Connections over the limit are closed at once.
//! * Each request carries the identity in the client's certificate and the [`ChannelBinding`] as extensions.
//! * Clients without a certificate can resume their TLS sessions.
//! * New server certificates apply to new connections.
//! * On shutdown the listener accepts no more connections, gives pending requests time to finish, and then
//!   closes all connections.
//! * A response that is sent before the request body has arrived still reaches the client.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use arc_swap::ArcSwap;
use axum::Router;
use axum::extract::Request;
use futures::future::BoxFuture;
use http::header::DATE;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::GracefulShutdown;
use rustls::{HandshakeKind, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::Service;

use crate::certificate::ConnectionIdentity;

mod clients;
mod frames;
mod guard;
mod limits;
mod request_body;
mod slots;
mod tickets;

pub use clients::{CertificateValidity, ClientTrust};
pub use frames::FrameRate;
pub use limits::ConnectionLimits;
pub use slots::limit_key;

use clients::ClientCertificate;
use guard::GuardedStream;
use request_body::RequestBody;
use slots::ConnectionSlots;
use tickets::ResumingConfig;

/// Minimum time between two log lines about rejected connections.
const REJECTION_LOG: Duration = Duration::from_secs(10);

/// Remote address of the request's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerAddress(pub SocketAddr);

/// The `tls-exporter` value of the request's connection (RFC 9266). No other connection has it, not even a resumed one.
#[derive(Clone, Copy)]
pub struct ChannelBinding {
    pub value: [u8; 32],
    /// The start of the handshake.
    pub since: Instant,
}

/// Serves connections under `limits` until `shutdown`. A failed accept is logged and retried.
pub fn serve(
    listener: TcpListener,
    tls: Arc<ArcSwap<ServerConfig>>,
    router: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) -> BoxFuture<'static, ()> {
    accept(listener, Some(tls), None, router, shutdown, limits)
}

/// As [`serve`], for a port whose clients may have certificates. Once `clients` no longer accepts one, requests get no
/// identity from it, and its connections are closed with their streams.
pub fn serve_mutual(
    listener: TcpListener,
    tls: Arc<ArcSwap<ServerConfig>>,
    clients: Arc<ArcSwap<ClientTrust>>,
    router: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) -> BoxFuture<'static, ()> {
    accept(listener, Some(tls), Some(clients), router, shutdown, limits)
}

/// As [`serve`], without TLS: for loopback addresses, or behind a proxy that ends TLS.
pub fn serve_plain(
    listener: TcpListener,
    router: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) -> BoxFuture<'static, ()> {
    accept(listener, None, None, router, shutdown, limits)
}

fn accept(
    listener: TcpListener,
    tls: Option<Arc<ArcSwap<ServerConfig>>>,
    clients: Option<Arc<ArcSwap<ClientTrust>>>,
    router: Router,
    shutdown: CancellationToken,
    limits: ConnectionLimits,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let slots = ConnectionSlots::new(limits.connections, limits.connections_per_address);
        let mut tls = tls.map(ResumingConfig::new);
        let mut rejected = RejectedConnections::default();
        let graceful = CancellationToken::new();
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = shutdown.cancelled() => break,
            };
            let (stream, address) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Out of file descriptors, or the client has already left.
                    rejected.count(&error.to_string());
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    continue;
                }
            };
            let slot = match slots.take(address.ip()) {
                Ok(slot) => slot,
                Err(why) => {
                    rejected.count(why);
                    continue;
                }
            };
            // Without this, small frames wait for the acknowledgement of earlier ones.
            let _ = stream.set_nodelay(true);
            let connection = Connection {
                router: router.clone(),
                clients: clients.clone(),
                limits,
                address,
                end: graceful.clone(),
            };
            let tls = tls.as_mut().map(ResumingConfig::current);
            connections.spawn(async move {
                // Each stage is boxed, so that a connection holds the memory of its present stage only.
                match tls {
                    None => Box::pin(connection.serve(stream, None, None, false)).await,
                    Some(tls) => {
                        let serving = Box::pin(connection.handshake(stream, tls)).await;
                        if let Some(serving) = serving {
                            serving.await;
                        }
                    }
                }
                drop(slot);
            });
            while connections.try_join_next().is_some() {}
        }
        drop(listener);
        graceful.cancel();
        // Dropping the set closes the connections that are left.
        let all = async { while connections.join_next().await.is_some() {} };
        let _ = timeout(limits.drain, all).await;
    })
}

/// Counts rejected connections and logs them at intervals, so that clients cannot flood the log.
#[derive(Default)]
struct RejectedConnections {
    count: u64,
    logged_at: Option<Instant>,
}

impl RejectedConnections {
    fn count(&mut self, why: &str) {
        self.count += 1;
        if self.logged_at.is_none_or(|at| at.elapsed() >= REJECTION_LOG) {
            tracing::warn!(count = self.count, why, "connections refused");
            *self = Self { count: 0, logged_at: Some(Instant::now()) };
        }
    }
}

struct Connection {
    router: Router,
    clients: Option<Arc<ArcSwap<ClientTrust>>>,
    limits: ConnectionLimits,
    address: SocketAddr,
    end: CancellationToken,
}

impl Connection {
    /// Completes the TLS handshake, and returns the future that serves the connection.
    async fn handshake(
        &self,
        stream: TcpStream,
        tls: Arc<ServerConfig>,
    ) -> Option<BoxFuture<'_, ()>> {
        let (address, since) = (self.address, Instant::now());
        let stream = timeout(self.limits.handshake, TlsAcceptor::from(tls).accept(stream))
            .await
            .inspect_err(|_| tracing::debug!(%address, "TLS handshake took too long"))
            .ok()?
            .inspect_err(|error| tracing::debug!(%address, %error, "TLS handshake"))
            .ok()?;
        let tls = stream.get_ref().1;
        let chain = tls.peer_certificates().and_then(|chain| chain.split_first());
        if chain.is_some() && tls.handshake_kind() == Some(HandshakeKind::Resumed) {
            tracing::warn!(%address, "refused to resume a TLS session with a client certificate");
            return None;
        }
        let identity = match chain.map(|(leaf, _)| ConnectionIdentity::of(leaf)) {
            None => None,
            Some(Ok(identity)) => Some(identity),
            Some(Err(error)) => {
                tracing::warn!(%address, %error, "a client's certificate has no valid identity");
                return None;
            }
        };
        let certificate = identity.zip(chain).map(|(identity, chain)| {
            Arc::new(ClientCertificate::new(identity, chain, self.clients.clone()))
        });
        let exported = tls.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None);
        let binding = exported.ok().map(|value| ChannelBinding { value, since });
        let is_http2 = tls.alpn_protocol() == Some(b"h2");
        let serving: BoxFuture<'_, ()> =
            Box::pin(self.serve(Box::new(stream), certificate.clone(), binding, is_http2));
        let Some(certificate) = certificate else { return Some(serving) };
        Some(Box::pin(async move {
            tokio::select! { () = serving => {}, () = certificate.until_invalid() => {} }
        }))
    }

    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        certificate: Option<Arc<ClientCertificate>>,
        binding: Option<ChannelBinding>,
        is_http2: bool,
    ) {
        let address = self.address;
        let has_request = Arc::new(AtomicBool::new(false));
        let stream = GuardedStream::new(stream, &self.limits, has_request.clone());
        let (router, limits) = (self.router.clone(), self.limits);
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            has_request.store(true, Ordering::Relaxed);
            let (mut request, responded) = RequestBody::of(request, limits);
            if let Some(certificate) = &certificate {
                certificate.identify(request.extensions_mut());
            }
            if let Some(binding) = binding {
                request.extensions_mut().insert(binding);
            }
            request.extensions_mut().insert(PeerAddress(address));
            let response = router.clone().call(request);
            async move {
                let mut response = response.await?;
                drop(responded);
                // Clients date their proofs by it. hyper repeats an old date after the clock was turned back.
                if let Ok(date) = httpdate::fmt_http_date(SystemTime::now()).parse() {
                    response.headers_mut().insert(DATE, date);
                }
                Ok::<_, Infallible>(response)
            }
        });
        // The builder guesses the protocol from the first bytes, and takes half of an HTTP/2 preface for HTTP/1.
        let builder = if is_http2 { self.builder().http2_only() } else { self.builder() };
        let graceful = GracefulShutdown::new();
        let serving =
            graceful.watch(builder.serve_connection(TokioIo::new(stream), service).into_owned());
        let mut serving = std::pin::pin!(serving);
        let served = tokio::select! {
            served = serving.as_mut() => served,
            () = self.end.cancelled() => {
                tokio::select! { served = serving => served, () = graceful.shutdown() => Ok(()) }
            }
        };
        if let Err(error) = served {
            tracing::debug!(%address, ?error, "connection ended");
        }
    }

    fn builder(&self) -> Builder<TokioExecutor> {
        let limits = &self.limits;
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(limits.idle)
            .max_buf_size(limits.header_bytes as usize);
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(limits.streams)
            .max_header_list_size(limits.header_bytes)
            .initial_stream_window_size(limits.stream_window_bytes)
            .initial_connection_window_size(limits.connection_window_bytes)
            // A sender makes a system call for each frame.
            .max_frame_size((limits.stream_window_bytes / 4).clamp(16 << 10, 256 << 10))
            .max_send_buf_size(limits.send_buffer_bytes)
            .max_pending_accept_reset_streams(64)
            .keep_alive_interval(limits.keepalive)
            .keep_alive_timeout(limits.keepalive_answer);
        builder
    }
}
