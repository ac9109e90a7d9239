//! A node with all its groups: the public API of this crate.
//!
//! A new node only identifies itself until a cluster adopts it ([`Node::bootstrap`] for the first nodes,
//! [`Node::join`] for later ones). From then on it holds the groups that are placed on it. [`Node`] is a
//! handle that is cheap to clone.
//!
//! The async functions of [`Node`] return boxed futures, so that openraft is compiled in this crate only.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use net::{CertificateExpiry, ConnectionIdentity};
use parking_lot::Mutex;
use proto::peer::{Certificates, Hello};
use store::command::{SystemCommand, SystemReply};
use store::{Command, CommandError, Reader, Reply, SnapshotSource};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::Channel;
use tracing::Instrument;
use types::{GroupId, NodeId, NodeInfo, Rejection, Role, WalletId};

use crate::config::NodeConfig;
use crate::disk::run_blocking;
use crate::error::{ClusterError, ProposeError, ReadError, with_causes};
use crate::fatal::End;
use crate::leadership::{balance::Balance, rule::Fitness};
use crate::membership::discovery::Discovery;
use crate::membership::level;
use crate::membership::request::OperationId;
use crate::membership::rule::is_majority;
use crate::raft_types::command::Trace;
use crate::repair::note::Note;
use crate::repair::state::RepairState;
use crate::transport::handshake::{self, HelloError};
use crate::transport::peers::Peers;

mod condition;
pub(crate) mod divergence;
pub(crate) mod env;
mod follow_system;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod health;
pub(crate) mod heartbeats;
pub(crate) mod identity;
pub(crate) mod outbox;
pub(crate) mod proposals;
pub(crate) mod reach;
pub(crate) mod reads;
mod reconnects;
mod remote;
pub(crate) mod report;
mod shutdown;
pub(crate) mod single_flight;
mod slow_election;
mod start;
pub(crate) mod start_groups;
pub(crate) mod status;
mod status_request;

use env::Env;
use group::Group;
use groups::Groups;
use health::Health;
use identity::Identity;
use outbox::Outbox;

/// A running node.
#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
}

/// The components of a node.
pub(crate) struct Inner {
    pub(crate) env: Arc<Env>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) groups: Groups,
    pub(crate) health: Arc<Health>,
    /// See [`Node::limit_fitness`].
    pub(crate) fitness_limit: Mutex<Box<dyn Fn() -> Fitness + Send>>,
    pub(crate) balance: Mutex<Balance>,
    pub(crate) reach: Mutex<reach::Reports>,
    /// When the entries of a group that this node led were last found stuck.
    pub(crate) commits_stuck_at: Mutex<Option<Instant>>,
    pub(crate) discovery: Arc<Discovery>,
    pub(crate) repairs: RepairState,
    pub(crate) outbox: Outbox,
}

impl Node {
    /// The node's identity.
    pub fn identity(&self) -> Identity {
        **self.inner.env.cluster.identity.load()
    }

    /// The settings that the node was started with.
    pub fn config(&self) -> &NodeConfig {
        &self.inner.env.config
    }

    /// Expiry of the certificates in use.
    pub fn certificates(&self) -> Certificates {
        let CertificateExpiry { node_ends_s, authority_ends_s, cross_ends_s, public_ends_s } =
            self.inner.env.tls.certificates();
        Certificates { node_ends_s, authority_ends_s, cross_ends_s, public_ends_s }
    }

    /// This node's registry entry; `None` before it joins a cluster.
    pub fn info(&self) -> Option<NodeInfo> {
        self.node(self.inner.env.cluster.id()?)
    }

    /// The registry entry of a node.
    pub fn node(&self, id: NodeId) -> Option<NodeInfo> {
        self.inner.env.cluster.node(id)
    }

