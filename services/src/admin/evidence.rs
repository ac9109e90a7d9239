//! Collects the evidence on which the status rests, and finds outages in it.
//!
//! A remembered leader or an old replica proves nothing. Evidence is a read index that a majority has just confirmed,
//! and the answer of a node to this request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use proto::peer::{DescribeReply, NodeCondition};
use raft::{GroupStatus, NodeStatus};
use tokio::time::{sleep, timeout};
use types::{GroupId, NodeId, Role};

use super::AdminService;

/// The greatest age of a read index, and the longest wait for a new one. The wait outlasts an election.
const FRESH: (Duration, Duration) = (Duration::ZERO, Duration::from_secs(2));
/// The same for a request that wants this node's knowledge only.
const KNOWN: (Duration, Duration) = (Duration::from_secs(3), Duration::from_millis(250));
/// Time for a voter to apply the entries that were committed before the request.
const CATCH_UP: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);

/// What one node has just learned about its cluster.
pub(super) struct Evidence {
    /// It names a leader only for groups that a node can read.
    pub(super) status: NodeStatus,
    /// The groups that this node can read.
    pub(super) readable: BTreeSet<GroupId>,
    /// This node, and the others that answered.
    pub(super) described: BTreeMap<NodeId, DescribeReply>,
    /// Whether the other nodes were not asked.
    pub(super) is_local: bool,
    /// How far this node's clock is ahead of each one that answered.
    pub(super) clock_offsets_ms: Vec<f64>,
}

impl AdminService {
    pub(super) async fn collect_evidence(&self, is_local: bool) -> Evidence {
        let (node, clock) = (&self.cx.node, &self.cx.clock);
        // As old as those of the peers, so that a node which has just died does not seem to run behind a broken link.
        let condition = Some(self.condition());
        let others = node.nodes().into_iter().filter(|_| !is_local);
        let replies = others.map(|other| async move {
            let sent_ms = clock.now_ms();
            let reply = self.describe_peer(other.id).await?;
            let offset_ms = sent_ms.midpoint(clock.now_ms()) as f64 - reply.time_ms as f64;
            Some(((reply.time_ms > 0).then_some(offset_ms), (other.id, reply)))
        });
        let (max_age, wait) = if is_local { KNOWN } else { FRESH };
        let reads = node.groups().into_iter().map(|group| async move {
            // The status asks the leaders of remote groups anyway, but does not wait for their elections.
            let is_read = !(is_local && node.is_remote(group))
                && timeout(wait, node.can_read(group, max_age)).await == Ok(true);
            is_read.then_some(group)
        });
        let own = async { (join_all(reads).await, node.status().await) };
        let ((reads, status), replies) = tokio::join!(own, join_all(replies));
        let (offsets_ms, mut described): (Vec<_>, BTreeMap<_, _>) =
            replies.into_iter().flatten().unzip();
        described
            .extend(status.node.map(|own| (own, DescribeReply { condition, ..self.describe() })));
        let mut evidence = Evidence {
            status,
            readable: reads.into_iter().flatten().collect(),
            described,
            is_local,
            clock_offsets_ms: offsets_ms.into_iter().flatten().collect(),
        };
        if !is_local {
            evidence.forget_unconfirmed_leaders();
            evidence.learn_unreached_leaders();
            // The promises name the voters that are still behind then.
            let _ = timeout(CATCH_UP, self.await_voters(&mut evidence)).await;
        }
        evidence
    }

    /// Asks voters again until they have caught up. In a busy cluster they are always a moment behind.
    async fn await_voters(&self, evidence: &mut Evidence) {
        let mut pause = Duration::ZERO;
        loop {
            let late = evidence.late_voters();
            if late.is_empty() {
                return;
            }
            sleep(std::mem::replace(&mut pause, POLL)).await;
            let ask = |id| async move { Some((id, self.describe_node(id).await?)) };
            let replies = join_all(late.into_iter().map(ask)).await;
            evidence.described.extend(replies.into_iter().flatten());
        }
    }

    /// What to do with a node that is in no cluster. An emptied disk looks like a new one, so only its seeds can tell.
    pub(super) async fn advise_empty_node(&self) -> String {
        let seeds = self.cx.node.survey_seeds().await;
        let find = |wanted| seeds.iter().find(|(_, has_cluster)| *has_cluster == wanted);
        match (find(Some(true)), find(None)) {
            (Some((seed, _)), _) => format!(
                "this node is empty, but its seed {seed} has a cluster: ask that node. A former member returns by \
                 itself while a majority runs, and a new one needs `holdfast admin join`. If the majority is lost \
                 for good, see `holdfast admin backup rescue`"
            ),
            (None, Some((seed, _))) => format!(
                "this node is empty, and its seed {seed} does not answer, so it is unknown whether a cluster exists: \
                 start the other nodes"
            ),
            (None, None) => {
                "this node and its seeds are empty: if no other disk has the cluster's data, run \
                             `holdfast admin bootstrap`"
                    .to_owned()
            }
        }
    }
}

