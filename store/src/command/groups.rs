//! Commands that add wallet groups to a running cluster.
//!
//! | group | step | effect |
//! |---|---|---|
//! | 0 | `Plan` | fixes the first voters of the new groups, which then start them |
//! | each new one | `Initialize` | stores the cluster's identity and limits; the group has no slots |
//! | 0 | `Publish` | counts the groups, so that slots can move to them |
//!
//! Clients, backups and the audit log know only published groups, so an interrupted plan disturbs none of them. A group
//! is never removed, because it holds its audit log.

use serde::{Deserialize, Serialize};

use crate::policy::Policy;
use crate::rows::{ClusterRow, SlotMapRow};

/// A change of the wallet groups. The order of the variants is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupStep {
    /// Replaces [`crate::rows::GroupsRow::target`], if it is still `from`.
    Target { from: Option<u32>, to: Option<u32> },
    /// Plans groups up to this number. Does nothing during another plan, or if the cluster has so many.
    Plan { wallet_groups: u32 },
    /// Does nothing in a group that is initialized.
    Initialize { cluster: ClusterRow, policy: Policy, min_epoch: u32 },
    /// Does nothing unless so many groups are planned.
    Publish { wallet_groups: u32 },
    /// Drops the plan. No node of the cluster may have started its groups.
    Cancel,
}

/// The owners of all slots in a backup. Each wallet group takes its share while it is closed and has no rows yet. Then
/// group 0 takes the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredSlots {
    pub backup: [u8; 32],
    /// The number of the last move. Group 0 refuses the map after a further one.
    pub moves: u64,
    pub map: SlotMapRow,
}
