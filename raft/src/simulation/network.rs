//! The network between the nodes: byte streams with the semantics of TCP, over links that the seed
//! disturbs.
//!
//! A stream loses nothing and keeps its order while it is open, so packet faults appear as they do to
//! programs. Lost data arrives late, after as many retransmissions as it takes, and delays the data
//! behind it; the receiver drops duplicates. A cut link carries nothing in its direction until it is
//! restored, and then delivers everything that was sent before, however old. Connections of one pair are
//! independent: data on one may overtake earlier data on another, or on the previous one. A process that
//! ends resets its connections; a machine that loses power does not.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::stage::Stage;

/// Bytes that a socket buffers before its writer waits.
const BUFFER: usize = 1 << 20;
/// The pause before the first retransmission. It doubles each time.
const RETRANSMIT: Duration = Duration::from_millis(200);
/// The pause before another attempt to connect.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The largest segment that a narrow link carries.
const SMALL_SEGMENT: usize = 1400;

/// An incoming connection, and the node that opened it.
pub(super) struct Incoming {
    pub(super) stream: DuplexStream,
    pub(super) from: u64,
}

/// The condition of all links.
#[derive(Clone, Copy)]
pub(super) struct LinkQuality {
    pub(super) delay_ms: (u64, u64),
    /// The probability that a transmission is lost.
    pub(super) loss: f64,
}

impl LinkQuality {
    /// One to three milliseconds between data centres.
    pub(super) const FAIR: LinkQuality = LinkQuality { delay_ms: (1, 3), loss: 0.0 };
}

pub(super) struct Network {
    stage: Arc<Stage>,
    state: Mutex<State>,
    /// Counts changes of links, to wake tasks that wait for one.
    changed: watch::Sender<u64>,
}

struct State {
    link_quality: LinkQuality,
    /// The reasons why a link (from, to) is cut, and how often each applies.
    cuts: BTreeMap<(u64, u64), BTreeMap<&'static str, u32>>,
    /// A firewall stops all connections that the first node opens to the second, but not those in the other direction.
    blocked: BTreeSet<(u64, u64)>,
    /// Links (from, to) that lose segments of more than [`SMALL_SEGMENT`] bytes.
    narrow: BTreeSet<(u64, u64)>,
    listeners: BTreeMap<u64, mpsc::UnboundedSender<Incoming>>,
    /// Machines without power.
    dark: BTreeSet<u64>,
    connections: Vec<Connection>,
}

struct Connection {
    between: (u64, u64),
    reset: CancellationToken,
}

impl Network {
    pub(super) fn new(stage: Arc<Stage>) -> Arc<Self> {
        let state = State {
            link_quality: LinkQuality::FAIR,
            cuts: BTreeMap::new(),
            blocked: BTreeSet::new(),
            narrow: BTreeSet::new(),
            listeners: BTreeMap::new(),
            dark: BTreeSet::new(),
            connections: Vec::new(),
        };
        Arc::new(Network { stage, state: Mutex::new(state), changed: watch::Sender::new(0) })
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.send_modify(|count| *count += 1);
    }

    /// Switches a node's machine on and accepts connections to it.
    pub(super) fn up(&self, node: u64) -> mpsc::UnboundedReceiver<Incoming> {
        let (listener, incoming) = mpsc::unbounded_channel();
        self.reset(node);
        self.change(|state| {
            state.dark.remove(&node);
            state.listeners.insert(node, listener);
        });
        incoming
    }

    /// Ends a node's process; with `dark`, its machine loses power.
    pub(super) fn down(&self, node: u64, dark: bool) {
        self.change(|state| {
            state.listeners.remove(&node);
            if dark {
                state.dark.insert(node);
            }
        });
        if !dark {
            self.reset(node);
        }
    }

    fn reset(&self, node: u64) {
        self.state.lock().connections.retain(|connection| {
            let (from, to) = connection.between;
            let ends = from == node || to == node;
            if ends {
                connection.reset.cancel();
            }
            !ends && !connection.reset.is_cancelled()
        });
    }

    /// Cuts these links, which may be cut already. Segments that do not get through are counted as
    /// `counter`.
    pub(super) fn cut(&self, counter: &'static str, links: &[(u64, u64)]) {
        self.change(|state| {
            for link in links {
                *state.cuts.entry(*link).or_default().entry(counter).or_default() += 1;
            }
        });
    }

    /// Undoes one [`Network::cut`].
    pub(super) fn reconnect(&self, counter: &'static str, links: &[(u64, u64)]) {
        self.change(|state| {
            for link in links {
                let Some(cuts) = state.cuts.get_mut(link) else { continue };
                if let Some(count) = cuts.get_mut(counter) {
                    *count = count.saturating_sub(1);
                }
                cuts.retain(|_, count| *count > 0);
            }
        });
    }

    /// Stops the connections that the first node of each pair opens to the second.
    pub(super) fn block(&self, links: &[(u64, u64)]) {
        self.change(|state| state.blocked.extend(links));
    }

    /// Lets these links lose large segments, as a wrong MTU does.
    pub(super) fn narrow(&self, links: &[(u64, u64)]) {
        self.change(|state| state.narrow.extend(links));
    }

