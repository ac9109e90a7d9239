//! Keeps a stream to one peer open.
//!
//! A link connects, greets, and then carries frames in both directions until the connection fails. Then it
//! reports the failure to all waiting callers and reconnects after a pause. The pause grows up to half a
//! second, and ends at once when the peer connects to this node. Callers never dial: they get the open
//! connection or the reason why there is none.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use proto::peer::Hello;
use proto::peer::peer_client::PeerClient;
use rand::RngExt;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::DropGuard;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use types::NodeId;

use crate::error::with_causes;
use crate::node::env::Env;
use crate::transport::connector::Connector;
use crate::transport::handshake;
use crate::transport::host::Purpose;
use crate::transport::messages::MESSAGE_BYTES;

/// Maximum number of frames in the send queue. Each is at most one message.
const OUTBOUND: usize = 64;
/// Timeout from the first packet to the peer's greeting.
const GREET: Duration = Duration::from_secs(3);
/// How long a link may reconnect before it counts as broken. A new link has [`GREET`], because its peer may be joining.
const BROKEN_AFTER: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The protocol of a link: its frames and how to handle them.
pub(crate) trait Protocol: Send + Sync + Sized + 'static {
    type Frame: Send + 'static;
    const PURPOSE: Purpose;

    /// Creates the state of a new connection, which sends through `out`.
    fn new(out: mpsc::Sender<Self::Frame>) -> Self;
    fn greet(hello: Hello) -> Self::Frame;
    fn greeting(frame: Self::Frame) -> Option<Hello>;
    fn open(
        client: PeerClient<Channel>,
        frames: ReceiverStream<Self::Frame>,
    ) -> impl Future<Output = Result<Streaming<Self::Frame>, Status>> + Send;
    /// Handles a received frame. An error closes the connection.
    fn receive(&self, frame: Self::Frame) -> Result<(), &'static str>;
    /// Tells all waiting callers that the connection is closed.
    fn closed(&self, reason: &str);
}

enum State<P> {
    Connecting,
    Up(Arc<P>),
    Down { reason: Arc<str>, broken_at: Instant },
}

/// What the links of a node report. One task waits for each event.
#[derive(Default)]
pub(crate) struct LinkEvents {
    pub(crate) connected: Notify,
    pub(crate) unreachable: Notify,
}

/// A link to one peer for one purpose.
pub(crate) struct Link<P> {
    state: watch::Receiver<State<P>>,
    reconnect_now: Arc<Notify>,
    _stop: DropGuard,
}

impl<P: Protocol> Link<P> {
    /// Connects to a peer. `events` gets the result of each attempt.
    pub(crate) fn start(env: Arc<Env>, events: Arc<LinkEvents>, peer: NodeId) -> Self {
        let (state, seen) = watch::channel(State::Connecting);
        let (stop, reconnect_now) = (env.tasks.stopping.child_token(), Arc::new(Notify::new()));
        let keeper = Reconnector { env, events, peer, state, reconnect_now: reconnect_now.clone() };
        let stopped = stop.clone();
        let keeping = async move {
            tokio::select! { () = keeper.keep() => {}, () = stopped.cancelled() => {} }
        };
        tokio::spawn(keeping.boxed());
        Link { state: seen, reconnect_now, _stop: stop.drop_guard() }
    }

    /// Returns the open connection. Waits only during the first connection attempt.
    pub(crate) async fn get(&self, deadline: Duration) -> Result<Arc<P>, String> {
        let is_connecting = |state: &State<P>| matches!(state, State::Connecting);
        if is_connecting(&self.state.borrow()) {
            let mut state = self.state.clone();
            // After a timeout, the connection is still `Connecting`.
            let _ = timeout(deadline, state.wait_for(|state| !is_connecting(state))).await;
        }
        match &*self.state.borrow() {
            State::Up(connection) => Ok(connection.clone()),
            State::Down { reason, .. } => Err(reason.to_string()),
            State::Connecting => Err("connecting".to_owned()),
        }
    }

    /// Whether there is no connection and the last attempt failed.
    pub(crate) fn is_down(&self) -> bool {
        matches!(*self.state.borrow(), State::Down { .. })
    }

    /// Whether the link has been down for longer than a reconnection takes.
    pub(crate) fn is_broken(&self) -> bool {
        matches!(*self.state.borrow(), State::Down { broken_at, .. } if broken_at <= Instant::now())
    }

