//! A simulated operator: adds a node, and drains nodes and puts them back into service. So learners are
//! added, get a vote, lose it and are removed, in every group, while other faults occur.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use store::command::SystemCommand;
use tokio::time::{sleep, timeout};
use types::{GroupId, NodeId, NodeState};

use super::WALLETS;
use super::machine::{Machine, address};
use super::stage::Stage;
use crate::error::ClusterError;
use crate::membership::spread;
use crate::{Node, OperationId};

/// How long the operator waits for a request. It may still take effect later.
const PATIENCE: Duration = Duration::from_secs(5);

/// The operator of a cluster whose last machine joins later.
pub(super) struct Operator {
    machines: Vec<Arc<Machine>>,
    stage: Arc<Stage>,
    requests: AtomicU64,
    joined: AtomicBool,
    /// Nodes that were to be drained, and have not been put back into service since.
    emptied: Mutex<BTreeSet<u64>>,
}

impl Operator {
    pub(super) fn new(machines: &[Arc<Machine>], stage: &Arc<Stage>) -> Arc<Self> {
        Arc::new(Operator {
            machines: machines.to_vec(),
            stage: stage.clone(),
            requests: AtomicU64::new(0),
            joined: AtomicBool::new(false),
            emptied: Mutex::default(),
        })
    }

    /// Makes one request after the other until the time is over.
    pub(super) async fn work(self: Arc<Self>, until: Duration) {
        loop {
            sleep(self.stage.time(200, 3_000)).await;
            if self.stage.elapsed() >= until {
                return;
            }
            let Some(machine) = self.stage.pick(&self.machines) else { continue };
            let others: Vec<Node> = self.up(Some(machine.id));
            let Some(asked) = self.stage.pick(&others) else { continue };
            let outcome = timeout(PATIENCE, self.change(&asked, machine.id)).await;
            if let Ok(Err(error)) = outcome {
                self.stage.note(format_args!("the operator hears: {error}"));
            }
        }
    }

    /// Makes the next request for a node. Before all others, the last machine joins.
    async fn change(&self, asked: &Node, node: u64) -> Result<(), ClusterError> {
        let is_empty = self.emptied.lock().contains(&node);
        match self.joined.load(Ordering::Relaxed) {
            false => self.join(asked).await,
            true if is_empty => self.put_back(asked, node).await,
            true => self.empty(asked, node).await,
        }
    }

    async fn join(&self, asked: &Node) -> Result<(), ClusterError> {
        let spare = self.machines.len() as u64;
        self.stage.note(format_args!("n{spare} is to join"));
        let id = asked.join(self.operation(), &address(spare)).await?;
        if id != NodeId(spare) {
            self.stage.violated(format!("node {spare} joined as {id}"));
        }
        if !self.joined.swap(true, Ordering::Relaxed) {
            self.stage.count("nodes that joined", 1);
        }
        Ok(())
    }

    async fn empty(&self, asked: &Node, node: u64) -> Result<(), ClusterError> {
        self.stage.note(format_args!("n{node} is to be emptied"));
        self.emptied.lock().insert(node);
        asked.drain(self.operation(), NodeId(node), PATIENCE).await?;
        self.stage.note(format_args!("n{node} is empty"));
        self.stage.count("nodes emptied", 1);
        Ok(())
    }

    async fn put_back(&self, asked: &Node, node: u64) -> Result<(), ClusterError> {
        self.stage.note(format_args!("n{node} is to serve again"));
        let command = SystemCommand::SetNodeState { node: NodeId(node), state: NodeState::Active };
        let answer = asked.submit(GroupId::SYSTEM, self.operation(), command).await?;
        answer.map_err(|rejection| ClusterError::Refused(rejection.to_string()))?;
        self.emptied.lock().remove(&node);
        Ok(())
    }

    /// Puts every machine into service. Returns the reason if that is not complete yet.
    pub(super) async fn settle(&self) -> Option<String> {
        let asked = self.up(None).into_iter().next()?;
        if !self.joined.load(Ordering::Relaxed)
            && let Err(error) = self.join(&asked).await
        {
            return Some(format!("the last node does not join: {error}"));
        }
        let emptied = self.emptied.lock().clone();
        for node in emptied {
            if let Err(error) = self.put_back(&asked, node).await {
                return Some(format!("node {node} is not put back: {error}"));
            }
        }
        self.machines.iter().find_map(|machine| {
            let node = machine.node()?;
            let groups = node.inner.groups.all();
            let cluster = &node.inner.env.cluster;
            let (metadata, registry) =
                (cluster.metadata.borrow().clone(), cluster.registry.load_full());
            if groups.contains_key(&WALLETS) == metadata.omits(WALLETS, NodeId(machine.id)) {
                return Some(format!("node {} does not follow the placement", machine.id));
            }
            if spread::is_large(registry.nodes())
                && metadata
                    .placements
                    .get(&WALLETS)
                    .is_none_or(|placed| placed.voters.len() + placed.learners.len() != 3)
            {
                return Some("the wallets are not placed on three nodes".to_owned());
            }
            groups.values().find_map(|group| {
                let report = group.report();
                let seen = report.now();
                let members = seen.membership_config.membership();
                let missing = (1..=self.machines.len() as u64).find(|id| {
                    members.get_node(id).is_none() && !metadata.omits(group.id, NodeId(*id))
                });
                match missing {
                    Some(missing) => {
                        Some(format!("group {} has no replica on {missing}", group.id))
                    }
                    None if members.get_joint_config().len() > 1 => {
                        Some(format!("the voters of group {} are changing", group.id))
                    }
                    None => None,
                }
            })
        })
    }

    /// The running nodes, except for one.
    fn up(&self, but: Option<u64>) -> Vec<Node> {
        let others = self.machines.iter().filter(|machine| Some(machine.id) != but);
        others.filter_map(|machine| machine.node()).collect()
    }

    /// A new id for every request.
    fn operation(&self) -> OperationId {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        OperationId::named("operator", &[&number.to_be_bytes()])
    }
}
