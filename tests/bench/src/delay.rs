//! Puts the distance between data centres before a node. The CPU time of the link counts as that of the clients.

use jepsen::net::link::{LinkShape, ShapedLink};
use ops::cluster::ports::ReservedPort;
use std::{io, net::SocketAddr};
use tokio::net::TcpListener;

/// Accepts connections until it is dropped.
pub(crate) struct Proxy {
    target: ReservedPort,
    _link: ShapedLink,
}

impl Proxy {
    /// Takes over the address of a stopped node, which must then listen at [`Proxy::target`].
    pub(crate) async fn start(address: SocketAddr) -> io::Result<Proxy> {
        let listener = TcpListener::bind(address).await?;
        let target = ReservedPort::any(address.ip())?;
        let mut link = ShapedLink::new(LinkShape { round_trip_ms: 3, ..LinkShape::default() });
        link.serve(listener, target.address());
        Ok(Proxy { target, _link: link })
    }

    pub(crate) fn target(&self) -> SocketAddr {
        self.target.address()
    }
}
