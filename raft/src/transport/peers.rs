//! The peers of this node, and the connections to them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tonic::transport::Channel;
use types::{GroupId, NodeId, NodeInfo};

use crate::disk::stall::PROMPT;
use crate::node::env::Env;
use crate::room::space::Space;
use crate::transport::acknowledged::Acknowledged;
use crate::transport::connector::Connector;
use crate::transport::control::{CallError, Control};
use crate::transport::host::Purpose;
use crate::transport::link::{Link, LinkEvents};
use crate::transport::messages::{ControlKind, DiskHealth, NodeHealth};
use crate::transport::session::Log;
use crate::transport::transfers::Transfers;
use crate::wire::{Format, decode};

/// Concurrent snapshot transfers to one peer, on a small machine and on a large one.
const SNAPSHOTS_MIN: usize = 2;
const SNAPSHOTS_MAX: usize = 8;

/// The peers that this node has connected to.
pub(crate) struct Peers {
    pub(crate) env: Arc<Env>,
    pub(crate) events: Arc<LinkEvents>,
    pub(crate) transfers: Transfers,
    known: Mutex<HashMap<NodeId, Arc<Peer>>>,
}

/// One peer, for one address and one incarnation of its directory.
pub(crate) struct Peer {
    pub(super) node: NodeInfo,
    pub(crate) control: Link<Control>,
    pub(crate) log: Link<Log>,
    pub(crate) acknowledged: Arc<Acknowledged>,
    pub(crate) snapshot: Channel,
    pub(crate) snapshots: Arc<Semaphore>,
    pub(crate) forward: Channel,
    pub(crate) streams: Channel,
}

impl Peers {
    pub(crate) fn new(env: Arc<Env>) -> Self {
        Peers {
            env,
            events: Arc::default(),
            transfers: Transfers::default(),
            known: Mutex::default(),
        }
    }

    /// Returns a peer, and starts its connections if there are none. `None` if the registry does not contain
    /// it.
    pub(crate) fn get(&self, id: NodeId) -> Option<Arc<Peer>> {
        let node = self.env.cluster.node(id)?;
        let mut known = self.known.lock();
        if let Some(peer) = known.get(&id)
            && peer.node.peer == node.peer
            && peer.node.incarnation == node.incarnation
        {
            return Some(peer.clone());
        }
        // A peer with a new address still has the entries that it acknowledged.
        let before = known.get(&id).filter(|peer| peer.node.incarnation == node.incarnation);
        let acknowledged = before.map_or_else(
            || Arc::new(Acknowledged::new(id, self.env.metrics.peers.clone())),
            |peer| peer.acknowledged.clone(),
        );
        let lazy = |purpose| Connector::to(self.env.host.clone(), &node, purpose).connect_lazy();
        let peer = Arc::new(Peer {
            control: Link::start(self.env.clone(), self.events.clone(), id),
            log: Link::start(self.env.clone(), self.events.clone(), id),
            acknowledged,
            snapshot: lazy(Purpose::Snapshot),
            snapshots: Arc::new(Semaphore::new(self.snapshots_at_once())),
            forward: lazy(Purpose::Forward),
            streams: Connector::to(self.env.host.clone(), &node, Purpose::Forward)
                .connect_lazy_for_streams(),
            node,
        });
        known.insert(id, peer.clone());
        Some(peer)
    }

    /// Each transfer keeps about one core busy, and half of the cores are for clients.
    fn snapshots_at_once(&self) -> usize {
        // A simulation must take the same course on every machine.
        if !self.env.engine.blocks() {
            return SNAPSHOTS_MIN;
        }
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        (cores / 2).clamp(SNAPSHOTS_MIN, SNAPSHOTS_MAX)
    }

    /// Drops the peers for which `keep` returns false.
    pub(crate) fn retain(&self, keep: impl Fn(NodeId) -> bool) {
        self.known.lock().retain(|id, _| keep(*id));
    }

    /// The peers that lost entries they had acknowledged.
    pub(crate) fn regressed(&self) -> Vec<NodeId> {
        let known = self.known.lock();
        let lost = known.iter().filter(|(_, peer)| peer.acknowledged.check().is_err());
        lost.map(|(id, _)| *id).collect()
    }

    /// Whether the last attempt to connect to a peer failed.
    pub(crate) fn is_unreachable(&self, id: NodeId) -> bool {
        let known = self.known.lock();
        known.get(&id).is_some_and(|peer| peer.control.is_down())
    }

    /// Whether neither link to a peer is broken. Always true for this node.
    pub(crate) fn reaches(&self, id: NodeId) -> bool {
        let known = self.known.lock();
        known.get(&id).is_none_or(|peer| !peer.control.is_broken() && !peer.log.is_broken())
    }

    /// Whether large entries are on their way to a node.
    pub(crate) fn is_loaded(&self, id: NodeId) -> bool {
        let log = self.known.lock().get(&id).and_then(|peer| peer.log.connection());
        log.is_some_and(|log| log.is_loaded())
    }

    /// Sends a full packet over each log connection.
    pub(crate) fn send_padding(&self) {
        for log in self.known.lock().values().filter_map(|peer| peer.log.connection()) {
            log.send_padding();
        }
    }

    /// Reconnects at once, because the peer has just connected to this node.
    pub(crate) fn reconnect_now(&self, id: NodeId) {
        let known = self.known.lock().get(&id).cloned();
        if let Some(peer) = known {
            peer.control.reconnect_now();
            peer.log.reconnect_now();
        }
    }

    /// Sends a control request to a peer.
    pub(crate) async fn call(
        &self,
        id: NodeId,
        group: GroupId,
        kind: ControlKind,
        body: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let peer = self
            .get(id)
            .ok_or_else(|| CallError::Unreachable(format!("node {id} is not in the registry")))?;
        let control = peer.control.get(deadline).await.map_err(CallError::Unreachable)?;
        control.call(group, kind, body, deadline).await
    }

    /// Asks a peer for its health. Of an earlier program, only the disk's part is known.
    pub(crate) async fn health(&self, id: NodeId, deadline: Duration) -> Option<NodeHealth> {
        match self.ask(id, GroupId::SYSTEM, ControlKind::NodeHealth, deadline).await {
            Err(CallError::Refused(_)) => {}
            answer => return answer.ok(),
        }
        let disk: DiskHealth =
            self.ask(id, GroupId::SYSTEM, ControlKind::Health, deadline).await.ok()?;
        let prompt = Duration::from_micros(disk.sync_us) < PROMPT;
        Some(NodeHealth { disk, prompt, ..NodeHealth::default() })
    }

    /// Asks a peer for the space on its disk, and remembers the answer.
    pub(crate) async fn space(&self, id: NodeId, deadline: Duration) -> Option<Arc<Space>> {
        let space =
            Arc::new(match self.ask(id, GroupId::SYSTEM, ControlKind::Space, deadline).await {
                Err(CallError::Refused(_)) => {
                    let health = self.health(id, deadline).await?;
                    Space::of_older_program(health.disk.low, health.room)
                }
                answer => answer.ok()?,
            });
        self.env.disks.note_peer(id, space.clone());
        Some(space)
    }

    /// Sends a control request without a body, and decodes the answer.
    pub(crate) async fn ask<T: Format>(
        &self,
        id: NodeId,
        group: GroupId,
        kind: ControlKind,
        deadline: Duration,
    ) -> Result<T, CallError> {
        let body = self.call(id, group, kind, Bytes::new(), deadline).await?;
        decode(&body).map_err(|error| CallError::Refused(error.to_string()))
    }
}
