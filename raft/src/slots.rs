//! Moves slots between wallet groups while clients use them.
//!
//! An operator, [`balance`] or [`resize`] begins a move in group 0. The leader of the source group does the rest
//! ([`transfer`]), so a move ends without its caller. [`store::command::TransferStep`] has the steps.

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
use crate::membership::new_groups;
use crate::membership::request::OperationId;
use crate::node::{Inner, Node};

mod balance;
mod moves;
mod resize;
pub(crate) mod sizes;
mod transfer;

/// How long a caller waits for a move before it gets its progress.
const WAIT: Duration = Duration::from_secs(3);

/// The owners of all slots.
pub struct Slots {
    pub map: SlotMapRow,
    pub moves: MovesRow,
    /// The number of groups at which the running resize ends.
    pub target: Option<u32>,
    /// Estimated bytes on disk of the groups that answered.
    pub sizes: BTreeMap<GroupId, u64>,
}

pub(crate) fn start(node: &Arc<Inner>) {
    transfer::start(node);
    balance::start(node);
    resize::start(node);
}

impl Node {
    /// The owners of all slots, from a linearizable read.
    pub fn slots(&self) -> BoxFuture<'_, Result<Slots, ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            let (metadata, _) = groups.read_system().await?;
            self.current_groups().await?;
            let size = |id| async move { Some((id, sizes::of_group(groups, id).await.ok()?)) };
            let sizes = join_all(self.wallet_groups().into_iter().map(size)).await;
            let map = metadata.slot_map().cloned().unwrap_or_default();
            Ok(Slots {
                map,
                moves: metadata.moves,
                target: metadata.groups.target,
                sizes: sizes.into_iter().flatten().collect(),
            })
        })
    }

    /// Every group of the cluster, from a linearizable read. [`Node::groups`] has them too when this returns.
    pub fn current_groups(&self) -> BoxFuture<'_, Result<Vec<GroupId>, ClusterError>> {
        Box::pin(async move {
            let published = self.inner.groups.read_system().await?.0.wallet_groups();
            self.await_groups(published).await?;
            Ok(self.groups())
        })
    }

    /// Adds empty wallet groups up to this number. Call it again after [`ClusterError::Unavailable`].
    pub fn add_groups(&self, wallet_groups: u32) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            new_groups::plan(&self.inner, wallet_groups).await?;
            self.await_groups(wallet_groups).await
        })
    }

    async fn await_groups(&self, wallet_groups: u32) -> Result<(), ClusterError> {
        let mut metadata = self.inner.env.cluster.metadata.subscribe();
        let known = metadata.wait_for(|known| known.wallet_groups() >= wallet_groups);
        let late = |_| ClusterError::Unavailable("new groups are starting; try again".into());
        timeout(WAIT, known).await.map(drop).map_err(late)
    }

    /// Moves a slot to a group. Returns `None` once it is there, or after some seconds the reason to call again.
    ///
    /// Returns [`ClusterError::Refused`] if there is no such wallet group, if it lacks room, or if nodes run older
    /// programs.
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
                _ if known.groups.target.is_some() => {
                    let mut metadata = env.cluster.metadata.subscribe();
                    let _ = timeout(WAIT, metadata.wait_for(|known| known.groups.target.is_none()))
                        .await;
                    let progress = self.resize_progress().await;
                    return Ok(Some(progress.unwrap_or_else(|| "a resize was running".to_owned())));
                }
                Some(running) => (known.moves.number, format!("slot {} is moving", running.slot)),
                None => {
                    let number = known.moves.number + 1;
                    let begun = moves::begin(&self.inner, operation, number, slot, to).await?;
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

    /// Lets no move begin for the next minute, or ends that time. Returns the moves during the hold.
    ///
    /// A cluster below [`MOVE_LEVEL`] cannot store the hold, so callers compare the numbers of moves.
    pub fn hold_slots(
        &self,
        operation: OperationId,
        holds: bool,
    ) -> BoxFuture<'_, Result<MovesRow, ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            // A resize begins its next move as soon as the hold ends.
            let before = groups.read_system().await?.0.moves;
            if self.level() >= MOVE_LEVEL {
                let hold = SystemCommand::Move(MoveStep::Hold(holds));
                groups.submit_or_refuse(GroupId::SYSTEM, operation, hold).await?;
            }
            Ok(if holds { groups.read_system().await?.0.moves } else { before })
        })
    }
}
