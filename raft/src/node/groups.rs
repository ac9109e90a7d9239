//! The groups that run on this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use store::Column;
use store::engine::KeyRange;
use store::rows::GroupPlan;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::StartError;
use crate::log::open::{LogError, open_log};
use crate::log::watermarks::Watermark;
use crate::log::writer::LogQueue;
use crate::membership::rule;
use crate::node::env::Env;
use crate::node::group::Group;
use crate::node::identity::Assignment;
use crate::node::proposals::ProposalBudget;
use crate::node::remote::RemoteGroups;
use crate::node::status::GroupSummary;
use crate::raft_types::Membership;
use crate::transport::peers::Peers;

/// Groups started concurrently. Each reads the end of its log.
const STARTING: usize = 4;

/// All groups of a node.
pub(crate) struct Groups {
    pub(crate) env: Arc<Env>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) running: watch::Sender<Arc<BTreeMap<GroupId, Arc<Group>>>>,
    pub(crate) remote: RemoteGroups,
    pub(crate) queue: LogQueue,
    /// The thread of the log writer.
    pub(crate) writer: Mutex<Option<JoinHandle<()>>>,
    /// The watermark of each group's log at startup.
    watermarks: Mutex<BTreeMap<GroupId, Watermark>>,
    budget: ProposalBudget,
    /// Replica changes that a group's leader wants to make and cannot, with the reason.
    pub(crate) blocked: Mutex<BTreeMap<GroupId, String>>,
    /// The ranges of deleted replicas that still take disk space.
    pub(crate) deleted: Mutex<Vec<(Column, KeyRange)>>,
}

impl Groups {
    pub(crate) fn new(
        peers: Arc<Peers>,
        queue: LogQueue,
        writer: Option<JoinHandle<()>>,
        watermarks: BTreeMap<GroupId, Watermark>,
    ) -> Self {
        let env = peers.env.clone();
        Groups {
            budget: ProposalBudget::new(env.config.proposal_bytes),
            remote: RemoteGroups::new(peers.clone()),
            env,
            peers,
            running: watch::Sender::default(),
            queue,
            writer: Mutex::new(writer),
            watermarks: Mutex::new(watermarks),
            blocked: Mutex::default(),
            deleted: Mutex::default(),
        }
    }

    pub(crate) fn get(&self, id: GroupId) -> Option<Arc<Group>> {
        self.running.borrow().get(&id).cloned()
    }

    /// The running groups, in order.
    pub(crate) fn all(&self) -> Arc<BTreeMap<GroupId, Arc<Group>>> {
        self.running.borrow().clone()
    }

    /// The published groups that this node knows, in order; none until it has started its own.
    pub(crate) fn ids(&self) -> impl Iterator<Item = GroupId> + use<> {
        (0..self.count()).map(GroupId)
    }

    /// Whether a group is published or planned.
    pub(crate) fn exists(&self, id: GroupId) -> bool {
        let is_planned = |plan: &GroupPlan| id.0 < GroupId::FIRST_WALLET.0 + plan.wallet_groups;
        id.0 < self.count()
            || self.env.cluster.metadata.borrow().groups.plan.as_ref().is_some_and(is_planned)
    }

    fn count(&self) -> u32 {
        let assignment =
            self.env.cluster.assignment().filter(|_| !self.running.borrow().is_empty());
        let Some(assignment) = assignment else { return 0 };
        let published = self.env.cluster.metadata.borrow().wallet_groups();
        GroupId::FIRST_WALLET.0 + if published == 0 { assignment.wallet_groups } else { published }
    }

    /// This node's replica of a group, unless it is still arriving, about to leave, damaged, withdrawn or on a full disk.
    pub(crate) fn local(&self, id: GroupId) -> Option<Arc<Group>> {
        let (group, own) = (self.get(id)?, self.env.cluster.id()?);
        let metadata = self.env.cluster.metadata.borrow().clone();
        let is_member = || group.report().now().membership_config.get_node(&own.0).is_some();
        let is_able = || !group.state.condition.is_unfit() && !self.env.disks.own().is_full();
        let serves = !metadata.may_spread(id)
            || group.raft.is_leader()
            || (!metadata.omits(id, own) && is_member() && is_able());
        (serves && !group.is_withdrawn()).then_some(group)
    }

    /// Whether a group exists, and other nodes have to answer for it.
    pub(crate) fn is_remote(&self, id: GroupId) -> bool {
        self.local(id).is_none() && self.exists(id)
    }

    /// A group's summary, from this node's replica or else from the leader. Like a read, it outlasts an election.
    pub(crate) async fn summary(&self, id: GroupId) -> Result<GroupSummary, String> {
        let timing = &self.env.config.timing;
        let until = Instant::now() + timing.read_deadline();
        loop {
            // A replica that was still arriving may be usable by now.
            if let Some(group) = self.local(id) {
                let summary = group.summary(&self.env).await;
                return summary.map_err(|reason| format!("group {id}: {reason}"));
            }
            if let Some((_, summary)) = self.remote.ask(id).await {
                return Ok(summary);
            }
            if Instant::now() >= until {
                return Err(format!("group {id}: no leader answers"));
            }
            sleep(timing.heartbeat()).await;
        }
    }

