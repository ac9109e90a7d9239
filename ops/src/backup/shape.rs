//! Requests about the cluster as a whole: its identity, groups, leaders and format level.

use proto::admin::{StatusReply, StatusRequest};
use types::{ClusterId, GroupId};

use super::error::{BackupError, Result};
use crate::cluster::nodes::{Nodes, in_service};

/// Identity and number of groups of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClusterShape {
    pub(super) cluster: ClusterId,
    /// Number of groups: 0, 1 and the wallet groups.
    pub(super) groups: u32,
    pub(super) level: u32,
}

impl ClusterShape {
    pub(super) fn wallet_groups(self) -> u32 {
        self.groups.saturating_sub(GroupId::FIRST_WALLET.0)
    }

    /// Whether every node reads manifests with epochs, and the cluster records their facts.
    pub(super) fn has_archives(self) -> bool {
        self.level >= store::formats::RECOVERABLE_LEVEL.into()
    }

    /// Whether every node reads manifests with layers.
    pub(super) fn has_layers(self) -> bool {
        self.level >= store::formats::LAYER_LEVEL.into()
    }

    /// Asks the cluster.
    pub(super) async fn of(nodes: &Nodes) -> Result<ClusterShape> {
        let status = local_status(nodes).await?;
        let mut groups: Vec<u32> = status.groups.iter().map(|group| group.id).collect();
        groups.sort_unstable();
        groups.dedup();
        let all = (0..groups.len() as u32).eq(groups.iter().copied());
        let cluster = ClusterId::parse(&status.cluster).ok().filter(|cluster| !cluster.is_zero());
        match cluster {
            Some(cluster) if status.bootstrapped && all && groups.len() > 2 => Ok(ClusterShape {
                cluster,
                groups: groups.len() as u32,
                level: status.format_level,
            }),
            _ => Err(no_cluster()),
        }
    }
}

/// The same nodes with new connections, beginning with the group's leader. The others would forward each request to it.
pub(super) async fn leader_first(nodes: &Nodes, group: GroupId) -> Result<Nodes> {
    let status = local_status(nodes).await?;
    Ok(nodes.at(endpoints_for(nodes, &status, group)))
}

/// The endpoints of these nodes, beginning with that of the group's leader if it is among them.
pub(super) fn endpoints_for(nodes: &Nodes, status: &StatusReply, group: GroupId) -> Vec<String> {
    let name = status.groups.iter().find(|found| found.id == group.0).map(|found| &found.leader);
    let leader = in_service(&status.nodes).find(|node| Some(&node.name) == name);
    let mut endpoints = nodes.endpoints().to_vec();
    endpoints.sort_by_key(|endpoint| leader.is_none_or(|leader| leader.endpoint != *endpoint));
    endpoints
}

pub(super) async fn local_status(nodes: &Nodes) -> Result<StatusReply> {
    let request = StatusRequest { local: true };
    Ok(nodes.ask_patiently(request, async |mut node, request| node.status(request).await).await?)
}

pub(super) fn no_cluster() -> BackupError {
    let hint = "see `holdfast admin status`, and run `holdfast admin bootstrap` only for a new one";
    BackupError::Refused(format!("this node is in no cluster; {hint}"))
}

pub(super) fn other_cluster(endpoint: &str, found: ClusterId, expected: ClusterId) -> BackupError {
    let text = format!("{endpoint} is a node of cluster {found}, not of {expected}");
    BackupError::Refused(format!("{text}; name the nodes of one cluster"))
}
