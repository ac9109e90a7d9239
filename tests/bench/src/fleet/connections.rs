//! A transport that lets any client of the load work on any open wallet.
//!
//! An open wallet stays with its `Client`, and opening it again would add to the cost of each operation. So all wallets
//! share one `Client` with its leader cache, and each task brings its own connections.

use crate::system::ANSWER_WITHIN;
use client::{Endpoint, Settings, Transport, tls::Trust};
use futures::future::{BoxFuture, poll_fn};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tonic::{
    Status,
    body::Body,
    client::Grpc,
    codegen::{
        Service,
        http::{Request, Response},
    },
    transport::Channel,
};
use tonic_prost::ProstCodec;

tokio::task_local!(static CURRENT: Arc<Connections>);

/// One connection to each node.
pub(super) struct Connections {
    nodes: Vec<(Endpoint, Channel)>,
    last_used: AtomicUsize,
}

impl Connections {
    pub(super) async fn open(settings: Settings) -> anyhow::Result<Arc<Self>> {
        let (trust, mut nodes) = (Trust::from_pem(settings.ca_pem.as_bytes())?, Vec::new());
        for url in &settings.endpoints {
            let endpoint = Endpoint::parse(url)?;
            let channel = trust.channel(&endpoint, ANSWER_WITHIN)?;
            // A channel connects on first use.
            let (mut grpc, path) =
                (Grpc::new(channel.clone()), "/grpc.health.v1.Health/Check".parse()?);
            grpc.ready().await?;
            grpc.unary(tonic::Request::new(()), path, ProstCodec::<(), ()>::default()).await?;
            nodes.push((endpoint, channel));
        }
        Ok(Arc::new(Self { nodes, last_used: 0.into() }))
    }

    /// Sends the calls of `work` through these connections.
    pub(super) async fn scope<T>(self: Arc<Self>, work: impl Future<Output = T>) -> T {
        CURRENT.scope(self, work).await
    }

    /// The connection to the node that the SDK chose last.
    pub(super) fn last_used(&self) -> Channel {
        self.nodes[self.last_used.load(Ordering::Relaxed)].1.clone()
    }

    fn choose(&self, node: &Endpoint) -> Option<Channel> {
        let at = self.nodes.iter().position(|(endpoint, _)| endpoint == node)?;
        self.last_used.store(at, Ordering::Relaxed);
        Some(self.nodes[at].1.clone())
    }
}

/// Uses the connections of the surrounding [`Connections::scope`].
pub(super) struct ScopedTransport;

impl Transport for ScopedTransport {
    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let channel = CURRENT.with(|connections| connections.choose(node));
        Box::pin(async move {
            let mut channel = channel.ok_or_else(|| Status::invalid_argument("unknown node"))?;
            let failed = |error: tonic::transport::Error| Status::from_error(error.into());
            poll_fn(|cx| channel.poll_ready(cx)).await.map_err(failed)?;
            channel.call(request).await.map_err(failed)
        })
    }
}
