//! A slow link between a device and a node, which counts round trips.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use client::Settings;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::TestCluster;
use crate::http;

const ROUND_TRIP: Duration = Duration::from_millis(300);

/// Leads to the first node. It is fast except during [`SlowLink::measure`].
pub struct SlowLink {
    pub settings: Settings,
    state: Arc<State>,
    _listener: JoinSet<()>,
}

#[derive(Default)]
struct State {
    is_slow: AtomicBool,
    /// Those that the device and the node have sent.
    bytes: [AtomicUsize; 2],
    /// 0 for no limit.
    bytes_per_s: AtomicU32,
    /// The bytes in one direction after which a connection breaks. 0 for no limit.
    bytes_max: AtomicUsize,
    /// The round trip outside of a measurement.
    round_trip_ms: AtomicU32,
    /// For the device and the node: the longest chain of crossings that has led there.
    crossings: [AtomicU32; 2],
}

impl SlowLink {
    pub async fn to(cluster: &TestCluster) -> Self {
        let node = http::address(&cluster.endpoints()[0]);
        let listener = TcpListener::bind((node.ip(), 0)).await.unwrap();
        let settings =
            cluster.settings_for(&[format!("https://{}", listener.local_addr().unwrap())]);
        let (state, mut task) = (Arc::<State>::default(), JoinSet::new());
        let shared = Arc::clone(&state);
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((device, _)) = listener.accept().await {
                connections.spawn(Arc::clone(&shared).connect(device, node));
            }
        });
        Self { settings, state, _listener: task }
    }

    /// Limits each connection from now on. The link still takes all bytes at once, as a proxy next to the node does.
    pub fn limit(&self, bytes_per_s: u32) {
        self.state.bytes_per_s.store(bytes_per_s, SeqCst);
    }

    /// Breaks each connection once it has carried so many bytes in one direction.
    pub fn break_after(&self, bytes: usize) {
        self.state.bytes_max.store(bytes, SeqCst);
    }

    pub fn delay(&self, round_trip_ms: u32) {
        self.state.round_trip_ms.store(round_trip_ms, SeqCst);
    }

    /// The bytes that the device has sent so far.
    pub fn uploaded(&self) -> usize {
        self.state.bytes[0].load(SeqCst)
    }

    /// The bytes that the node has sent so far.
    pub fn downloaded(&self) -> usize {
        self.state.bytes[1].load(SeqCst)
    }

    /// The time of some work at a round trip of 300 ms, and the number of round trips that followed one another.
    pub async fn measure(&self, work: impl Future<Output = ()>) -> (Duration, u32) {
        let (began, before) = (Instant::now(), self.state.crossings[0].load(SeqCst));
        self.state.is_slow.store(true, SeqCst);
        work.await;
        self.state.is_slow.store(false, SeqCst);
        (began.elapsed(), (self.state.crossings[0].load(SeqCst) - before) / 2)
    }
}

impl State {
    fn round_trip(&self) -> Duration {
        if self.is_slow.load(SeqCst) {
            ROUND_TRIP
        } else {
            Duration::from_millis(self.round_trip_ms.load(SeqCst).into())
        }
    }

    async fn connect(self: Arc<Self>, device: TcpStream, node: SocketAddr) {
        // The handshake of TCP.
        sleep(self.round_trip()).await;
        self.crossings[0].fetch_add(2, SeqCst);
        let Ok(node) = TcpStream::connect(node).await else { return };
        let _ = (device.set_nodelay(true), node.set_nodelay(true));
        let ((from_device, to_device), (from_node, to_node)) =
            (device.into_split(), node.into_split());
        tokio::join!(self.carry(0, from_device, to_node), self.carry(1, from_node, to_device));
    }

    /// Reads while it waits, so that the delays of messages overlap.
    async fn carry(&self, side: usize, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (sender, mut in_flight) = mpsc::unbounded_channel::<(Instant, u32, Vec<u8>)>();
        let read = async move {
            let (mut buffer, mut carried) = (vec![0; 1 << 14], 0);
            while let Ok(length @ 1..) = from.read(&mut buffer).await {
                carried += length;
                if (1..carried).contains(&self.bytes_max.load(SeqCst)) {
                    return;
                }
                self.bytes[side].fetch_add(length, SeqCst);
                let due = Instant::now() + self.round_trip() / 2;
                let crossings = self.crossings[side].load(SeqCst) + 1;
                let _ = sender.send((due, crossings, buffer[..length].to_vec()));
            }
        };
        let write = async move {
            let mut arrival = Instant::now();
            while let Some((due, crossings, bytes)) = in_flight.recv().await {
                let rate = self.bytes_per_s.load(SeqCst);
                let transfer = Duration::from_secs(bytes.len() as u64).checked_div(rate);
                arrival = arrival.max(due) + transfer.unwrap_or_default();
                sleep_until(arrival).await;
                self.crossings[1 - side].fetch_max(crossings, SeqCst);
                if to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(read, write);
    }
}
