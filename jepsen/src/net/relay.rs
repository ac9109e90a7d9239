//! TCP relays between outside clients and the nodes, and their faults.
//!
//! Each node has a port on the loopback interface of this machine, also if the node lives in a network namespace. A
//! relay copies bytes and does not end TLS. Its faults need no root.

use clap::ValueEnum;
use serde::Serialize;
use std::{
    io,
    net::{self, Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, sink},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
    time::sleep,
};

/// How long a delayed link holds the bytes of each read.
const DELAY: Duration = Duration::from_millis(300);
/// Pause after a failed `accept`, such as for lack of file descriptors.
const RETRY: Duration = Duration::from_millis(100);

/// A fault of the links between clients and a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum ClientFault {
    /// No bytes pass. They arrive when the fault ends, as TCP repeats them after a broken cable.
    Cut,
    /// Bytes take 300 to 600 ms in each direction.
    Delay,
    /// Requests arrive. In place of the node's next bytes, the client reads the end of the stream.
    HalfClose,
}

/// A bound port that does not relay yet.
pub struct Port(net::TcpListener);

impl Port {
    /// Binds a free loopback port. It stays in the network namespace of the calling thread.
    ///
    /// # Errors
    /// No port is free.
    pub fn bind() -> io::Result<Port> {
        let listener = net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        Ok(Port(listener))
    }

    /// The address for clients.
    ///
    /// # Errors
    /// The system refuses the query.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Relays to a node until the current runtime ends. It connects from the namespace of that runtime.
    ///
    /// # Errors
    /// The runtime cannot watch the port.
    pub fn relay_to(self, node: SocketAddr) -> io::Result<Relay> {
        let (listener, relay) = (TcpListener::from_std(self.0)?, Relay::default());
        let accepting = relay.clone();
        tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    // An error closes both connections, which tells the client.
                    Ok((client, _)) => drop(tokio::spawn(accepting.clone().connect(client, node))),
                    Err(_) => sleep(RETRY).await,
                }
            }
        });
        Ok(relay)
    }
}

/// The relay of one node. Clones control the same relay.
#[derive(Clone, Default)]
pub struct Relay {
    fault: watch::Sender<Option<ClientFault>>,
    harmed: Arc<AtomicU64>,
}

impl Relay {
    /// Harms open and new connections until [`Relay::heal`].
    pub fn harm(&self, fault: ClientFault) {
        self.fault.send_replace(Some(fault));
    }

    /// Ends the fault, and returns how many reads it has harmed. Half-closed connections stay so.
    pub fn heal(&self) -> u64 {
        self.fault.send_replace(None);
        self.harmed.swap(0, Ordering::Relaxed)
    }

    async fn connect(self, mut client: TcpStream, node: SocketAddr) -> io::Result<((), ())> {
        let mut node = TcpStream::connect(node).await?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;
        let ((from_client, to_client), (from_node, to_node)) = (client.split(), node.split());
        tokio::try_join!(
            self.forward(from_client, to_node, false),
            self.forward(from_node, to_client, true)
        )
    }

    /// Copies one direction of a connection to its end.
    async fn forward(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        is_to_client: bool,
    ) -> io::Result<()> {
        let (mut faults, mut buffer) = (self.fault.subscribe(), vec![0; 64 << 10]);
        loop {
            let length = from.read(&mut buffer).await?;
            let fault = *faults.borrow();
            let fault = fault.filter(|fault| is_to_client || *fault != ClientFault::HalfClose);
            self.harmed.fetch_add(fault.is_some().into(), Ordering::Relaxed);
            match fault {
                None => {}
                Some(ClientFault::Cut) => drop(faults.wait_for(|now| *now != fault).await),
                Some(ClientFault::Delay) => sleep(DELAY).await,
                Some(ClientFault::HalfClose) => {
                    to.shutdown().await?;
                    return copy(&mut from, &mut sink()).await.map(drop);
                }
            }
            if length == 0 {
                return to.shutdown().await;
            }
            to.write_all(&buffer[..length]).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, timeout};

    /// A relay, and the client's and the node's end of a connection through it.
    async fn connection() -> (Relay, TcpStream, TcpStream) {
        let node = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = Port::bind().unwrap();
        let client = TcpStream::connect(port.address().unwrap()).await.unwrap();
        let relay = port.relay_to(node.local_addr().unwrap()).unwrap();
        (relay, client, node.accept().await.unwrap().0)
    }

    async fn send(from: &mut TcpStream, to: &mut TcpStream) -> io::Result<u8> {
        from.write_u8(7).await?;
        to.read_u8().await
    }

    #[tokio::test]
    async fn a_cut_link_delivers_nothing_until_it_is_healed() {
        let (relay, mut client, mut node) = connection().await;

        relay.harm(ClientFault::Cut);
        assert!(timeout(DELAY, send(&mut client, &mut node)).await.is_err());
        assert!(timeout(DELAY, send(&mut node, &mut client)).await.is_err());

        assert!(relay.heal() > 0);
        assert_eq!((node.read_u8().await.unwrap(), client.read_u8().await.unwrap()), (7, 7));
    }

    #[tokio::test]
    async fn a_delayed_link_delays_both_directions() {
        let (relay, mut client, mut node) = connection().await;

        relay.harm(ClientFault::Delay);
        let began = Instant::now();
        send(&mut client, &mut node).await.unwrap();
        send(&mut node, &mut client).await.unwrap();

        assert!(began.elapsed() >= 2 * DELAY);
        assert_eq!(relay.heal(), 2);
    }

    #[tokio::test]
    async fn a_half_closed_link_delivers_requests_and_no_responses() {
        let (relay, mut client, mut node) = connection().await;

        relay.harm(ClientFault::HalfClose);
        let response = send(&mut node, &mut client).await;

        assert_eq!(response.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(send(&mut client, &mut node).await.unwrap(), 7);
        assert_eq!(relay.heal(), 1);
    }
}
