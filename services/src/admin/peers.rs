//! Nodes exchange descriptions: the state of their epoch key, and the digests of their replicas.

use std::time::Duration;

use futures::future::join_all;
use proto::peer::{DescribeReply, DescribeRequest, ReplicaDigest, SettingDigest};
use types::{GroupId, NodeId};

use super::AdminService;
use crate::context::peers::Connection;

/// Longest wait for another node's description.
const TIMEOUT: Duration = Duration::from_secs(1);

impl AdminService {
    /// Asks another node to describe itself; `None` if it does not answer in time.
    pub(crate) async fn describe_peer(&self, id: NodeId) -> Option<DescribeReply> {
        if !self.cx.is_peer(id) {
            return None;
        }
        let reply = self.cx.call_peer(
            id,
            Connection::Requests,
            Some(TIMEOUT),
            |mut peer, hello| async move { peer.describe(DescribeRequest { hello }).await },
        );
        reply.await.ok()
    }

    /// The descriptions of all data nodes, this one included.
    pub(super) async fn describe_data_nodes(&self) -> Vec<Option<DescribeReply>> {
        join_all(self.cx.data_nodes().into_iter().map(|node| self.describe_node(node.id))).await
    }

    pub(super) async fn describe_node(&self, id: NodeId) -> Option<DescribeReply> {
        match self.cx.own_id() == Some(id) {
            true => Some(self.describe()),
            false => self.describe_peer(id).await,
        }
    }

    /// Describes this node to another one.
    pub fn describe(&self) -> DescribeReply {
        let node = &self.cx.node;
        // A read would hang.
        let is_stalled = node.disk_is_stalled();
        let groups = if is_stalled { Vec::new() } else { node.groups() };
        let digest = |group: GroupId| {
            let reader = node.replica(group).ok()?;
            let position = reader.position().ok()??;
            let digest = reader.digest().ok()?;
            let digest = digest.to_bytes().to_vec().into();
            Some(ReplicaDigest { group: group.0, digest, index: position.index })
        };
        let setting = |(name, digest): (&String, &[u8; 32])| SettingDigest {
            name: name.clone(),
            digest: digest.to_vec().into(),
        };
        DescribeReply {
            condition: Some(self.condition()),
            has_other_key: self.cx.keyring.has_other_key(),
            rotation: Some(self.keys.own_schedule()),
            erased_epoch: self.keys.erased_epoch(),
            settings: self.shared_settings.iter().map(setting).collect(),
            locked: self.cx.keyring.is_locked(),
            opens_unattended: self.cx.keyring.opens_unattended(),
            seals: self.keys.seal_health(),
            pending_keys: if is_stalled { 0 } else { self.keys.pending_keys() },
            digests: groups.into_iter().filter_map(digest).collect(),
            certificates: Some(node.certificates()),
            time_ms: self.cx.clock.now_ms(),
            pushes: self.cx.metrics.activity.own(),
        }
    }
}
