//! Applies the rule to a group that this node leads. No other code begins a transfer.
//!
//! The leader asks the voters just before it chooses, and serves until then. If the successor does not take over within
//! an election timeout, the group elects a leader as usual.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout};
use types::NodeId;

use super::rule::{Candidate, Fitness, Preference, choose};
use super::{commits, fitness, relay};
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::report::stored_by;
use crate::node::status::GroupView;
use crate::raft_types::Metrics;

/// Hands the group over if the rule chooses another voter. Returns whether it has tried.
pub(crate) async fn hand_over(node: &Inner, group: &Group, preference: Preference) -> bool {
    let mut last_attempt = group.hand_over.lock().await;
    if !group.raft.is_leader() {
        return false;
    }
    let relayed_to = relay::await_successor(node, group).await;
    let preference = relayed_to.map_or(preference, Preference::Node);

    let candidates = candidates(node, group).await;
    let own = fitness::of_replica(node, group);
    let mut successor = choose(own, &candidates, preference);
    if successor.is_none() && own < Fitness::Fit {
        successor = relay::find_witness(node, group, &candidates).await;
    }
    let Some(to) = successor else { return false };

    tracing::info!(group = %group.id, %to, fitness = ?own, ?preference, "handing over");
    group.has_led.store(false, Ordering::Relaxed);
    *group.abstains_since.lock() = Instant::now();
    let is_taken = transfer(group, to, node.env.config.timing.outage_max()).await;
    if !is_taken {
        tracing::warn!(group = %group.id, %to, "the successor did not confirm its leadership in time");
    }

    if matches!(preference, Preference::FewerThan(_)) || relayed_to == Some(to) {
        node.balance.lock().note_offer(to, is_taken);
    }
    *last_attempt = Some(Instant::now());
    true
}

/// The other voters that answer. Their order differs between groups, so that a node's groups go to several successors.
async fn candidates(node: &Inner, group: &Group) -> Vec<Candidate> {
    let view = GroupView::of(&group.report().now());
    let others = group.raft.voter_ids().filter(|id| id != group.raft.node_id()).map(NodeId);
    let heard = others.filter(|id| view.lag.contains_key(id));
    let asked = Vec::from_iter(heard.map(|id| candidate(node, group, id, view.committed)));
    let mut candidates = Vec::from_iter(join_all(asked).await.into_iter().flatten());
    let first = group.id.0 as usize % candidates.len().max(1);
    candidates.rotate_left(first);
    candidates
}

async fn candidate(
    node: &Inner,
    group: &Group,
    id: NodeId,
    committed: Option<u64>,
) -> Option<Candidate> {
    let said = fitness::ask(node, id, group.id).await?;
    let has_stored = |leader: &Metrics| stored_by(leader, id) >= committed.max(Some(0));
    let keeps_up =
        timeout(node.env.config.timing.heartbeat(), group.report().until(has_stored)).await;
    // If no entry commits, no voter can catch up, and no write is left to stop. The transfer then ends in an election.
    let may_take_over = keeps_up == Ok(true) || commits::are_stuck(node, group);
    // The peer of a slow leader may have the same fault, and not have noticed yet.
    let is_prompt = !node.health.report().disk.slow || node.health.is_prompt(id);
    Some(Candidate {
        id,
        fitness: said.fitness,
        is_ready: may_take_over && is_prompt,
        is_steady: node.balance.lock().is_steady(id, Duration::from_millis(said.fit_for_ms)),
        leaderships: said.leaderships,
    })
}

/// Returns whether `to` has become the leader in time.
async fn transfer(group: &Group, to: NodeId, deadline: Duration) -> bool {
    let taken = async {
        group.raft.trigger().transfer_leader(to.0).await.is_ok()
            && group.report().until(|metrics| metrics.current_leader == Some(to.0)).await
    };
    timeout(deadline, taken).await == Ok(true)
}
