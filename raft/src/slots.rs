//! Moves slots between wallet groups while clients use them.
//!
//! An operator or [`balance`] begins a move in group 0. The leader of the source group does the rest ([`transfer`]), so
//! a move ends without its caller. [`store::command::TransferStep`] has the steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use store::command::{MoveStep, SystemCommand};
use store::formats::MOVE_LEVEL;
use store::rows::{MovesRow, SlotMapRow};
use tokio::time::timeout;
use types::{GroupId, Slot};

use crate::error::ClusterError;
use crate::membership::metadata::ClusterMetadata;
use crate::membership::request::OperationId;
use crate::node::{Inner, Node};

mod balance;
mod moves;
pub(crate) mod sizes;
mod transfer;

/// How long a caller waits for a move before it gets its progress.
const WAIT: Duration = Duration::from_secs(3);

/// The owners of all slots.
pub struct Slots {
    pub map: SlotMapRow,
    pub moves: MovesRow,
    /// Estimated bytes on disk of the groups that answered.
    pub sizes: BTreeMap<GroupId, u64>,
}

pub(crate) fn start(node: &Arc<Inner>) {
    transfer::start(node);
    balance::start(node);
}

impl Node {
    /// The owners of all slots, from a linearizable read.
    pub fn slots(&self) -> BoxFuture<'_, Result<Slots, ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            let (metadata, _) = groups.read_system().await?;
            let size = |id| async move { Some((id, sizes::of_group(groups, id).await.ok()?)) };
            let sizes = join_all(self.wallet_groups().into_iter().map(size)).await;
            let map = metadata.slot_map().cloned().unwrap_or_default();
            Ok(Slots { map, moves: metadata.moves, sizes: sizes.into_iter().flatten().collect() })
        })
    }

    /// Moves a slot to a group. Returns `None` once it is there, or after some seconds the reason to call again.
    ///
    /// Returns [`ClusterError::Refused`] if there is no such wallet group, or if nodes run older programs.
    pub fn move_slot(
        &self,
        operation: OperationId,
        slot: Slot,
        to: GroupId,
    ) -> BoxFuture<'_, Result<Option<String>, ClusterError>> {
        Box::pin(async move {
            let Inner { env, groups, .. } = &*self.inner;
            if !to.holds_wallets() || !groups.exists(to) {
                return Err(ClusterError::Refused(format!("there is no wallet group {to}")));
            }
            let is_there = |known: &ClusterMetadata| {
                known.slot_map().and_then(|map| map.group(slot)) == Some(to)
                    && known.moves.running.is_none_or(|running| running.slot != slot)
            };
            let (known, _) = groups.read_system().await?;
            let (number, reason) = match known.moves.running {
                _ if is_there(&known) => return Ok(None),
                Some(running) => (known.moves.number, format!("slot {} is moving", running.slot)),
                None => {
                    let number = known.moves.number + 1;
                    let begun = moves::begin(groups, operation, number, slot, to).await?;
                    (
                        number,
                        begun.map_or_else(
                            |refused| refused.to_string(),
                            |()| format!("slot {slot} is moving"),
                        ),
                    )
                }
            };
            let mut metadata = env.cluster.metadata.subscribe();
            let ended = metadata.wait_for(|known| {
                (known.moves.number, known.moves.running.is_none()) >= (number, true)
            });
            let has_arrived =
                matches!(timeout(WAIT, ended).await, Ok(Ok(known)) if is_there(&known));
            Ok((!has_arrived).then_some(reason))
        })
    }

    /// Lets no move begin for the next minute, or ends that time. Returns the moves afterwards.
    ///
    /// A cluster below [`MOVE_LEVEL`] cannot store the hold, so callers compare the numbers of moves.
    pub fn hold_slots(
        &self,
        operation: OperationId,
        holds: bool,
    ) -> BoxFuture<'_, Result<MovesRow, ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            if self.level() >= MOVE_LEVEL {
                let hold = SystemCommand::Move(MoveStep::Hold(holds));
                groups.submit_or_refuse(GroupId::SYSTEM, operation, hold).await?;
            }
            Ok(groups.read_system().await?.0.moves)
        })
    }
}
