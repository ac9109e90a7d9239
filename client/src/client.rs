//! Connection to a cluster: node selection, retries and deadlines.
//!
//! A request with an unknown outcome is retried with identical bytes or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use proto::{convert::detail_of, v1};
use tonic::{Request, Status};
use types::ids::WalletId;

use crate::clock;
use crate::deadline::Deadline;
use crate::endpoint::NodeIndex;
use crate::error::Result;
use crate::fetch::broken::BrokenPulls;
use crate::methods::{Attempt, Methods, grpc};
use crate::nodes::Nodes;
use crate::progress::{Progress, Transfers};
use crate::retry::Failure;
use crate::session::Session;
use crate::settings::{Settings, SettingsCell};
use crate::transport::{Channel, Transport};

mod call;
mod challenge;
pub(crate) mod commit;
pub(crate) mod route;

/// Timeouts of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// Limit for each step of a handshake: lookup, TCP, proxy and TLS. It grows after a timeout.
    pub connect: Duration,
    /// Limit for the silence of a node. It grows once all nodes have exceeded it. The first attempt of a small push gets
    /// three fifths of it, if `overall` leaves time for a whole second attempt.
    pub attempt: Duration,
    /// Limit for a call, including its wait for other calls, all its steps and all retries. The default is
    /// [`Deadlines::UNTIL_STALLED`].
    pub overall: Duration,
}

impl Deadlines {
    /// As `overall`: a call continues while its transfers move, and ends after 30 s without progress. One more
    /// nanosecond tells this value from a caller's own 30 s.
    pub const UNTIL_STALLED: Duration = Duration::new(30, 1);
}

impl Default for Deadlines {
    fn default() -> Self {
        let [connect, attempt] = [2, 5].map(Duration::from_secs);
        Self { connect, attempt, overall: Self::UNTIL_STALLED }
    }
}

/// Connection to one cluster. Clones are cheap and share settings, connections, leaders and the health of nodes.
#[derive(Clone)]
pub struct Client {
    pub(crate) methods: Methods,
    pub(crate) deadlines: Deadlines,
    pub(crate) retries: Retries,
    state: Arc<State>,
}

/// When a call stops trying.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retries {
    /// At a refusal, or at the deadline.
    UntilDeadline,
    /// The same, but a refusal does not settle an earlier attempt whose response was lost: the outcome stays unknown.
    KeepingDoubt,
    /// Also at the first attempt whose response is lost, for callers that would rather send less.
    UntilDoubt,
    /// After one attempt at each node, for callers that have their own pauses.
    EachNodeOnce,
}

/// Shows the endpoints.
impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Client").field(&self.settings().endpoints).finish()
    }
}

struct State {
    settings: SettingsCell,
    /// `None` for the default transport.
    transport: Option<Arc<dyn Transport>>,
    /// Whether any node has answered. If so, the settings are valid, and setup errors of other nodes are retried.
    answered: AtomicBool,
    /// Whether a wallet has offered its stored route.
    has_route: AtomicBool,
    /// Until this Unix time, sessions open by challenge only.
    challenges_until_s: AtomicU64,
    /// Clock offset of each node that rejected the date of a proof, relative to this device.
    clock_offsets_s: Mutex<BTreeMap<NodeIndex, i64>>,
    /// The Unix time by the node that served the last pull; 0 before.
    node_time_s: AtomicU64,
    transfers: Arc<Transfers>,
    broken_pulls: BrokenPulls,
}

impl Client {
    pub(crate) fn new(
        channels: Vec<Channel>,
        deadlines: Deadlines,
        settings: Settings,
        transport: Option<Arc<dyn Transport>>,
    ) -> Self {
        let nodes = Arc::new(Nodes::new(channels, deadlines.attempt));
        let methods = Methods { nodes };
        let state = State {
            settings: SettingsCell::new(settings),
            transport,
            answered: AtomicBool::new(false),
            has_route: AtomicBool::new(false),
            challenges_until_s: AtomicU64::new(0),
            clock_offsets_s: Mutex::default(),
            node_time_s: AtomicU64::new(0),
            transfers: Arc::default(),
            broken_pulls: BrokenPulls::default(),
        };
        Self { methods, deadlines, retries: Retries::UntilDeadline, state: Arc::new(state) }
    }

    /// The current endpoints and CA of this client.
    pub fn settings(&self) -> &Settings {
        self.state.settings.get()
    }

    pub(crate) fn replace_nodes(&self, settings: &Settings, channels: Vec<Channel>) {
        // No connection outlasts the authority under which it was verified.
        let replace =
            |old: &Settings| self.nodes().replace(channels, old.ca_pem == settings.ca_pem);
        self.state.settings.set(settings, replace);
    }

    /// The deadline of a call that begins now, or that of the surrounding call.
    pub(crate) fn deadline(&self) -> Deadline {
        match self.deadlines.overall {
            limit @ Deadlines::UNTIL_STALLED => Deadline::without_progress(limit),
            limit => Deadline::after(limit),
        }
    }

    /// The long uploads and downloads of all wallets of this client, also those of a recovery or a load. Ask a few
    /// times a second to show them.
    pub fn progress(&self) -> Vec<Progress> {
        self.transfers().moved_within(Duration::MAX)
    }

