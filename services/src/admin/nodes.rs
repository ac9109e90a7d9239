//! Forms a cluster, adds and removes its nodes, and moves leaders.

use std::time::Duration;

use http::uri::Authority;
use proto::admin::{BootstrapReply, BootstrapRequest, JoinReply, JoinRequest, NodeRequest};
use raft::NewCluster;
use types::{GroupId, NodeInfo, NodeState};

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};

impl AdminService {
    /// Forms a cluster of this node and its peers.
    pub async fn bootstrap(
        &self,
        operator: &Operator,
        request: BootstrapRequest,
    ) -> Result<BootstrapReply> {
        let BootstrapRequest { peers, wallet_groups, allow_single_dc, region } = request;
        let region = u8::try_from(region)
            .map_err(|_| ServiceError::Malformed(format!("a region is 0 to 255, not {region}")))?;
        peers.iter().try_for_each(|peer| check_address(peer))?;
        let cluster = NewCluster {
            peers,
            wallet_groups,
            regions: vec![region],
            allow_single_dc,
            policy: store::Policy::default(),
        };
        // This node keeps the draft of the cluster on disk, which makes a retry idempotent under any request id.
        let (operation, is_first) = (self.operation(operator, &[])?, self.cx.own_id().is_none());
        let cluster = self.cx.node.bootstrap(operation, &cluster).await?;
        let retention = self.begin_retention(operation, is_first);
        tokio::join!(self.keys.commit_key_of_new_cluster(), retention).1?;
        Ok(BootstrapReply {
            cluster: cluster.as_bytes().to_vec(),
            nodes: self.report(false).await.nodes(),
        })
    }

    /// Adds a node to the cluster.
    pub async fn join(&self, operator: &Operator, request: &JoinRequest) -> Result<JoinReply> {
        check_address(&request.peer)?;
        let operation = self.operation(operator, &request.request_id)?;
        let joined = self.cx.node.join(operation, &request.peer).await?;
        Ok(JoinReply { node: self.report(false).await.node_of(joined) })
    }

    /// Removes a node, and waits at most for `wait` until its replicas have moved.
    pub async fn remove(
        &self,
        operator: &Operator,
        request: &NodeRequest,
        wait: Duration,
    ) -> Result<()> {
        let node = self.node_named(&request.name)?.id;
        Ok(self.cx.node.remove(self.operation(operator, &request.request_id)?, node, wait).await?)
    }

    /// Drains a node, and waits for that at most for `wait`.
    pub async fn drain(
        &self,
        operator: &Operator,
        request: &NodeRequest,
        wait: Duration,
    ) -> Result<()> {
        let node = self.node_named(&request.name)?.id;
        Ok(self.cx.node.drain(self.operation(operator, &request.request_id)?, node, wait).await?)
    }

    /// Transfers the leadership of a group to node `to`, or to the fittest other voter if `to` is empty.
    pub async fn transfer(&self, group: GroupId, to: &str) -> Result<()> {
        let node = &self.cx.node;
        if !node.groups().contains(&group) {
            return Err(ServiceError::NoSuchGroup(group));
        }
        let to = if to.is_empty() { node.successor(group).await? } else { self.node_named(to)?.id };
        Ok(node.transfer(group, to).await?)
    }

    fn node_named(&self, name: &str) -> Result<NodeInfo> {
        let mut nodes = self.cx.node.nodes();
        nodes.retain(|node| node.name == name);
        // A removed node's name can be reused, so prefer the node in service.
        let serving = nodes.iter().position(|node| node.state != NodeState::Removed);
        let found = serving.map(|at| nodes.swap_remove(at)).or_else(|| nodes.pop());
        found.ok_or_else(|| ServiceError::NoSuchNode(name.to_owned()))
    }
}

/// Checks that a peer address has the form HOST:PORT.
fn check_address(peer: &str) -> Result<()> {
    let address: Option<Authority> = peer.parse().ok();
    let is_valid = address.is_some_and(|address| {
        !address.host().is_empty()
            && address.port_u16().is_some_and(|port| port > 0)
            && !address.as_str().contains('@')
    });
    if is_valid {
        return Ok(());
    }
    let problem = format!("a peer's address is HOST:PORT, as 10.0.0.1:7601, not {peer:?}");
    Err(ServiceError::Malformed(problem))
}
