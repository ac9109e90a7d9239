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
use crate::membership::rule::is_majority;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::reach;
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
    let chosen = choose(own, &candidates, preference);
    let witness = match chosen {
        None if own < Fitness::Fit => relay::find_witness(node, group, &candidates).await,
        _ => None,
    };
    let Some(to) = chosen.or(witness) else { return false };

    tracing::info!(group = %group.id, %to, fitness = ?own, ?preference, "handing over");
    group.has_led.store(false, Ordering::Relaxed);
    *group.abstains_since.lock() = Instant::now();
    let is_taken = transfer(group, to, node.env.config.timing.outage_max()).await;
    if !is_taken {
        tracing::warn!(group = %group.id, %to, "the successor did not confirm its leadership in time");
    }

    // These moves are optional, and not worth a second outage.
    if matches!(preference, Preference::FewerThan(_)) || witness.or(relayed_to) == Some(to) {
        node.balance.lock().note_offer(to, is_taken);
    }
    *last_attempt = Some(Instant::now());
    true
}

/// The other voters that answer. Their order differs between groups, so that a node's groups go to several successors.
async fn candidates(node: &Inner, group: &Group) -> Vec<Candidate> {
    let view = GroupView::of(&group.report().now());
    let needed = needed_index(node, group, &view);
    let others = group.raft.voter_ids().filter(|id| id != group.raft.node_id()).map(NodeId);
    let heard = others.filter(|id| view.lag.contains_key(id));
    let asked = Vec::from_iter(heard.map(|id| candidate(node, group, id, needed)));
    let mut candidates = Vec::from_iter(join_all(asked).await.into_iter().flatten());
    let first = group.id.0 as usize % candidates.len().max(1);
    candidates.rotate_left(first);
    candidates
}

/// How much of the log a successor must have stored.
///
/// A transfer fails if the rest does not arrive in time, and an election follows. If that election needs this node's
/// vote, only this node can win it, and sends the rest again. On a slow link, a large entry would then never commit.
fn needed_index(node: &Inner, group: &Group, view: &GroupView) -> Option<u64> {
    let own = NodeId(*group.raft.node_id());
    let members = group.report().now().membership_config.clone();
    let is_heard = |id| id != own && view.lag.contains_key(&id);
    // The fault that stops the entries may also have ended the connection to a voter. That voter can still elect.
    let runs = |id| is_heard(id) || id != own && reach::is_reached_by_peer(node, id);

    if commits::are_stuck(node, group) && is_majority(members.membership(), runs) {
        // No voter can catch up, and no write is left to stop.
        None
    } else if is_majority(members.membership(), is_heard) {
        view.committed.max(Some(0))
    } else {
        view.last
    }
}

async fn candidate(
    node: &Inner,
    group: &Group,
    id: NodeId,
    needed: Option<u64>,
) -> Option<Candidate> {
    let said = fitness::ask(node, id, group.id).await?;
    let has_stored = |leader: &Metrics| stored_by(leader, id) >= needed;
    let keeps_up =
        timeout(node.env.config.timing.heartbeat(), group.report().until(has_stored)).await;
    // The peer of a slow leader may have the same fault, and not have noticed yet.
    let is_prompt = !node.health.report().disk.slow || node.health.is_prompt(id);
    Some(Candidate {
        id,
        fitness: said.fitness,
        is_ready: keeps_up == Ok(true) && is_prompt,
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
