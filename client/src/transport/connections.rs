//! The default transport: TLS connections that open on first use, so that building a client needs no runtime.
//!
//! All requests to a node share one connection. Watches have their own, because a node serves only 128 calls at a time
//! on a connection, and a watch never ends. Each runtime has its own too, because a connection works only while the
//! runtime that opened it runs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use http::{Request, Response};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tonic::{Status, body::Body};
use tower::{Service, ServiceExt};

use super::{Transport, WATCH};
use crate::deadline::Deadline;
use crate::endpoint::Endpoint;
use crate::runtime::timeout;
use crate::tls::{self, Trust};

/// Leaves room for watches whose end the node has not seen yet.
const WATCHES_PER_CONNECTION: usize = 120;

/// The connections to one node. They close when the client drops the node.
#[derive(Clone)]
pub(crate) struct Connections {
    trust: Trust,
    connect: Duration,
    open: Arc<Mutex<Vec<Arc<Connection>>>>,
}

/// Each watch holds its connection, so the count of references tells their number.
struct Connection {
    runtime: runtime::Id,
    is_for_watches: bool,
    tls: tls::Connection,
    /// Each watch holds this while the node serves it.
    served: Arc<()>,
}

impl Connection {
    fn has_lost_runtime(&self) -> bool {
        self.tls.channel().ready_oneshot().now_or_never().is_some_and(|ready| ready.is_err())
    }
}

impl Connections {
    pub(crate) fn new(trust: Trust, connect: Duration) -> Self {
        Self { trust, connect, open: Arc::default() }
    }

    fn choose(&self, node: &Endpoint, is_for_watches: bool) -> Result<Arc<Connection>, Status> {
        let runtime = Handle::current().id();
        let mut open = self.open.lock();
        let fits = |found: &&Arc<Connection>| {
            let has_room = !is_for_watches || Arc::strong_count(found) <= WATCHES_PER_CONNECTION;
            found.is_for_watches == is_for_watches && has_room && found.runtime == runtime
        };
        let chosen = match open.iter().find(fits) {
            Some(found) => found.clone(),
            None => {
                let tls = self.trust.connection(node, self.connect);
                let tls = tls.map_err(|error| Status::invalid_argument(error.to_string()))?;
                let served = Arc::default();
                let new = Arc::new(Connection { runtime, is_for_watches, tls, served });
                open.retain(|kept| !kept.has_lost_runtime());
                open.push(new.clone());
                new
            }
        };
        open.retain(|kept| !kept.is_for_watches || Arc::strong_count(kept) > 1);
        Ok(chosen)
    }
}

impl Transport for Connections {
    fn binding(
        &self,
        node: &Endpoint,
        age_max: Duration,
    ) -> Option<BoxFuture<'static, Result<[u8; 32], Status>>> {
        let (this, node) = (self.clone(), node.clone());
        Some(Box::pin(async move {
            let connection = this.choose(&node, false)?;
            if let Some(binding) = connection.tls.open_binding(age_max) {
                return Ok(binding);
            }
            // The handshake outlives a caller with a short timeout, and serves the next. It may wait for an earlier one.
            let limit = connection.tls.step_limit().saturating_mul(2);
            let handshake = async move { timeout(limit, connection.tls.binding(age_max)).await };
            tokio::spawn(handshake).await.ok().flatten().unwrap_or_else(|| {
                Err(Status::from_error(tonic::ConnectError("no connection in time".into()).into()))
            })
        }))
    }

    /// Keeps connections on which the node still serves watches: those would stay open, and pile up. A node that
    /// loses its majority ends its watches.
    fn reconnect(&self, _: &Endpoint) {
        let runtime = Handle::current().id();
        for connection in self.open.lock().iter() {
            if connection.runtime == runtime && Arc::strong_count(&connection.served) == 1 {
                connection.tls.reconnect();
            }
        }
    }

    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let (connection, open) =
            (self.choose(node, request.uri().path() == WATCH), self.open.clone());
        let is_closed = |it: &Arc<Connection>| {
            !it.is_for_watches && it.tls.open_binding(Duration::MAX).is_none()
        };
        let handshake =
            connection.as_ref().is_ok_and(is_closed).then(|| self.binding(node, Duration::MAX));
        Box::pin(async move {
            let connection = connection?;
            if let Some(handshake) = handshake.flatten() {
                handshake.await?;
                Deadline::note_life();
            }
            let mut channel = connection.tls.channel();
            if let Err(error) = channel.ready().await {
                // The runtime of this connection has ended. The next attempt opens another.
                open.lock().retain(|kept| !Arc::ptr_eq(kept, &connection));
                return Err(Status::from_error(tonic::ConnectError(error.into()).into()));
            }
            let response = channel.call(request).await;
            let response = response.map_err(|error| Status::from_error(error.into()))?;
            if !connection.is_for_watches {
                return Ok(response);
            }
            let mut served = Some(connection.served.clone());
            Ok(response.map(|body| {
                Body::new(body.map_frame(move |frame| {
                    let _ = &connection;
                    served.take_if(|_| frame.is_trailers());
                    frame
                }))
            }))
        })
    }
}
