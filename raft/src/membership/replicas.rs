//! Deletes this node's replicas of groups that have moved away, and brings them back when they return.
//!
//! A replica is deleted only when the placement and a committed membership both lack the node. Its vote and the
//! position of its last entry stay: with an empty log, the node could later elect a replica that missed the move. A
//! returning replica is therefore like one that lost its state, and fetches it from a peer.
//!
//! A tombstone in the meta column is synced before anything is deleted, and removed when the state is complete again.
//! Groups with a tombstone do not start. An interrupted deletion is repeated.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use store::{Batch, Column, Durability, Engine, Fault, Machine};
use tokio::time::sleep;
use types::{GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::log::keys;
use crate::log::writer::Job;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::groups::Groups;
use crate::node::identity::Assignment;
use crate::raft_types::log_id;
use crate::repair::fetch_state::{fetch_state, is_needed};
use crate::wire::VERSION;

/// Interval between checks whether a group has let go of this node.
const INTERVAL: Duration = Duration::from_millis(500);

/// Every error is one of the disk, and ends the node.
type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// The key of a group's tombstone.
pub(crate) fn tombstone(group: GroupId) -> [u8; 5] {
    let [a, b, c, d] = group.0.to_be_bytes();
    [0x82, a, b, c, d]
}

/// The groups without a tombstone.
pub(crate) fn kept(engine: &dyn Engine, assignment: Assignment) -> Result<Vec<GroupId>, Fault> {
    let mut kept = Vec::new();
    for group in assignment.groups() {
        if engine.get(Column::Meta, &tombstone(group))?.is_none() {
            kept.push(group);
        }
    }
    Ok(kept)
}

/// Starts one task for each wallet group among these.
pub(crate) fn start(node: &Arc<Inner>, own_id: NodeId, groups: impl Iterator<Item = GroupId>) {
    for id in groups.filter(|id| id.holds_wallets()) {
        let own = node.clone();
        node.env.tasks.spawn(async move {
            if let Err(error) = follow_placement(&own.groups, id, own_id).await {
                own.env
                    .fatal
                    .raise(format!("move the replica of group {id}: {}", with_causes(&*error)));
            }
        });
    }
}

async fn follow_placement(groups: &Groups, id: GroupId, own: NodeId) -> Outcome {
    let mut metadata = groups.env.cluster.metadata.subscribe();
    loop {
        if let Some(group) = groups.get(id) {
            loop {
                metadata.wait_for(|known| known.omits(id, own)).await?;
                if has_left(groups, &group, own).await {
                    break;
                }
                sleep(INTERVAL).await;
            }
            groups.stop(group).await;
            let mut batch = Batch::new();
            batch.put(Column::Meta, &tombstone(id), &[VERSION]);
            with_engine(groups, |engine| engine.write(batch, Durability::Synced)).await?;
        }
        delete(groups, id).await?;
        loop {
            metadata.wait_for(|known| known.may_spread(id) && !known.omits(id, own)).await?;
            // After a restart, group 0 passes through old placements again.
            if groups.read_system().await.is_ok_and(|(known, _)| !known.omits(id, own)) {
                break;
            }
            sleep(INTERVAL).await;
        }
        if with_engine(groups, move |engine| is_needed(&*engine, id)).await? {
            fetch_state(&groups.peers, id).await?;
        }
        let mut batch = Batch::new();
        batch.delete(Column::Meta, &tombstone(id));
        with_engine(groups, |engine| engine.write(batch, Durability::Synced)).await?;
        groups.start(own, vec![id]).await?;
        tracing::info!(group = %id, "replica started");
    }
}

/// Whether the current placement and the committed membership both lack this node.
async fn has_left(groups: &Groups, group: &Group, own: NodeId) -> bool {
    if !groups.read_system().await.is_ok_and(|(known, _)| known.omits(group.id, own)) {
        return false;
    }
    groups.remote.ask(group.id).await.is_some_and(|(_, summary)| {
        // The leader may have added this node again since it answered.
        let is_current =
            group.report().now().membership_config.log_id() <= summary.membership.log_id();
        is_current && summary.membership.get_node(&own.0).is_none()
    })
}

/// Deletes the state of a stopped group, and the entries that led to it.
async fn delete(groups: &Groups, group: GroupId) -> Outcome {
    let sync_log = || groups.queue.push_and_wait(|done| Job::Sync { done });
    sync_log().await?;
    let machine = with_engine(groups, move |engine| Machine::open(engine, group)).await?;
    let Some(applied) = machine.applied().position else { return Ok(()) };
    // A state that is older than the start of the log must not move that start back.
    if !with_engine(groups, move |engine| is_needed(&*engine, group)).await? {
        with_engine(groups, |engine| engine.flush(Column::State)).await?;
        groups.queue.push(Job::Purge { group, upto: log_id(&applied) })?;
        sync_log().await?;
    }
    with_engine(groups, move |engine| {
        machine.delete()?;
        // The tombstone would keep the write-ahead log, which has the entries too.
        engine.flush(Column::Meta)?;
        engine.compact(Column::Log, &keys::entry(group, 0), &keys::entries_end(group))
    })
    .await?;
    tracing::info!(%group, "replica deleted");
    Ok(())
}

async fn with_engine<T: Send + 'static>(
    groups: &Groups,
    work: impl FnOnce(Arc<dyn Engine>) -> Result<T, Fault> + Send + 'static,
) -> Outcome<T> {
    let engine = groups.env.engine.clone();
    Ok(run_blocking(engine.blocks(), move || work(engine)).await??)
}