impl Evidence {
    fn forget_unconfirmed_leaders(&mut self) {
        let own = self.status.node;
        for group in self.status.groups.iter_mut().filter(|of| !self.readable.contains(&of.group)) {
            let reads = |(id, reply): (&NodeId, &DescribeReply)| match &reply.condition {
                Some(peer) => Some(*id) != own && peer.readable_groups.contains(&group.group.0),
                // Older programs do not say.
                None => group.leader == Some(*id),
            };
            if !self.described.iter().any(reads) {
                group.leader = None;
                // These are from before the outage.
                group.replicas.iter_mut().for_each(|replica| replica.lag = None);
                self.status.heard.clear();
            }
        }
    }

    /// A leader that is not linked with this node may serve the other nodes.
    fn learn_unreached_leaders(&mut self) {
        let Some(own) = self.status.node else { return };
        let find = |group: GroupId| {
            let named = self.conditions().filter_map(|(_, node)| node.leaders.get(&group.0));
            named.map(|id| NodeId(*id)).find(|id| self.misses(own, *id) || self.misses(*id, own))
        };
        let leaders: Vec<_> = self.status.groups.iter().map(|group| find(group.group)).collect();

        for (group, leader) in self.status.groups.iter_mut().zip(leaders) {
            if leader.is_some() && !self.readable.contains(&group.group) {
                group.leader = leader;
                group.replicas.iter_mut().for_each(|replica| replica.lag = None);
            }
        }
    }

    /// Whether a node has reported that its connections to another one are broken.
    fn misses(&self, from: NodeId, to: NodeId) -> bool {
        let condition = self.described.get(&from).and_then(|reply| reply.condition.as_ref());
        condition.is_some_and(|node| node.unreached_nodes.contains(&to.0))
    }

    /// Describes the first node that is known to run, and that other nodes cannot connect to.
    pub(super) fn broken_link(&self) -> Option<String> {
        let runs = |id: NodeId| {
            let has_called = self.conditions().any(|(_, node)| node.calling_nodes.contains(&id.0));
            has_called || self.described.contains_key(&id)
        };
        let mut running = self.status.nodes.iter().filter(|node| runs(node.id));
        running.find_map(|to| {
            let from = self.described.keys().filter(|from| self.misses(**from, to.id));
            let names: Vec<_> = from.map(|id| self.name(*id)).collect();
            (!names.is_empty()).then(|| {
                format!(
                    "node {} runs, but {} cannot connect to it at {}; check firewalls, routes and the MTU",
                    to.name,
                    names.join(", "),
                    to.peer
                )
            })
        })
    }

    fn late_voters(&self) -> BTreeSet<NodeId> {
        let led = self.status.groups.iter().filter(|group| group.leader.is_some());
        let voters = led.flat_map(|group| voters(group).map(move |id| (group, id)));
        voters.filter(|(group, id)| self.behind(group, *id) > Some(0)).map(|(_, id)| id).collect()
    }

    /// The committed entries that a voter lacks; `None` if it is silent.
    pub(super) fn behind(&self, group: &GroupStatus, id: NodeId) -> Option<u64> {
        let lag = group.replicas.iter().find(|replica| replica.node == id)?.lag;
        // If the leader was too busy to answer, the lag of all its followers is unknown.
        let leader_answered = group.replicas.iter().any(|replica| replica.lag.is_some());
        if self.is_local || leader_answered && lag.is_none() {
            // The lag includes entries that are still being written.
            let uncommitted = group.last.unwrap_or(0).saturating_sub(group.committed.unwrap_or(0));
            return Some(lag?.saturating_sub(uncommitted));
        }
        let state = self.described.get(&id)?.digests.iter().find(|of| of.group == group.group.0);
        Some(group.committed?.saturating_sub(state.map_or(0, |state| state.index)))
    }

    /// Whether no majority has confirmed this node's copy of the cluster's own data.
    pub(super) fn is_stale(&self) -> bool {
        !(self.readable.contains(&GroupId::SYSTEM) && self.readable.contains(&GroupId::PUBLIC))
    }

    pub(super) fn answers(&self, id: NodeId) -> bool {
        self.described.contains_key(&id) || self.is_local && self.status.heard.contains(&id)
    }

    pub(super) fn is_data(&self, id: NodeId) -> bool {
        self.status.nodes.iter().any(|node| node.id == id && node.role == Role::Data)
    }

