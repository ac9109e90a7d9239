//! Connection to a cluster: node selection, retries and deadlines.
//!
//! A request with an unknown outcome is retried with identical bytes or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use prost::Message;
use proto::{
    convert::{detail_of, quota_of},
    v1,
};
use tonic::{Request, Status};
use types::ids::WalletId;

use crate::clock;
use crate::deadline::Deadline;
use crate::endpoint::NodeIndex;
use crate::error::{ClientError, Result, Unavailable, Usage};
use crate::methods::{Attempt, Methods, grpc};
use crate::nodes::Nodes;
use crate::retry::{Failure, backoff, never_connected, setup_error};
use crate::runtime::{Instant, sleep, timeout};
use crate::session::Session;
use crate::settings::{Settings, SettingsCell};
use crate::transport::{Channel, Transport};

mod challenge;
pub(crate) mod route;

/// A slow link carries a push of this size in about a second, so a longer silence points to the node.
const SMALL_PUSH_BYTES: usize = 64 << 10;
/// If the end of its call leaves an attempt less time than this, its timeout says nothing about the node.
const FAIR_ATTEMPT: Duration = Duration::from_millis(500);

/// Timeouts of a client. Every call ends within `overall`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// Limit for the TCP and TLS handshake.
    pub connect: Duration,
    /// Limit for one response of one node, and for the gap between two frames of a stream. The first attempt of a small
    /// push gets three fifths of it, if `overall` leaves time for a whole second attempt.
    pub attempt: Duration,
    /// Limit for a call, including its wait for other calls, all its steps and all retries.
    pub overall: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        let [connect, attempt, overall] = [2, 5, 30].map(Duration::from_secs);
        Self { connect, attempt, overall }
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
    /// After one attempt at each node, for callers that have their own pauses.
    EachNodeOnce,
}

/// The error of a call, with the part of a refusal for which [`ClientError`] has no field.
pub(crate) struct CallError {
    pub(crate) error: ClientError,
    pub(crate) quota: Option<v1::QuotaDetail>,
}

impl<E: Into<ClientError>> From<E> for CallError {
    fn from(error: E) -> Self {
        Self { error: error.into(), quota: None }
    }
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
}

