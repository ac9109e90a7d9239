//! This node's identity, and its copy of the registry and the metadata in group 0.

use std::sync::Arc;

use arc_swap::ArcSwap;
use store::formats::FIRST_LEVEL;
use tokio::sync::watch;
use types::{NodeId, NodeInfo};

use crate::membership::metadata::ClusterMetadata;
use crate::membership::registry::NodeRegistry;
use crate::node::identity::{Assignment, Identity};

/// A node's view of its cluster.
pub(crate) struct ClusterView {
    pub(crate) identity: ArcSwap<Identity>,
    pub(crate) registry: ArcSwap<NodeRegistry>,
    pub(crate) metadata: watch::Sender<Arc<ClusterMetadata>>,
    /// Serializes adoptions, bootstraps and forced quorums.
    pub(crate) adoption: Arc<tokio::sync::Mutex<()>>,
}

impl ClusterView {
    pub(crate) fn new(identity: Identity, registry: NodeRegistry) -> Self {
        ClusterView {
            identity: ArcSwap::from_pointee(identity),
            registry: ArcSwap::from_pointee(registry),
            metadata: watch::Sender::default(),
            adoption: Arc::default(),
        }
    }

    /// This node's assignment; `None` before it joins a cluster.
    pub(crate) fn assignment(&self) -> Option<Assignment> {
        self.identity.load().assignment
    }

    /// This node's id; `None` before it joins a cluster.
    pub(crate) fn id(&self) -> Option<NodeId> {
        self.assignment().map(|assignment| assignment.node)
    }

    pub(crate) fn node(&self, id: NodeId) -> Option<NodeInfo> {
        self.registry.load().get(id).cloned()
    }

    /// The members of the cluster, except for this node.
    pub(crate) fn others(&self) -> Vec<NodeInfo> {
        let (registry, own) = (self.registry.load(), self.id());
        registry.members().filter(|node| Some(node.id) != own).cloned().collect()
    }

    /// Whether a node was removed or fenced. Its messages are then ignored.
    pub(crate) fn is_excluded(&self, id: NodeId) -> bool {
        self.registry.load().get(id).is_some_and(|node| !node.state.counts())
    }

    /// The cluster's format level.
    pub(crate) fn level(&self) -> u8 {
        self.metadata.borrow().level.max(FIRST_LEVEL)
    }
}
