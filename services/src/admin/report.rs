//! Cluster status as messages of `admin.proto`.

use std::collections::BTreeMap;

use proto::admin;
use raft::{GroupStatus, ReplicaStatus};
use store::Reader;
use store::rows::{BackupRow, MovesRow, ScheduleRow, Switch};
use types::{GroupId, NodeId, NodeInfo, NodeState};

use super::evidence::Evidence;
use super::{AdminService, promises, schedule, slots};

mod warnings;

/// Status of all nodes, collected from this node and from those that answered.
pub struct Report {
    evidence: Evidence,
    /// The last backup taken, and the last one verified.
    backups: [Option<BackupRow>; 2],
    restore_estimate_s: u64,
    schedule: ScheduleRow,
    moves: MovesRow,
    minutes: Vec<admin::Minute>,
    /// How far this node's clock is ahead of the median of all that answered.
    pub(super) clock_offset_s: f64,
    level: u8,
    pub(super) keys: admin::KeysReply,
    locked: bool,
    is_paused: bool,
    is_level_held: bool,
    /// Voters per group after a node is removed, for nodes that can be removed.
    voters_without: BTreeMap<NodeId, u32>,
}

impl AdminService {
    /// The status of the cluster. With `local`, only as far as this node knows it.
    pub async fn status(&self, local: bool) -> admin::StatusReply {
        let check = async { if local { None } else { Some(self.recoverable().await) } };
        let (report, recoverable, resize) =
            tokio::join!(self.report(local), check, self.cx.node.resize_progress());
        admin::StatusReply {
            outage: self.outage(&report.evidence).await.unwrap_or_default(),
            recoverable,
            journal_reaches_ms: self.journal_reaches_ms(),
            progress: resize
                .into_iter()
                .chain(self.waiting_rewrap(&report))
                .chain(report.snapshots())
                .collect(),
            ..report.to_reply()
        }
    }

    /// Says why the rewrap after a rotation waits, if it does.
    fn waiting_rewrap(&self, report: &Report) -> Option<String> {
        let old = report.keys.epochs.iter().find(|epoch| epoch.state == "in_use")?;
        let node = &self.cx.node;
        let reason =
            node.groups().into_iter().find_map(|group| node.check_background(group).err())?;
        Some(format!("the rewrap of epoch {} waits: {reason}", old.number))
    }

    async fn outage(&self, evidence: &Evidence) -> Option<String> {
        let status = &evidence.status;
        if status.cluster.is_none() && status.repair.is_none() && !evidence.is_local {
            return Some(self.advise_empty_node().await);
        }
        evidence.lost_groups().or_else(|| evidence.refusing_nodes()).or_else(|| {
            if self.cx.awaits_restore() && evidence.readable.contains(&GroupId::PUBLIC) {
                let text = "listen.await_restore refuses clients until `holdfast admin restore` has finished";
                return Some(text.into());
            }
            let closed = evidence.readable.iter().filter(|group| self.is_restoring(**group));
            let closed: Vec<_> = closed.map(GroupId::to_string).collect();
            let subject = match closed.as_slice() {
                [] => return None,
                [group] => format!("group {group} is"),
                groups => format!("groups {} are", groups.join(", ")),
            };
            Some(format!("{subject} closed until `holdfast admin restore` has finished"))
        })
    }

    /// Collects the status. With `local`, no other node is asked to describe itself.
    pub async fn report(&self, local: bool) -> Report {
        let node = &self.cx.node;
        let evidence = self.collect_evidence(local).await;
        let system = self.known_state();
        let is_on = |switch| system.as_ref().is_some_and(|of| of.is_on(switch).is_ok_and(|is| is));
        let voters_without = |known: &NodeInfo| {
            let voters = node.voters_without(known.id)?;
            (known.state != NodeState::Removed).then_some((known.id, u32::try_from(voters).ok()?))
        };
        Report {
            keys: self.describe_keys(&evidence.described),
            is_paused: is_on(Switch::Pause),
            is_level_held: is_on(Switch::HoldLevel) || node.is_level_held(),
            voters_without: evidence.status.nodes.iter().filter_map(voters_without).collect(),
            backups: self.last_backups(),
            restore_estimate_s: self.restore_estimate_s(),
            schedule: system.as_ref().and_then(|system| system.schedule().ok()).unwrap_or_default(),
            moves: system.and_then(|system| system.moves().ok()).unwrap_or_default(),
            minutes: self.cx.metrics.activity.minutes(),
            clock_offset_s: median(
                evidence.clock_offsets_ms.iter().copied().chain([0.0]).collect(),
            ) / 1000.0,
            level: node.level(),
            locked: self.cx.keyring.is_locked(),
            evidence,
        }
    }

