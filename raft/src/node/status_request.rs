//! Collects the status of the node and its groups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;
use types::{GroupId, NodeId};

use crate::membership::rule::is_majority;
use crate::node::group::Group;
use crate::node::status::{GroupStatus, GroupView, NodeStatus};
use crate::node::{Inner, Node};
use crate::raft_types::{Membership, Replica};
use crate::transport::control::CallError;
use crate::transport::identify::identify;
use crate::transport::messages::ControlKind;

/// How long to wait for a leader's view before using this replica's own.
const TIMEOUT: Duration = Duration::from_millis(500);

impl Inner {
    /// The value of the metric: 1 or 0, and -1 without a majority, which may have other voters by now.
    pub(crate) fn zero_loss_metric(&self) -> i64 {
        let is_heard = |id| {
            self.groups.local(id).is_none_or(|group| {
                let stored = group.report().now().membership_config.clone();
                is_majority(stored.membership(), |id| self.health.hears(id))
            })
        };
        match self.groups.zero_loss() {
            Err(_) => 0,
            Ok(()) if self.groups.ids().all(is_heard) => 1,
            Ok(()) => -1,
        }
    }
}

impl Node {
    /// Whether this node can serve a read of a group: its replica has applied a read index that is at most `max_age`
    /// old, or the leader on another node does so now. It outlasts an election.
    pub fn can_read(&self, id: GroupId, max_age: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            match self.inner.groups.local(id) {
                Some(group) => group.reads.recent(max_age).await.is_ok(),
                // Only reads of wallets are relayed.
                None => id.holds_wallets() && self.inner.groups.summary(id).await.is_ok(),
            }
        })
    }

    /// Whether a group with fewer than three voters waits for this node's vote. It then survives no further loss.
    pub fn is_awaited(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let (cluster, groups) = (&self.inner.env.cluster, &self.inner.groups);
            let Some(own) = cluster.id() else { return false };
            let metadata = cluster.metadata.borrow().clone();
            let placed = metadata.placements.iter().filter(|(_, it)| it.voters.contains(&own));
            let memberships = join_all(placed.map(|(id, _)| groups.membership(*id))).await;
            memberships.iter().flatten().any(|members| {
                let voters = Vec::from_iter(
                    members.voter_ids().map(NodeId).filter(|id| !cluster.is_excluded(*id)),
                );
                voters.len() < 3 && !voters.contains(&own)
            })
        })
    }

    /// Whether this node's disk is full, and one of its groups has gone on without it.
    pub fn is_left_behind(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let (groups, held) = (&self.inner.groups, self.inner.groups.all());
            let checks = held.values().map(|group| async move {
                group.reads.barrier().await.is_err() && groups.remote.ask(group.id).await.is_some()
            });
            self.inner.env.disks.own().is_full() && join_all(checks).await.contains(&true)
        })
    }

    /// The repair or forced quorum in progress on this node, if any.
    pub fn repair(&self) -> Option<String> {
        self.inner.repairs.describe()
    }

    /// The groups that own slots.
    pub fn slot_owners(&self) -> BTreeSet<GroupId> {
        let metadata = self.inner.env.cluster.metadata.borrow();
        metadata.slot_map().iter().flat_map(|map| &map.spans).map(|(_, group)| *group).collect()
    }

    /// Each seed, and whether it belongs to a cluster; `None` if it does not answer.
    pub fn survey_seeds(&self) -> BoxFuture<'_, Vec<(String, Option<bool>)>> {
        let env = &self.inner.env;
        let seeds = env.config.seeds.iter().filter(|seed| **seed != env.config.peer);
        Box::pin(join_all(seeds.map(|seed| async move {
            let answer = timeout(2 * TIMEOUT, identify(&env.host, seed)).await;
            (
                seed.clone(),
                answer.ok().and_then(Result::ok).map(|(_, reply)| !reply.cluster.is_empty()),
            )
        })))
    }

    /// Returns the status of the node and its groups. Asks leaders on other nodes, concurrently and with a
    /// short timeout.
    pub fn status(&self) -> BoxFuture<'_, NodeStatus> {
        Box::pin(async move {
            let node = &self.inner;
            let groups = join_all(node.groups.ids().map(|id| async move {
                match node.groups.local(id) {
                    Some(group) => self.group_status(&group).await,
                    None => self.remote_status(id).await,
                }
            }))
            .await;
            let zero_loss = node.groups.zero_loss().and_then(|()| {
                match groups.iter().find(|status| !status.spans_two_dcs) {
                    Some(status) => Err(format!(
                        "group {}: one data centre holds a majority of its voters",
                        status.group
                    )),
                    None => Ok(()),
                }
            });
            let (identity, nodes) = (self.identity(), self.nodes());
            let hears = |id: &NodeId| node.health.hears(*id);
            NodeStatus {
                cluster: identity.assignment.map(|assignment| assignment.cluster),
                node: identity.assignment.map(|assignment| assignment.node),
                name: node.env.config.name.clone(),
                dc: node.env.config.dc.clone(),
                incarnation: identity.incarnation,
                heard: nodes.iter().map(|known| known.id).filter(hears).collect(),
                nodes,
                zero_loss,
                repair: node.repairs.describe(),
                disk_is_low: self.disk_is_low(),
                groups,
            }
        })
    }

    async fn group_status(&self, group: &Group) -> GroupStatus {
        let metrics = group.report().now().clone();
        let named = metrics.current_leader.map(NodeId);
        let (answers, view) = match named {
            Some(leader) if Some(leader) != self.inner.env.cluster.id() => {
                let peers = &self.inner.peers;
                match peers.ask(leader, group.id, ControlKind::Status, TIMEOUT).await {
                    Ok(view) => (true, Some(view)),
                    Err(CallError::Unreachable(_)) => (false, None),
                    Err(_) => (true, None),
                }
            }
            _ => (metrics.state.is_leader(), None),
        };
        let view = view.unwrap_or_else(|| GroupView::of(&metrics));
        // A replica keeps naming the last leader until there is a new one, even if the last one is gone.
        let membership = metrics.membership_config.membership();
        let leads = is_majority(membership, |id| view.lag.contains_key(&id))
            || (answers && is_majority(membership, |id| self.inner.health.hears(id)));
        let (leader, applied) = (named.filter(|_| leads), group.state.applied_index());
        GroupStatus::of(group.id, leader, applied, membership, view)
    }

    /// The status of a group that other nodes serve. Without a leader, it shows the replicas that this node's own
    /// replica knows, or else the planned ones.
    async fn remote_status(&self, id: GroupId) -> GroupStatus {
        let held = self.inner.groups.get(id);
        let applied = held.as_ref().and_then(|held| held.state.applied_index());
        if let Some((leader, summary)) = self.inner.groups.remote.ask(id).await {
            return GroupStatus::of(
                id,
                Some(leader),
                applied,
                summary.membership.membership(),
                summary.view,
            );
        }
        let known = held.map(|held| held.report().now().membership_config.clone());
        if let Some(known) = known.filter(|known| known.log_id().is_some()) {
            return GroupStatus::of(id, None, applied, known.membership(), GroupView::default());
        }
        let metadata = self.inner.env.cluster.metadata.borrow().clone();
        let voters = metadata.placements.get(&id).into_iter().flat_map(|placed| &placed.voters);
        let replicas: BTreeMap<_, _> =
            voters.filter_map(|id| Some((id.0, Replica { dc: self.node(*id)?.dc }))).collect();
        let planned = Membership::new(vec![replicas.keys().copied().collect()], replicas);
        GroupStatus::of(id, None, applied, &planned.unwrap_or_default(), GroupView::default())
    }
}