    pub(super) fn link_quality(&self, link_quality: LinkQuality) {
        self.change(|state| state.link_quality = link_quality);
    }

    /// Ends all disturbances of the network, except for machines without power.
    pub(super) fn end_faults(&self) {
        self.change(|state| {
            state.cuts.clear();
            state.blocked.clear();
            state.narrow.clear();
            state.link_quality = LinkQuality::FAIR;
        });
    }

    fn passes(&self, from: u64, to: u64) -> bool {
        let state = self.state.lock();
        !state.dark.contains(&from)
            && !state.dark.contains(&to)
            && state.cuts.get(&(from, to)).is_none_or(BTreeMap::is_empty)
    }

    /// Counts a segment that a link does not carry now, once for every reason why the link is cut.
    fn count_held(&self, from: u64, to: u64) {
        let cuts = self.state.lock().cuts.get(&(from, to)).cloned().unwrap_or_default();
        for counter in cuts.into_keys() {
            self.stage.count(counter, 1);
        }
    }

    /// The delay of data that is sent now, if the link is not cut.
    fn delay(&self) -> Duration {
        let LinkQuality { delay_ms: (from, to), loss } = self.state.lock().link_quality;
        let mut delay = self.stage.time(from, to);
        let mut again = RETRANSMIT;
        while loss > 0.0 && self.stage.chance(loss) {
            self.stage.count("segments lost", 1);
            delay += again;
            again *= 2;
        }
        if delay > Duration::from_millis(LinkQuality::FAIR.delay_ms.1) {
            self.stage.count("segments late", 1);
        }
        delay
    }

    /// Waits until a link carries data.
    async fn passable(&self, from: u64, to: u64) {
        if self.passes(from, to) {
            return;
        }
        self.count_held(from, to);
        let mut changed = self.changed.subscribe();
        while !self.passes(from, to) {
            if changed.changed().await.is_err() {
                return;
            }
        }
        // The sender has to retransmit first.
        sleep(self.stage.time(0, RETRANSMIT.as_millis() as u64)).await;
    }

    /// Waits until neither a firewall stops a connection, nor a narrow link one of its segments.
    async fn unfiltered(&self, connection: (u64, u64), link: (u64, u64), bytes: usize) {
        let is_filtered = || {
            let state = self.state.lock();
            let is_too_large = bytes > SMALL_SEGMENT && state.narrow.contains(&link);
            is_too_large || state.blocked.contains(&connection)
        };
        let _ = self.changed.subscribe().wait_for(|_| !is_filtered()).await;
    }

    /// Connects one node to another. Waits while the other does not answer.
    pub(super) async fn connect(self: &Arc<Self>, from: u64, to: u64) -> io::Result<DuplexStream> {
        self.unfiltered((from, to), (from, to), 0).await;
        loop {
            sleep(self.delay() + self.delay()).await;
            if self.passes(from, to) && self.passes(to, from) {
                break;
            }
            self.stage.count("connections refused or unanswered", 1);
            sleep(ASK_AGAIN).await;
        }
        let Some(listener) = self.state.lock().listeners.get(&to).cloned() else {
            self.stage.count("connections refused or unanswered", 1);
            return Err(io::ErrorKind::ConnectionRefused.into());
        };
        let ((here, near), (there, far)) = (duplex(BUFFER), duplex(BUFFER));
        let reset = CancellationToken::new();
        let ((near_out, near_in), (far_out, far_in)) = (split(near), split(far));
        for (link, read, write) in [((from, to), near_out, far_in), ((to, from), far_out, near_in)]
        {
            let (network, reset) = (self.clone(), reset.clone());
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    () = reset.cancelled() => {}
                    () = network.carry((from, to), link, read, write) => {}
                }
            });
        }
        self.state.lock().connections.push(Connection { between: (from, to), reset });
        self.stage.note(format_args!("n{from} connects to n{to}"));
        listener
            .send(Incoming { stream: there, from })
            .map_err(|_| io::Error::from(io::ErrorKind::ConnectionReset))?;
        Ok(here)
    }

    /// Carries one direction of one connection.
    async fn carry(
        &self,
        connection: (u64, u64),
        (from, to): (u64, u64),
        mut read: ReadHalf<DuplexStream>,
        mut write: WriteHalf<DuplexStream>,
    ) {
        let (sent, mut under_way) = mpsc::unbounded_channel::<(Instant, Bytes)>();
        let sending = async move {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(length @ 1..) = read.read(&mut buffer).await {
                let arrives = Instant::now() + self.delay();
                let segment = Bytes::copy_from_slice(&buffer[..length]);
                if sent.send((arrives, segment)).is_err() {
                    return;
                }
            }
        };
        let arriving = async move {
            while let Some((arrives, segment)) = under_way.recv().await {
                sleep_until(arrives).await;
                self.unfiltered(connection, (from, to), segment.len()).await;
                self.passable(from, to).await;
                if write.write_all(&segment).await.is_err() {
                    return;
                }
            }
            self.passable(from, to).await;
            let _ = write.shutdown().await;
        };
        tokio::join!(sending, arriving);
    }
}
