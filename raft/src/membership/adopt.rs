//! Adoption: a cluster assigns an id to a fresh node, once, and the node starts its groups.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use openraft::errors::{InitializeError, RaftError};
use proto::peer::AdoptRequest;
use proto::peer::peer_client::PeerClient;
use tonic::Code;
use types::{ClusterId, GroupId, Incarnation, NodeId, NodeInfo};

use crate::disk::run_blocking;
use crate::error::{ClusterError, with_causes};
use crate::membership::registry::NodeRegistry;
use crate::membership::rule;
use crate::node::Inner;
use crate::node::identity::{Assignment, Identity, IdentityFile};
use crate::node::start_groups::start_groups;
use crate::raft_types::Replica;
use crate::transport::connector::Connector;

/// Creates the request that assigns an id to the directory with this incarnation.
pub(crate) fn adopt_request(
    assignment: Assignment,
    incarnation: Incarnation,
    registry: &NodeRegistry,
    allow_single_dc: bool,
) -> AdoptRequest {
    AdoptRequest {
        cluster: Bytes::copy_from_slice(assignment.cluster.as_bytes()),
        node: assignment.node.0,
        incarnation: Bytes::copy_from_slice(incarnation.as_bytes()),
        registry: registry.to_proto(),
        wallet_groups: assignment.wallet_groups,
        initialize: Vec::new(),
        voters: Vec::new(),
        allow_single_dc,
    }
}

/// Reads the assignment and the registry from a request.
pub(crate) fn read_request(
    request: &AdoptRequest,
) -> Result<(Assignment, NodeRegistry), &'static str> {
    let cluster = ClusterId::parse(&request.cluster).map_err(|_| "the request is malformed")?;
    let registry = NodeRegistry::from_proto(request.registry.clone())?;
    let assignment = Assignment::checked(cluster, NodeId(request.node), request.wallet_groups)?;
    Ok((assignment, registry))
}

/// Sends a node its assignment.
pub(crate) async fn send_adopt(
    own: &Arc<Inner>,
    to: &NodeInfo,
    request: AdoptRequest,
) -> Result<(), ClusterError> {
    if to.incarnation == own.env.cluster.identity.load().incarnation {
        return adopt(own, request).await;
    }
    let failed = |reason: &str| {
        ClusterError::Unavailable(format!("node {} at {}: {reason}", to.name, to.peer))
    };
    let channel = Connector::greeting(own.env.host.clone(), &to.peer).connect().await;
    let channel = channel.map_err(|error| failed(&with_causes(&error)))?;
    let adopted = PeerClient::new(channel).adopt(request).await;
    adopted.map(drop).map_err(|status| match status.code() {
        Code::FailedPrecondition => ClusterError::Refused(status.message().to_owned()),
        _ => failed(status.message()),
    })
}

/// Adds this node to a cluster, once. The work continues if the caller stops waiting, and repeating the request
/// is safe.
pub(crate) async fn adopt(node: &Arc<Inner>, request: AdoptRequest) -> Result<(), ClusterError> {
    let own = node.clone();
    let adopted = node.env.tasks.tracker.spawn(async move { take_assignment(&own, request).await });
    adopted.await.unwrap_or_else(|error| Err(unavailable(node, error.to_string())))
}

fn unavailable(node: &Inner, reason: String) -> ClusterError {
    ClusterError::Unavailable(format!("node {}: {reason}", node.env.config.name))
}

async fn take_assignment(node: &Arc<Inner>, request: AdoptRequest) -> Result<(), ClusterError> {
    let (cluster, config) = (&node.env.cluster, &node.env.config);
    let _guard = cluster.adoption.lock().await;
    let refuse = |reason: &str| ClusterError::Refused(format!("node {}: {reason}", config.name));
    let (assignment, registry) = read_request(&request).map_err(refuse)?;
    let present = **cluster.identity.load();
    if present.incarnation.as_bytes()[..] != request.incarnation {
        return Err(refuse("the request is for another directory; identify the node again"));
    }
    match present.assignment {
        Some(found) if (found.cluster, found.node) != (assignment.cluster, assignment.node) => {
            return Err(refuse("it belongs to a cluster already"));
        }
        Some(_) => {}
        None => {
            let is_described = registry.get(assignment.node).is_some_and(|node| {
                node.name == config.name
                    && node.dc == config.dc
                    && node.incarnation == present.incarnation
            });
            if !is_described {
                return Err(refuse("the request does not describe this node"));
            }
            store_assignment(node, assignment, registry).await?;
        }
    }
    let groups = request.initialize.into_iter().map(GroupId);
    initialize(node, groups, &request.voters, request.allow_single_dc).await
}

