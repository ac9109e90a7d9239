//! How many bytes of replicas each node can hold, for their placement.
//!
//! A node's capacity is its room plus the replicas that it has, so it stays the same while replicas move. A replica
//! stays where it fits. It goes elsewhere only if the new node could hold twice its load, so that it does not move back
//! and forth with the garbage on the disks.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::{GroupId, NodeId};

use crate::membership::metadata::ClusterMetadata;
use crate::room::space::Space;

/// How well a node suits a replica, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suitability {
    /// It votes in the group, and has room for it.
    Stays,
    /// It could hold twice its load with the group.
    Ample,
    /// It votes in the group, and lacks room.
    Crowded,
    /// The group would fit, or the node has not reported.
    Tight,
    TooSmall,
}

pub(crate) struct Capacities {
    capacities: BTreeMap<NodeId, i128>,
    sizes: BTreeMap<GroupId, i128>,
    /// The bytes that are placed on each node.
    loads: BTreeMap<NodeId, i128>,
}

impl Capacities {
    pub(crate) fn new(
        spaces: &BTreeMap<NodeId, Arc<Space>>,
        sizes: &BTreeMap<GroupId, u64>,
        metadata: &ClusterMetadata,
    ) -> Self {
        let sum =
            |sizes: &BTreeMap<GroupId, u64>| sizes.values().copied().map(i128::from).sum::<i128>();
        let capacity = |space: &Space| i128::from(space.signed_room()) + sum(&space.groups);
        let [used, _] = metadata.used_and_merged();
        // A new group is empty, and will get its share.
        let mean = sum(sizes) / used.len().max(1) as i128;
        let size = |group| mean.max(sizes.get(group).copied().unwrap_or(0).into());
        let mut this = Capacities {
            capacities: spaces.iter().map(|(id, space)| (*id, capacity(space))).collect(),
            sizes: used.iter().map(|(group, _)| (**group, size(*group))).collect(),
            loads: BTreeMap::new(),
        };
        for (group, placed) in used {
            placed.voters.iter().chain(&placed.learners).for_each(|id| this.add(*id, *group));
        }
        this
    }

    pub(super) fn add(&mut self, node: NodeId, group: GroupId) {
        *self.loads.entry(node).or_default() += self.size(group);
    }

    pub(super) fn remove(&mut self, node: NodeId, group: GroupId) {
        *self.loads.entry(node).or_default() -= self.size(group);
    }

    fn size(&self, group: GroupId) -> i128 {
        self.sizes.get(&group).copied().unwrap_or(0)
    }

    /// Judges a node for a group that is not part of its load now.
    pub(super) fn judge(&self, node: NodeId, group: GroupId, votes: bool) -> Suitability {
        let load = self.loads.get(&node).copied().unwrap_or(0) + self.size(group);
        let capacity = self.capacities.get(&node).copied();
        match (votes, capacity.is_none_or(|capacity| load <= capacity)) {
            (true, true) => Suitability::Stays,
            (true, false) => Suitability::Crowded,
            (false, _) if capacity >= Some(2 * load) => Suitability::Ample,
            (false, true) => Suitability::Tight,
            (false, false) => Suitability::TooSmall,
        }
    }
}
