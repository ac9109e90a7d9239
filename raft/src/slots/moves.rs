//! Begins the move of a slot, and before the first one its format level.

use std::time::Duration;

use store::command::{MoveStep, SystemCommand};
use store::formats::MOVE_LEVEL;
use tokio::time::timeout;
use types::{GroupId, Rejection, Slot};

use crate::error::ClusterError;
use crate::membership::request::OperationId;
use crate::node::groups::Groups;

/// Time for all nodes to announce their levels.
const LEVEL: Duration = Duration::from_secs(10);

/// Begins move `number`. It is rejected if another move was first, and during a backup.
pub(super) async fn begin(
    groups: &Groups,
    operation: OperationId,
    number: u64,
    slot: Slot,
    to: GroupId,
) -> Result<Result<(), Rejection>, ClusterError> {
    let (cluster, level) = (&groups.env.cluster, groups.env.config.levels.known);
    if let Some(node) = cluster.id().filter(|_| cluster.level() < MOVE_LEVEL) {
        // The other nodes follow the first announcement.
        let announce = SystemCommand::AnnounceLevel { node, level };
        groups.submit_or_refuse(GroupId::SYSTEM, operation.step("level", 0), announce).await?;
        // Without the level, the command below is refused with the names of the older nodes.
        let mut metadata = cluster.metadata.subscribe();
        let _ = timeout(LEVEL, metadata.wait_for(|known| known.level >= MOVE_LEVEL)).await;
    }
    let begin = SystemCommand::Move(MoveStep::Begin { number, slot, to });
    Ok(groups.submit(GroupId::SYSTEM, operation, begin).await?.map(drop))
}
