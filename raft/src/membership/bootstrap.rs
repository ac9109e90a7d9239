//! Cluster bootstrap: one explicit request to one fresh node.
//!
//! The node identifies the other nodes, stores a draft of the cluster, assigns each node its id, has
//! the groups' first memberships written (group g by the g-th node, which spreads the leaders), and
//! bootstraps each group with one command. After an interruption, a repeated request continues from the
//! stored draft: no node gets two ids, and no group is bootstrapped twice.
//!
//! ```text
//! draft: 1 version = 1 | 16 cluster | 4 wallet groups | 1 allow_single_dc | 4+n node registry
//! ```

use std::collections::BTreeSet;

use futures::future::{BoxFuture, join_all, try_join_all};
use net::ConnectionIdentity;
use proto::peer::{AdoptRequest, IdentifyReply};
use rand::Rng;
use store::command::{Bootstrap, NewNode, SystemCommand};
use store::{Batch, Column, Durability, Engine, Policy};
use types::layout::{FormatError, Reader, Writer};
use types::{ClusterId, GroupId, Incarnation, NodeId, NodeInfo, NodeState, Rejection};

use crate::config::WALLET_GROUPS;
use crate::disk::run_blocking;
use crate::error::{ClusterError, with_causes};
use crate::membership::adopt::{adopt_request, send_adopt};
use crate::membership::registry::{NodeRegistry, parse_role};
use crate::membership::request::OperationId;
use crate::membership::{rule, spread};
use crate::node::Node;
use crate::node::identity::Assignment;
use crate::raft_types::Replica;
use crate::transport::identify::identify;
use crate::wire::{Format, decode, encode};

const KEY: [u8; 1] = [0x81];

/// Settings of a new cluster.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// Peer addresses of the first nodes, including this one: `host:port`. All of them vote in every
    /// group.
    pub peers: Vec<String>,
    /// 0 for as many as the nodes need.
    pub wallet_groups: u32,
    /// The residency regions that the cluster serves, ascending.
    pub regions: Vec<u8>,
    /// Allows voter sets with which the loss of one data centre can lose acknowledged writes.
    pub allow_single_dc: bool,
    /// Initial limits of every group.
    pub policy: Policy,
}

/// The planned cluster. It is stored before any other node learns of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Draft {
    pub(crate) cluster: ClusterId,
    pub(crate) wallet_groups: u32,
    pub(crate) allow_single_dc: bool,
    pub(crate) registry: NodeRegistry,
}

