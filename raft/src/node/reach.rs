//! Which nodes reach each other.
//!
//! A node *reaches* a peer while its connections to that peer work. A firewall or a route can break one direction only,
//! so nodes tell each other which peers they do not reach. Two nodes are *linked* if each reaches the other.
//!
//! Some paths carry small packets and drop full ones. Heartbeats pass there, but entries and forwarded pushes do not. So
//! each node regularly sends a full packet over each log connection, which then breaks on such a path.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use types::{GroupId, NodeId};

use crate::node::status::RECENT;
use crate::node::{Inner, Node};
use crate::transport::messages::{ControlKind, ReachReport, SystemLeader};

const EXCHANGE_INTERVAL: Duration = Duration::from_millis(500);
const PADDING_INTERVAL: Duration = Duration::from_secs(1);

/// The last reports of the peers, and when each peer last asked for this node's.
#[derive(Default)]
pub(crate) struct Reports {
    received: BTreeMap<NodeId, Received>,
    asked_at: BTreeMap<NodeId, Instant>,
}

struct Received {
    at: Instant,
    report: ReachReport,
    /// The nodes that the report before named too. A single report may be from just before a reconnection.
    unreached: BTreeSet<NodeId>,
}

impl Reports {
    fn recent(&self, id: NodeId) -> Option<&Received> {
        self.received.get(&id).filter(|received| received.at.elapsed() < RECENT)
    }

    fn insert(&mut self, id: NodeId, report: ReachReport) {
        let unreached = match self.recent(id) {
            Some(before) => &before.report.unreached & &report.unreached,
            None => BTreeSet::new(),
        };
        self.received.insert(id, Received { at: Instant::now(), report, unreached });
    }
}

impl Node {
    /// Whether this node's connections to another one work, or have failed only a moment ago.
    pub fn reaches(&self, id: NodeId) -> bool {
        self.inner.peers.reaches(id)
    }

    /// The nodes whose requests have just arrived here. They run, even if no node can connect to them.
    pub fn callers(&self) -> Vec<NodeId> {
        let reports = self.inner.reach.lock();
        let recent = reports.asked_at.iter().filter(|(_, at)| at.elapsed() < 2 * EXCHANGE_INTERVAL);
        recent.map(|(id, _)| *id).collect()
    }
}

pub(crate) fn start(node: &Arc<Inner>) {
    node.env.tasks.repeat(EXCHANGE_INTERVAL, node.clone(), |node| async move {
        join_all(others(&node).into_iter().map(|id| ask(&node, id))).await;
    });
    node.env.tasks.repeat(PADDING_INTERVAL, node.clone(), |node| {
        node.peers.send_padding();
        ready(())
    });
}

/// Asks a peer for its report. An older program refuses, and so counts as reaching all nodes.
async fn ask(node: &Inner, id: NodeId) {
    let deadline = node.env.config.timing.outage_max();
    if let Ok(report) = node.peers.ask(id, GroupId::SYSTEM, ControlKind::Reach, deadline).await {
        node.reach.lock().insert(id, report);
    }
}

/// This node's answer to a peer.
pub(crate) fn answer(node: &Inner, to: NodeId) -> ReachReport {
    node.reach.lock().asked_at.insert(to, Instant::now());
    let unreached = others(node).into_iter().filter(|id| !node.peers.reaches(*id)).collect();
    ReachReport { unreached, system_leader: followed_system_leader(node) }
}

pub(crate) fn are_linked(node: &Inner, one: NodeId, other: NodeId) -> bool {
    reaches(node, one, other) && reaches(node, other, one)
}

/// Whether this node and the peers that are linked with it are no majority of the cluster's nodes.
pub(crate) fn is_cut_off(node: &Inner) -> bool {
    let Some(own) = node.env.cluster.id() else { return false };
    let others = others(node);
    let linked = others.iter().filter(|id| are_linked(node, own, **id)).count();
    2 * linked < others.len()
}

/// Whether group 0 has a leader that is not linked with this node. Its heartbeats may not arrive here, so the peers
/// name that leader.
pub(crate) fn is_apart(node: &Inner) -> bool {
    let Some(own) = node.env.cluster.id() else { return false };
    let named = others(node).into_iter().filter_map(|id| {
        let reports = node.reach.lock();
        reports.recent(id)?.report.system_leader
    });
    let newest = named.chain(followed_system_leader(node)).max();
    newest.is_some_and(|leader| !are_linked(node, own, leader.id))
}

/// Whether a peer reaches a node that is not linked with this one. That node runs, and may lead groups out of sight.
pub(crate) fn is_split(node: &Inner) -> bool {
    let Some(own) = node.env.cluster.id() else { return false };
    let mut unlinked = others(node).into_iter().filter(|id| !are_linked(node, own, *id));
    unlinked.any(|id| is_reached_by_peer(node, id))
}

/// Whether a third node has just reported that it reaches a node.
pub(crate) fn is_reached_by_peer(node: &Inner, id: NodeId) -> bool {
    others(node).into_iter().filter(|peer| *peer != id).any(|peer| {
        let reports = node.reach.lock();
        reports.recent(peer).is_some_and(|of| !of.report.unreached.contains(&id))
    })
}

/// The leader of group 0 that this node knows. A replica keeps naming a dead leader, so this node must also reach it.
fn followed_system_leader(node: &Inner) -> Option<SystemLeader> {
    let report = node.groups.get(GroupId::SYSTEM)?.report();
    let metrics = report.now();
    let leader = SystemLeader { term: metrics.current_term, id: NodeId(metrics.current_leader?) };
    node.peers.reaches(leader.id).then_some(leader)
}

fn reaches(node: &Inner, from: NodeId, to: NodeId) -> bool {
    if node.env.cluster.id() == Some(from) {
        return node.peers.reaches(to);
    }
    node.reach.lock().recent(from).is_none_or(|received| !received.unreached.contains(&to))
}

fn others(node: &Inner) -> Vec<NodeId> {
    let own = node.env.cluster.id();
    let registry = node.env.cluster.registry.load();
    registry.members().map(|member| member.id).filter(|id| Some(*id) != own).collect()
}
