//! Finds nodes whose addresses have changed, and nodes that this node does not know yet.
//!
//! **New addresses.** The registry holds the nodes' addresses, and only the leader of group 0 can change it. If
//! all nodes move at once, there is no leader and no registered address works. Therefore a node that cannot
//! reach a peer sends identify requests to every address it knows: its seeds, the registered addresses, and
//! addresses that other nodes report. A peer is found if its certificate, its id and the incarnation of its
//! directory match; an address alone proves nothing. The new address is kept in this node's copy of the
//! registry until the registry changes.
//!
//! **New nodes.** A node knows its peers from group 0, as far as it has applied the log. A node that joined later
//! is unknown to it, and may even lead group 0. Then only that leader could send the missing entries, and its
//! greeting would be refused forever. Therefore, after a greeting from an unknown node, this node asks its known
//! peers for their registries and adds the nodes that it lacks. For nodes that it already knows, it trusts
//! group 0 only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use net::ConnectionIdentity;
use parking_lot::Mutex;
use proto::peer::IdentifyReply;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use types::{ClusterId, NodeId, NodeInfo};

use crate::membership::registry::NodeRegistry;
use crate::node::env::Env;
use crate::transport::identify::identify;
use crate::transport::peers::Peers;

/// Pause between two searches. It doubles after each search, and ends early when a node reports its address.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of addresses per search, because other nodes can report any number.
const ADDRESSES_MAX: usize = 256;
/// Maximum length of an address in the registry.
const ADDRESS_BYTES_MAX: usize = 255;
/// Pause before the peers may be asked for new nodes again.
const NEWCOMERS_PAUSE: Duration = Duration::from_millis(500);

/// The state of the searches.
pub(crate) struct Discovery {
    peers: Arc<Peers>,
    /// New addresses of nodes that have moved.
    found: Mutex<BTreeMap<NodeId, Found>>,
    /// Addresses that nodes reported when they connected to this one.
    reported: Mutex<BTreeMap<NodeId, String>>,
    has_report: Notify,
    /// Whether the peers are being asked for new nodes.
    is_asking: AtomicBool,
}

struct Found {
    registered: String,
    at: String,
}

/// Peer addresses of other nodes, from the registry and the seeds.
pub(crate) fn addresses(env: &Env) -> BTreeSet<String> {
    let registry = env.cluster.registry.load();
    let known = registry.members().map(|node| &node.peer);
    let all = known.chain(&env.config.seeds).cloned();
    all.filter(|address| *address != env.config.peer).collect()
}

impl Discovery {
    pub(crate) fn new(peers: Arc<Peers>) -> Arc<Self> {
        Arc::new(Discovery {
            peers,
            found: Mutex::default(),
            reported: Mutex::default(),
            has_report: Notify::new(),
            is_asking: AtomicBool::new(false),
        })
    }

    /// Replaces registered addresses with the ones that were found. Forgets nodes that have registered a new
    /// address since.
    pub(crate) fn correct(&self, registry: &mut NodeRegistry) {
        let mut found = self.found.lock();
        found.retain(|id, found| {
            registry.get(*id).is_some_and(|node| node.peer == found.registered)
        });
        for (id, found) in &*found {
            registry.set_address(*id, &found.at);
        }
    }

    /// Records the address that a connecting node reports. It is used only if the node answers there.
    pub(crate) fn note_reported(&self, id: NodeId, address: &str) {
        if address.len() > ADDRESS_BYTES_MAX {
            return;
        }
        let before = self.reported.lock().insert(id, address.to_owned());
        if before.is_none_or(|before| before != address) {
            self.has_report.notify_one();
        }
    }

    /// Searches whenever a peer cannot be reached, as long as the node runs.
    pub(crate) fn start(self: &Arc<Self>) {
        let this = self.clone();
        self.peers.env.tasks.spawn(async move {
            let mut pause = PAUSE_MIN;
            loop {
                this.peers.events.unreachable.notified().await;
                let others = this.peers.env.cluster.others().into_iter().map(|node| node.id);
                let lost: BTreeSet<NodeId> =
                    others.filter(|id| this.peers.is_unreachable(*id)).collect();
                if lost.is_empty() {
                    pause = PAUSE_MIN;
                    continue;
                }
                this.search(&lost).await;
                let has_report = timeout(pause, this.has_report.notified()).await.is_ok();
                pause = if has_report { PAUSE_MIN } else { (pause * 2).min(PAUSE_MAX) };
            }
        });
    }

