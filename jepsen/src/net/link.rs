//! A shaped link: TCP proxies with a rate, a round trip and a lifetime of connections. It needs neither root nor netem.
//!
//! The link loses no packets, and has neither packet headers nor slow start. Threads keep the time, because tokio's
//! timers round up to a millisecond. Their wake-ups add to the delay.

use crate::lock;
use client::Settings;
use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, task::JoinSet, time::sleep};

/// A link with a rate delivers at most so many bytes at a time.
const PACKET_BYTES: usize = 1_460;
/// The length of the link's queue. Further bytes wait in the buffers of their sockets.
const QUEUE: Duration = Duration::from_millis(200);

/// The properties of a link. The default has no limits.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkShape {
    /// The rate of each direction, which all connections share; 0 for no limit.
    pub kbit_per_s: u32,
    /// A new connection also waits so long for the handshake of TCP.
    pub round_trip_ms: u64,
    /// Each connection breaks after this time, and loses the bytes in flight.
    pub lifetime_ms: Option<u64>,
}

impl LinkShape {
    /// The time that so many bytes need at the link's rate.
    pub fn transfer_time(&self, bytes: usize) -> Duration {
        Duration::from_millis(8 * bytes as u64).checked_div(self.kbit_per_s).unwrap_or_default()
    }

    fn round_trip(&self) -> Duration {
        Duration::from_millis(self.round_trip_ms)
    }
}

/// Accepts connections until it is dropped.
pub struct ShapedLink {
    wire: Wire,
    listeners: JoinSet<()>,
}

impl ShapedLink {
    /// Creates a link that leads nowhere yet.
    pub fn new(shape: LinkShape) -> ShapedLink {
        ShapedLink { wire: Wire { shape, ..Wire::default() }, listeners: JoinSet::new() }
    }

    /// Forwards the connections of a listener to `target`.
    pub fn serve(&mut self, listener: TcpListener, target: SocketAddr) {
        let wire = self.wire.clone();
        self.listeners.spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                // While the target is down, the caller sees a closed connection.
                tokio::spawn(wire.clone().connect(caller, target));
            }
        });
    }

    /// Returns settings that reach the same nodes over this link. Their certificates must name 127.0.0.1.
    ///
    /// # Errors
    /// No port is free, or an endpoint has no IP address and port.
    pub async fn route(&mut self, mut settings: Settings) -> io::Result<Settings> {
        for endpoint in &mut settings.endpoints {
            let node = endpoint.trim_start_matches("https://").parse().map_err(io::Error::other)?;
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            *endpoint = format!("https://{}", listener.local_addr()?);
            self.serve(listener, node);
        }
        Ok(settings)
    }

    /// The bytes that the targets have sent so far.
    pub fn downloaded_bytes(&self) -> usize {
        lock(&self.wire.down).bytes
    }
}

/// The state that all connections of a link share.
#[derive(Clone, Default)]
struct Wire {
    shape: LinkShape,
    up: Arc<Mutex<Direction>>,
    down: Arc<Mutex<Direction>>,
}

impl Wire {
    async fn connect(self, caller: tokio::net::TcpStream, target: SocketAddr) -> io::Result<()> {
        sleep(self.shape.round_trip()).await;
        let ends = [caller.into_std()?, tokio::net::TcpStream::connect(target).await?.into_std()?];
        for end in &ends {
            end.set_nonblocking(false)?;
            end.set_nodelay(true)?;
        }
        let [caller, target] = &ends;
        forward(caller.try_clone()?, target.try_clone()?, self.shape, self.up);
        forward(target.try_clone()?, caller.try_clone()?, self.shape, self.down);
        let Some(lifetime_ms) = self.shape.lifetime_ms else { return Ok(()) };
        sleep(Duration::from_millis(lifetime_ms).saturating_sub(self.shape.round_trip())).await;
        caller.shutdown(Shutdown::Both).and(target.shutdown(Shutdown::Both))
    }
}

#[derive(Default)]
struct Direction {
    bytes: usize,
    busy_until: Option<Instant>,
}

impl Direction {
    /// Returns the time at which these bytes have left the queue.
    fn enqueue(&mut self, bytes: usize, shape: LinkShape) -> Instant {
        self.bytes += bytes;
        let now = Instant::now();
        let start = self.busy_until.unwrap_or(now).max(now);
        *self.busy_until.insert(start + shape.transfer_time(bytes))
    }
}

/// One thread reads while the other waits, so that the delays of messages overlap.
fn forward(
    mut from: TcpStream,
    mut to: TcpStream,
    shape: LinkShape,
    direction: Arc<Mutex<Direction>>,
) {
    let (sender, in_flight) = mpsc::sync_channel(1_024);
    thread::spawn(move || {
        let mut buffer = vec![0; if shape.kbit_per_s == 0 { 1 << 16 } else { PACKET_BYTES }];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let sent = lock(&direction).enqueue(length, shape);
            if sender.send((sent + shape.round_trip() / 2, buffer[..length].to_vec())).is_err() {
                break;
            }
            thread::sleep(sent.saturating_duration_since(Instant::now() + QUEUE));
        }
    });
    thread::spawn(move || {
        for (due, bytes) in in_flight {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends bytes to an echo server on each of two connections. Returns the answers, and their time in milliseconds.
    async fn echo(shape: LinkShape, sent: &[u8]) -> ([Vec<u8>; 2], u128) {
        let server = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (address, mut link) = (listener.local_addr().unwrap(), ShapedLink::new(shape));
        link.serve(listener, server.local_addr().unwrap());
        thread::spawn(move || {
            for peer in server.incoming().take(2).flatten() {
                thread::spawn(move || io::copy(&mut &peer, &mut &peer));
            }
        });
        let began = Instant::now();
        let callers = [(); 2].map(|()| {
            let mut caller = TcpStream::connect(address).unwrap();
            let _ = (caller.write_all(sent), caller.shutdown(Shutdown::Write));
            caller
        });
        let answers = callers.map(|mut caller| {
            let mut answer = Vec::new();
            let _ = caller.read_to_end(&mut answer);
            answer
        });
        (answers, began.elapsed().as_millis())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn messages_arrive_in_order_and_their_delays_overlap() {
        // At least 128 reads in each direction.
        let sent = b"0123456".repeat(1_200_000);

        let (answers, time_ms) =
            echo(LinkShape { round_trip_ms: 200, ..LinkShape::default() }, &sent).await;

        assert!((400..10_000).contains(&time_ms), "{time_ms}");
        assert!(answers.iter().all(|answer| *answer == sent));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn connections_share_the_rate() {
        let (answers, time_ms) =
            echo(LinkShape { kbit_per_s: 400, ..LinkShape::default() }, &[7; 10_000]).await;

        assert!(time_ms >= 400, "{time_ms}");
        assert_eq!(answers.map(|answer| answer.len()), [10_000; 2]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_connection_breaks_after_its_lifetime() {
        let shape = LinkShape { kbit_per_s: 40, round_trip_ms: 0, lifetime_ms: Some(300) };

        let (answers, time_ms) = echo(shape, &[7; 50_000]).await;

        assert!(time_ms >= 300, "{time_ms}");
        assert!(answers.iter().all(|answer| answer.len() < 50_000));
    }
}
