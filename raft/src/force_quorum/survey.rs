//! The end of each log of a survivor, as read from disk and not from memory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use proto::peer::peer_client::PeerClient;
use proto::peer::{GroupLog, RecoverReply, RecoverRequest};
use tokio::time::timeout;
use types::{FormatError, GroupId, NodeId};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::force_quorum::record::{decode_position, encode_position};
use crate::log::open::{LogError, open_log};
use crate::log::watermarks::Watermark;
use crate::node::Inner;
use crate::raft_types::{LogId, Membership};
use crate::transport::handshake;
use crate::transport::peers::Peers;
use crate::wire::{bounds, decode, encode};

/// Time limit for a survivor to read the ends of its logs.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The logs of one survivor, and the progress of its forced quorum.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    /// The plan in force since the node started.
    pub(super) plan: Option<[u8; 32]>,
    /// Whether the node has the driver's choice of logs.
    pub(super) is_decided: bool,
    pub(super) groups: BTreeMap<GroupId, LogStatus>,
    /// Nodes that it has heard from recently.
    pub(super) hears: BTreeSet<NodeId>,
}

/// The end of one group's log on one node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogStatus {
    /// The highest term in which the node has voted.
    pub(super) term: u64,
    pub(super) last: Option<LogId>,
    /// The latest membership in that log; empty if the replica was deleted.
    pub(super) membership: Membership,
}

/// The surveys of several nodes, by group.
pub(super) fn by_group(
    surveys: &BTreeMap<NodeId, Survey>,
) -> BTreeMap<GroupId, BTreeMap<NodeId, LogStatus>> {
    let mut groups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (node, survey) in surveys {
        for (group, log) in &survey.groups {
            groups.entry(*group).or_default().insert(*node, log.clone());
        }
    }
    groups
}

impl Survey {
    pub(crate) fn to_proto(&self) -> RecoverReply {
        let groups = self.groups.iter().map(|(group, log)| GroupLog {
            group: group.0,
            term: log.term,
            last: encode_position(log.last.as_ref()),
            membership: encode(&log.membership),
        });
        RecoverReply {
            plan: self.plan.map_or_else(Bytes::new, |plan| Bytes::copy_from_slice(&plan)),
            is_decided: self.is_decided,
            groups: groups.collect(),
            hears: self.hears.iter().map(|node| node.0).collect(),
        }
    }

    pub(super) fn from_proto(reply: RecoverReply) -> Result<Self, String> {
        let malformed = |error: FormatError| error.to_string();
        let plan = match reply.plan.is_empty() {
            true => None,
            false => {
                let plan = <[u8; 32]>::try_from(&reply.plan[..]);
                Some(plan.map_err(|_| "the plan's name is malformed")?)
            }
        };
        let mut groups = BTreeMap::new();
        for GroupLog { group, term, last, membership } in reply.groups {
            if !bounds::is_valid(term) {
                return Err(format!("group {group}: {}", bounds::BEYOND));
            }
            let last = decode_position(&last).map_err(malformed)?;
            let membership = decode(&membership).map_err(malformed)?;
            groups.insert(GroupId(group), LogStatus { term, last, membership });
        }
        let hears = reply.hears.into_iter().map(NodeId).collect();
        Ok(Survey { plan, is_decided: reply.is_decided, groups, hears })
    }

    /// Surveys this node. Fails if it is in quarantine or does not run all its groups yet.
    pub(crate) async fn of(node: &Inner) -> Result<Self, String> {
        if let Some(quarantine) = node.repairs.quarantine.get() {
            return Err(format!("in quarantine: {}", quarantine.reason));
        }
        let assignment = node.env.cluster.assignment().ok_or("it is in no cluster")?;
        let running = node.groups.all();
        if running.is_empty() {
            return Err("its groups do not run yet".to_owned());
        }
        let mut memberships = BTreeMap::new();
        for id in assignment.groups() {
            let membership = running
                .get(&id)
                .map(|group| group.report().now().membership_config.membership().clone());
            memberships.insert(id, membership.unwrap_or_default());
        }
        let engine = node.env.engine.clone();
        let read = run_blocking(engine.blocks(), move || {
            let status = |(id, membership)| {
                // The log was checked against the watermarks at the start, and may have been truncated
                // since.
                let log = open_log(&engine, id, Watermark::default())?;
                Ok((id, LogStatus { term: log.term(), last: log.last(), membership }))
            };
            memberships.into_iter().map(status).collect::<Result<BTreeMap<_, _>, LogError>>()
        });
        let groups = read.await.map_err(|error| error.to_string())?;
        let groups = groups.map_err(|error| with_causes(&error))?;
        let forced = node.repairs.forced.load_full();
        let registry = node.env.cluster.registry.load();
        // A node does not report to itself.
        let others =
            registry.nodes().map(|known| known.id).filter(|id| Some(*id) != node.env.cluster.id());
        Ok(Survey {
            plan: forced.as_ref().map(|forced| forced.plan),
            is_decided: forced.is_some_and(|forced| forced.memberships.is_some()),
            groups,
            hears: others.filter(|id| node.health.hears(*id)).collect(),
        })
    }

    /// Requests a survivor's survey, and sends it the encoded forced quorum if there is one.
    pub(super) async fn request(peers: &Peers, id: NodeId, forced: Bytes) -> Result<Self, String> {
        let cluster = &peers.env.cluster;
        let node = cluster.node(id).ok_or("it is not in the registry")?;
        let hello = handshake::hello(&cluster.identity.load(), &node);
        let hello = hello.map_err(|error| error.to_string())?;
        let peer = peers.get(id).ok_or("it is not in the registry")?;
        let mut client = PeerClient::new(peer.snapshot.clone());
        let asked = client.recover(RecoverRequest { hello: Some(hello), recovery: forced });
        let reply = timeout(TIMEOUT, asked).await.map_err(|_| "no answer in time".to_owned())?;
        Survey::from_proto(reply.map_err(|status| status.message().to_owned())?.into_inner())
    }
}
