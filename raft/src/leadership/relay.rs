//! Passes a leadership through a witness, to a voter that is not linked with the leader.
//!
//! When two data centres lose their link, the voters on the far side get no entries from the leader, and cannot win an
//! election. The witness reaches both sides. It takes the group, brings the far voter up to date, and hands over.
//!
//! A witness serves no wallets, so it waits only for a few seconds. If the voter is too far behind, the group returns,
//! and the witness leaves that voter alone for the pause of the [balance](super::balance). A leader does the same with a
//! witness that has failed to take over.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout_at};
use types::NodeId;

use super::fitness;
use super::rule::{Candidate, Fitness, Preference, choose};
use crate::node::Inner;
use crate::node::group::{Group, Relay};
use crate::node::reach::are_linked;
use crate::node::report::stored_by;
use crate::raft_types::Metrics;
use crate::transport::messages::ControlKind;

/// On the leader: a witness that has agreed to pass the group on to a fit voter.
pub(super) async fn find_witness(
    node: &Inner,
    group: &Group,
    candidates: &[Candidate],
) -> Option<NodeId> {
    let own = NodeId(*group.raft.node_id());
    if far_voters(node, group, own).is_empty() {
        return None;
    }
    let deadline = node.env.config.timing.outage_max();
    let can_relay =
        |it: &&Candidate| it.fitness == Fitness::LastResort && it.is_ready && it.is_steady;
    for witness in candidates.iter().filter(can_relay) {
        let agrees = node.peers.ask(witness.id, group.id, ControlKind::Relay, deadline).await;
        if agrees == Ok(true) {
            return Some(witness.id);
        }
    }
    None
}

/// On the witness: looks for a fit and steady voter that `leader` cannot hand over to. Returns whether there is one.
pub(crate) async fn agree(node: &Inner, group: &Group, leader: NodeId) -> bool {
    let own = NodeId(*group.raft.node_id());
    let mut voters = far_voters(node, group, leader);
    voters.retain(|id| are_linked(node, own, *id));

    let asked = join_all(voters.into_iter().map(|id| candidate(node, group, id))).await;
    let candidates: Vec<_> = asked.into_iter().flatten().collect();
    let Some(to) = choose(Fitness::Fit, &candidates, Preference::Steady) else { return false };

    let until = Instant::now() + node.env.config.timing.propose_deadline();
    *group.relay.lock() = Some(Relay { to, until });
    true
}

/// On a new leader: if it has agreed to pass the group on, waits for that voter to catch up, and returns it.
pub(super) async fn await_successor(node: &Inner, group: &Group) -> Option<NodeId> {
    let relay = group.relay.lock().take();
    let Relay { to, until } = relay.filter(|relay| relay.until > Instant::now())?;
    // The offer counts as failed until the voter has taken over.
    node.balance.lock().note_offer(to, false);

    let has_caught_up = |leader: &Metrics| stored_by(leader, to) >= leader.last_log_index;
    let caught_up = timeout_at(until, group.report().until(has_caught_up)).await;
    (caught_up == Ok(true)).then_some(to)
}

fn far_voters(node: &Inner, group: &Group, leader: NodeId) -> Vec<NodeId> {
    let voters = group.raft.voter_ids().map(NodeId);
    voters.filter(|id| !are_linked(node, leader, *id)).collect()
}

/// The voter can catch up only after this witness has become the leader, so it counts as ready.
async fn candidate(node: &Inner, group: &Group, id: NodeId) -> Option<Candidate> {
    let said = fitness::ask(node, id, group.id).await?;
    let is_steady = node.balance.lock().is_steady(id, Duration::from_millis(said.fit_for_ms));
    let leaderships = said.leaderships;
    Some(Candidate { id, fitness: said.fitness, is_ready: true, is_steady, leaderships })
}
