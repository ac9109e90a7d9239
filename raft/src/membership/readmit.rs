//! Gives a new node id to a machine that lost its directory ([`crate::membership::rejoin`]).
//!
//! The machine's old id is fenced, and its replicas move to other nodes one step at a time; every step keeps the
//! zero-loss rule. When no group contains the old id, one entry of group 0 removes it and registers the new one.

use net::ConnectionIdentity;
use proto::peer::rejoin_reply::Outcome;
use proto::peer::{RejoinReply, RejoinRequest};
use store::command::{NewNode, SystemCommand, SystemReply};
use types::{GroupId, Incarnation, NodeInfo, NodeState};

use crate::error::ClusterError;
use crate::membership::adopt::adopt_request;
use crate::membership::registry::parse_role;
use crate::membership::request::OperationId;
use crate::node::Inner;
use crate::node::identity::Assignment;
use crate::transport::identify::identify;

/// Handles the request of a machine that wants to return. Refuses it if the machine may not return;
/// [`ClusterError::Unavailable`] if it should ask again.
pub(crate) async fn readmit(
    node: &Inner,
    machine: &ConnectionIdentity,
    request: RejoinRequest,
) -> Result<RejoinReply, ClusterError> {
    let refused = |reason: String| ClusterError::Refused(reason);
    let (env, groups) = (&node.env, &node.groups);
    let assignment = env.cluster.assignment().filter(|_| !node.repairs.is_quarantined());
    let assignment = assignment
        .ok_or_else(|| refused("this node is in no cluster itself, or in quarantine".to_owned()))?;
    let malformed = |_| refused("the request is malformed".to_owned());
    let next = Incarnation::parse(&request.next).map_err(malformed)?;
    let former = match request.former.is_empty() {
        true => None,
        false => Some(Incarnation::parse(&request.former).map_err(malformed)?),
    };
    let role = parse_role(&request.role).map_err(|reason| refused(reason.to_owned()))?;
    let (metadata, registry) = groups.read_system().await?;
    let holder = registry.named(&machine.name).ok_or_else(|| {
        refused(format!(
            "no node called {} is in the registry, or an operator removed it: an operator must let it join",
            machine.name
        ))
    })?;
    let id = if holder.incarnation == next {
        holder.id
    } else {
        if let Some(reason) = retire(node, holder, former, &next, &request.reason).await? {
            return Ok(RejoinReply { outcome: Some(Outcome::Waiting(reason)) });
        }
        let new = NewNode {
            name: machine.name.clone(),
            dc: machine.dc.clone(),
            role,
            peer: request.peer,
            endpoint: request.endpoint,
            incarnation: next,
        };
        let content: [&[u8]; 4] =
            [b"return", next.as_bytes(), new.peer.as_bytes(), new.endpoint.as_bytes()];
        let operation = OperationId::of_node(env, &content);
        let registered = groups
            .submit_or_refuse(GroupId::SYSTEM, operation, SystemCommand::RegisterNode(new))
            .await?;
        let SystemReply::Registered { node } = registered else {
            return Err(ClusterError::Unavailable("group 0 sent an unexpected reply".to_owned()));
        };
        tracing::info!(former = %holder.id, now = %node, name = machine.name, "a machine returned under a new id");
        node
    };
    let (_, registry) = groups.read_system().await?;
    let assignment = Assignment { node: id, wallet_groups: metadata.wallet_groups(), ..assignment };
    let adopt = adopt_request(assignment, next, &registry, metadata.allow_single_dc());
    Ok(RejoinReply { outcome: Some(Outcome::Place(adopt)) })
}

/// Retires the old node. Returns the reason to wait, or `None` when no group counts on the node.
async fn retire(
    node: &Inner,
    holder: &NodeInfo,
    former: Option<Incarnation>,
    next: &Incarnation,
    reason: &str,
) -> Result<Option<String>, ClusterError> {
    let (id, groups) = (holder.id, &node.groups);
    if former != Some(holder.incarnation)
        && let Ok((_, reply)) = identify(&node.env.host, &holder.peer).await
        && reply.incarnation == holder.incarnation.as_bytes()[..]
    {
        return Err(ClusterError::Refused(format!(
            "node {id} still runs as {} with its own directory: stop it first",
            holder.name
        )));
    }
    if holder.state != NodeState::Fenced {
        tracing::warn!(node = %id, name = holder.name, reason, "a machine requests a new id; fencing its node");
        let content: [&[u8]; 3] = [b"fence", &id.0.to_be_bytes(), next.as_bytes()];
        let operation = OperationId::of_node(&node.env, &content);
        let fence = SystemCommand::SetNodeState { node: id, state: NodeState::Fenced };
        groups.submit_or_refuse(GroupId::SYSTEM, operation, fence).await?;
    }
    let (metadata, _) = groups.read_system().await?;
    if metadata.places(id) {
        return Ok(Some(format!("node {id} is fenced; its replicas are being placed elsewhere")));
    }
    for group in groups.ids() {
        let summary = groups.summary(group).await.map_err(ClusterError::Unavailable)?;
        // This membership is committed, so no later leader can still count on the node.
        let membership = summary.membership.membership();
        if summary.membership.log_id().is_none() || membership.get_node(&id.0).is_some() {
            return Ok(Some(format!("node {id} is fenced; it is leaving group {group}")));
        }
    }
    Ok(None)
}
