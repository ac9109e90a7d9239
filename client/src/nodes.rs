//! The nodes of a client, and the choice among them. All wallets and clones of the client share them.
//!
//! Leaders are cached per slot, because all wallets of a slot share a group. A leader hint is followed only to a
//! configured endpoint, so a server cannot redirect clients elsewhere. Health outranks hints, but only orders the nodes:
//! if all are unhealthy, calls still try them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use types::ids::{Slot, WalletId};

use crate::endpoint::{Endpoint, NodeIndex};
use crate::transport::Channel;

mod health;
mod monitor;

use health::{Health, Node};

/// A check asks at most so many other nodes.
const RIVALS_MAX: usize = 3;

pub(crate) struct Nodes {
    table: Mutex<Table>,
    /// The limit of an attempt with which the client was built.
    attempt: Duration,
}

#[derive(Default)]
struct Table {
    /// In the order of the settings.
    nodes: Vec<Arc<Node>>,
    next_index: NodeIndex,
    leaders: HashMap<u16, NodeIndex>,
    /// The node that answered last, or the next one after a failure.
    preferred: NodeIndex,
}

impl Nodes {
    pub(crate) fn new(channels: Vec<Channel>, attempt: Duration) -> Self {
        let nodes = Self { table: Mutex::default(), attempt };
        nodes.replace(channels, false);
        nodes
    }

    /// Replaces the nodes, and interrupts the reads and watches of those that go. With `keeps_known`, an endpoint that
    /// stays keeps its connections and its health.
    pub(crate) fn replace(&self, channels: Vec<Channel>, keeps_known: bool) {
        let mut table = self.table.lock();
        let mut old = std::mem::take(&mut table.nodes);
        for channel in channels {
            let known = old.iter().position(|node| node.channel.node == channel.node);
            let node = match known.filter(|_| keeps_known) {
                Some(position) => old.remove(position),
                None => Arc::new(Node::new(table.next_index, channel, self.attempt)),
            };
            table.next_index += 1;
            table.nodes.push(node);
        }
        drop(table);
        old.iter().for_each(|node| node.retire());
    }

    pub(crate) fn count(&self) -> usize {
        self.table.lock().nodes.len()
    }

    /// `None` if the settings no longer name the node.
    pub(crate) fn channel(&self, node: NodeIndex) -> Option<Channel> {
        self.table.lock().get(node).map(|node| node.channel.clone())
    }

    /// Empty if the settings no longer name the node.
    pub(crate) fn url(&self, node: NodeIndex) -> String {
        self.channel(node).map(|channel| channel.node.to_string()).unwrap_or_default()
    }

    /// Finds the configured endpoint with this URL.
    pub(crate) fn find(&self, url: &str) -> Option<NodeIndex> {
        let endpoint = Endpoint::parse(url).ok()?;
        let table = self.table.lock();
        table.nodes.iter().find(|node| *node.channel.node == endpoint).map(|node| node.index)
    }

    /// The node to ask first for a wallet, or for a request without one.
    pub(crate) fn first(&self, wallet: Option<&WalletId>) -> NodeIndex {
        let table = self.table.lock();
        let leader = wallet.and_then(|wallet| table.leaders.get(&Slot::of(wallet).get()));
        let likely =
            leader.into_iter().chain([&table.preferred]).filter_map(|node| table.get(*node));
        healthiest(likely.chain(&table.nodes)).unwrap_or(table.preferred)
    }

    /// Records that `node` answered, and the leader that it named for the wallet's group.
    pub(crate) fn answered(&self, node: NodeIndex, wallet: Option<&WalletId>, leader: &str) {
        let leader = self.find(leader);
        let mut table = self.table.lock();
        table.preferred = node;
        if let (Some(wallet), Some(leader)) = (wallet, leader) {
            table.leaders.insert(Slot::of(wallet).get(), leader);
        }
    }

    /// Clears the cached leader of a wallet's group, and returns the node to try after `node`, which named `leader`.
    pub(crate) fn failed(
        &self,
        node: NodeIndex,
        wallet: Option<&WalletId>,
        leader: &str,
    ) -> NodeIndex {
        let leader = self.find(leader);
        let mut table = self.table.lock();
        if let Some(wallet) = wallet {
            table.leaders.remove(&Slot::of(wallet).get());
        }
        // Readiness is about wallets. In a partition, only an unready node may reach the groups that other calls need.
        let health = |node: &&Arc<Node>| match node.health() {
            Health::Unready if wallet.is_none() => Health::Ready,
            health => health,
        };
        let next = table.after(node).min_by_key(health).map_or(node, |next| next.index);
        table.preferred = next;
        let candidates = leader.into_iter().chain([next]).filter_map(|node| table.get(node));
        candidates.min_by_key(health).map_or(next, |best| best.index)
    }

    /// Checks in the background whether a node works.
    pub(crate) fn suspect(&self, node: NodeIndex) {
        let table = self.table.lock();
        let Some(suspect) = table.get(node).cloned() else { return };
        let mut rivals = Vec::from_iter(table.after(node).cloned());
        drop(table);
        rivals.sort_by_cached_key(|rival| rival.health());
        rivals.truncate(RIVALS_MAX);
        suspect.check(rivals);
    }

    /// Checks in the background whether unhealthy nodes have returned. Attempts call this, so an idle client is silent.
    fn recheck(&self) {
        let table = self.table.lock();
        let is_avoided =
            |node: &&Arc<Node>| table.nodes.len() > 1 && node.health() != Health::Ready;
        let avoided = Vec::from_iter(table.nodes.iter().filter(is_avoided).cloned());
        drop(table);
        avoided.into_iter().for_each(|node| node.check(Vec::new()));
    }
}

impl Table {
    fn get(&self, index: NodeIndex) -> Option<&Arc<Node>> {
        self.nodes.iter().find(|node| node.index == index)
    }

    /// The other nodes, beginning with the next in the settings.
    fn after(&self, index: NodeIndex) -> impl Iterator<Item = &Arc<Node>> {
        let position = self.nodes.iter().position(|node| node.index == index).unwrap_or(0);
        let (earlier, later) = self.nodes.split_at(position);
        later.iter().chain(earlier).filter(move |node| node.index != index)
    }
}

/// The first of the nodes with the best health.
fn healthiest<'a>(nodes: impl Iterator<Item = &'a Arc<Node>>) -> Option<NodeIndex> {
    nodes.min_by_key(|node| node.health()).map(|node| node.index)
}

#[cfg(test)]
mod tests;