impl Client {
    pub(crate) fn new(
        channels: Vec<Channel>,
        deadlines: Deadlines,
        settings: Settings,
        transport: Option<Arc<dyn Transport>>,
    ) -> Self {
        let nodes = Arc::new(Nodes::new(channels, deadlines.attempt));
        let methods = Methods { nodes, attempt: deadlines.attempt };
        let state = State {
            settings: SettingsCell::new(settings),
            transport,
            answered: AtomicBool::new(false),
            has_route: AtomicBool::new(false),
            challenges_until_s: AtomicU64::new(0),
            clock_offsets_s: Mutex::default(),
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
        Deadline::after(self.deadlines.overall)
    }

    /// Returns a client with the same connections and other deadlines. The limit for connecting stays as it is.
    #[must_use]
    pub fn with_deadlines(&self, deadlines: Deadlines) -> Self {
        let deadlines = Deadlines { connect: self.deadlines.connect, ..deadlines };
        let methods = Methods { attempt: deadlines.attempt, ..self.methods.clone() };
        Self { methods, deadlines, ..self.clone() }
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

    /// Sends a commit, with a registration token if it creates the wallet. Retries have one effect.
    pub(crate) async fn push(
        &self,
        wallet: &WalletId,
        commit: &v1::Commit,
        registration_token: Option<&str>,
    ) -> Result<(), CallError> {
        // The cluster replaces a frozen leader long before an attempt ends. A slow leader gets its time at the retry.
        let Deadlines { attempt, overall, .. } = self.deadlines;
        let is_brief = commit.encoded_len() <= SMALL_PUSH_BYTES && attempt <= overall / 2;
        let mut first_limit = is_brief.then_some(attempt / 5 * 3);
        let push = self.call_in_detail(self.deadlines, Some(wallet), |node| {
            let token = registration_token.map(str::to_owned);
            let reply = self.methods.push(node, commit.clone(), token);
            let Some(limit) = first_limit.take() else { return reply };
            Box::pin(async move {
                let reply = timeout(limit, reply).await;
                reply.ok_or_else(|| Status::deadline_exceeded(Failure::timeout().why))?
            })
        });
        push.await.map(drop)
    }

    /// Sends a commit, and returns its receipt. Retries have one effect.
    pub(crate) async fn push_for_receipt(
        &self,
        commit: &v1::Commit,
    ) -> Result<Option<String>, CallError> {
        let attempt = |node| -> Attempt<v1::PushReply> {
            let request =
                Request::new(v1::PushRequest { commit: Some(commit.clone()), receipt: true });
            let channel = self.methods.channel(node);
            Box::pin(unary(channel, "/holdfast.v1.Wallets/Push", request, self.deadlines.attempt))
        };
        Ok(self.call_in_detail(self.deadlines, None, attempt).await?.receipt)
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
            let limit = self.deadlines.attempt;
            Box::pin(async move { unary(channel, path, request?, limit).await })
        };
        self.call(self.deadlines, None, attempt).await
    }

    /// Tries nodes until one succeeds or refuses for good, or the overall deadline passes.
    pub(crate) async fn call<T: Reply>(
        &self,
        deadlines: Deadlines,
        wallet: Option<&WalletId>,
        attempt: impl FnMut(NodeIndex) -> Attempt<T>,
    ) -> Result<T> {
        self.call_in_detail(deadlines, wallet, attempt).await.map_err(|failed| failed.error)
    }

    async fn call_in_detail<T: Reply>(
        &self,
        Deadlines { attempt: per_attempt, overall, .. }: Deadlines,
        wallet: Option<&WalletId>,
        mut attempt: impl FnMut(NodeIndex) -> Attempt<T>,
    ) -> Result<T, CallError> {
        let (nodes, started, deadline) = (self.nodes(), Instant::now(), Deadline::after(overall));
        // A request that is not sent leaves no doubt.
        if deadline.has_passed() && !overall.is_zero() {
            return Err(deadline.not_done("earlier steps of the call used up its time").into());
        }
        let is_read = wallet.is_some() && !T::CHANGES_WALLET;
        let mut node = nodes.first(wallet);
        let mut last = None;
        let mut in_doubt = false;
        let mut failures = 0;
        let mut corrected_dates = 0;
        let mut unreachable = Unreachable::default();
        loop {
            let limit = per_attempt.min(deadline.left());
            let answer = match is_read {
                true => nodes.monitor_read(node, attempt(node)).left_future(),
                false => nodes.monitor(node, attempt(node)).right_future(),
            };
            let failure = match timeout(limit, Box::pin(answer)).await {
                Some(Ok(answer)) => {
                    self.state.answered.store(true, Ordering::Relaxed);
                    nodes.answered(node, wallet, answer.leader());
                    return Ok(answer);
                }
                Some(Err(status)) if self.correct_date(node, &status, &mut corrected_dates) => {
                    continue;
                }
                Some(Err(status)) => {
                    unreachable.note(node, &status);
                    if let Some((node, problem)) = unreachable.setup_error(nodes.count())
                        && !self.state.answered.load(Ordering::Relaxed)
                    {
                        let endpoint = nodes.url(node);
                        let problem = problem.to_string();
                        return Err(Usage::Connection { endpoint, problem }.into());
                    }
                    match Failure::of(&status).map_err(ClientError::from) {
                        Err(refusal)
                            if in_doubt
                                && self.retries == Retries::KeepingDoubt
                                && !refusal.is_conflict() =>
                        {
                            let (seconds, last) =
                                (started.elapsed().as_secs(), refusal.to_string());
                            return Err(Unavailable::Unknown { seconds, last }.into());
                        }
                        Err(error) => return Err(CallError { error, quota: quota_of(&status) }),
                        Ok(failure) => failure,
                    }
                }
                None if limit < self.deadlines.attempt.min(FAIR_ATTEMPT) => {
                    in_doubt |= T::CHANGES_WALLET;
                    break;
                }
                None => Failure::timeout(),
            };
            in_doubt |= T::CHANGES_WALLET && failure.in_doubt;
            failures += 1;
            node = self.fail_over(node, wallet, &failure);
            last = Some(failure.why);
            // Try each other node once without a pause: this node may be the only one that is down.
            let tried_all = failures as usize >= nodes.count();
            let pause = if tried_all { backoff(failures) } else { Duration::ZERO };
            let pause = failure.wait.max(pause);
            let is_last = tried_all && self.retries == Retries::EachNodeOnce;
            if is_last || pause >= deadline.left() {
                break;
            }
            sleep(pause).await;
            if deadline.has_passed() {
                break;
            }
        }
        let last = last.unwrap_or_else(|| Failure::timeout().why);
        match in_doubt {
            true => Err(Unavailable::Unknown { seconds: deadline.seconds(), last }.into()),
            false => Err(deadline.not_done(last).into()),
        }
    }
}

/// One attempt at a method.
pub(crate) async fn unary<R: Message + Default + 'static>(
    channel: Option<Channel>,
    path: &'static str,
    request: Request<impl Message + 'static>,
    timeout: Duration,
) -> Result<R, Status> {
    let channel = channel.ok_or_else(grpc::retired)?;
    Ok(grpc::unary(channel, path, request, timeout).await?.into_inner())
}

/// Connection failures of one call, to decide whether a retry can succeed.
#[derive(Default)]
struct Unreachable {
    /// Nodes without a connection, and the setup errors that caused it.
    nodes: BTreeMap<NodeIndex, Option<String>>,
    /// Whether any node was connected to. That node is worth a retry.
    connected: bool,
}

impl Unreachable {
    fn note(&mut self, node: NodeIndex, status: &Status) {
        let setup_error = setup_error(status);
        self.connected |= setup_error.is_none() && !never_connected(status);
        self.nodes.insert(node, setup_error);
    }

    /// Returns a node and its setup error if none of the `count` nodes can be reached until a setting changes.
    fn setup_error(&self, count: usize) -> Option<(NodeIndex, &String)> {
        let mut nodes = self.nodes.iter().filter(|_| !self.connected && self.nodes.len() == count);
        nodes.find_map(|(node, error)| Some((*node, error.as_ref()?)))
    }
}

/// Response to a call.
pub(crate) trait Reply {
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
