//! Carries gRPC calls to a node. By default that is HTTP/2 over TLS 1.3, and a platform without sockets has its own way.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::BodyExt;
use tonic::{Status, body::Body};

use crate::endpoint::Endpoint;

#[cfg(not(target_family = "wasm"))]
pub(crate) mod connections;

/// Path of the only call that lasts long.
pub(crate) const WATCH: &str = "/holdfast.v1.Wallets/Watch";

/// Sends gRPC calls. The client chooses nodes, retries, and keeps deadlines.
///
/// After a slow, failed or dropped call, the client also sends health checks, from a task of its own.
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
}

impl Channel {
    pub(crate) fn new(transport: Arc<dyn Transport>, node: Endpoint) -> Self {
        Self { transport, node: Arc::new(node), frames: Arc::default() }
    }

    /// Counts the data frames of responses, as a sign of life. Watches have other connections, and do not count.
    pub(crate) fn frames_received(&self) -> u64 {
        self.frames.load(Ordering::Relaxed)
    }

    pub(crate) fn reconnect(&self) {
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

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.uri().path() == WATCH {
            return self.transport.send(&self.node, request);
        }
        let (response, frames) = (self.transport.send(&self.node, request), self.frames.clone());
        Box::pin(async move {
            Ok(response.await?.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    frames.fetch_add(u64::from(frame.is_data()), Ordering::Relaxed);
                    frame
                }))
            }))
        })
    }
}