    pub(crate) fn transfers(&self) -> &Arc<Transfers> {
        &self.state.transfers
    }

    pub(crate) fn broken_pulls(&self) -> &BrokenPulls {
        &self.state.broken_pulls
    }

    /// Returns a client with the same connections and other deadlines. The limit for connecting stays as it is.
    #[must_use]
    pub fn with_deadlines(&self, deadlines: Deadlines) -> Self {
        let deadlines = Deadlines { connect: self.deadlines.connect, ..deadlines };
        Self { deadlines, ..self.clone() }
    }

    pub(crate) fn with_retries(&self, retries: Retries) -> Self {
        Self { retries, ..self.clone() }
    }

    /// The caller's own transport, if there is one.
    pub(crate) fn transport(&self) -> Option<Arc<dyn Transport>> {
        self.state.transport.clone()
    }

    /// Clock offset of a node relative to this device, if the node has rejected the date of a proof.
    pub(crate) fn clock_offset_s(&self, node: NodeIndex) -> Option<i64> {
        self.state.clock_offsets_s.lock().get(&node).copied()
    }

    pub(crate) fn note_date(&self, headers: &tonic::metadata::MetadataMap) {
        let time_s = clock::now_s().saturating_add_signed(clock::offset_s(headers).unwrap_or(0));
        self.state.node_time_s.store(time_s, Ordering::Relaxed);
    }

    pub(crate) fn node_time_ms(&self) -> u64 {
        self.state.node_time_s.load(Ordering::Relaxed).saturating_mul(1000)
    }

    pub(crate) fn nodes(&self) -> &Nodes {
        &self.methods.nodes
    }

    /// Returns the node to ask first about a wallet.
    pub(crate) fn node_for(&self, wallet: &WalletId) -> NodeIndex {
        self.nodes().first(Some(wallet))
    }

    /// Replaces the connection of a failed attempt, because the endpoint may be a load balancer.
    pub(crate) fn reconnect_after(&self, node: NodeIndex, failure: &Failure) {
        if let Some(channel) = self.methods.channel(node).filter(|_| !failure.keeps_connection) {
            channel.reconnect();
        }
    }

    /// Learns from a failed attempt, and returns the node for the next one.
    pub(crate) fn fail_over(
        &self,
        node: NodeIndex,
        wallet: Option<&WalletId>,
        failure: &Failure,
    ) -> NodeIndex {
        self.reconnect_after(node, failure);
        if !failure.keeps_connection && self.nodes().count() > 1 {
            self.nodes().suspect(node);
        }
        self.nodes().failed(node, wallet, &failure.leader)
    }

    /// Chooses another date for the next proof if a node rejected the last one. Returns `false` if none is left to
    /// try: first the clock of the node by its `Date`, then this device's own, because `Date` lags behind after the
    /// node's clock was turned back.
    pub(crate) fn correct_date(&self, node: NodeIndex, status: &Status, tries: &mut u32) -> bool {
        if detail_of(status).is_none_or(|detail| detail.code != "proof") {
            return false;
        }
        *tries += 1;
        let offset_s = match *tries {
            1 => clock::offset_s(status.metadata()).unwrap_or(0),
            2 => 0,
            _ => return false,
        };
        self.state.clock_offsets_s.lock().insert(node, offset_s);
        true
    }

    /// Calls a method that may be repeated, with a session if it needs one.
    pub(crate) async fn ask<R: Reply + Message + Default + 'static>(
        &self,
        path: &'static str,
        message: impl Message + Clone + 'static,
        session: Option<&Session>,
    ) -> Result<R> {
        let attempt = |node| -> Attempt<R> {
            let request = match session {
                Some(session) => {
                    session.authorize(path, message.clone(), self.clock_offset_s(node))
                }
                None => Ok(Request::new(message.clone())),
            };
            let channel = self.methods.channel(node);
            Box::pin(async move { unary(channel, path, request?).await })
        };
        self.call(None, attempt).await
    }
}

/// One attempt at a method.
pub(crate) async fn unary<R: Message + Default + 'static>(
    channel: Option<Channel>,
    path: &'static str,
    request: Request<impl Message + 'static>,
) -> Result<R, Status> {
    Ok(grpc::unary(channel, path, request).await?.into_inner())
}

/// Response to a call.
pub(crate) trait Reply: Send {
    /// Whether the request changes the wallet, so that the outcome matters after a lost response.
    const CHANGES_WALLET: bool = false;

    /// Endpoint of the leader to ask next time, or empty.
    fn leader(&self) -> &str {
        ""
    }
}

impl Reply for v1::PushReply {
    const CHANGES_WALLET: bool = true;

    fn leader(&self) -> &str {
        &self.leader
    }
}

impl Reply for v1::BoundWallet {}
impl Reply for v1::BoundWallets {}
impl Reply for v1::HistoryReply {}
impl Reply for v1::WritersReply {}
impl Reply for v1::Invitation {}
impl Reply for v1::ProviderReply {}
impl Reply for v1::SignedText {}
impl Reply for v1::Delivered {}
impl Reply for v1::ReceiveReply {}
impl Reply for v1::PassphraseReply {}
impl Reply for v1::StatusListReply {}

#[cfg(test)]
mod tests;
