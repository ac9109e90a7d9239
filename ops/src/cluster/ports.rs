//! Reserves ports for nodes on this machine, across restarts.
//!
//! A reservation is a bound socket that never listens. The kernel does not hand out its port as an
//! ephemeral port, but a node can bind the exact address, because both sockets set `SO_REUSEADDR` (the
//! standard library does so too). So the port is free for every start of the node. While the node is down,
//! connections are refused at once, as on a real machine whose process has died.
//!
//! If nodes bound port 0 instead, another connection could take the port between a kill and the restart. Tested on
//! Linux only.
//!
//! `SO_REUSEADDR` would also let two clusters reserve the same port. A reservation of an exact port therefore binds
//! the UDP port of that number too, as a lock.

use std::{
    io,
    net::{IpAddr, SocketAddr, UdpSocket},
};
use tokio::net::TcpSocket;

/// A port that stays reserved until this is dropped.
pub struct ReservedPort {
    address: SocketAddr,
    _held: TcpSocket,
    _lock: Option<UdpSocket>,
}

impl ReservedPort {
    /// Reserves any free port.
    ///
    /// # Errors
    /// The address does not belong to this machine, or no port is free.
    pub fn any(host: IpAddr) -> io::Result<ReservedPort> {
        ReservedPort::exactly(SocketAddr::new(host, 0))
    }

    /// Reserves this address and port.
    ///
    /// # Errors
    /// The port is in use, or reserved.
    pub fn exactly(address: SocketAddr) -> io::Result<ReservedPort> {
        let lock = (address.port() != 0).then(|| UdpSocket::bind(address)).transpose()?;
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(ReservedPort { address: socket.local_addr()?, _held: socket, _lock: lock })
    }

    /// The reserved address and port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}