    /// Sends identify requests to all known addresses, and to the addresses that the replies name for lost
    /// nodes.
    async fn search(&self, lost: &BTreeSet<NodeId>) {
        let env = &self.peers.env;
        let mut known = addresses(env);
        known.extend(self.found.lock().values().map(|found| found.registered.clone()));
        known.extend(lost.iter().filter_map(|id| self.reported.lock().get(id).cloned()));
        known.remove(&env.config.peer);
        let ask = |address: String| async {
            let answer = identify(&env.host, &address).await;
            (address, answer)
        };
        let mut asked = known.clone();
        let mut asking: FuturesUnordered<_> = known.into_iter().map(ask).collect();
        while let Some((address, answer)) = asking.next().await {
            let Ok((found, reply)) = answer else { continue };
            if !self.is_of_cluster(&reply) {
                continue;
            }
            if let Some(id) = self.recognize(&found, &reply)
                && lost.contains(&id)
                && self.peers.is_unreachable(id)
            {
                self.use_address(id, &address);
            }
            for named in reply.registry.into_iter().filter(|node| lost.contains(&NodeId(node.id))) {
                if asked.len() < ADDRESSES_MAX && asked.insert(named.peer.clone()) {
                    asking.push(ask(named.peer));
                }
            }
        }
    }

    fn is_of_cluster(&self, reply: &IdentifyReply) -> bool {
        let own = self.peers.env.cluster.assignment().map(|assignment| assignment.cluster);
        ClusterId::parse(&reply.cluster).is_ok_and(|cluster| Some(cluster) == own)
    }

    /// The registered node that sent this reply, if any.
    fn recognize(&self, found: &ConnectionIdentity, reply: &IdentifyReply) -> Option<NodeId> {
        let node = self.peers.env.cluster.node(NodeId(reply.node))?;
        let is_same = node.name == found.name
            && node.dc == found.dc
            && node.incarnation.as_bytes()[..] == reply.incarnation;
        (is_same && node.state.counts()).then_some(node.id)
    }

    /// Uses this address for a peer from now on.
    fn use_address(&self, id: NodeId, address: &str) {
        let cluster = &self.peers.env.cluster;
        let registered = cluster.node(id).map(|node| node.peer);
        let Some(registered) = registered.filter(|peer| peer != address) else { return };
        tracing::info!(node = %id, address, before = registered, "a node answers at another address");
        let at = address.to_owned();
        self.found
            .lock()
            .entry(id)
            .and_modify(|found| found.at.clone_from(&at))
            .or_insert_with(|| Found { registered, at: at.clone() });
        cluster.registry.rcu(|known| {
            let mut known = NodeRegistry::clone(known);
            known.set_address(id, address);
            known
        });
        // Starts a connection to the new address.
        self.peers.get(id);
    }

    /// Asks the known peers for new nodes, unless a request is already running.
    pub(crate) fn find_newcomers(self: &Arc<Self>) {
        if self.is_asking.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.clone();
        self.peers.env.tasks.spawn(async move {
            let cluster = &this.peers.env.cluster;
            let others = cluster.others();
            let found = join_all(others.iter().map(|other| this.registry_of(other))).await;
            for found in found.into_iter().flatten() {
                cluster.registry.rcu(|known| {
                    let mut known = NodeRegistry::clone(known);
                    known.add_newcomers(&found);
                    known
                });
            }
            sleep(NEWCOMERS_PAUSE).await;
            this.is_asking.store(false, Ordering::Relaxed);
        });
    }

    /// Asks a node of this cluster for its registry.
    async fn registry_of(&self, other: &NodeInfo) -> Option<NodeRegistry> {
        let (found, reply) = identify(&self.peers.env.host, &other.peer).await.ok()?;
        let is_meant = found.name == other.name && found.dc == other.dc;
        let is_valid = is_meant && self.is_of_cluster(&reply);
        if is_valid { NodeRegistry::from_proto(reply.registry).ok() } else { None }
    }
}
