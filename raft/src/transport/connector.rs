//! Connects to a peer and checks that it is the expected machine.

use std::io;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use net::ConnectionIdentity;
use tonic::transport::{Channel, Endpoint};
use tower::Service;
use types::NodeInfo;

use crate::transport::host::{CONNECT, Connected, Host, Purpose, Stream};

/// Dials one peer. tonic calls it whenever it needs a connection.
#[derive(Clone)]
pub(crate) struct Connector {
    host: Arc<dyn Host>,
    address: String,
    purpose: Purpose,
    /// The expected machine and data centre; `None` accepts any node of the cluster.
    expected: Option<(String, String)>,
    /// The identity that the peer showed.
    found: Arc<OnceLock<ConnectionIdentity>>,
}

impl Connector {
    /// Connects to a known node.
    pub(crate) fn to(host: Arc<dyn Host>, node: &NodeInfo, purpose: Purpose) -> Self {
        Connector {
            host,
            address: node.peer.clone(),
            purpose,
            expected: Some((node.name.clone(), node.dc.clone())),
            found: Arc::default(),
        }
    }

    /// Connects to any node at an address.
    pub(crate) fn greeting(host: Arc<dyn Host>, address: &str) -> Self {
        let (address, purpose) = (address.to_owned(), Purpose::Greeting);
        Connector { host, address, purpose, expected: None, found: Arc::default() }
    }

    /// The identity of the connected peer.
    pub(crate) fn found(&self) -> Option<&ConnectionIdentity> {
        self.found.get()
    }

    /// Connects now.
    pub(crate) async fn connect(&self) -> Result<Channel, tonic::transport::Error> {
        endpoint(self.purpose).connect_with_connector(self.clone()).await
    }

    /// Connects on first use, and again after each disconnect.
    pub(crate) fn connect_lazy(&self) -> Channel {
        endpoint(self.purpose).connect_with_connector_lazy(self.clone())
    }

    /// As [`Connector::connect_lazy`], for streams that clients read at their own pace. Each buffers little, and all
    /// together never fill the window of the connection.
    pub(crate) fn connect_lazy_for_streams(&self) -> Channel {
        endpoint(self.purpose)
            .initial_stream_window_size(120 << 10)
            .initial_connection_window_size(i32::MAX as u32)
            .connect_with_connector_lazy(self.clone())
    }

    async fn dial(self) -> io::Result<TokioIo<Box<dyn Stream>>> {
        let Connected { stream, identity } = self.host.connect(&self.address, self.purpose).await?;
        if let Some((name, dc)) = &self.expected
            && (identity.name != *name || identity.dc != *dc)
        {
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!(
                    "{} shows the certificate of {} in {}, not of {name} in {dc}",
                    self.address, identity.name, identity.dc
                ),
            ));
        }
        let _ = self.found.set(identity);
        Ok(TokioIo::new(stream))
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _uri: Uri) -> Self::Future {
        Box::pin(self.clone().dial())
    }
}

fn endpoint(purpose: Purpose) -> Endpoint {
    let (ask, answer) = purpose.keepalive();
    // tonic needs a URI scheme; the connector does the TLS.
    Endpoint::from_static("http://peer.holdfast")
        .connect_timeout(CONNECT)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20)
        .http2_keep_alive_interval(ask)
        .keep_alive_timeout(answer)
        .keep_alive_while_idle(true)
        .tcp_nodelay(true)
}