impl Node {
    /// Creates a cluster of fresh nodes. If it fails half way, repeat it with the same settings.
    ///
    /// Returns [`ClusterError::Refused`] if a node is not fresh, the voters break the zero-loss rule, or the
    /// settings differ from those of the first attempt. [`ClusterError::Unavailable`] if a node did not
    /// answer.
    pub fn bootstrap<'a>(
        &'a self,
        operation: OperationId,
        new: &'a NewCluster,
    ) -> BoxFuture<'a, Result<ClusterId, ClusterError>> {
        Box::pin(async move {
            let draft = self.draft(new).await?;
            let nodes: Vec<NodeInfo> = draft.registry.nodes().cloned().collect();
            let groups: Vec<GroupId> =
                (0..GroupId::FIRST_WALLET.0 + draft.wallet_groups).map(GroupId).collect();
            // All nodes know each other before the first vote request.
            try_join_all(nodes.iter().map(|node| self.assign(&draft, node, Vec::new()))).await?;
            let share = |at: usize| {
                let groups = groups.iter().map(|group| group.0);
                groups.filter(|group| *group as usize % nodes.len() == at).collect()
            };
            let numbered = nodes.iter().enumerate();
            let started = numbered.map(|(at, node)| self.assign(&draft, node, share(at)));
            try_join_all(started).await?;

            let bootstrap = Bootstrap {
                cluster: draft.cluster,
                nodes: nodes.iter().map(new_node).collect(),
                wallet_groups: draft.wallet_groups,
                regions: new.regions.clone(),
                allow_single_dc: draft.allow_single_dc,
                policy: new.policy.clone(),
            };
            let outcomes = join_all(groups.iter().map(|group| {
                let operation = operation.step("bootstrap", group.0.into());
                let command = SystemCommand::Bootstrap(bootstrap.clone());
                self.inner.groups.submit(*group, operation, command)
            }));
            for outcome in outcomes.await {
                match outcome? {
                    // Bootstrapped by an earlier attempt under another request id.
                    Ok(_) | Err(Rejection::Exists) => {}
                    Err(rejection) => return Err(ClusterError::Refused(rejection.to_string())),
                }
            }
            tracing::info!(cluster = %draft.cluster, nodes = nodes.len(), groups = groups.len(), "cluster bootstrapped");
            Ok(draft.cluster)
        })
    }

    /// Returns the stored draft, or creates and stores one.
    async fn draft(&self, new: &NewCluster) -> Result<Draft, ClusterError> {
        let refused = |reason: String| ClusterError::Refused(reason);
        let stored = match load_draft(self.inner.env.engine.as_ref()).map_err(refused)? {
            Some(stored) => stored,
            None if self.identity().assignment.is_some() => {
                return Err(refused(format!(
                    "node {} belongs to a cluster already; if a bootstrap was interrupted, \
                     repeat it at the node that began it",
                    self.config().name
                )));
            }
            None => {
                let draft = self.create_draft(new).await?;
                let stored = self.store_draft(draft.clone()).await?;
                if stored == draft {
                    return Ok(draft);
                }
                stored
            }
        };
        let is_same = [0, stored.wallet_groups].contains(&new.wallet_groups)
            && stored.allow_single_dc == new.allow_single_dc
            && self.are_at(&stored.registry, &new.peers).await?;
        if is_same {
            return Ok(stored);
        }
        let peers: Vec<_> = stored.registry.nodes().map(|node| node.peer.as_str()).collect();
        Err(refused(format!(
            "a bootstrap was begun here with the nodes {}, {} wallet groups and allow_single_dc = {}; \
             repeat the same request",
            peers.join(", "),
            stored.wallet_groups,
            stored.allow_single_dc
        )))
    }

    /// Whether exactly the nodes of the registry are behind these addresses. An address may differ from
    /// the one that the node gives to its peers.
    async fn are_at(
        &self,
        registry: &NodeRegistry,
        peers: &[String],
    ) -> Result<bool, ClusterError> {
        let known: BTreeSet<&str> = registry.nodes().map(|node| node.peer.as_str()).collect();
        if known == peers.iter().map(String::as_str).collect() {
            return Ok(true);
        }
        let answers = self.identify_all(peers).await?;
        let found: BTreeSet<&[u8]> =
            answers.iter().map(|(_, reply)| reply.incarnation.as_ref()).collect();
        Ok(found == registry.nodes().map(|node| node.incarnation.as_bytes().as_slice()).collect())
    }

    async fn identify_all(
        &self,
        peers: &[String],
    ) -> Result<Vec<(ConnectionIdentity, IdentifyReply)>, ClusterError> {
        try_join_all(peers.iter().map(|peer| async move {
            let answer = identify(&self.inner.env.host, peer).await;
            answer.map_err(|reason| ClusterError::Unavailable(format!("{peer}: {reason}")))
        }))
        .await
    }

    /// Stores a draft unless there is one already, from an earlier attempt that was abandoned. Returns
    /// the stored draft.
    async fn store_draft(&self, draft: Draft) -> Result<Draft, ClusterError> {
        let env = self.inner.env.clone();
        let guard = env.cluster.adoption.clone().lock_owned().await;
        let written = run_blocking(env.engine.blocks(), move || {
            let _guard = guard;
            let engine = env.engine.as_ref();
            if let Some(stored) = load_draft(engine)? {
                return Ok(stored);
            }
            let mut batch = Batch::new();
            batch.put(Column::Meta, &KEY, &encode(&draft));
            engine.write(batch, Durability::Synced).map_err(|fault| with_causes(&fault))?;
            Ok(draft)
        });
        let failed = |reason: String| {
            ClusterError::Unavailable(format!("store the draft of the new cluster: {reason}"))
        };
        written.await.map_err(|error| failed(error.to_string()))?.map_err(failed)
    }

    async fn create_draft(&self, new: &NewCluster) -> Result<Draft, ClusterError> {
        let refuse = |reason: String| Err(ClusterError::Refused(reason));
        let wallet_groups = match new.wallet_groups {
            0 => spread::groups_for(new.peers.len()),
            count if WALLET_GROUPS.contains(&count) => count,
            count => return refuse(format!("there must be 1 to 4096 wallet groups, not {count}")),
        };
        let mut nodes: Vec<NodeInfo> = Vec::new();
        for (id, (found, reply)) in (1..).zip(self.identify_all(&new.peers).await?) {
            let name = reply.name.clone();
            if !reply.cluster.is_empty() {
                return refuse(format!("node {name} belongs to a cluster already"));
            }
            if nodes.iter().any(|node| node.name == name) {
                return refuse(format!("two of the addresses lead to node {name}"));
            }
            nodes.push(describe(NodeId(id), found, reply).map_err(ClusterError::Refused)?);
        }
        if !nodes.iter().any(|node| node.incarnation == self.identity().incarnation) {
            return refuse(format!(
                "node {} is missing in the request; name it too",
                self.config().name
            ));
        }
        let replicas =
            nodes.iter().map(|node| (node.id.0, Replica { dc: node.dc.clone() })).collect();
        let voters = nodes.iter().map(|node| node.id.0).collect();
        rule::check_sets(&[voters], &replicas, new.allow_single_dc)
            .map_err(ClusterError::Refused)?;
        let mut cluster = [0; ClusterId::LEN];
        rand::rng().fill_bytes(&mut cluster);
        Ok(Draft {
            cluster: ClusterId::from_bytes(cluster),
            wallet_groups,
            allow_single_dc: new.allow_single_dc,
            registry: NodeRegistry::new(nodes),
        })
    }

    /// Assigns a node its id. The node writes the first membership of the groups `initialize`.
    async fn assign(
        &self,
        draft: &Draft,
        node: &NodeInfo,
        initialize: Vec<u32>,
    ) -> Result<(), ClusterError> {
        let &Draft { cluster, wallet_groups, allow_single_dc, ref registry } = draft;
        let assignment = Assignment { cluster, node: node.id, wallet_groups };
        let request = AdoptRequest {
            initialize,
            voters: registry.nodes().map(|node| node.id.0).collect(),
            ..adopt_request(assignment, node.incarnation, registry, allow_single_dc)
        };
        send_adopt(&self.inner, node, request).await
    }
}

