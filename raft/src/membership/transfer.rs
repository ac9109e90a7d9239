//! Leadership transfer.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout_at};
use types::{GroupId, NodeId};

use crate::error::ClusterError;
use crate::membership::rule::is_majority;
use crate::membership::spread;
use crate::node::env::Env;
use crate::node::group::Group;
use crate::node::status::GroupView;
use crate::node::{Inner, Node};
use crate::raft_types::Metrics;
use crate::transport::messages::{ControlKind, DiskHealth};
use crate::transport::peers::Peers;
use crate::wire::encode;

/// How long a node leaves a group to others after it has led it or asked for it.
const CLAIM_AFTER: Duration = Duration::from_secs(600);
/// Time limit for a transfer that an operator requests.
const TRANSFER: Duration = Duration::from_secs(10);

impl Node {
    /// Makes a node the leader of a group, on any node and with any current leader.
    ///
    /// Returns [`ClusterError::Refused`] if the node cannot lead the group; [`ClusterError::Unavailable`] if it
    /// did not take over in time. The group then elects a leader as usual.
    pub fn transfer(&self, group: GroupId, to: NodeId) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let (env, peers) = (&self.inner.env, &self.inner.peers);
            let refused = |reason: String| Err(ClusterError::Refused(reason));
            let groups = &self.inner.groups;
            if !groups.exists(group) {
                return refused(format!("there is no group {group}"));
            }
            let membership = groups.membership(group).await.map_err(ClusterError::Unavailable)?;
            if !membership.voter_ids().any(|voter| voter == to.0) {
                return refused(format!(
                    "node {to} has no vote in group {group}: it cannot lead it"
                ));
            }
            let until = Instant::now() + TRANSFER;
            let late =
                |reason: String| ClusterError::Unavailable(format!("group {group}: {reason}"));
            while Instant::now() < until {
                // A transfer stops the group's writes until the successor or an election ends it.
                let answers = self.inner.health.ask(to, env.config.timing.outage_max()).await;
                if !self.inner.health.may_lead(to) {
                    return refused(format!(
                        "node {to} is a witness, not in service or diverged, or its disk is full, slow or stalled: it \
                         must not lead"
                    ));
                }
                if !answers {
                    sleep(env.config.timing.heartbeat()).await;
                    continue;
                }
                let held = groups.local(group);
                let leader = match &held {
                    Some(held) => held.report().now().current_leader.map(NodeId),
                    None => groups.remote.ask(group).await.map(|(leader, _)| leader),
                };
                match (leader, &held) {
                    (Some(leader), _) if leader == to => return Ok(()),
                    (Some(leader), Some(held)) if Some(leader) == env.cluster.id() => {
                        hand_over(env, held, to, until).await.map_err(late)?;
                    }
                    (Some(leader), _) => {
                        let (kind, body) = (ControlKind::HandOver, encode(&to.0));
                        let asked = peers.call(leader, group, kind, body, TRANSFER).await;
                        asked.map_err(|error| late(error.to_string()))?;
                    }
                    (None, _) => {}
                }
                let Some(mut report) = held.map(|held| held.report()) else {
                    sleep(env.config.timing.heartbeat()).await;
                    continue;
                };
                let again = Instant::now() + env.config.timing.outage_max();
                let taken = |metrics: &Metrics| metrics.current_leader == Some(to.0);
                let _ = timeout_at(until.min(again), report.until(taken)).await;
            }
            Err(late(format!("node {to} did not take over in time")))
        })
    }

    /// Takes this node's share of the leaderships, in a cluster of more than five nodes. Call it regularly while the
    /// node can serve clients. A leadership that an operator transfers stays there for ten minutes.
    pub fn balance_leaders(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Inner { env, groups, peers, .. } = &*self.inner;
            let (metadata, registry) =
                (env.cluster.metadata.borrow().clone(), env.cluster.registry.load_full());
            let Some(own) =
                env.cluster.id().filter(|_| spread::applies(registry.nodes(), &metadata))
            else {
                return;
            };
            for (id, wanted) in spread::leaders(&registry, &metadata) {
                let Some(group) = groups.local(id) else { continue };
                if wanted != own || group.raft.is_leader() {
                    *group.last_led.lock() = (wanted == own).then(Instant::now);
                    continue;
                }
                let is_due = group.last_led.lock().is_none_or(|at| at.elapsed() >= CLAIM_AFTER);
                let Some(leader) = group.report().now().current_leader.filter(|_| is_due) else {
                    continue;
                };
                // A leader takes no writes until its successor has caught up.
                let view = peers
                    .ask::<GroupView>(
                        NodeId(leader),
                        id,
                        ControlKind::Status,
                        env.config.timing.election_max(),
                    )
                    .await;
                if view.is_ok_and(|view| view.has_caught_up(own))
                    && !env.tasks.draining.is_cancelled()
                    && self.inner.health.hears_majority()
                {
                    let outcome = self.transfer(id, own).await;
                    if !matches!(outcome, Err(ClusterError::Refused(_))) {
                        *group.last_led.lock() = Some(Instant::now());
                    }
                    tracing::debug!(group = %id, ?outcome, "asked for the leadership");
                }
            }
        })
    }
}

/// Transfers a group's leadership to `to` and waits until this node no longer leads.
pub(crate) async fn hand_over(
    env: &Env,
    group: &Group,
    to: NodeId,
    until: Instant,
) -> Result<(), String> {
    let mut report = group.report();
    while group.raft.is_leader() {
        if Instant::now() >= until {
            return Err(format!("group {}: node {to} did not take over in time", group.id));
        }
        group.raft.trigger().transfer_leader(to.0).await.map_err(|error| error.to_string())?;
        // The transfer request may have been lost, so it is repeated.
        let again = Instant::now() + env.config.timing.outage_max();
        let given = |metrics: &Metrics| !metrics.state.is_leader();
        let _ = timeout_at(until.min(again), report.until(given)).await;
    }
    Ok(())
}

/// Returns when too few voters to elect another leader have answered for the longest election timeout. A
/// broken connection is re-established within that time.
pub(crate) async fn majority_lost(peers: &Peers, group: &Group) {
    let timing = &peers.env.config.timing;
    let mut missing = None;
    loop {
        // Most transfers are complete before the first check.
        sleep(timing.heartbeat()).await;
        let checked = Instant::now();
        if has_majority(peers, group).await {
            missing = None;
        } else if missing.get_or_insert(checked).elapsed() >= timing.election_max() {
            return;
        }
    }
}

/// Whether the voters that answer, including this node, are a majority.
async fn has_majority(peers: &Peers, group: &Group) -> bool {
    let (own, deadline) = (peers.env.cluster.id(), peers.env.config.timing.election_max());
    let asked = group.raft.voter_ids().map(NodeId).map(|id| async move {
        let asked = peers.ask::<DiskHealth>(id, group.id, ControlKind::Health, deadline);
        let answers = Some(id) == own || asked.await.is_ok();
        answers.then_some(id)
    });
    let present: BTreeSet<NodeId> = join_all(asked).await.into_iter().flatten().collect();
    let report = group.report();
    let seen = report.now();
    is_majority(seen.membership_config.membership(), |id| present.contains(&id))
}
