//! Decides whether background work may take its next step.
//!
//! Work that only improves the cluster waits while an operator has paused it, and while a disk lacks room for it. Each
//! task asks between two steps, so a pause leaves nothing half done. Repairs, backups and the journal are never paused.

use std::collections::BTreeSet;

use types::GroupId;

use crate::error::ClusterError;
use crate::membership::level;
use crate::node::Node;
use crate::node::env::Env;

impl Env {
    pub(crate) fn is_paused(&self) -> bool {
        self.cluster.metadata.borrow().is_paused
    }

    /// A number from 0 to 2 by which this node shifts its flushes and collections. Replicas get the same entries, and would
    /// otherwise all be busy at once. It follows the data centres, as the voters of a group do.
    pub(crate) fn stagger(&self) -> u64 {
        let registry = self.cluster.registry.load();
        let dcs = BTreeSet::from_iter(registry.members().map(|node| &node.dc));
        let before = match dcs.len() {
            3.. => dcs.iter().filter(|dc| ***dc < self.config.dc).count(),
            _ => registry.members().filter(|node| node.name < self.config.name).count(),
        };
        before as u64 % 3
    }

    pub(crate) fn check_unpaused(&self) -> Result<(), ClusterError> {
        if self.is_paused() {
            let reason = "background work is paused; run `holdfast admin background resume`";
            return Err(ClusterError::Refused(reason.into()));
        }
        Ok(())
    }
}

impl Node {
    /// Whether an operator has paused the background work, as far as this node knows.
    pub fn is_paused(&self) -> bool {
        self.inner.env.is_paused()
    }

    /// Whether an operator holds the format level, as far as this node knows.
    pub fn is_level_held(&self) -> bool {
        let metadata = self.inner.env.cluster.metadata.borrow().clone();
        level::is_held(&self.inner.env, &metadata)
    }

    /// Checks that background work may write a small batch to a group now. The error says why it must wait.
    pub fn check_background(&self, group: GroupId) -> Result<(), ClusterError> {
        self.inner.env.check_unpaused()?;
        self.check_write(group)
    }
}