    /// This node's state of group 0, however old. `None` if the replica is withdrawn because reads may hang.
    pub(super) fn known_state(&self) -> Option<Reader> {
        let node = &self.cx.node;
        let may_hang = node.disk_is_stalled() && node.is_remote(GroupId::SYSTEM);
        (!may_hang).then(|| node.replica(GroupId::SYSTEM).ok())?
    }

    /// 0 if no drill tells.
    pub(super) fn restore_estimate_s(&self) -> u64 {
        let estimate = self.known_state().and_then(|system| system.restore_time().ok()?.estimate());
        estimate.unwrap_or_default().as_secs()
    }

    /// The last backup taken and the last one verified, as far as this node knows.
    pub(super) fn last_backups(&self) -> [Option<BackupRow>; 2] {
        let system = self.known_state();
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
        self.evidence.described.iter().map(|(node, reply)| (*node, reply.pushes.clone())).collect()
    }

    pub(crate) fn to_reply(&self) -> admin::StatusReply {
        let note = |backup: BackupRow| admin::BackupNote {
            backup: backup.backup.to_vec(),
            time_ms: backup.time_ms,
        };
        let cluster = self.evidence.status.cluster;
        let repairs = self.repairs();
        let (backup_schedule, backup_task) = schedule::to_messages(&self.schedule);
        admin::StatusReply {
            cluster: cluster.map_or_else(Vec::new, |cluster| cluster.as_bytes().to_vec()),
            node: self.evidence.status.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            bootstrapped: cluster.is_some(),
            locked: self.locked,
            zero_loss: Some(promises::zero_loss(&self.evidence)),
            self_healing: Some(self.self_healing()),
            nodes: self.nodes(),
            groups: self.groups(),
            backup_taken: self.backups[0].map(note),
            backup_verified: self.backups[1].map(note),
            restore_estimate_s: self.restore_estimate_s,
            format_level: self.level.into(),
            repair: self.evidence.status.repair.clone().unwrap_or_default(),
            disk_low: self.evidence.status.disk_is_low,
            repaired: Some(promises::repaired(&self.evidence, &repairs)),
            repairs,
            unavailable_groups: self.evidence.unavailable().map(|group| group.group.0).collect(),
            stale: self.evidence.is_stale(),
            background_paused: self.is_paused,
            format_level_held: self.is_level_held,
            backup_schedule: Some(backup_schedule),
            backup_requested: self.schedule.is_requested,
            backup_task,
            slot_move: slots::to_message(self.moves).running,
            minutes: self.minutes.clone(),
            keys: Some(self.keys.clone()),
            warnings: self.warnings(),
            obstacles: self.evidence.obstacles().cloned().collect(),
            archive_problems: self.archive_problems(),
            ..admin::StatusReply::default()
        }
    }

    /// Only the leader of group 0 reports some.
    fn archive_problems(&self) -> Vec<String> {
        self.evidence.conditions().flat_map(|(_, node)| node.archive_problems.clone()).collect()
    }

    fn snapshots(&self) -> impl Iterator<Item = String> {
        self.evidence.conditions().flat_map(|(name, node)| {
            node.snapshots.iter().map(move |line| format!("node {name}: {line}"))
        })
    }

