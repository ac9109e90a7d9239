//! A connection to one node that tells its channel binding (RFC 9266) before the first request.

use std::error::Error;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::Status;
use tonic::transport::{Channel, Endpoint, Uri};

use super::proxy::Route;

/// A younger connection is not replaced, so that many failing calls cause few handshakes.
const AGE_MIN: Duration = Duration::from_millis(500);

/// A connection that opens on first use and again after a failure, from [`Trust::connection`](super::Trust::connection).
pub struct Connection {
    endpoint: Endpoint,
    current: Mutex<(Channel, Connector)>,
    /// Lets concurrent callers share one handshake.
    connecting: tokio::sync::Mutex<()>,
}

#[derive(Clone)]
struct Connector {
    route: Route,
    config: Arc<ClientConfig>,
    timeout: Duration,
    /// Handshakes in a row that have run out of time.
    timeouts: Arc<AtomicU32>,
    /// The stream owns its binding, so this is empty once the stream is closed.
    last: Arc<Mutex<Weak<Binding>>>,
}

struct Binding {
    value: [u8; 32],
    since: Instant,
}

impl Connection {
    pub(super) fn new(
        endpoint: Endpoint,
        route: Route,
        config: Arc<ClientConfig>,
        timeout: Duration,
    ) -> Self {
        let connector =
            Connector { route, config, timeout, timeouts: Arc::default(), last: Arc::default() };
        let channel = endpoint.connect_with_connector_lazy(connector.clone());
        Self { endpoint, current: Mutex::new((channel, connector)), connecting: ().into() }
    }

    /// The channel for the next call.
    pub fn channel(&self) -> Channel {
        self.current.lock().0.clone()
    }

    /// Implements [`Transport::binding`](crate::Transport::binding). Calls on a replaced connection continue.
    pub async fn binding(&self, age_max: Duration) -> Result<[u8; 32], Status> {
        if let Some(value) = self.open_binding(age_max) {
            return Ok(value);
        }
        let _turn = self.connecting.lock().await;
        if let Some(value) = self.open_binding(age_max) {
            return Ok(value);
        }
        let connector = Connector { last: Arc::default(), ..self.current.lock().1.clone() };
        let channel = Box::pin(self.endpoint.connect_with_connector(connector.clone())).await;
        let channel = channel.map_err(|error| Status::from_error(error.into()))?;
        *self.current.lock() = (channel, connector);
        self.open_binding(Duration::MAX)
            .ok_or_else(|| Status::unavailable("the node closed the connection"))
    }

    /// Implements [`Transport::reconnect`](crate::Transport::reconnect), at most twice a second.
    pub fn reconnect(&self) {
        let mut current = self.current.lock();
        let open = current.1.last.lock().upgrade();
        if open.is_some_and(|binding| binding.since.elapsed() >= AGE_MIN) {
            let connector = Connector { last: Arc::default(), ..current.1.clone() };
            *current = (self.endpoint.connect_with_connector_lazy(connector.clone()), connector);
        }
    }

    pub(crate) fn step_limit(&self) -> Duration {
        self.current.lock().1.step_limit()
    }

    pub(crate) fn open_binding(&self, age_max: Duration) -> Option<[u8; 32]> {
        let binding = self.current.lock().1.last.lock().upgrade()?;
        (binding.since.elapsed() <= age_max).then_some(binding.value)
    }
}

impl Connector {
    /// The limit for each step of the next handshake. It doubles after each of two timeouts.
    fn step_limit(&self) -> Duration {
        self.timeout.saturating_mul(1 << self.timeouts.load(Relaxed).min(2))
    }
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<BoundStream>;
    type Error = Box<dyn Error + Send + Sync>;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (Self { route, config, timeout, timeouts, last }, limit) =
            (self.clone(), self.step_limit());
        Box::pin(async move {
            // Time out here, to tell a connect timeout from the timeout of a request that was already sent.
            let began = Instant::now();
            let stream = route.connect(config, limit).await;
            if began.elapsed() < timeout {
                timeouts.store(0, Relaxed);
            } else if stream.is_err() {
                timeouts.fetch_add(1, Relaxed);
            }
            let stream = stream?.into_inner();
            let label = b"EXPORTER-Channel-Binding";
            let value = stream.get_ref().1.export_keying_material([0; 32], label, None)?;
            let binding = Arc::new(Binding { value, since: Instant::now() });
            *last.lock() = Arc::downgrade(&binding);
            Ok(TokioIo::new(BoundStream { stream: Box::pin(stream), _binding: binding }))
        })
    }
}

trait Stream: AsyncRead + AsyncWrite + Send {}
impl<S: AsyncRead + AsyncWrite + Send> Stream for S {}

struct BoundStream {
    stream: Pin<Box<dyn Stream>>,
    _binding: Arc<Binding>,
}

type Polled<T> = Poll<io::Result<T>>;

impl AsyncRead for BoundStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context, buffer: &mut ReadBuf) -> Polled<()> {
        self.stream.as_mut().poll_read(cx, buffer)
    }
}

impl AsyncWrite for BoundStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context, bytes: &[u8]) -> Polled<usize> {
        self.stream.as_mut().poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context,
        parts: &[IoSlice],
    ) -> Polled<usize> {
        self.stream.as_mut().poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context) -> Polled<()> {
        self.stream.as_mut().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context) -> Polled<()> {
        self.stream.as_mut().poll_shutdown(cx)
    }
}
