//! Adding a node to a cluster.

use futures::future::BoxFuture;
use store::command::{SystemCommand, SystemReply};
use store::formats::FIRST_LEVEL;
use types::{ClusterId, GroupId, NodeId, NodeInfo, NodeState};

use crate::error::ClusterError;
use crate::membership::adopt::{adopt_request, send_adopt};
use crate::membership::bootstrap::{describe, new_node};
use crate::membership::request::OperationId;
use crate::node::Node;
use crate::node::identity::Assignment;
use crate::transport::identify::identify;

impl Node {
    /// Adds a fresh node to this node's cluster, under a new id. The cluster then moves
    /// replicas to it. If the call fails half way, repeat it.
    ///
    /// Returns [`ClusterError::Refused`] if the node belongs to another cluster, was removed or is too old, or
    /// if its name belongs to another directory; [`ClusterError::Unavailable`] if the node or the leader
    /// of group 0 did not answer.
    pub fn join<'a>(
        &'a self,
        operation: OperationId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<NodeId, ClusterError>> {
        Box::pin(async move {
            let (env, groups) = (&self.inner.env, &self.inner.groups);
            let refused = |reason: String| Err(ClusterError::Refused(reason));
            let Some(assignment) = env.cluster.assignment() else {
                return refused(format!("node {} belongs to no cluster itself", env.config.name));
            };
            let (found, reply) = identify(&env.host, address)
                .await
                .map_err(|reason| ClusterError::Unavailable(format!("{address}: {reason}")))?;
            if ClusterId::parse(&reply.cluster).is_ok_and(|found| found != assignment.cluster) {
                return refused(format!("node {} belongs to another cluster", reply.name));
            }
            // A node of the first release reports no format level.
            let known = reply.level.max(FIRST_LEVEL.into());
            let node = describe(NodeId(0), found, reply).map_err(ClusterError::Refused)?;
            let (metadata, registry) = groups.read_system().await?;
            if known < metadata.level.into() {
                return refused(format!(
                    "node {} runs a program that knows format level {known}, and the cluster is at {}: start a newer one",
                    node.name, metadata.level
                ));
            }
            let before = registry.nodes().find(|known| known.incarnation == node.incarnation);
            if before.is_some_and(|known| known.state == NodeState::Removed) {
                return refused(format!(
                    "node {} was removed permanently and still runs on its old directory: stop it, empty \
                     the directory, start it, and let it join again",
                    node.name
                ));
            }
            let command = SystemCommand::RegisterNode(new_node(&node));
            let registered = groups
                .submit_or_refuse(GroupId::SYSTEM, operation.step("register", 0), command)
                .await?;
            let SystemReply::Registered { node: id } = registered else {
                return Err(ClusterError::Unavailable(
                    "group 0 sent an unexpected reply".to_owned(),
                ));
            };
            let (metadata, registry) = groups.read_system().await?;
            let assignment =
                Assignment { node: id, wallet_groups: metadata.wallet_groups(), ..assignment };
            let allow_single_dc = metadata.allow_single_dc();
            let request = adopt_request(assignment, node.incarnation, &registry, allow_single_dc);
            send_adopt(&self.inner, &NodeInfo { id, ..node }, request).await?;
            Ok(id)
        })
    }
}