    /// The open connection, if there is one now.
    pub(crate) fn connection(&self) -> Option<Arc<P>> {
        match &*self.state.borrow() {
            State::Up(connection) => Some(connection.clone()),
            State::Connecting | State::Down { .. } => None,
        }
    }

    /// Ends the pause before the next attempt, because the peer is reachable.
    pub(crate) fn reconnect_now(&self) {
        self.reconnect_now.notify_one();
    }
}

struct Reconnector<P> {
    env: Arc<Env>,
    events: Arc<LinkEvents>,
    peer: NodeId,
    state: watch::Sender<State<P>>,
    reconnect_now: Arc<Notify>,
}

impl<P> Drop for Reconnector<P> {
    fn drop(&mut self) {
        self.report_down("this node is stopping", Instant::now());
    }
}

impl<P> Reconnector<P> {
    fn report_down(&self, reason: &str, broken_at: Instant) {
        self.state.send_replace(State::Down { reason: reason.into(), broken_at });
    }
}

impl<P: Protocol> Reconnector<P> {
    async fn keep(&self) {
        let mut pause = PAUSE_MIN;
        let metrics = &self.env.metrics.peers;
        let mut logged = String::new();
        let mut broken_at = Instant::now() + GREET;
        loop {
            match self.connect().await {
                Ok((connection, frames)) => {
                    pause = PAUSE_MIN;
                    logged.clear();
                    metrics.connected(P::PURPOSE.name(), 1);
                    self.state.send_replace(State::Up(connection.clone()));
                    self.events.connected.notify_one();
                    let reason = pump(connection.as_ref(), frames).await;
                    metrics.connected(P::PURPOSE.name(), -1);
                    tracing::info!(peer = %self.peer, link = ?P::PURPOSE, reason, "connection lost");
                    broken_at = Instant::now() + BROKEN_AFTER;
                    self.report_down(&reason, broken_at);
                    connection.closed(&reason);
                }
                Err(reason) => {
                    // Logged once per reason, so that a peer that is down for hours does not flood the log.
                    if logged != reason {
                        tracing::warn!(peer = %self.peer, link = ?P::PURPOSE, reason, "cannot connect");
                        logged.clone_from(&reason);
                    }
                    self.report_down(&reason, broken_at);
                    self.events.unreachable.notify_one();
                }
            }
            let jitter = rand::rng().random_range(0.75..1.25);
            let _ = timeout(pause.mul_f64(jitter), self.reconnect_now.notified()).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    async fn connect(&self) -> Result<(Arc<P>, Streaming<P::Frame>), String> {
        let (env, cluster) = (&self.env, &self.env.cluster);
        let node = cluster.node(self.peer);
        let node = node.ok_or_else(|| format!("node {} is not in the registry", self.peer))?;
        let hello = handshake::hello(&cluster.identity.load(), &node);
        let hello = hello.map_err(|error| error.to_string())?;
        let hello = Hello { peer: env.config.peer.clone(), ..hello };
        let greeted = timeout(GREET, async {
            let connector = Connector::to(env.host.clone(), &node, P::PURPOSE);
            let channel = connector.connect().await.map_err(|error| with_causes(&error))?;
            let client = PeerClient::new(channel)
                .max_decoding_message_size(MESSAGE_BYTES)
                .max_encoding_message_size(MESSAGE_BYTES);
            let (out, frames) = mpsc::channel(OUTBOUND);
            // Cannot fail: the channel is new and empty.
            let _ = out.try_send(P::greet(hello));
            let stream = P::open(client, ReceiverStream::new(frames)).await;
            let mut stream = stream.map_err(|status| status.message().to_owned())?;
            let first = stream.message().await.map_err(|status| status.message().to_owned())?;
            let answer = first.and_then(P::greeting).ok_or("the peer did not greet")?;
            let from = handshake::check(cluster, connector.found(), &answer)
                .map_err(|error| error.to_string())?;
            if from.id != self.peer {
                return Err(format!("node {} answered in place of node {}", from.id, self.peer));
            }
            Ok((Arc::new(P::new(out)), stream))
        });
        greeted.await.unwrap_or_else(|_| Err("the peer did not greet in time".to_owned()))
    }
}

async fn pump<P: Protocol>(connection: &P, mut frames: Streaming<P::Frame>) -> String {
    loop {
        match frames.message().await {
            Ok(Some(frame)) => {
                if let Err(reason) = connection.receive(frame) {
                    return reason.to_owned();
                }
            }
            Ok(None) => return "the peer closed it".to_owned(),
            Err(status) => return status.message().to_owned(),
        }
    }
}