async fn store_assignment(
    node: &Arc<Inner>,
    assignment: Assignment,
    registry: NodeRegistry,
) -> Result<(), ClusterError> {
    let cluster = &node.env.cluster;
    let identity = Identity { assignment: Some(assignment), ..**cluster.identity.load() };
    let (env, copy) = (node.env.clone(), registry.clone());
    let written = run_blocking(env.engine.blocks(), move || {
        // Save the registry first: a node with an id must know its peers.
        copy.save(env.engine.as_ref()).map_err(|error| with_causes(&error))?;
        IdentityFile::new(&env.config.directory)
            .write(identity)
            .map_err(|error| with_causes(&error))
    });
    let failed = |reason| unavailable(node, reason);
    written.await.map_err(|error| failed(error.to_string()))?.map_err(failed)?;
    cluster.registry.store(Arc::new(registry));
    cluster.identity.store(Arc::new(identity));
    tracing::info!(cluster = %assignment.cluster, node = %assignment.node, "joined the cluster");
    // The identity on disk now names the cluster, so the node runs all groups or restarts.
    start_groups(node, assignment).await.map_err(|error| {
        let reason = with_causes(&error);
        node.env.fatal.raise(format!("start the groups: {reason}"));
        failed(reason)
    })
}

/// Writes the first membership of groups that have none.
async fn initialize(
    node: &Inner,
    groups: impl Iterator<Item = GroupId>,
    voters: &[u64],
    allow_single_dc: bool,
) -> Result<(), ClusterError> {
    let refused = |reason: String| ClusterError::Refused(reason);
    let mut replicas = BTreeMap::new();
    for voter in voters {
        let known = node.env.cluster.node(NodeId(*voter));
        let known = known.ok_or_else(|| refused(format!("node {voter} is not in the registry")))?;
        replicas.insert(*voter, Replica { dc: known.dc });
    }
    for id in groups {
        // A repeated request may find that the group has moved to other nodes.
        if node.groups.is_remote(id) && node.groups.get(id).is_none() {
            continue;
        }
        let group =
            node.groups.get(id).ok_or_else(|| refused(format!("there is no group {id}")))?;
        rule::check_sets(&[replicas.keys().copied().collect()], &replicas, allow_single_dc)
            .map_err(refused)?;
        let failed = |error: &dyn Error| ClusterError::Unavailable(with_causes(error));
        if group.raft.is_initialized().await.map_err(|error| failed(&error))? {
            continue;
        }
        match group.raft.initialize(replicas.clone()).await {
            // If it is not allowed, a leader was faster. Its membership is the same or a later one.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(failed(&error)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If accepted, this start and every later one would reserve watermarks for four billion groups.
    #[test]
    fn assignments_with_an_invalid_number_of_groups_are_refused() {
        let request = |wallet_groups| {
            let cluster = Bytes::copy_from_slice(&[3; 16]);
            AdoptRequest { cluster, node: 7, wallet_groups, ..AdoptRequest::default() }
        };
        for wallet_groups in [1, 4096] {
            let (found, _) = read_request(&request(wallet_groups)).unwrap();
            assert_eq!((found.node, found.wallet_groups), (NodeId(7), wallet_groups));
        }
        for wallet_groups in [0, 4097, u32::MAX] {
            let refused = read_request(&request(wallet_groups)).unwrap_err();
            assert!(refused.contains("1 to 4096 wallet groups"), "{refused}");
        }
        let nowhere = AdoptRequest { cluster: Bytes::copy_from_slice(&[0; 16]), ..request(4) };
        assert!(read_request(&nowhere).is_err());
    }
}
