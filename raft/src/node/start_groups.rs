//! Starts a node's groups and the tasks that need them.

use std::sync::Arc;

use types::GroupId;

use crate::disk::run_blocking;
use crate::error::{StartError, with_causes};
use crate::force_quorum::{drive, forced_membership};
use crate::membership::{new_groups, reconcile, replicas};
use crate::node::identity::Assignment;
use crate::node::outbox;
use crate::node::{Inner, follow_system, heartbeats};
use crate::repair::fetch_state::{fetch_state, is_needed};
use crate::{maintenance, slots};

/// Starts all groups of this node.
pub(crate) async fn start_groups(
    node: &Arc<Inner>,
    assignment: Assignment,
) -> Result<(), StartError> {
    let kept = replicas::kept(node.env.engine.as_ref(), assignment)?;
    node.groups.start(assignment.node, kept).await?;
    replicas::start(node, assignment.node, assignment.groups());
    new_groups::start(node);
    heartbeats::start(node);
    follow_system::start(node);
    reconcile::start(node);
    outbox::start(node);
    drive::start(node);
    maintenance::start(node);
    slots::start(node);
    Ok(())
}

/// As [`start_groups`], after a restart. If states were lost, the node already answers requests while it
/// fetches them.
pub(crate) async fn restart_groups(
    node: &Arc<Inner>,
    assignment: Assignment,
) -> Result<(), StartError> {
    let (engine, forced) = (node.env.engine.clone(), node.repairs.forced.load_full());
    let lost = run_blocking(node.env.engine.blocks(), move || {
        if let Some(memberships) = forced.as_ref().and_then(|all| all.memberships.as_ref()) {
            forced_membership::append(&engine, assignment.node, memberships)?;
        }
        let mut lost = Vec::new();
        for group in replicas::kept(engine.as_ref(), assignment)? {
            if is_needed(engine.as_ref(), group)? {
                lost.push(group);
            }
        }
        Ok::<_, StartError>(lost)
    });
    let lost: Vec<GroupId> = lost.await.map_err(StartError::Thread)??;
    if lost.is_empty() {
        return start_groups(node, assignment).await;
    }
    tracing::warn!(groups = ?lost, "fetching the state of groups from peers");
    *node.repairs.fetching.lock() = lost.iter().copied().collect();
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let env = &own.env;
        for group in lost {
            if let Err(fault) = fetch_state(&own.peers, group).await {
                env.fatal.raise(format!("state of group {group}: {}", with_causes(&fault)));
                return;
            }
            env.metrics.states_fetched.inc();
            own.repairs.fetching.lock().remove(&group);
        }
        if let Err(error) = start_groups(&own, assignment).await {
            env.fatal.raise(format!("start the groups: {}", with_causes(&error)));
        }
    });
    Ok(())
}
