//! Carries gRPC calls to a node. By default that is HTTP/2 over TLS 1.3, and a platform without sockets has its own way.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::BodyExt;
use tonic::{Status, body::Body};

use crate::deadline::{Deadline, PROGRESS_BYTES};
use crate::endpoint::Endpoint;
use crate::retry::status_of_http;

#[cfg(not(target_family = "wasm"))]
pub(crate) mod connections;

/// Path of the only call that lasts long.
pub(crate) const WATCH: &str = "/holdfast.v1.Wallets/Watch";

/// No honest response is longer, so further bytes prolong no deadline.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// Sends gRPC calls. The client chooses nodes, retries, and keeps deadlines.
///
/// After a slow, failed or dropped call, the client also sends health checks, from a task of its own. It sends
/// them during a large upload too.
pub trait Transport: Send + Sync {
    /// Sends one call to a node, and returns when the response's headers have arrived. The request's URI is only a path.
    ///
    /// The client drops the future or the response to cancel the call. It assumes that a call may have taken effect if
    /// it fails as `unavailable`.
    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>>;

    /// The `tls-exporter` value (RFC 9266) of the connection that will carry the next pull to a node. The future first
    /// connects if there is no connection, or if it is older than `age_max`. The client may drop it without polling.
    ///
    /// With this value, a pull opens its session in the same request, and later pulls need no signature. A transport
    /// returns `None` for all nodes or for none.
    fn binding(
        &self,
        node: &Endpoint,
        age_max: Duration,
    ) -> Option<BoxFuture<'static, Result<[u8; 32], Status>>> {
        let _ = (node, age_max);
        None
    }

    /// Asks for a new connection for later calls to a node, which was unavailable or has not answered in time. A load
    /// balancer can then choose another node. Calls in progress must continue.
    fn reconnect(&self, node: &Endpoint) {
        let _ = node;
    }
}

impl fmt::Debug for dyn Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}

/// The way to one node, as tonic uses it.
#[derive(Clone)]
pub(crate) struct Channel {
    transport: Arc<dyn Transport>,
    pub(crate) node: Arc<Endpoint>,
    frames: Arc<AtomicU64>,
    /// The size of the pieces with which the last upload ended. 0 if the speed of the link is unknown.
    pub(crate) piece_bytes: Arc<AtomicUsize>,
}

/// As an extension of a request, replaces its body.
#[derive(Clone)]
pub(crate) struct WrapBody(pub(crate) Arc<dyn Fn(Body) -> Body + Send + Sync>);

/// As an extension of a request, sees the bytes of the response before they form messages.
#[derive(Clone)]
pub(crate) struct InspectResponse(pub(crate) Arc<dyn Fn(&Bytes) + Send + Sync>);

impl Channel {
    pub(crate) fn new(transport: Arc<dyn Transport>, node: Endpoint) -> Self {
        Self {
            transport,
            node: Arc::new(node),
            frames: Arc::default(),
            piece_bytes: Arc::default(),
        }
    }

    /// Counts the data frames of responses, as a sign of life. Watches have other connections, and do not count.
    pub(crate) fn frames_received(&self) -> u64 {
        self.frames.load(Ordering::Relaxed)
    }

    pub(crate) fn reconnect(&self) {
        self.piece_bytes.store(0, Ordering::Relaxed);
        self.transport.reconnect(&self.node);
    }

    pub(crate) fn binding(
        &self,
        age_max: Duration,
    ) -> Option<BoxFuture<'static, Result<[u8; 32], Status>>> {
        self.transport.binding(&self.node, age_max)
    }
}

impl tower::Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(WrapBody(wrap)) = request.extensions_mut().remove() {
            request = request.map(&*wrap);
        }
        let inspect = request.extensions_mut().remove::<InspectResponse>();
        let frames = (request.uri().path() != WATCH).then(|| self.frames.clone());
        let response = self.transport.send(&self.node, request);
        Box::pin(async move {
            let response = response.await?;
            if !response.status().is_success() && !response.headers().contains_key("grpc-status") {
                return Err(status_of_http(response.status()));
            }
            if response
                .headers()
                .get("content-type")
                .is_some_and(|it| it.as_bytes().starts_with(b"text/html"))
            {
                return Err(Status::unavailable(
                    "a web page answers in place of the node; log in to this network, or check the endpoint",
                ));
            }
            Deadline::note_life();
            let mut received = 0;
            Ok(response.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    if let Some(data) = frame.data_ref().filter(|data| !data.is_empty()) {
                        if let Some(frames) = &frames {
                            frames.fetch_add(1, Ordering::Relaxed);
                        }
                        inspect.iter().for_each(|inspect| inspect.0(data));
                        note_received(&mut received, data.len());
                    }
                    frame
                }))
            }))
        })
    }
}

/// Adds to the bytes that a response has brought, and tells the deadlines of its call.
pub fn note_received(received: &mut usize, bytes: usize) {
    let before = std::mem::replace(received, received.saturating_add(bytes));
    match *received {
        RESPONSE_BYTES_MAX.. => {}
        now if now / PROGRESS_BYTES > before / PROGRESS_BYTES => Deadline::note_progress(),
        _ => Deadline::note_life(),
    }
}
