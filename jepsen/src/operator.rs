//! A cluster, as its operator sees it.

use ops::cluster::{
    ClusterError,
    admin::{self, ConnectError, OperatorFiles},
};
use proto::admin::{Group, GroupsRequest, admin_client::AdminClient};
use rustls::ClientConfig;
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

/// Time limit for a node to report its groups.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);
/// Interval between two looks at a condition.
const POLL: Duration = Duration::from_millis(100);

/// Connects to nodes with the certificate of an operator.
#[derive(Clone)]
pub struct Operator {
    tls: Arc<ClientConfig>,
    /// Names and public endpoints of the nodes.
    nodes: Vec<(String, String)>,
}

impl Operator {
    /// Creates an operator from its files, and the names and public endpoints of the nodes.
    ///
    /// # Errors
    /// The files cannot be read.
    pub fn new(
        files: &OperatorFiles,
        nodes: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Operator, ClusterError> {
        Ok(Operator { tls: admin::operator_tls(files)?, nodes: nodes.into_iter().collect() })
    }

    /// Connects to a node.
    ///
    /// # Errors
    /// The node cannot be reached.
    pub async fn connect(&self, node: &str) -> Result<AdminClient<Channel>, ConnectError> {
        let endpoint = self.nodes.iter().find(|(name, _)| name == node);
        admin::connect(endpoint.map_or("", |(_, endpoint)| endpoint), self.tls.clone()).await
    }

    /// All groups, as a node reports them.
    async fn groups_of(&self, node: &str) -> Option<Vec<Group>> {
        let groups = async {
            let mut admin = self.connect(node).await.ok()?;
            Some(admin.groups(GroupsRequest { local: true }).await.ok()?.into_inner().groups)
        };
        timeout(ANSWERS_WITHIN, groups).await.ok()?
    }

    /// All groups, as reported by the first node that knows a leader.
    pub async fn groups(&self) -> Vec<Group> {
        for (node, _) in &self.nodes {
            if let Some(groups) = self.groups_of(node).await
                && groups.iter().any(|group| !group.leader.is_empty())
            {
                return groups;
            }
        }
        Vec::new()
    }

    /// Waits for a leader of a group, and returns its name.
    pub async fn leader(&self, group: u32, within: Duration) -> Option<String> {
        let leader = async {
            loop {
                let groups = self.groups().await;
                match groups.into_iter().find(|found| found.id == group) {
                    Some(found) if !found.leader.is_empty() => return found.leader,
                    _ => sleep(POLL).await,
                }
            }
        };
        timeout(within, leader).await.ok()
    }

    /// Waits until all nodes have applied the same entries and have the same state digest of every group.
    ///
    /// # Errors
    /// The time limit has passed. The error has the last observed state.
    pub async fn wait_equal(&self, within: Duration) -> Result<(), String> {
        let since = Instant::now();
        loop {
            let mut views = BTreeSet::new();
            for (node, _) in &self.nodes {
                let groups = self.groups_of(node).await.unwrap_or_default();
                let digests = groups.into_iter().map(|it| (it.id, it.digest_index, it.digest));
                views.insert(digests.collect::<Vec<_>>());
            }
            if views.len() == 1 && views.first().is_some_and(|view| !view.is_empty()) {
                return Ok(());
            }
            if since.elapsed() > within {
                let places = |view: Vec<(u32, u64, Vec<u8>)>| -> Vec<(u32, u64)> {
                    view.into_iter().map(|(group, index, _)| (group, index)).collect()
                };
                let places: Vec<_> = views.into_iter().map(places).collect();
                return Err(format!("digests differ; groups with their last entries: {places:?}"));
            }
            sleep(POLL).await;
        }
    }
}
