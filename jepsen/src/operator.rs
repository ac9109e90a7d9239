//! A cluster, as its operator sees it.

use futures::future::join_all;
use ops::cluster::{
    ClusterError,
    admin::{self, ConnectError, OperatorFiles},
    nodes::Nodes,
};
use proto::admin::{Group, GroupsRequest, StatusReply, StatusRequest, admin_client::AdminClient};
use proto::convert::detail_of;
use rustls::ClientConfig;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status, transport::Channel};

/// Time limit for a node to report its groups.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);
/// Time limit for a node to answer a request.
const DECIDES_WITHIN: Duration = Duration::from_secs(5);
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

    /// Another operator of the same nodes.
    ///
    /// # Errors
    /// The files cannot be read.
    pub fn other(&self, files: &OperatorFiles) -> Result<Operator, ClusterError> {
        Operator::new(files, self.nodes.clone())
    }

    /// Adds a node that has joined.
    pub fn add(&mut self, name: &str, endpoint: &str) {
        self.nodes.push((name.to_owned(), endpoint.to_owned()));
    }

    /// The client for the tools of `ops`.
    pub fn nodes(&self) -> Nodes {
        let endpoints = self.nodes.iter().map(|(_, endpoint)| endpoint.clone());
        Nodes::new(endpoints.collect(), self.tls.clone())
    }

    /// Sends a request to one node after the other, from a random one on, until it is decided.
    ///
    /// # Errors
    /// A node refuses it, or no node decides it; see [`is_undecided`].
    pub async fn ask<R, F>(&self, call: impl Fn(AdminClient<Channel>) -> F) -> Result<R, Status>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let (count, mut last) = (self.nodes.len(), Status::unavailable("no node answers"));
        let first = rand::random_range(0..count.max(1));
        for node in (first..count).chain(0..first) {
            let Ok(Ok(admin)) = timeout(ANSWERS_WITHIN, self.connect(&self.nodes[node].0)).await
            else {
                continue;
            };
            match timeout(DECIDES_WITHIN, call(admin)).await {
                Err(_) => last = Status::deadline_exceeded("no answer in time"),
                Ok(Err(status)) if is_undecided(&status) => last = status,
                Ok(answer) => return answer.map(Response::into_inner),
            }
        }
        Err(last)
    }

    /// As [`Operator::ask`]. A `second` operator repeats the request if the cluster asks for that.
    pub(crate) async fn ask_with<R, F>(
        &self,
        second: &Operator,
        call: impl Fn(AdminClient<Channel>) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        match self.ask(&call).await {
            Err(status) if detail_of(&status).is_some_and(|detail| detail.code == "approval") => {
                second.ask(&call).await
            }
            answer => answer,
        }
    }

    /// Connects to a node.
    ///
    /// # Errors
    /// The node cannot be reached.
    pub async fn connect(&self, node: &str) -> Result<AdminClient<Channel>, ConnectError> {
        let endpoint = self.nodes.iter().find(|(name, _)| name == node);
        admin::connect(endpoint.map_or("", |(_, endpoint)| endpoint), self.tls.clone()).await
    }

    /// The answer of a node to `holdfast admin status`, if it comes in time.
    pub async fn status(&self, node: &str) -> Option<StatusReply> {
        let mut admin = timeout(ANSWERS_WITHIN, self.connect(node)).await.ok()?.ok()?;
        let status =
            timeout(2 * DECIDES_WITHIN, admin.status(StatusRequest { local: false })).await;
        Some(status.ok()?.ok()?.into_inner())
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

    /// The groups as all nodes that answer in time report them, so each group may appear several times.
    pub(crate) async fn groups_of_all(&self) -> Vec<Group> {
        let reports = join_all(self.nodes.iter().map(|(node, _)| self.groups_of(node))).await;
        reports.into_iter().flatten().flatten().collect()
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

    /// Waits until all nodes answer, and the replicas of each group have the same entries and state digest.
    ///
    /// # Errors
    /// The time limit has passed. The error has the last observed state.
    pub async fn wait_equal(&self, within: Duration) -> Result<(), String> {
        let since = Instant::now();
        loop {
            let (mut states, mut silent) = (BTreeMap::<u32, BTreeSet<_>>::new(), Vec::new());
            for (node, _) in &self.nodes {
                let groups = self.groups_of(node).await.unwrap_or_default();
                silent.extend(groups.is_empty().then_some(node));
                for Group { id, replicas, digest, digest_index, .. } in groups {
                    if replicas.is_empty() || replicas.iter().any(|replica| replica.name == *node) {
                        states.entry(id).or_default().insert((digest_index, digest));
                    }
                }
            }
            states.retain(|_, states| states.len() > 1);
            if states.is_empty() && silent.is_empty() {
                return Ok(());
            }
            if since.elapsed() > within {
                let places = states.iter().map(|(group, states)| {
                    (group, states.iter().map(|(index, _)| index).collect::<Vec<_>>())
                });
                let places: Vec<_> = places.collect();
                return Err(format!(
                    "digests differ; groups with their last entries: {places:?}; silent nodes: {silent:?}"
                ));
            }
            sleep(POLL).await;
        }
    }
}

/// Whether a request may have happened, or may succeed at another node or later.
pub fn is_undecided(status: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Unavailable, Unknown};
    [Cancelled, DeadlineExceeded, Unavailable, Unknown].contains(&status.code())
}
