//! Which writes and copies fit on the disks. *Room* is the free space above a disk's reserve.
//!
//! * A write needs room on the leader, and on a majority of the voters ([`Node::check_write`]).
//! * A copy needs room on its receivers, and on no other node ([`Inner::check_receivers`]).
//! * Revocations, deletions and other work that frees room ask no one. The reserve is for them.
//! * A node without room goes on following, so that deletions reach it. Once it is *full*, with half of its reserve
//!   used, leaders send it no more wallet entries, unless their group depends on it ([`replication`]).
//! * A repair may use the reserve until its disk is full. Backups and drills stop a little above the reserve.
//! * Each node limits what it takes from all its peers between two measurements ([`space::Disks::admit`]).

pub(crate) mod replication;
pub(crate) mod space;

use std::collections::BTreeMap;
use std::sync::Arc;

use types::{GroupId, NodeId};

use crate::error::ClusterError;
use crate::node::{Inner, Node};
use space::Space;

const REMEDY: &str = "free space or enlarge the disks";

impl Inner {
    /// The disks of the nodes that answer, this one included.
    pub(crate) fn spaces(&self) -> BTreeMap<NodeId, Arc<Space>> {
        let registry = self.env.cluster.registry.load();
        let heard = registry.members().map(|node| node.id).filter(|id| self.health.hears(*id));
        heard.filter_map(|id| Some((id, self.env.space(id)?))).collect()
    }

    /// The size of each wallet group, by its largest replica.
    pub(crate) fn group_sizes(&self) -> BTreeMap<GroupId, u64> {
        let mut sizes = BTreeMap::new();
        for (group, bytes) in self.spaces().values().flat_map(|space| &space.groups) {
            let size = sizes.entry(*group).or_default();
            *size = u64::max(*size, *bytes);
        }
        sizes
    }

    pub(crate) fn largest_group(&self) -> u64 {
        self.group_sizes().into_values().max().unwrap_or(0)
    }

    /// The part of a group of this size that a node does not have yet.
    pub(crate) fn rest_of_copy(&self, id: NodeId, group: GroupId, bytes: u64) -> u64 {
        let held = self.env.space(id).and_then(|space| space.groups.get(&group).copied());
        bytes.saturating_sub(held.unwrap_or(0))
    }

    /// The bytes that the groups before this one will still copy to a node. Their leaders count on the same room.
    pub(crate) fn promised_room(&self, id: NodeId, before: GroupId) -> u64 {
        let (metadata, sizes) = (self.env.cluster.metadata.borrow().clone(), self.group_sizes());
        let placed = sizes.range(..before).filter(|(group, _)| !metadata.omits(**group, id));
        placed
            .map(|(group, bytes)| self.rest_of_copy(id, *group, *bytes))
            .fold(0, u64::saturating_add)
    }

    /// Fails if one of these nodes answers, and lacks room for its bytes.
    pub(crate) fn check_receivers(
        &self,
        receivers: impl IntoIterator<Item = (NodeId, u64)>,
    ) -> Result<(), ClusterError> {
        let heard = receivers.into_iter().filter(|(id, _)| self.health.hears(*id));
        let shortages = Vec::from_iter(heard.filter_map(|(id, bytes)| {
            self.env.space(id)?.shortage(&self.env.cluster.node(id)?.name, bytes)
        }));
        if shortages.is_empty() {
            return Ok(());
        }
        Err(ClusterError::Refused(format!("{}; {REMEDY}", shortages.join(", "))))
    }

    /// Checks that the voters of a group have room for a copy of so many bytes. Those that are down do not stop the
    /// work, but a majority must have reported.
    pub(crate) fn check_room(&self, group: GroupId, bytes: u64) -> Result<(), ClusterError> {
        let voters = self.placed_voters(group);
        self.check_receivers(voters.iter().map(|id| (*id, bytes)))?;
        if voters.iter().filter(|id| self.health.hears(**id)).count() * 2 > voters.len() {
            return Ok(());
        }
        Err(ClusterError::Unavailable(format!("the free space of group {group} is not known yet")))
    }

    fn placed_voters(&self, group: GroupId) -> Vec<NodeId> {
        let metadata = self.env.cluster.metadata.borrow();
        metadata.placements.get(&group).map(|placed| placed.voters.clone()).unwrap_or_default()
    }
}

impl Node {
    /// Checks that a group has room for a write. The error names the voters without room.
    pub fn check_write(&self, group: GroupId) -> Result<(), ClusterError> {
        let node = &*self.inner;
        let (env, held) = (&node.env, node.groups.local(group));
        let voters = match &held {
            Some(held) => held.raft.voter_ids().map(NodeId).collect(),
            None => node.placed_voters(group),
        };
        if !voters.iter().any(|id| env.is_low(*id)) {
            return Ok(());
        }
        let has_room = |id: NodeId| node.health.hears(id) && !env.is_low(id);
        let fits = match held.filter(|held| held.is_leader()) {
            Some(led) => {
                !self.disk_is_low() && replication::has_majority(env, &led.report().now(), |_| true)
            }
            None => voters.iter().filter(|id| has_room(**id)).count() * 2 > voters.len(),
        };
        if fits { Ok(()) } else { node.check_receivers(voters.into_iter().map(|id| (id, 0))) }
    }

    /// Whether this node's disk is below its reserve.
    pub fn disk_is_low(&self) -> bool {
        self.inner.env.disks.own().is_low()
    }

    /// This node's free bytes above its reserve; negative below it.
    pub fn room(&self) -> i64 {
        self.inner.env.disks.own().signed_room()
    }

    /// The bytes of the cluster's largest group. A node needs that much room to catch up from a snapshot.
    pub fn largest_group(&self) -> u64 {
        self.inner.largest_group()
    }

    /// What keeps this node's replicas, and those of the groups that it leads, from moving or catching up.
    pub fn obstacles(&self) -> Vec<String> {
        let Inner { env, groups, peers, .. } = &*self.inner;
        let own = env.disks.own();
        let full = own.shortage(&env.config.name, 0).filter(|_| own.is_full());
        let full = full.map(|shortage| format!("{shortage}, and stores no more pushes, so it cannot replace another voter; {REMEDY}"));
        let blocked = groups.blocked.lock().clone().into_iter().map(|(group, reason)| {
            format!("the replicas of group {group} cannot be placed: {reason}")
        });
        let snapshots =
            peers.transfers.waiting().into_iter().map(|text| format!("{text}; {REMEDY}"));
        full.into_iter().chain(blocked).chain(snapshots).collect()
    }
}
