//! Rows that say which group owns a slot, and how far the move of a slot is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::ids::{GroupId, NodeId, Slot, WalletId};

use crate::codec::{blob, count};
use crate::command::Attempt;

/// Consecutive slots of a region, from the first to the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotSpan {
    pub region: u8,
    pub first: Slot,
    pub last: Slot,
}

/// The slots that a group owns: spans ordered by region and first slot, without overlaps.
///
/// Keys do not begin with the region, so a slot has the same owner in all regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotsRow {
    pub spans: Vec<SlotSpan>,
}

impl SlotsRow {
    /// The row for these slots, which ascend.
    pub(crate) fn new(regions: &[u8], slots: &[Slot]) -> Self {
        let spans = regions.iter().flat_map(|&region| {
            let runs = slots.chunk_by(|one, next| one.get() + 1 == next.get());
            runs.map(move |run| SlotSpan { region, first: run[0], last: run[run.len() - 1] })
        });
        SlotsRow { spans: spans.collect() }
    }

    pub fn contains(&self, wallet: &WalletId, slot: Slot) -> bool {
        self.spans
            .iter()
            .any(|span| span.region == wallet.region() && (span.first..=span.last).contains(&slot))
    }

    pub fn has(&self, slot: Slot) -> bool {
        self.spans.iter().any(|span| (span.first..=span.last).contains(&slot))
    }
}

/// The groups that own the slots of a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotMapRow {
    /// The last slot and the group of each span, ascending. A span begins after the previous one.
    pub spans: Vec<(Slot, GroupId)>,
}

impl SlotMapRow {
    /// The group that owns a slot.
    pub fn group(&self, slot: Slot) -> Option<GroupId> {
        let at = self.spans.partition_point(|(last, _)| *last < slot);
        self.spans.get(at).map(|(_, group)| *group)
    }

    /// Every slot with its owner.
    pub fn owners(&self) -> impl Iterator<Item = (Slot, GroupId)> {
        Slot::all().filter_map(|slot| Some((slot, self.group(slot)?)))
    }

    /// The number of slots of each group that has some.
    pub fn counts(&self) -> BTreeMap<GroupId, u32> {
        let mut counts = BTreeMap::new();
        self.owners().for_each(|(_, group)| *counts.entry(group).or_default() += 1);
        counts
    }

    /// The map in which a slot has another owner.
    pub fn with(&self, moved: Slot, to: GroupId) -> Self {
        Self::of_owners(self.owners().map(|(slot, group)| if slot == moved { to } else { group }))
    }

    /// The map with these owners, from slot 0 on.
    pub fn of_owners(owners: impl Iterator<Item = GroupId>) -> Self {
        let owners: Vec<_> = Slot::all().zip(owners).collect();
        let runs = owners.chunk_by(|one, next| one.1 == next.1);
        SlotMapRow { spans: runs.map(|run| run[run.len() - 1]).collect() }
    }
}

/// The unfinished changes of the wallet groups, in group 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupsRow {
    /// Slots move until the first so many wallet groups share them evenly.
    pub target: Option<u32>,
    pub plan: Option<GroupPlan>,
}

/// Groups that are being created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPlan {
    /// The number of wallet groups with the new ones.
    #[serde(deserialize_with = "count::groups")]
    pub wallet_groups: u32,
    /// The first voters of each new group.
    pub voters: Vec<NodeId>,
}

/// The moves of a cluster, in group 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovesRow {
    /// The number of the last move that began, from 1.
    #[serde(deserialize_with = "count::any")]
    pub number: u64,
    /// That move, until it ends.
    pub running: Option<SlotMove>,
    /// When the hold began, in Unix milliseconds.
    pub held_ms: Option<u64>,
}

impl MovesRow {
    /// How long a hold lasts, so that the end of a backup's process also ends its hold.
    pub const HOLD_MS: u64 = 60_000;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotMove {
    pub slot: Slot,
    pub from: GroupId,
    pub to: GroupId,
}

/// The last attempt at a move in which a group was the source or the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferRow {
    pub attempt: Attempt,
    pub stage: Stage,
}

/// The progress of the source, and from `Clearing` on that of the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Sending,
    Frozen,
    Released,
    /// With the last deleted key, without prefix.
    Deleting(#[serde(with = "blob")] Vec<u8>),
    Deleted,
    /// With the last deleted key, without prefix.
    Clearing(#[serde(with = "blob")] Vec<u8>),
    /// With the number of the next batch.
    Receiving(#[serde(deserialize_with = "count::any")] u64),
    Accepted,
}

impl TransferRow {
    pub fn is(&self, slot: Slot, stage: &Stage) -> bool {
        self.attempt.slot == slot && self.stage == *stage
    }
}
