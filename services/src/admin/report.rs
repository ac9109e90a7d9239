//! Cluster status as messages of `admin.proto`.

use std::collections::BTreeMap;

use futures::future::join_all;
use proto::admin;
use proto::peer::DescribeReply;
use raft::{GroupStatus, NodeStatus, ReplicaStatus};
use store::rows::{BackupRow, MovesRow, ScheduleRow};
use types::{GroupId, NodeId, NodeInfo, NodeState};

use super::{AdminService, promises, schedule, slots};

mod warnings;

/// Status of all nodes, collected from this node and from those that answered.
pub struct Report {
    own: Option<NodeId>,
    status: NodeStatus,
    /// The last backup taken, and the last one verified.
    backups: [Option<BackupRow>; 2],
    schedule: ScheduleRow,
    moves: MovesRow,
    minutes: Vec<admin::Minute>,
    /// How far this node's clock is ahead of the median of all that answered.
    pub(super) clock_offset_s: f64,
    level: u8,
    pub(super) keys: admin::KeysReply,
    locked: bool,
    described: BTreeMap<NodeId, DescribeReply>,
    /// Voters per group after a node is removed, for nodes that can be removed.
    voters_without: BTreeMap<NodeId, u32>,
}

impl AdminService {
    /// The status of the cluster. With `local`, only as far as this node knows it.
    pub async fn status(&self, local: bool) -> admin::StatusReply {
        let check = async { if local { None } else { Some(self.recoverable().await) } };
        let (report, recoverable) = tokio::join!(self.report(local), check);
        let journal_reaches_ms = self.journal_reaches_ms();
        admin::StatusReply { recoverable, journal_reaches_ms, ..report.to_reply() }
    }

    /// Collects the status. With `local`, no other node is asked to describe itself.
    pub async fn report(&self, local: bool) -> Report {
        let node = &self.cx.node;
        let own = self.cx.own_id();
        let nodes = node.nodes().into_iter();
        let others = nodes.filter(|node| !local && Some(node.id) != own && node.state.counts());
        let clock = &self.cx.clock;
        let replies = others.map(|node| async move {
            let sent_ms = clock.now_ms();
            let reply = self.describe_peer(node.id).await?;
            let offset_ms = sent_ms.midpoint(clock.now_ms()) as f64 - reply.time_ms as f64;
            Some(((reply.time_ms > 0).then_some(offset_ms), (node.id, reply)))
        });
        let (status, replies) = tokio::join!(node.status(), join_all(replies));
        let (offsets_ms, replies): (Vec<_>, Vec<_>) = replies.into_iter().flatten().unzip();
        let system = node.replica(GroupId::SYSTEM).ok();
        let own_reply = own.map(|own| (own, self.describe()));
        let voters_without = |known: &NodeInfo| {
            let voters = node.voters_without(known.id)?;
            (known.state != NodeState::Removed).then_some((known.id, u32::try_from(voters).ok()?))
        };
        let described = replies.into_iter().chain(own_reply).collect();
        Report {
            keys: self.describe_keys(&described),
            own,
            voters_without: status.nodes.iter().filter_map(voters_without).collect(),
            status,
            backups: self.last_backups(),
            schedule: system.as_ref().and_then(|system| system.schedule().ok()).unwrap_or_default(),
            moves: system.and_then(|system| system.moves().ok()).unwrap_or_default(),
            minutes: self.cx.metrics.activity.minutes(),
            clock_offset_s: median(offsets_ms.into_iter().flatten().chain([0.0]).collect())
                / 1000.0,
            level: node.level(),
            locked: self.cx.keyring.is_locked(),
            described,
        }
    }

    /// The last backup taken and the last one verified, as far as this node knows.
    pub(super) fn last_backups(&self) -> [Option<BackupRow>; 2] {
        let system = self.cx.node.replica(GroupId::SYSTEM).ok();
        [false, true].map(|verified| system.as_ref()?.backup(verified).ok()?)
    }
}

/// The middle value, or the mean of the two in the middle; 0 without values.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let at = |index: usize| values.get(index).copied().unwrap_or_default();
    at(values.len() / 2).midpoint(at(values.len().saturating_sub(1) / 2))
}

impl Report {
    /// The pushes of each node that answered, by latency.
    pub(super) fn pushes(&self) -> BTreeMap<NodeId, Vec<u64>> {
        self.described.iter().map(|(node, reply)| (*node, reply.pushes.clone())).collect()
    }