    /// A group's membership, as this node's replica or else the leader knows it.
    pub(crate) async fn membership(&self, id: GroupId) -> Result<Membership, String> {
        Ok(match self.local(id) {
            Some(group) => group.report().now().membership_config.membership().clone(),
            None => self.summary(id).await?.membership.membership().clone(),
        })
    }

    /// The memberships of all groups of the cluster.
    pub(crate) async fn memberships(&self) -> Result<BTreeMap<GroupId, Membership>, String> {
        let memberships = try_join_all(self.ids().map(|id| self.membership(id))).await?;
        Ok(self.ids().zip(memberships).collect())
    }

    /// Whether this node leads a group, as far as it knows.
    pub(crate) fn leads(&self, id: GroupId) -> bool {
        self.get(id).is_some_and(|group| group.is_leader())
    }

    /// Makes the log on disk durable and checks it against the watermarks. Returns the first regression.
    pub(crate) async fn find_regression(
        &self,
        assignment: Assignment,
    ) -> Result<Option<String>, StartError> {
        let (engine, watermarks) = (self.env.engine.clone(), self.watermarks.lock().clone());
        let checked = run_blocking(self.env.engine.blocks(), move || {
            // The last run may have ended before its sync, and leaders count reported entries as
            // acknowledged.
            engine.flush(Column::Log)?;
            for group in assignment.groups() {
                let watermark = watermarks.get(&group).copied().unwrap_or_default();
                match open_log(&engine, group, watermark) {
                    Err(error @ LogError::LogRegression { .. }) => {
                        return Ok(Some(error.to_string()));
                    }
                    outcome => drop(outcome?),
                }
            }
            Ok(None)
        });
        checked.await.map_err(StartError::Thread)?
    }

    /// Opens and starts groups.
    pub(crate) async fn start(&self, own: NodeId, ids: Vec<GroupId>) -> Result<(), StartError> {
        let starting = ids.into_iter().map(|id| {
            // A log may be truncated while its group runs, so a watermark holds for the first start only.
            let watermark = self.watermarks.lock().remove(&id).unwrap_or_default();
            Group::start(&self.peers, &self.queue, &self.budget, watermark, id, own)
        });
        let groups: Vec<_> =
            stream::iter(starting).buffer_unordered(STARTING).try_collect().await?;
        // openraft takes the state at its start for durable, and would purge the entries that were just replayed.
        let engine = self.env.engine.clone();
        let flushed = run_blocking(engine.blocks(), move || engine.flush(Column::State));
        flushed.await.map_err(StartError::Thread)??;
        let groups = groups.into_iter().map(|group| (group.id, group));
        self.running.send_modify(|running| Arc::make_mut(running).extend(groups));
        Ok(())
    }

    /// Stops a group, and waits until no task uses its state.
    pub(crate) async fn stop(&self, group: Arc<Group>) {
        group.stopped.cancel();
        self.running.send_modify(|running| drop(Arc::make_mut(running).remove(&group.id)));
        // Fails only if the group has ended already.
        let _ = group.raft.shutdown().await;
        self.note_blocked(group.id, None);
        group.state.metrics.remove_gauges();
        let state = Arc::downgrade(&group.state);
        drop(group);
        while state.upgrade().map(|state| state.parked.lock().take()).is_some() {
            sleep(self.env.config.timing.heartbeat()).await;
        }
    }

    /// Updates the metrics of all groups.
    pub(crate) fn update_metrics(&self) {
        for group in self.all().values() {
            group.state.metrics.report(&group.report().now(), group.state.applied_index());
        }
    }

    /// Checks that no voter set of a group on this node has a majority in one data centre.
    pub(crate) fn zero_loss(&self) -> Result<(), String> {
        let groups = self.all();
        if groups.is_empty() {
            return Err("the node has not joined a cluster".to_owned());
        }
        groups.keys().filter_map(|id| self.local(*id)).try_for_each(|group| {
            let report = group.report();
            let seen = report.now();
            rule::check(seen.membership_config.membership(), false)
                .map_err(|reason| format!("group {}: {reason}", group.id))
        })
    }

    /// Records why a group's replicas cannot move to their placement; `None` if they can.
    pub(crate) fn note_blocked(&self, group: GroupId, reason: Option<String>) {
        let mut blocked = self.blocked.lock();
        match reason {
            None => {
                blocked.remove(&group);
            }
            Some(reason) if blocked.get(&group) == Some(&reason) => {}
            Some(reason) => {
                tracing::warn!(%group, reason, "the group's replicas cannot move to their placement");
                blocked.insert(group, reason);
            }
        }
    }
}
