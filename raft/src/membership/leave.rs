//! Draining and removing nodes.

use std::time::Duration;

use futures::future::BoxFuture;
use store::command::SystemCommand;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, NodeState};

use crate::error::ClusterError;
use crate::membership::request::OperationId;
use crate::membership::{plan, spread};
use crate::node::Node;

/// Interval between checks whether the node is empty.
const INTERVAL: Duration = Duration::from_millis(100);

impl Node {
    /// Drains a node: it hands over its leaderships, and its replicas move to other nodes. Waits for
    /// that until `deadline`. The node stays registered. Repeat the call to continue waiting.
    ///
    /// [`ClusterError::Refused`], before anything moves, if the remaining nodes cannot keep the
    /// zero-loss rule or the node is this one; [`ClusterError::Unavailable`] if the node is not empty
    /// yet.
    pub fn drain(
        &self,
        operation: OperationId,
        id: NodeId,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let groups = &self.inner.groups;
            let refused = |reason: String| Err(ClusterError::Refused(reason));
            if self.inner.env.cluster.id() == Some(id) {
                return refused(format!(
                    "node {id} cannot drain itself: ask another node of the cluster"
                ));
            }
            let until = Instant::now() + deadline;
            let (metadata, registry) = groups.read_system().await?;
            let Some(node) = registry.get(id) else {
                return refused(format!("there is no node {id}"));
            };
            match node.state {
                NodeState::Removed => return Ok(()),
                NodeState::Draining | NodeState::Fenced => {}
                NodeState::Active => {
                    let left = registry.nodes().filter(|other| other.id != id);
                    if let Err(reason) = plan::place(left, &[], metadata.allow_single_dc()) {
                        return refused(format!("without node {id}, {reason}"));
                    }
                    let state = NodeState::Draining;
                    let command = SystemCommand::SetNodeState { node: id, state };
                    groups
                        .submit_or_refuse(GroupId::SYSTEM, operation.step("drain", id.0), command)
                        .await?;
                }
            }
            while Instant::now() < until {
                let (metadata, _) = groups.read_system().await?;
                if !metadata.places(id) && !self.may_hold_replica(id).await {
                    return Ok(());
                }
                sleep(INTERVAL).await;
            }
            Err(ClusterError::Unavailable(format!(
                "node {id} still has replicas, which are moving to other nodes; try again"
            )))
        })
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

    /// Whether the membership of any group still contains the node, or is not known.
    async fn may_hold_replica(&self, id: NodeId) -> bool {
        let Ok(memberships) = self.inner.groups.memberships().await else { return true };
        memberships.values().any(|membership| membership.get_node(&id.0).is_some())
    }
}