    pub(crate) fn to_reply(&self) -> admin::StatusReply {
        let note = |backup: BackupRow| admin::BackupNote {
            backup: backup.backup.to_vec(),
            time_ms: backup.time_ms,
        };
        let cluster = self.status.cluster;
        let (backup_schedule, backup_task) = schedule::to_messages(&self.schedule);
        admin::StatusReply {
            cluster: cluster.map_or_else(Vec::new, |cluster| cluster.as_bytes().to_vec()),
            node: self.status.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            bootstrapped: cluster.is_some(),
            locked: self.locked,
            zero_loss: Some(promises::zero_loss(&self.status)),
            self_healing: Some(self.self_healing()),
            nodes: self.nodes(),
            groups: self.groups(),
            backup_taken: self.backups[0].map(note),
            backup_verified: self.backups[1].map(note),
            format_level: self.level.into(),
            repair: self.status.repair.clone().unwrap_or_default(),
            disk_low: self.status.disk_is_low,
            repairs: self.repairs(),
            backup_schedule: Some(backup_schedule),
            backup_requested: self.schedule.is_requested,
            backup_task,
            slot_move: slots::to_message(self.moves).running,
            minutes: self.minutes.clone(),
            keys: Some(self.keys.clone()),
            warnings: self.warnings(),
            ..admin::StatusReply::default()
        }
    }

    /// Progress of moving replicas off fenced nodes.
    fn repairs(&self) -> Vec<String> {
        let fenced = self.status.nodes.iter().filter(|node| node.state == NodeState::Fenced);
        let progress = fenced.map(|node| {
            let holds = |replica: &ReplicaStatus| replica.node == node.id;
            let groups = self.status.groups.iter().filter(|group| group.replicas.iter().any(holds));
            let left: Vec<String> = groups.map(|status| status.group.to_string()).collect();
            let state = match left.as_slice() {
                [] => "no group counts on it; its machine returns under another id".to_owned(),
                left => {
                    format!("its replicas of groups {} are being placed elsewhere", left.join(", "))
                }
            };
            format!("node {} ({}) is fenced: {state}", node.id, node.name)
        });
        progress.collect()
    }

    /// Every node that was ever registered.
    pub fn nodes(&self) -> Vec<admin::Node> {
        self.status.nodes.iter().map(|node| self.node(node)).collect()
    }

    pub(crate) fn node_of(&self, id: NodeId) -> Option<admin::Node> {
        self.status.nodes.iter().find(|node| node.id == id).map(|node| self.node(node))
    }

    /// Every group, with its replicas.
    pub fn groups(&self) -> Vec<admin::Group> {
        self.status.groups.iter().map(|group| self.group(group)).collect()
    }

    fn node(&self, node: &NodeInfo) -> admin::Node {
        let reply = self.described.get(&node.id);
        let certificates = reply.and_then(|reply| reply.certificates).unwrap_or_default();
        let known = |ends_s: u64| Some(ends_s).filter(|ends_s| *ends_s > 0);
        admin::Node {
            id: node.id.0,
            name: node.name.clone(),
            dc: node.dc.clone(),
            role: node.role.to_string(),
            peer: node.peer.clone(),
            endpoint: node.endpoint.clone(),
            state: node.state.to_string(),
            reachable: reply.is_some() || self.status.heard.contains(&node.id),
            certificate_ends_s: known(certificates.node_ends_s),
            authority_ends_s: known(certificates.authority_ends_s),
            public_certificate_ends_s: known(certificates.public_ends_s),
            voters_without: self.voters_without.get(&node.id).copied(),
        }
    }

    fn group(&self, status: &GroupStatus) -> admin::Group {
        let (digest, digest_index) = self.digest(self.own, status.group);
        let replicas = status.replicas.iter().map(|replica| {
            let (digest, digest_index) = self.digest(Some(replica.node), status.group);
            admin::Replica {
                node: replica.node.0,
                name: promises::name(&self.status, replica.node),
                dc: replica.dc.clone(),
                kind: if replica.voter { "voter" } else { "learner" }.to_owned(),
                lag: replica.lag,
                digest,
                digest_index,
            }
        });
        let leader = status.leader.map(|leader| promises::name(&self.status, leader));
        admin::Group {
            id: status.group.0,
            leader: leader.unwrap_or_default(),
            term: status.term,
            committed: status.committed.unwrap_or(0),
            applied: status.applied_here.unwrap_or(0),
            replicas: replicas.collect(),
            zero_loss: status.spans_two_dcs,
            digest,
            digest_index,
        }
    }

    fn digest(&self, node: Option<NodeId>, group: GroupId) -> (Vec<u8>, u64) {
        let reply = node.and_then(|node| self.described.get(&node));
        let mut digests = reply.into_iter().flat_map(|reply| &reply.digests);
        let digest = digests.find(|digest| digest.group == group.0);
        digest.map(|digest| (digest.digest.to_vec(), digest.index)).unwrap_or_default()
    }

    /// Whether the cluster survives a node failure without an operator, and why.
    pub(crate) fn self_healing(&self) -> admin::Promise {
        if let Some(reason) = self.key_trouble() {
            return admin::Promise { held: false, reason };
        }
        let by_hand = self.described.iter().find(|(_, reply)| !reply.opens_unattended);
        let by_hand = by_hand.map(|(id, _)| promises::name(&self.status, *id));
        promises::self_healing(&self.status, by_hand)
    }
}