    /// Every node ever registered, including removed ones.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.inner.env.cluster.registry.load().nodes().cloned().collect()
    }

    /// The cluster's format level, as far as this node knows.
    pub fn level(&self) -> u8 {
        self.inner.env.cluster.level()
    }

    /// Waits a moment for a format level. The error names the nodes with older programs.
    pub async fn require_level(&self, level: u8) -> Result<(), ClusterError> {
        crate::membership::level::require(&self.inner.env, level).await
    }

    /// The group that owns a wallet. `None` if the cluster does not serve the wallet's region, or this node
    /// does not know yet.
    pub fn group_of(&self, wallet: &WalletId) -> Option<GroupId> {
        self.inner.env.cluster.metadata.borrow().group_of(wallet)
    }

    /// The data centres with a replica of a wallet, learners and witnesses included. A node without a replica goes by
    /// the group's placement, which is ahead of its membership while replicas move.
    pub fn data_centres_of(&self, wallet: &WalletId) -> BTreeSet<String> {
        let Some(group) = self.group_of(wallet) else { return BTreeSet::new() };
        if let Some(held) = self.inner.groups.get(group).filter(|_| !self.is_remote(group)) {
            let members = held.report().now().membership_config.clone();
            return members.membership().nodes().map(|(_, replica)| replica.dc.clone()).collect();
        }
        let placed = self.inner.env.cluster.metadata.borrow().placements.get(&group).cloned();
        let nodes = placed.iter().flat_map(|placed| placed.voters.iter().chain(&placed.learners));
        nodes.filter_map(|id| Some(self.node(*id)?.dc)).collect()
    }

    /// The witnesses among the voters of a group's placement.
    pub fn witnesses_of(&self, group: GroupId) -> Vec<NodeInfo> {
        let placed = self.inner.env.cluster.metadata.borrow().placements.get(&group).cloned();
        let voters = placed.iter().flat_map(|placed| &placed.voters);
        voters.filter_map(|id| self.node(*id)).filter(|node| node.role == Role::Witness).collect()
    }

    /// Whether this node has applied the bootstrap of the cluster. Until then, `None` from [`Node::group_of`]
    /// does not mean that no group owns the wallet.
    pub fn knows_cluster(&self) -> bool {
        self.inner.env.cluster.metadata.borrow().cluster.is_some()
    }

    /// The groups that this node knows, in order; empty before it joins a cluster. See also [`Node::current_groups`].
    pub fn groups(&self) -> Vec<GroupId> {
        self.inner.groups.ids().collect()
    }

    /// Whether this node has no usable replica of a group, so that requests go to [`Node::find_leader`].
    pub fn is_remote(&self, group: GroupId) -> bool {
        self.inner.groups.is_remote(group)
    }

    /// The leader of any group. Asks other nodes if the group is remote.
    pub fn find_leader(&self, group: GroupId) -> BoxFuture<'_, Option<NodeInfo>> {
        Box::pin(async move {
            match self.is_remote(group) {
                true => self.node(self.inner.groups.remote.leader(group).await?),
                false => self.leader(group),
            }
        })
    }

    /// The groups that hold wallets.
    pub fn wallet_groups(&self) -> Vec<GroupId> {
        self.groups().into_iter().filter(|group| group.holds_wallets()).collect()
    }

    /// Proposes a command to a group that this node leads, and waits until it is applied. A command that some
    /// nodes cannot read yet is rejected as the state machine rejects format levels, and not proposed.
    ///
    /// [`ProposeError`] says whether the command was proposed. If the future is dropped, the outcome is
    /// unknown.
    pub fn propose<'a>(
        &'a self,
        group: GroupId,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Reply, ProposeError>> {
        Box::pin(async move {
            let env = &self.inner.env;
            if env.tasks.stopping.is_cancelled() {
                let leader = self.leader(group).filter(|_| !self.is_leader(group));
                return Err(ProposeError::NotLeader(leader.map(|leader| leader.id)));
            }
            let group = self.inner.groups.get(group).ok_or(ProposeError::Stopped)?;
            if let Err(message) = level::check_command(env, command) {
                let code = "level".to_owned();
                return Ok(Reply::Rejected(Rejection::Refused { code, message }));
            }
            let too_large = |CommandError::TooLarge { found, .. }| ProposeError::TooLarge(found);
            let bytes = command.encode().map_err(too_large)?;
            group
                .propose(bytes.into(), proposals::is_urgent(command))
                .instrument(Trace::proposal(group.id))
                .await
        })
    }

    /// Proposes a command to a group's leader, on any node, and returns the reply of the state machine.
    /// A retry with the same id has no second effect.
    ///
    /// Returns [`ClusterError::Unavailable`] if there was no outcome in time.
    pub fn submit(
        &self,
        group: GroupId,
        operation: OperationId,
        command: SystemCommand,
    ) -> BoxFuture<'_, Result<Result<SystemReply, Rejection>, ClusterError>> {
        Box::pin(self.inner.groups.submit(group, operation, command))
    }

    /// The state of a group, including everything acknowledged before the call. Works on any replica.
    ///
    /// Returns [`ReadError::Unavailable`] if no majority confirms the group's leader in time.
    pub fn read(&self, group: GroupId) -> BoxFuture<'_, Result<Reader, ReadError>> {
        Box::pin(async move {
            self.readable(group, Duration::ZERO)?.reads.barrier().await?;
            self.replica(group)
        })
    }

    /// The state of a group, including everything acknowledged until `max_age` ago.
    pub fn read_recent(
        &self,
        group: GroupId,
        max_age: Duration,
    ) -> BoxFuture<'_, Result<Reader, ReadError>> {
        Box::pin(async move {
            self.readable(group, max_age)?.reads.recent(max_age).await?;
            self.replica(group)
        })
    }

    /// The replica for a read. A read waits for an election, but not if the leader is probably beyond a cut:
    /// its client needs the time to find the other side. [`Node::can_read`] keeps trying.
    fn readable(&self, id: GroupId, max_age: Duration) -> Result<Arc<Group>, ReadError> {
        let held = self.inner.groups.get(id).ok_or(ReadError::NotHere)?;
        let is_behind_cut = || reach::is_split(&self.inner) || reach::is_cut_off(&self.inner);
        if held.reads.would_fail(max_age) && is_behind_cut() {
            return Err(ReadError::Unavailable);
        }
        Ok(held)
    }

    /// This replica's state of a group, however old. For status and for comparing replicas.
    ///
    /// Returns [`ReadError::NotHere`] if this node does not hold the group or its state cannot be read.
    pub fn replica(&self, group: GroupId) -> Result<Reader, ReadError> {
        let held = self.inner.groups.get(group).ok_or(ReadError::NotHere)?;
        held.pinned(Reader::open(self.inner.env.engine.as_ref(), group))
    }

    /// A stream of a group's whole state, including everything acknowledged before the call.
    pub fn export(&self, group: GroupId) -> BoxFuture<'_, Result<SnapshotSource, ReadError>> {
        Box::pin(async move {
            let held = self.inner.groups.get(group).ok_or(ReadError::NotHere)?;
            held.reads.barrier().await?;
            held.pinned(SnapshotSource::open(self.inner.env.engine.as_ref(), group))
        })
    }

    /// Subscribes to the position up to which this node has applied a group's log.
    pub fn applied(&self, group: GroupId) -> Option<watch::Receiver<Option<store::Position>>> {
        self.inner.groups.get(group).map(|group| group.state.applied())
    }

    /// Subscribes to the entries of a group that may change a wallet.
    pub fn changes(&self, group: GroupId, wallet: WalletId) -> Option<watch::Receiver<()>> {
        self.inner.groups.get(group).map(|group| group.state.changes.subscribe(wallet))
    }

    /// Waits like [`Node::read_recent`], without opening the state.
    pub fn await_recent(
        &self,
        group: GroupId,
        max_age: Duration,
    ) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move { self.readable(group, max_age)?.reads.recent(max_age).await })
    }

    /// The leader of a group, as far as this node knows.
    pub fn leader(&self, group: GroupId) -> Option<NodeInfo> {
        let held = self.inner.groups.get(group).filter(|held| !held.is_withdrawn())?;
        let leader = held.report().now().current_leader?;
        self.node(NodeId(leader))
    }

    /// The data centres in which a replica has this entry of a group on disk, as far as this leader has heard.
    /// Waits until they are those of a majority.
    pub fn data_centres_with(
        &self,
        group: GroupId,
        index: u64,
    ) -> BoxFuture<'_, Option<BTreeSet<String>>> {
        Box::pin(async move {
            let (mut report, mut holders) =
                (self.inner.groups.get(group)?.report().clone(), Vec::new());
            let is_known = report.until(|metrics| {
                let matched = metrics.replication.iter().flatten();
                holders = matched
                    .filter(|(_, last)| last.is_some_and(|last| last.index >= index))
                    .map(|(id, _)| NodeId(*id))
                    .collect();
                metrics.replication.is_none()
                    || is_majority(metrics.membership_config.membership(), |id| {
                        holders.contains(&id)
                    })
            });
            (is_known.await && !holders.is_empty())
                .then(|| holders.iter().filter_map(|id| Some(self.node(*id)?.dc)).collect())
        })
    }

    /// Whether this node leads a group, as far as it knows.
    pub fn is_leader(&self, group: GroupId) -> bool {
        self.inner.groups.leads(group)
    }

    /// A channel for requests that are forwarded to a peer. It connects on first use.
    pub fn channel(&self, to: NodeId) -> Option<Channel> {
        self.inner.peers.get(to).map(|peer| peer.forward.clone())
    }

    /// As [`Node::channel`], for streams. They have their own connection, so that slow readers delay no push.
    pub fn stream_channel(&self, to: NodeId) -> Option<Channel> {
        self.inner.peers.get(to).map(|peer| peer.streams.clone())
    }

    /// The greeting for requests that are forwarded to `to`.
    ///
    /// Returns [`HelloError`] if either node is in no cluster.
    pub fn hello(&self, to: NodeId) -> Result<Hello, HelloError> {
        let node = self.node(to).ok_or(HelloError::Unknown(to))?;
        handshake::hello(&self.identity(), &node)
    }

    /// Checks the greeting of a forwarded request against the certificate of its connection.
    ///
    /// Returns [`HelloError`] if the request must be refused.
    pub fn check_hello(
        &self,
        certificate: Option<&ConnectionIdentity>,
        hello: &Hello,
    ) -> Result<NodeInfo, HelloError> {
        handshake::check(&self.inner.env.cluster, certificate, hello)
    }

    /// Waits until this node cannot continue, and returns the reason. The process must then exit. If the data
    /// is damaged, a repair note for the next start is saved first.
    pub fn fatal(&self) -> BoxFuture<'static, End> {
        let env = &self.inner.env;
        let (fatal, directory) = (env.fatal.clone(), env.config.directory.clone());
        Box::pin(async move {
            let end = fatal.wait().await;
            if let End::Damaged(damage, reason) = &end {
                let damage = *damage;
                let reason = reason.clone();
                let save = move || Note::report(&directory, damage, reason);
                let saved = run_blocking(true, save).await.flatten();
                if let Err(error) = saved {
                    tracing::error!(
                        error = with_causes(&error),
                        "the repair note could not be saved: the next start must detect the damage again"
                    );
                }
            }
            end
        })
    }

    /// The reason, if [`Node::fatal`] has resolved.
    pub fn failed(&self) -> Option<String> {
        self.inner.env.fatal.raised().map(|end| end.reason().to_owned())
    }
}
