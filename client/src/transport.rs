//! Carries gRPC calls to a node. By default that is HTTP/2 over TLS 1.3, and a platform without sockets has its own way.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::{Request, Response};
use tonic::{Status, body::Body};

use crate::endpoint::Endpoint;

#[cfg(not(target_family = "wasm"))]
pub(crate) mod connections;

/// Path of the only call that lasts long.
pub(crate) const WATCH: &str = "/holdfast.v1.Wallets/Watch";

/// Sends gRPC calls. The client chooses nodes, retries, and keeps deadlines.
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
}

impl fmt::Debug for dyn Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transport")
    }
}

/// The way to one node, as tonic uses it.
#[derive(Clone)]
pub(crate) struct Channel {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) node: Arc<Endpoint>,
}

impl tower::Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.transport.send(&self.node, request)
    }
}