    /// A node's name, or `node ID` if it is not registered.
    pub(super) fn name(&self, id: NodeId) -> String {
        let node = self.status.nodes.iter().find(|node| node.id == id);
        node.map_or_else(|| format!("node {id}"), |node| node.name.clone())
    }

    /// The nodes that answered, by name. Older programs report no condition.
    pub(super) fn conditions(&self) -> impl Iterator<Item = (String, &NodeCondition)> {
        self.described
            .iter()
            .filter_map(|(id, reply)| Some((self.name(*id), reply.condition.as_ref()?)))
    }

    pub(super) fn unavailable(&self) -> impl Iterator<Item = &GroupStatus> {
        self.status.groups.iter().filter(|group| group.leader.is_none())
    }

    /// Describes the groups that no node is known to serve.
    pub(super) fn lost_groups(&self) -> Option<String> {
        if self.status.cluster.is_none() {
            return Some("this node belongs to no cluster".to_owned());
        }
        if self.status.groups.is_empty() {
            return Some(
                "this node runs no group, and serves no wallet; ask another node".to_owned(),
            );
        }
        let first = self.unavailable().next()?.group;
        let others = match self.unavailable().count() {
            1 => String::new(),
            count => format!(" ({count} of {} groups are down)", self.status.groups.len()),
        };
        let silent =
            self.status.nodes.iter().filter(|of| of.state.counts() && !self.answers(of.id));
        let cause = match Vec::from_iter(silent.map(|node| node.name.as_str())).as_slice() {
            [] => match self.conditions().find(|(_, node)| node.disk_stalled) {
                Some((name, _)) => format!("the disk of node {name} is stalled; check its storage"),
                None => {
                    "all nodes answer, and have to elect one or finish their repairs".to_owned()
                }
            },
            silent => format!(
                "{} gets no answer from {}; ask there, then start or reconnect them",
                self.status.name,
                silent.join(", ")
            ),
        };
        Some(format!("group {first} has no leader, and serves no reads or writes{others}: {cause}"))
    }

    /// The obstacles that any node has reported, so that all nodes name the same ones.
    pub(super) fn obstacles(&self) -> impl Iterator<Item = &String> {
        self.conditions().flat_map(|(_, node)| &node.obstacles)
    }

    /// If voters of a group are below their reserve: how many others it can lose before pushes stop, and what to do.
    /// Pushes need a majority with room, and in it a node that can lead.
    pub(super) fn shortage(&self, group: &GroupStatus) -> Option<(isize, String)> {
        let (mut low, mut with_room, mut leaders) = (Vec::new(), 0, 0);
        for id in voters(group).filter(|id| self.answers(*id)) {
            let node = self.described.get(&id);
            if let Some(disk) = node.and_then(|it| it.condition.as_ref()).filter(|it| it.disk_low) {
                let mib = disk.room_bytes.map(|room| room.unsigned_abs().div_ceil(1 << 20));
                low.push(
                    self.name(id) + &mib.map_or(String::new(), |mib| format!(" (by {mib} MiB)")),
                );
            } else {
                with_room += 1;
                leaders += isize::from(self.is_data(id) && node.is_none_or(|it| !it.locked));
            }
        }
        let majority = voters(group).count() as isize / 2 + 1;
        let text = format!(
            "the disk is below its reserve on {}; free space or enlarge the disks",
            low.join(", ")
        );
        (!low.is_empty()).then_some(((with_room - majority).min(leaders - 1), text))
    }

    /// Describes a group that has a leader, and refuses requests.
    pub(super) fn refusing_nodes(&self) -> Option<String> {
        self.status.groups.iter().filter(|group| group.group.holds_wallets()).find_map(|group| {
            let nodes = Vec::from_iter(voters(group).filter(|id| self.is_data(*id) && self.answers(*id)));
            let all = |has: fn(&DescribeReply) -> bool| {
                !nodes.is_empty() && nodes.iter().all(|id| self.described.get(id).is_some_and(has))
            };
            let cause = if all(|node| node.locked) {
                "serves no wallets: its nodes are locked; run `holdfast admin unlock`, or see `admin keys status`"
            } else if let Some((..0, shortage)) = self.shortage(group) {
                &format!("refuses pushes: {shortage}")
            } else if all(|node| node.condition.as_ref().is_some_and(|of| of.disk_stalled)) {
                "confirms no pushes in time: the disks of its nodes are stalled; check their storage"
            } else {
                return None;
            };
            Some(format!("group {} {cause}", group.group))
        })
    }
}

pub(super) fn voters(group: &GroupStatus) -> impl Iterator<Item = NodeId> {
    group.replicas.iter().filter(|replica| replica.voter).map(|replica| replica.node)
}
