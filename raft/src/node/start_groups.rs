//! Starts a node's groups and the tasks that need them.

use std::sync::Arc;

use types::GroupId;

use crate::disk::run_blocking;
use crate::error::{StartError, with_causes};
use crate::force_quorum::{drive, forced_membership};
use crate::membership::{new_groups, reconcile, replicas};
use crate::node::identity::Assignment;
use crate::node::outbox;
use crate::node::{Inner, follow_system, heartbeats, reconnects};
use crate::repair::fetch_state::is_needed;
use crate::repair::{clean_up, replica};
use crate::{leadership, maintenance, slots};

/// Starts the groups of this node. A wallet group that has lost its state follows when [`replicas`] has fetched it.
pub(crate) async fn start_groups(
    node: &Arc<Inner>,
    assignment: Assignment,
) -> Result<(), StartError> {
    let (engine, mut complete) = (node.env.engine.as_ref(), Vec::new());
    for group in replicas::kept(engine, assignment)? {
        if !is_needed(engine, group)? {
            complete.push(group);
        }
    }
    node.groups.start(assignment.node, complete).await?;
    replica::start(node);
    clean_up::start(node);
    replicas::start(node, assignment.node, assignment.groups());
    new_groups::start(node);
    heartbeats::start(node);
    reconnects::start(node);
    leadership::monitor::start(node);
    follow_system::start(node);
    reconcile::start(node);
    outbox::start(node);
    drive::start(node);
    maintenance::start(node);
    slots::start(node);
    Ok(())
}

/// As [`start_groups`], after a restart. No request works without groups 0 and 1, so the node first fetches their
/// states if it has lost them. It answers peers and operators meanwhile.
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
        for group in [GroupId::SYSTEM, GroupId::PUBLIC] {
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
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let env = &own.env;
        for group in lost {
            if let Err(fault) = own.repairs.fetch(&own.peers, group).await {
                env.fatal.raise(format!("state of group {group}: {}", with_causes(&fault)));
                return;
            }
            env.metrics.states_fetched.inc();
        }
        if let Err(error) = start_groups(&own, assignment).await {
            env.fatal.raise(format!("start the groups: {}", with_causes(&error)));
        }
    });
    Ok(())
}
