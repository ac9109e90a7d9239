//! The condition of disks and replicas, for status, probes and the process that runs the node.

use std::sync::atomic::Ordering;

use types::NodeId;

use crate::node::Node;

impl Node {
    /// Whether a call has waited two seconds for this node's disk.
    pub fn disk_is_stalled(&self) -> bool {
        self.inner.env.disk.is_stalled()
    }

    /// Whether a stall has lasted so long that a slow disk does not explain it.
    pub fn disk_is_hung(&self) -> bool {
        self.inner.env.disk.is_hung()
    }

    /// Sets how the process ends if a stall lasts. A thread outside the runtime calls it.
    pub fn on_lasting_stall(&self, exit: fn() -> !) {
        self.inner.env.disk.exit.get_or_init(|| exit);
    }

    /// Whether a node has recently reported a stalled disk.
    pub fn is_stalled(&self, id: NodeId) -> bool {
        self.inner.health.recent(id).is_some_and(|report| report.stalled)
    }

    /// One line for each snapshot that this node sends, receives, or holds back for lack of room.
    pub fn snapshots(&self) -> Vec<String> {
        let transfers = &self.inner.peers.transfers;
        [transfers.describe(), transfers.waiting()].concat()
    }

    /// Whether this node has a diverged replica, or keeps the files of one.
    pub fn has_other_history(&self) -> bool {
        self.inner.health.divergence.is_saved()
            || self.inner.repairs.keeps_diverged.load(Ordering::Relaxed)
    }

    /// Describes a replica of this node or of a peer that differs from its group.
    pub fn divergence(&self) -> Option<String> {
        let health = &self.inner.health;
        health.divergence.describe().or_else(|| {
            let node = self.node(*health.diverged().first()?)?;
            Some(format!("a replica on {} has diverged; see the log of that node", node.name))
        })
    }
}
