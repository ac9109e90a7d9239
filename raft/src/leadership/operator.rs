//! Brings an operator's preference to the leader of a group, from any node.

use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout};
use types::{GroupId, NodeId};

use super::fitness;
use super::hand_over::hand_over;
use super::rule::{Candidate, Fitness, Preference, choose};
use crate::error::ClusterError;
use crate::node::{Inner, Node};
use crate::transport::messages::ControlKind;
use crate::wire::encode;

const TIMEOUT: Duration = Duration::from_secs(10);

impl Node {
    /// Makes a node the leader of a group. The balance leaves the group there for ten minutes.
    ///
    /// Returns [`ClusterError::Refused`] if the node has no vote or is less fit than the leader, and
    /// [`ClusterError::Unavailable`] if it did not take over in time.
    pub fn transfer(&self, group: GroupId, to: NodeId) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let node = &*self.inner;
            if !voters(node, group).await?.contains(&to) {
                let reason = format!("node {to} has no vote in group {group}: it cannot lead it");
                return Err(ClusterError::Refused(reason));
            }
            let attempts = async {
                while !attempt(node, group, to).await? {
                    sleep(node.env.config.timing.heartbeat()).await;
                }
                Ok(())
            };
            timeout(TIMEOUT, attempts).await.unwrap_or_else(|_| {
                Err(ClusterError::Unavailable(format!(
                    "group {group}: node {to} did not take over in time; check that it runs and has caught up"
                )))
            })
        })
    }

    /// The fittest voter of a group, other than its leader.
    pub fn successor(&self, group: GroupId) -> BoxFuture<'_, Result<NodeId, ClusterError>> {
        Box::pin(async move {
            let node = &*self.inner;
            let leader = leader(node, group).await;
            let others = voters(node, group).await?.into_iter().filter(|id| Some(*id) != leader);
            let asked = join_all(others.map(|id| ask(node, id, group)));
            let candidates = Vec::from_iter(asked.await.into_iter().flatten());
            choose(Fitness::Refuses, &candidates, Preference::Leader).ok_or_else(|| {
                ClusterError::Refused(format!("no node but its leader can lead group {group}"))
            })
        })
    }
}

async fn voters(node: &Inner, group: GroupId) -> Result<Vec<NodeId>, ClusterError> {
    if !node.groups.exists(group) {
        return Err(ClusterError::Refused(format!("there is no group {group}")));
    }
    let membership = node.groups.membership(group).await.map_err(ClusterError::Unavailable)?;
    Ok(membership.voter_ids().map(NodeId).collect())
}

async fn leader(node: &Inner, group: GroupId) -> Option<NodeId> {
    match node.groups.local(group) {
        Some(held) => held.report().now().current_leader.map(NodeId),
        None => node.groups.remote.ask(group).await.map(|(leader, _)| leader),
    }
}

/// Only the leader knows whether a candidate is ready, and checks that itself.
async fn ask(node: &Inner, id: NodeId, group: GroupId) -> Option<Candidate> {
    let fitness = fitness::ask(node, id, group).await?.fitness;
    Some(Candidate { id, fitness, is_ready: true, is_steady: false, leaderships: 0 })
}

/// Returns whether `to` leads.
async fn attempt(node: &Inner, group: GroupId, to: NodeId) -> Result<bool, ClusterError> {
    let Some(from) = leader(node, group).await else { return Ok(false) };
    let (Some(old), Some(new)) = tokio::join!(ask(node, from, group), ask(node, to, group)) else {
        return Ok(false);
    };
    if choose(old.fitness, &[new], Preference::Node(to)).is_none() {
        let causes = new.fitness.causes();
        return Err(ClusterError::Refused(format!("node {to} {causes}: it must not lead")));
    }
    let held_by = |id| node.groups.get(group).filter(|_| node.env.cluster.id() == Some(id));
    // Only the next leader shows whether these requests have worked. Older programs refuse the first.
    let deadline = node.env.config.timing.read_deadline();
    match held_by(to) {
        Some(held) => *held.preferred_at.lock() = Some(Instant::now()),
        None => _ = node.peers.call(to, group, ControlKind::Prefer, Bytes::new(), deadline).await,
    }
    match held_by(from) {
        _ if from == to => return Ok(true),
        Some(held) => _ = hand_over(node, &held, Preference::Node(to)).await,
        None => {
            _ = node.peers.call(from, group, ControlKind::HandOver, encode(&to.0), deadline).await
        }
    }
    Ok(leader(node, group).await == Some(to))
}
