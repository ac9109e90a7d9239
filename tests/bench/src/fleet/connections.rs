//! A transport that lets any client of the load work on any open wallet.
//!
//! An open wallet stays with its `Client`, and opening it again would add to the cost of each operation. So all wallets
//! share one `Client` with its leader cache, and each task brings its own connections.

use crate::system::ANSWER_WITHIN;
use client::{
    Endpoint, Settings, Transport,
    tls::{Connection, Trust},
};
use futures::future::{BoxFuture, poll_fn};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tonic::{
    Status,
    body::Body,
    client::Grpc,
    codegen::{
        Service,
        http::{HeaderMap, HeaderValue, Request, Response},
    },
    metadata::MetadataMap,
    transport::Channel,
};
use tonic_prost::ProstCodec;

tokio::task_local!(static CURRENT: Arc<Connections>);

/// One connection to each node.
pub(super) struct Connections {
    nodes: Vec<(Endpoint, Connection)>,
    last_pass: Mutex<Option<(Channel, MetadataMap)>>,
}

impl Connections {
    pub(super) async fn open(settings: Settings) -> anyhow::Result<Arc<Self>> {
        let (trust, mut nodes) = (Trust::from_pem(settings.ca_pem.as_bytes())?, Vec::new());
        for url in &settings.endpoints {
            let endpoint = Endpoint::parse(url)?;
            let connection = trust.connection(&endpoint, ANSWER_WITHIN)?;
            // A channel connects on first use.
            let (mut grpc, path) =
                (Grpc::new(connection.channel()), "/grpc.health.v1.Health/Check".parse()?);
            grpc.ready().await?;
            grpc.unary(tonic::Request::new(()), path, ProstCodec::<(), ()>::default()).await?;
            nodes.push((endpoint, connection));
        }
        Ok(Arc::new(Self { nodes, last_pass: Mutex::default() }))
    }

    /// Sends the calls of `work` through these connections.
    pub(super) async fn scope<T>(self: Arc<Self>, work: impl Future<Output = T>) -> T {
        CURRENT.scope(self, work).await
    }

    /// The connection on which the SDK last got a pass, and the headers of its next pull there.
    pub(super) fn take_pass(&self) -> Option<(Channel, MetadataMap)> {
        self.last_pass.lock().ok()?.take()
    }

    fn keep_pass(
        &self,
        channel: Channel,
        sent: Option<HeaderValue>,
        reply: &HeaderMap,
    ) -> Option<()> {
        let pass = reply.get("holdfast-pass")?.clone();
        let token = match reply.get("holdfast-session") {
            Some(token) => format!("DPoP {}", token.to_str().ok()?).parse().ok()?,
            None => sent?,
        };
        let mut headers = HeaderMap::new();
        for (name, mut value) in [("authorization", token), ("holdfast-pass", pass)] {
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        *self.last_pass.lock().ok()? = Some((channel, MetadataMap::from_headers(headers)));
        Some(())
    }

    fn choose(&self, node: &Endpoint) -> Result<&Connection, Status> {
        let found = self.nodes.iter().find(|(endpoint, _)| endpoint == node);
        Ok(&found.ok_or_else(|| Status::invalid_argument("unknown node"))?.1)
    }
}

/// Uses the connections of the surrounding [`Connections::scope`].
pub(super) struct ScopedTransport;

impl Transport for ScopedTransport {
    fn binding(
        &self,
        node: &Endpoint,
        age_max: Duration,
    ) -> Option<BoxFuture<'static, Result<[u8; 32], Status>>> {
        let (own, node) = (CURRENT.try_with(Clone::clone).ok()?, node.clone());
        Some(Box::pin(async move { own.choose(&node)?.binding(age_max).await }))
    }

    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let Ok(own) = CURRENT.try_with(Clone::clone) else {
            return Box::pin(async {
                Err(Status::unimplemented("a health check belongs to no device"))
            });
        };
        let channel = own.choose(node).map(Connection::channel);
        Box::pin(async move {
            let mut channel = channel?;
            let failed = |error: tonic::transport::Error| Status::from_error(error.into());
            poll_fn(|cx| channel.poll_ready(cx)).await.map_err(failed)?;
            let sent = request.headers().get("authorization").cloned();
            let reply = channel.call(request).await.map_err(failed)?;
            own.keep_pass(channel, sent, reply.headers());
            Ok(reply)
        })
    }
}