/// Registry entry of a node with this id, from the node's description of itself.
pub(crate) fn describe(
    id: NodeId,
    found: ConnectionIdentity,
    reply: IdentifyReply,
) -> Result<NodeInfo, String> {
    Ok(NodeInfo {
        id,
        name: found.name,
        dc: found.dc,
        role: parse_role(&reply.role)?,
        peer: reply.peer,
        endpoint: reply.endpoint,
        incarnation: Incarnation::parse(&reply.incarnation).map_err(|error| error.to_string())?,
        state: NodeState::Active,
    })
}

/// The registration request for a node.
pub(crate) fn new_node(node: &NodeInfo) -> NewNode {
    let NodeInfo { name, dc, role, peer, endpoint, incarnation, .. } = node.clone();
    NewNode { name, dc, role, peer, endpoint, incarnation }
}

fn load_draft(engine: &dyn Engine) -> Result<Option<Draft>, String> {
    let stored = engine.get(Column::Meta, &KEY).map_err(|fault| with_causes(&fault))?;
    stored.map(|stored| decode(&stored)).transpose().map_err(|error| error.to_string())
}

impl Format for Draft {
    const NAME: &'static str = "new cluster";

    fn write(&self, writer: Writer) -> Writer {
        let writer = writer.bytes(self.cluster).u32(self.wallet_groups).flag(self.allow_single_dc);
        writer.sized(encode(&self.registry))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let cluster = ClusterId::from_bytes(reader.fixed("cluster")?);
        let wallet_groups = reader.u32("wallet groups")?;
        let is_possible = WALLET_GROUPS.contains(&wallet_groups);
        reader.require(is_possible, "number of wallet groups", "1 to 4096")?;
        let allow_single_dc = reader.flag("permission for a single data centre")?;
        let registry = decode(reader.sized("node registry")?)?;
        Ok(Draft { cluster, wallet_groups, allow_single_dc, registry })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use net::metrics::Registry;
    use store::engine::memory::MemoryEngine;

    use super::*;
    use crate::NodeConfig;
    use crate::membership::registry::test_node;
    use testkit::certificates::Certificate;

    /// A cluster of one node in which only group 0 is bootstrapped.
    pub(crate) struct HalfBootstrapped {
        pub(crate) node: Node,
        draft: Draft,
        info: NodeInfo,
        command: SystemCommand,
        _directory: tempfile::TempDir,
    }

    async fn start_unassigned() -> (Node, tempfile::TempDir) {
        let directory = tempfile::tempdir().unwrap();
        let config = NodeConfig::test("node-1", "a", "127.0.0.1:1", directory.path());
        let (tls, engine) =
            (Certificate::authority("test CA").node("node-1", "a"), Arc::new(MemoryEngine::new()));
        (Node::start(config, engine, tls, &mut Registry::default()).await.unwrap(), directory)
    }

    #[tokio::test]
    async fn a_node_reports_its_room_before_it_runs_groups() {
        let (node, _directory) = start_unassigned().await;

        assert!(node.room() > 0);
        node.shutdown(Duration::ZERO).await;
    }

    /// The groups `initialize` have their first membership.
    pub(crate) async fn bootstrap_group_0(initialize: Vec<u32>) -> HalfBootstrapped {
        let (node, directory) = start_unassigned().await;
        let info = NodeInfo {
            incarnation: node.identity().incarnation,
            peer: node.config().peer.clone(),
            endpoint: node.config().endpoint.clone(),
            ..test_node(1, "a")
        };
        let draft = Draft {
            cluster: ClusterId::from_bytes([7; 16]),
            wallet_groups: 1,
            allow_single_dc: true,
            registry: NodeRegistry::new([info.clone()]),
        };
        let command = SystemCommand::Bootstrap(Bootstrap {
            cluster: draft.cluster,
            nodes: vec![new_node(&info)],
            wallet_groups: 1,
            regions: vec![0],
            allow_single_dc: true,
            policy: Policy::default(),
        });
        node.assign(&draft, &info, initialize).await.unwrap();
        let operation = OperationId::named("test", &[]);
        node.inner
            .groups
            .submit_or_refuse(GroupId::SYSTEM, operation, command.clone())
            .await
            .unwrap();
        HalfBootstrapped { node, draft, info, command, _directory: directory }
    }

    /// Once group 0 is bootstrapped, a wallet group whose first membership has not arrived counts as remote.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_wallet_group_may_get_its_first_membership_after_group_0_is_bootstrapped() {
        let HalfBootstrapped { node, draft, info, command, _directory } =
            bootstrap_group_0(vec![0]).await;
        let (groups, late) = (&node.inner.groups, GroupId::FIRST_WALLET);
        let mut metadata = node.inner.env.cluster.metadata.subscribe();
        metadata.wait_for(|known| known.may_spread(late)).await.unwrap();
        assert!(groups.is_remote(late));

        let (submitted, assigned) = tokio::join!(
            biased;
            groups.submit_or_refuse(late, OperationId::named("test", &[]), command),
            node.assign(&draft, &info, vec![late.0])
        );
        assigned.unwrap();
        submitted.unwrap();
        node.shutdown(Duration::ZERO).await;
    }
}
