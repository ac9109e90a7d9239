//! Begins the move of a slot.

use store::command::{MoveStep, SystemCommand};
use store::formats::MOVE_LEVEL;

use types::{GroupId, Rejection, Slot};

use crate::error::ClusterError;
use crate::membership::{level, request::OperationId};
use crate::node::groups::Groups;

/// Begins move `number`. It is rejected if another move was first, and during a backup.
pub(super) async fn begin(
    groups: &Groups,
    operation: OperationId,
    number: u64,
    slot: Slot,
    to: GroupId,
) -> Result<Result<(), Rejection>, ClusterError> {
    level::require(&groups.env, MOVE_LEVEL).await?;
    let begin = SystemCommand::Move(MoveStep::Begin { number, slot, to });
    Ok(groups.submit(GroupId::SYSTEM, operation, begin).await?.map(drop))
}
