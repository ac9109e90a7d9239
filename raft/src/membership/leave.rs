//! Draining and removing nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use store::command::SystemCommand;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, NodeState};

use crate::error::ClusterError;
use crate::membership::plan::Plan;
use crate::membership::request::OperationId;
use crate::membership::{reconcile, spread};
use crate::node::Node;
use crate::raft_types::Membership;
use crate::slots::sizes;

/// Interval between checks whether the node is empty.
const INTERVAL: Duration = Duration::from_millis(100);
/// Time for a node to report room or replicas that it has just got.
const REPORT: Duration = Duration::from_secs(6);

impl Node {
    /// Drains a node: it hands over its leaderships, and its replicas move to other nodes. Waits for
    /// that until `deadline`. The node stays registered. Repeat the call to continue waiting.
    ///
    /// [`ClusterError::Refused`], before anything moves, if the remaining nodes cannot keep the
    /// zero-loss rule or lack room; [`ClusterError::Unavailable`] if the node is not empty yet.
    pub fn drain(
        &self,
        operation: OperationId,
        id: NodeId,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let (cluster, until) = (&self.inner.env.cluster, Instant::now() + deadline);
            // No node becomes active again. And one that is drained cannot read group 0.
            if cluster.node(id).is_none_or(|node| node.state == NodeState::Active) {
                self.begin_drain(operation, id).await?;
            }
            while !self.is_empty(id).await {
                if Instant::now() >= until {
                    return Err(ClusterError::Unavailable(format!(
                        "node {id} still has replicas, which are moving to other nodes; try again"
                    )));
                }
                sleep(INTERVAL).await;
            }
            Ok(())
        })
    }

    async fn begin_drain(&self, operation: OperationId, id: NodeId) -> Result<(), ClusterError> {
        let (node, until) = (&*self.inner, Instant::now() + REPORT);
        let refused = |reason| ClusterError::Refused(format!("without node {id}, {reason}"));
        loop {
            let (metadata, registry) = node.groups.read_system().await?;
            match registry.get(id).map(|leaving| leaving.state) {
                None => return Err(ClusterError::Refused(format!("there is no node {id}"))),
                Some(NodeState::Active) => {}
                Some(_) => return Ok(()),
            }
            let left = Vec::from_iter(registry.nodes().filter(|other| other.id != id));
            let plans = reconcile::placements(node, left, &metadata).map_err(refused)?;
            match node.check_receivers(self.copies(&plans).await) {
                Ok(()) => break,
                Err(lack) if Instant::now() >= until => return Err(refused(lack.to_string())),
                Err(_) => sleep(REPORT / 10).await,
            }
        }
        let command = SystemCommand::SetNodeState { node: id, state: NodeState::Draining };
        node.groups
            .submit_or_refuse(GroupId::SYSTEM, operation.step("drain", id.0), command)
            .await
            .map(drop)
    }

    /// The nodes that must catch up before these plans can work, with the bytes that they lack. Those are the new
    /// voters, and the full ones if there is no majority without them. Groups that do not answer are left out.
    async fn copies(&self, plans: &BTreeMap<GroupId, Plan>) -> BTreeMap<NodeId, u64> {
        let node = &*self.inner;
        let of_groups = join_all(self.status().await.groups.into_iter().map(|status| async move {
            let (group, voters) = (status.group, &plans.get(&status.group)?.voters);
            let bytes =
                sizes::of_group(&node.groups, group).await.ok().filter(|bytes| *bytes > 0)?;
            let replica = |id: NodeId| status.replicas.iter().find(|replica| replica.node == id);
            let is_new = |id: NodeId| replica(id).is_none_or(|replica| !replica.voter);
            let is_full = |id: NodeId| node.env.space(id).is_some_and(|space| space.is_full());
            let behind =
                voters.iter().copied().filter(|id| replica(*id).and_then(|it| it.lag) != Some(0));
            let needs_full = behind.clone().filter(|id| is_full(*id)).count() * 2 >= voters.len();
            let receivers = behind.filter(|id| is_new(*id) || needs_full && is_full(*id));
            Some(Vec::from_iter(receivers.map(|id| (id, node.rest_of_copy(id, group, bytes)))))
        }));
        let mut copies = BTreeMap::<_, u64>::new();
        for (id, bytes) in of_groups.await.into_iter().flatten().flatten() {
            let sum = copies.entry(id).or_default();
            *sum = sum.saturating_add(bytes);
        }
        copies
    }

    /// Drains a node and removes it permanently. Its machine may join again with an empty directory, as
    /// a new node.
    pub fn remove(
        &self,
        operation: OperationId,
        id: NodeId,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            self.drain(operation, id, deadline).await?;
            let command = SystemCommand::SetNodeState { node: id, state: NodeState::Removed };
            let operation = operation.step("remove", id.0);
            self.inner.groups.submit_or_refuse(GroupId::SYSTEM, operation, command).await.map(drop)
        })
    }

    /// Number of voters of each wallet group after a node is drained or removed; `None` if the remaining nodes
    /// cannot keep the zero-loss rule.
    pub fn voters_without(&self, id: NodeId) -> Option<usize> {
        let cluster = &self.inner.env.cluster;
        let metadata = cluster.metadata.borrow().clone();
        let registry = cluster.registry.load();
        let left = registry.nodes().filter(|node| node.id != id);
        spread::size(left, &metadata, self.config().maintenance.replicas)
    }

    /// Whether it is known that no placement and no membership contains the node.
    async fn is_empty(&self, id: NodeId) -> bool {
        let (cluster, groups) = (&self.inner.env.cluster, &self.inner.groups);
        let lacks = |membership: &Membership| membership.get_node(&id.0).is_none();
        if cluster.id() == Some(id) {
            // A replica does not learn that its group has dropped it.
            let leaders = join_all(groups.ids().map(|group| groups.remote.ask(group))).await;
            return leaders
                .into_iter()
                .all(|it| it.is_some_and(|(_, of)| lacks(of.membership.membership())));
        }
        groups.read_system().await.is_ok_and(|(metadata, _)| !metadata.places(id))
            && groups.memberships().await.is_ok_and(|all| all.values().all(lacks))
    }
}
