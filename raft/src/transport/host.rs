//! The machine under a node, besides the storage engine: connections to peers and a thread for the log writer.
//!
//! Everything else runs on the node's async runtime and uses its clock. With another host, an engine that
//! does not block ([`store::EngineView::blocks`]) and a simulated clock, a whole node runs without network,
//! disk and real time (`simulation`, in tests).

use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use futures::future::BoxFuture;
use net::ConnectionIdentity;
use net::PeerTls;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::log::writer::Writer;

/// Timeout for the TCP connection and the TLS handshake together.
pub(crate) const CONNECT: Duration = Duration::from_secs(2);

/// How long sent data may stay unacknowledged before the connection is closed.
///
/// TCP doubles the pause between retransmissions. After an outage of nine seconds, an old connection would
/// stay silent for four more, while its peer is needed for a majority; a new connection is up within one.
/// Acknowledgements come from the peer's kernel, so a slow disk or a busy process does not trigger this
/// timeout.
const UNACKNOWLEDGED: Duration = Duration::from_secs(3);

/// The purpose of a connection. It is visible in the TLS handshake, for networks and proxies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Control,
    Log,
    Snapshot,
    Forward,
    /// Between nodes that do not know each other yet.
    Greeting,
}

impl Purpose {
    /// The label in metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Purpose::Control => "control",
            Purpose::Log => "log",
            Purpose::Snapshot => "snapshot",
            Purpose::Forward => "forward",
            Purpose::Greeting => "greeting",
        }
    }

    /// Interval and timeout of keep-alive pings. The answer waits behind queued data, so bulk connections get
    /// more time. The slowest usable log connection needs 16 s for a full window.
    pub(crate) fn keepalive(self) -> (Duration, Duration) {
        let seconds = Duration::from_secs;
        match self {
            Purpose::Control | Purpose::Greeting => (seconds(1), seconds(2)),
            Purpose::Log => (seconds(2), seconds(20)),
            Purpose::Snapshot | Purpose::Forward => (seconds(10), seconds(60)),
        }
    }

    /// The server name in the TLS handshake.
    fn server_name(self) -> String {
        format!("{}.peer.holdfast", self.name())
    }
}

/// The machine that a node runs on.
pub(crate) trait Host: Send + Sync + 'static {
    /// Connects to an address. The peer must have a certificate of the cluster.
    fn connect<'a>(
        &'a self,
        address: &'a str,
        purpose: Purpose,
    ) -> BoxFuture<'a, io::Result<Connected>>;

    /// Runs the log writer until it ends. Returns its thread, if it has one.
    fn write_log(&self, writer: Writer) -> io::Result<Option<JoinHandle<()>>>;
}

/// A connection and the identity in the peer's certificate.
pub(crate) struct Connected {
    pub(crate) stream: Box<dyn Stream>,
    pub(crate) identity: ConnectionIdentity,
}

/// A bidirectional byte stream.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for S {}

/// The host used in production: TLS over TCP, and operating system threads.
pub(crate) struct TcpHost {
    pub(crate) tls: PeerTls,
}

impl TcpHost {
    async fn dial(&self, address: &str, purpose: Purpose) -> io::Result<Connected> {
        let dialling = async {
            let stream = TcpStream::connect(address).await?;
            prepare(&stream)?;
            let name = ServerName::try_from(purpose.server_name()).map_err(io::Error::other)?;
            TlsConnector::from(self.tls.client()).connect(name, stream).await
        };
        let stream = timeout(CONNECT, dialling).await.map_err(|_| {
            io::Error::new(io::ErrorKind::TimedOut, format!("{address} did not answer in time"))
        })??;
        let leaf = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let leaf = leaf.ok_or_else(|| io::Error::other("the peer showed no certificate"))?;
        let identity = ConnectionIdentity::of(leaf).map_err(io::Error::other)?;
        Ok(Connected { stream: Box::new(stream), identity })
    }
}

impl Host for TcpHost {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        purpose: Purpose,
    ) -> BoxFuture<'a, io::Result<Connected>> {
        Box::pin(self.dial(address, purpose))
    }

    fn write_log(&self, writer: Writer) -> io::Result<Option<JoinHandle<()>>> {
        writer.start().map(Some)
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let patience = UNACKNOWLEDGED.as_millis() as u32;
    rustix::net::sockopt::set_tcp_user_timeout(stream, patience).map_err(io::Error::from)
}

#[cfg(test)]
mod tests {
    use rustix::net::sockopt::tcp_user_timeout;
    use tokio::net::{TcpListener, TcpStream};

    use super::prepare;

    #[tokio::test]
    async fn a_dead_connection_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        assert_eq!(tcp_user_timeout(&stream).unwrap(), 0, "the system has no limit of its own");
        prepare(&stream).unwrap();
        assert_eq!(tcp_user_timeout(&stream).unwrap(), 3_000);
        assert!(stream.nodelay().unwrap());
    }
}
