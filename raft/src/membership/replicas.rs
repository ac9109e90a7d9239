//! Deletes this node's replicas of groups that have moved away, and brings them back when they return.
//!
//! A replica is deleted only when the placement and a committed membership both lack the node, and a remaining
//! replica knows of no damage. Its vote and the
//! position of its last entry stay: with an empty log, the node could later elect a replica that missed the move. A
//! returning replica is therefore like one that lost its state, and fetches it from a peer.
//!
//! A tombstone in the meta column is synced before anything is deleted, and removed when the state is complete again.
//! Groups with a tombstone do not start. An interrupted deletion is repeated.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use store::engine::KeyRanges;
use store::{Batch, Column, Durability, Engine, Fault, Machine, Reader};
use tokio::time::sleep;
use types::{GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::log::keys::{self, tombstone};
use crate::log::writer::Job;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::groups::Groups;
use crate::node::identity::Assignment;
use crate::raft_types::log_id;
use crate::repair::fetch_state::is_needed;
use crate::repair::offer;
use crate::wire::VERSION;

/// Interval between checks whether a group has let go of this node.
const INTERVAL: Duration = Duration::from_millis(500);

/// Every error is one of the disk, and ends the node.
type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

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
            if let Err(error) = follow_placement(&own, id, own_id).await {
                own.env
                    .fatal
                    .raise(format!("move the replica of group {id}: {}", with_causes(&*error)));
            }
        });
    }
}

async fn follow_placement(node: &Inner, id: GroupId, own: NodeId) -> Outcome {
    let groups = &node.groups;
    let has_lost_its_state = groups.get(id).is_none()
        && with_engine(groups, move |engine| engine.get(Column::Meta, &tombstone(id)))
            .await?
            .is_none();
    if has_lost_its_state {
        tracing::warn!(groups = ?[id], "fetching the state of groups from peers");
        node.repairs.fetch(&node.peers, id).await?;
        node.env.metrics.states_fetched.inc();
        groups.start(own, vec![id]).await?;
    }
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
            node.repairs.fetch(&node.peers, id).await?;
        }
        let mut batch = Batch::new();
        batch.delete(Column::Meta, &tombstone(id));
        with_engine(groups, |engine| engine.write(batch, Durability::Synced)).await?;
        groups.start(own, vec![id]).await?;
        tracing::info!(group = %id, "replica started");
    }
}

/// Whether the current placement and the committed membership both lack this node, and no replica needs its rows.
async fn has_left(groups: &Groups, group: &Group, own: NodeId) -> bool {
    if !groups.read_system().await.is_ok_and(|(known, _)| known.omits(group.id, own)) {
        return false;
    }
    let Some((_, summary)) = groups.remote.ask(group.id).await else { return false };
    let is_member = |id: NodeId| summary.membership.get_node(&id.0).is_some();
    if is_member(own) {
        return false;
    }
    for peer in groups.env.cluster.others() {
        if is_member(peer.id)
            && let Some(offer) =
                offer::ask(&groups.peers, &peer, group.id, &KeyRanges::default()).await
            && offer.is_whole
        {
            // The leader may have added this node again since it answered.
            return group.report().now().membership_config.log_id() <= summary.membership.log_id();
        }
    }
    false
}

/// Deletes the state of a stopped group, and the entries that led to it. The garbage collection frees their space.
async fn delete(groups: &Groups, group: GroupId) -> Outcome {
    let sync_log = || groups.queue.push_and_wait(|done| Job::Sync { done });
    sync_log().await?;
    let machine = with_engine(groups, move |engine| Machine::open_lost(engine, group)).await?;
    let applied = with_engine(groups, move |engine| {
        let reader = Reader::open(&*engine, group)?;
        let has_gaps = !reader.gaps().is_empty();
        reader
            .position()
            .or_else(|fault| if fault.is_gap() { Ok(None) } else { Err(fault) })
            .map(|at| (at, has_gaps))
    });
    let (applied, has_gaps) = applied.await?;
    let log = keys::entry(group, 0)..keys::entries_end(group);
    if applied.is_none() && !has_gaps {
        // The node may have stopped before it freed the space.
        let left = with_engine(groups, move |engine| {
            let (from, to) = Reader::open(&*engine, group)?.prefix().range();
            let mut left = Vec::new();
            for (column, range) in [(Column::State, from..to), (Column::Log, log)] {
                if engine.snapshot().size(column, &range.start, &range.end)? > 0 {
                    left.push((column, range));
                }
            }
            Ok(left)
        });
        let left = left.await?;
        groups.deleted.lock().extend(left);
        return Ok(());
    }
    // A state that is older than the start of the log must not move that start back.
    if let Some(applied) = applied
        && !with_engine(groups, move |engine| is_needed(&*engine, group)).await?
    {
        with_engine(groups, |engine| engine.flush(Column::State)).await?;
        groups.queue.push(Job::Purge { group, upto: log_id(&applied) })?;
        sync_log().await?;
    }
    let state = with_engine(groups, move |engine| {
        let state = machine.delete()?;
        // The tombstone would keep the write-ahead log, which has the entries too.
        engine.flush(Column::Meta)?;
        engine.flush(Column::Log)?;
        Ok(state)
    })
    .await?;
    groups.deleted.lock().extend([(Column::State, state), (Column::Log, log)]);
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