    /// Progress of moving replicas off fenced nodes, and of the repairs of other nodes.
    fn repairs(&self) -> Vec<String> {
        let fenced =
            self.evidence.status.nodes.iter().filter(|node| node.state == NodeState::Fenced);
        let progress = fenced.map(|node| {
            let holds = |replica: &ReplicaStatus| replica.node == node.id;
            let groups =
                self.evidence.status.groups.iter().filter(|group| group.replicas.iter().any(holds));
            let left: Vec<String> = groups.map(|status| status.group.to_string()).collect();
            let state = match left.as_slice() {
                [] => "no group counts on it; its machine returns under another id".to_owned(),
                left => {
                    format!("its replicas of groups {} are being placed elsewhere", left.join(", "))
                }
            };
            format!("node {} ({}) is fenced: {state}", node.id, node.name)
        });
        let own = &self.evidence.status;
        let reported = self.evidence.conditions().flat_map(|(name, node)| {
            // All survivors report the same forced quorum.
            let is_new = name != own.name && Some(&node.repair) != own.repair.as_ref();
            let texts = is_new.then_some(&node.repair).into_iter().chain([&node.divergence]);
            texts.filter(|text| !text.is_empty()).map(move |text| format!("node {name}: {text}"))
        });
        progress.chain(reported).collect()
    }

    /// Every node that was ever registered.
    pub fn nodes(&self) -> Vec<admin::Node> {
        self.evidence.status.nodes.iter().map(|node| self.node(node)).collect()
    }

    pub(crate) fn node_of(&self, id: NodeId) -> Option<admin::Node> {
        self.evidence.status.nodes.iter().find(|node| node.id == id).map(|node| self.node(node))
    }

    /// Every group, with its replicas.
    pub fn groups(&self) -> Vec<admin::Group> {
        self.evidence.status.groups.iter().map(|group| self.group(group)).collect()
    }

    fn node(&self, node: &NodeInfo) -> admin::Node {
        let reply = self.evidence.described.get(&node.id);
        let certificates = reply.and_then(|reply| reply.certificates).unwrap_or_default();
        let condition = reply.and_then(|reply| reply.condition.as_ref());
        let known = |ends_s: u64| Some(ends_s).filter(|ends_s| *ends_s > 0);
        admin::Node {
            id: node.id.0,
            name: node.name.clone(),
            dc: node.dc.clone(),
            role: node.role.to_string(),
            peer: node.peer.clone(),
            endpoint: node.endpoint.clone(),
            state: node.state.to_string(),
            reachable: reply.is_some() || self.evidence.status.heard.contains(&node.id),
            certificate_ends_s: known(certificates.node_ends_s),
            authority_ends_s: known(certificates.authority_ends_s),
            cross_certificate_ends_s: known(certificates.cross_ends_s),
            public_certificate_ends_s: known(certificates.public_ends_s),
            voters_without: self.voters_without.get(&node.id).copied(),
            room_bytes: condition.and_then(|it| it.room_bytes),
            largest_group_bytes: condition.map_or(0, |it| it.largest_group_bytes),
        }
    }

    fn group(&self, status: &GroupStatus) -> admin::Group {
        let (digest, digest_index) = self.digest(self.evidence.status.node, status.group);
        let replicas = status.replicas.iter().map(|replica| {
            let (digest, digest_index) = self.digest(Some(replica.node), status.group);
            admin::Replica {
                node: replica.node.0,
                name: self.evidence.name(replica.node),
                dc: replica.dc.clone(),
                kind: if replica.voter { "voter" } else { "learner" }.to_owned(),
                lag: replica.lag,
                digest,
                digest_index,
            }
        });
        let leader = status.leader.map(|leader| self.evidence.name(leader));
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
        let reply = node.and_then(|node| self.evidence.described.get(&node));
        let mut digests = reply.into_iter().flat_map(|reply| &reply.digests);
        let digest = digests.find(|digest| digest.group == group.0);
        digest.map(|digest| (digest.digest.to_vec(), digest.index)).unwrap_or_default()
    }

    /// Whether the cluster survives a node failure without an operator, and why.
    pub(crate) fn self_healing(&self) -> admin::Promise {
        promises::self_healing(&self.evidence)
    }
}
