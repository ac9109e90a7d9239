//! Reads the rows of group 0, which describe the cluster. Other groups have only the cluster's identity.

use types::ids::{GroupId, NodeId};
use types::node::NodeInfo;

use super::Reader;
use crate::admin_request::Caller;
use crate::fault::Fault;
use crate::formats::FIRST_LEVEL;
use crate::keys::Key;
use crate::rows::{
    Approval, ArchivesRow, BackupRow, ClusterRow, EpochRow, Grant, LevelRow, PlacementRow,
    RestoreTimeRow, RoleRow, ScheduleRow, SlotMapRow, Switch,
};

impl Reader {
    /// The cluster's identity; `None` before the bootstrap.
    pub fn cluster(&self) -> Result<Option<ClusterRow>, Fault> {
        self.get(&Key::Cluster)
    }

    /// Every node that was ever registered, by id.
    pub fn nodes(&self) -> Result<Vec<NodeInfo>, Fault> {
        self.collect((Key::Node(NodeId(0)), Key::Node(NodeId(u64::MAX))), |_, node| node)
    }

    pub fn placement(&self, group: GroupId) -> Result<Option<PlacementRow>, Fault> {
        self.get(&Key::Placement(group))
    }

    /// The desired placement of every group, by group.
    pub fn placements(&self) -> Result<Vec<(GroupId, PlacementRow)>, Fault> {
        let range = (Key::Placement(GroupId(0)), Key::Placement(GroupId(u32::MAX)));
        let placements = self.collect(range, |key, row| match key {
            Key::Placement(group) => Some((group, row)),
            _ => None,
        })?;
        Ok(placements.into_iter().flatten().collect())
    }

    /// The groups that own the slots of a region; `None` if the cluster does not serve it.
    pub fn slot_map(&self, region: u8) -> Result<Option<SlotMapRow>, Fault> {
        self.get(&Key::SlotMap(region))
    }

    /// The last backup that was taken, or with `verified` the last one that was compared.
    pub fn backup(&self, verified: bool) -> Result<Option<BackupRow>, Fault> {
        self.get(&Key::Backup(verified.into()))
    }

    pub fn archives(&self) -> Result<ArchivesRow, Fault> {
        Ok(self.get(&Key::Archives)?.unwrap_or_default())
    }

    pub fn restore_time(&self) -> Result<RestoreTimeRow, Fault> {
        Ok(self.get(&Key::RestoreTime)?.unwrap_or_default())
    }

    pub fn approvals(&self) -> Result<Vec<Approval>, Fault> {
        Ok(self.get(&Key::Approvals)?.unwrap_or_default())
    }

    pub fn grants(&self) -> Result<Vec<Grant>, Fault> {
        Ok(self.get(&Key::Grants)?.unwrap_or_default())
    }

    pub fn schedule(&self) -> Result<ScheduleRow, Fault> {
        Ok(self.get(&Key::Schedule)?.unwrap_or_default())
    }

    pub fn roles(&self, subject: Caller) -> Result<Option<RoleRow>, Fault> {
        self.get(&Key::Role(subject))
    }

    pub fn all_roles(&self) -> Result<Vec<RoleRow>, Fault> {
        self.collect(
            [0, 0xff].map(|byte| Key::Role(Caller::from_bytes([byte; 16]))).into(),
            |_, row| row,
        )
    }

    pub fn is_on(&self, switch: Switch) -> Result<bool, Fault> {
        Ok(self.roles(switch.subject())?.is_some())
    }

    pub fn level(&self) -> Result<u8, Fault> {
        let row = self.get::<LevelRow>(&Key::Level)?;
        Ok(row.map_or(FIRST_LEVEL, |row| row.level))
    }

    /// The format levels that nodes announced, by node. Nodes that announced none are missing.
    pub fn node_levels(&self) -> Result<Vec<(NodeId, u8)>, Fault> {
        let range = (Key::NodeLevel(NodeId(0)), Key::NodeLevel(NodeId(u64::MAX)));
        let levels = self.collect(range, |key, row: LevelRow| match key {
            Key::NodeLevel(node) => Some((node, row.level)),
            _ => None,
        })?;
        Ok(levels.into_iter().flatten().collect())
    }

    /// The key epochs, by number from 1 on.
    pub fn epochs(&self) -> Result<Vec<EpochRow>, Fault> {
        self.collect((Key::Epoch(0), Key::Epoch(u32::MAX)), |_, epoch| epoch)
    }
}
