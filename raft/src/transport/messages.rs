//! The messages between peers, to and from openraft's types.
//!
//! Every body begins with its version, 1. All numbers are big-endian. A log id is 8 term | 8 leader | 8
//! index; optional ones follow a flag. Entries are encoded as in `log::entry`, each with its index and a
//! length, and their payloads are slices of the received message. Terms and indexes have an upper bound
//! (`wire::bounds`).

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use store::{Reply, StateDigest};
use types::layout::{FormatError, Problem, Reader, Writer, strictly_ascending};
use types::{GroupId, NodeId};

use crate::error::ProposeError;
use crate::leadership::rule;
use crate::log::entry::{OVERHEAD, decode_payload, encode_payload, weight};
use crate::node::status::{GroupSummary, GroupView};
use crate::raft_types::{
    Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id, position,
};
use crate::room::space;
use crate::state_machine::checkpoints::Checkpoints;
use crate::wire::{Format, VERSION, bounds, decode, encode, list, versioned};

/// Maximum message size between peers: the largest command plus its framing.
pub(crate) const MESSAGE_BYTES: usize = store::Command::MAX_BYTES + (2 << 20);

/// Kinds of control requests. Numbers are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlKind {
    Vote = 1,
    PreVote = 2,
    Heartbeat = 3,
    ReadIndex = 4,
    /// The old leader tells its successor to start an election now.
    TransferLeader = 5,
    /// An admin command, forwarded to the group's leader.
    Propose = 6,
    /// Asks the group's leader to transfer leadership to a node.
    HandOver = 7,
    /// Asks for the group's progress, as the receiver sees it.
    Status = 8,
    /// Asks for the health of the node's disk.
    Health = 9,
    /// Asks for the replica's recent state digests.
    Checkpoints = 10,
    /// Asks the group's leader for its summary.
    Summary = 11,
    /// Asks for the bytes of the group's slots.
    Size = 12,
    /// Asks for the health of the node. Earlier programs know only [`ControlKind::Health`].
    NodeHealth = 13,
    /// Asks for the digest of a slot's rows.
    SlotDigest = 14,
    /// Asks whether the node hears most of the cluster, and would accept a leadership. Only for earlier programs.
    Connected = 15,
    /// Asks how fit the replica is to lead.
    Fitness = 16,
    /// Tells a replica that an operator wants it to lead.
    Prefer = 17,
    /// Asks for the space on the node's disk.
    Space = 18,
    /// Asks which peers the node does not reach.
    Reach = 19,
    /// Asks a witness whether it would pass the leadership on to a fit voter that the sender does not reach.
    Relay = 20,
}

impl ControlKind {
    /// All kinds, in the order of their numbers.
    pub(crate) const ALL: [ControlKind; 20] = {
        use ControlKind::*;
        [
            Vote,
            PreVote,
            Heartbeat,
            ReadIndex,
            TransferLeader,
            Propose,
            HandOver,
            Status,
            Health,
            Checkpoints,
            Summary,
            Size,
            NodeHealth,
            SlotDigest,
            Connected,
            Fitness,
            Prefer,
            Space,
            Reach,
            Relay,
        ]
    };

    pub(crate) fn parse(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| *kind as u32 == number)
    }
}

/// The answer to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendResponse {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

/// The format has no hint with a conflict, so the leader bisects the follower's log.
pub(crate) fn conflict(log_id: LogId) -> AppendError<TypeConfig> {
    AppendError::Conflict { log_id, hint: None }
}

/// A node's report about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskHealth {
    /// Whether its disk is below the reserve.
    pub(crate) low: bool,
    /// Whether its disk is slow.
    pub(crate) slow: bool,
    /// The median of its sync times in microseconds; 0 without recent syncs.
    pub(crate) sync_us: u64,
}

/// A node's report about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeHealth {
    pub(crate) disk: DiskHealth,
    /// Whether a call has waited for its disk for seconds.
    pub(crate) stalled: bool,
    /// Whether its disk has answered all recent calls at once.
    pub(crate) prompt: bool,
    /// Whether one of its replicas differs from its group.
    pub(crate) diverged: bool,
    /// Free bytes above its reserve; `None` for an earlier program.
    pub(crate) room: Option<u64>,
}

/// A replica's answer to [`ControlKind::Fitness`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FitnessReport {
    pub(crate) fitness: rule::Fitness,
    /// How long its node has been fit.
    pub(crate) fit_for_ms: u64,
    /// The wallet groups that its node leads.
    pub(crate) leaderships: u64,
}

/// A node's answer to [`ControlKind::Reach`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReachReport {
    pub(crate) unreached: BTreeSet<NodeId>,
    pub(crate) system_leader: Option<SystemLeader>,
}

/// A leader of group 0. The greatest is the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SystemLeader {
    pub(crate) term: u64,
    pub(crate) id: NodeId,
}

/// A node's answer to [`ControlKind::Connected`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidacy {
    pub(crate) hears_majority: bool,
    pub(crate) accepts_leadership: bool,
}

/// Defines the format of a message, by its fields or by an expression each for writing and reading.
macro_rules! message {
    ($name:literal, $type:ty { $($field:ident),+ }) => {
        message!(
            $name,
            $type,
            |message, writer| {
                $(let writer = message.$field.write(writer);)+
                writer
            },
            |reader| Self { $($field: Format::read(reader)?),+ }
        );
    };
    ($name:literal, $type:ty, |$value:ident, $writer:ident| $write:expr, |$reader:ident| $read:expr) => {
        impl Format for $type {
            const NAME: &'static str = $name;

            fn write(&self, $writer: Writer) -> Writer {
                let $value = self;
                $write
            }

            fn read($reader: &mut Reader<'_>) -> Result<Self, FormatError> {
                Ok($read)
            }
        }
    };
}

const UNKNOWN_OUTCOME: Problem = Problem::Value { field: "outcome", allowed: "a known one" };

message!("flag", bool, |flag, writer| writer.flag(*flag), |reader| reader.flag("flag")?);

message!("number", u64, |number, writer| writer.u64(*number), |reader| reader.u64("number")?);

message!(
    "optional log position",
    Option<LogId>,
    |id, writer| match id {
        Some(id) => id.write(writer.flag(true)),
        None => writer.flag(false),
    },
    |reader| if reader.flag("presence")? { Some(LogId::read(reader)?) } else { None }
);

// The format only flags a transfer. The receiver replaces this vote by that of the leader which has handed over.
message!(
    "vote request",
    VoteRequest<TypeConfig>,
    |request, writer| {
        let writer = request.last_log_id.write(request.vote.write(writer));
        writer.flag(request.leadership_transfer_from.is_some())
    },
    |reader| {
        let (vote, last_log_id) = (Format::read(reader)?, Format::read(reader)?);
        let leadership_transfer_from = bool::read(reader)?.then_some(vote);
        VoteRequest { vote, last_log_id, leadership_transfer_from }
    }
);

message!("vote response", VoteResponse<TypeConfig> { vote, last_log_id, vote_granted });

message!(
    "append response",
    AppendResponse,
    |response, writer| match response {
        AppendResponse::Success => writer.u8(0),
        AppendResponse::PartialSuccess(upto) => upto.write(writer.u8(1)),
        AppendResponse::Conflict => writer.u8(2),
        AppendResponse::HigherVote(vote) => vote.write(writer.u8(3)),
    },
    |reader| match reader.u8("outcome")? {
        0 => AppendResponse::Success,
        1 => AppendResponse::PartialSuccess(Format::read(reader)?),
        2 => AppendResponse::Conflict,
        3 => AppendResponse::HigherVote(Format::read(reader)?),
        _ => return Err(reader.error(UNKNOWN_OUTCOME)),
    }
);

message!(
    "session response",
    AppendResult<TypeConfig>,
    |response, writer| match response {
        Ok(upto) => upto.write(writer.u8(0)),
        Err(AppendError::Conflict { log_id: at, .. }) => at.write(writer.u8(2)),
        Err(AppendError::HigherVote(vote)) => vote.write(writer.u8(3)),
    },
    |reader| match reader.u8("outcome")? {
        0 => Ok(Format::read(reader)?),
        2 => Err(conflict(Format::read(reader)?)),
        3 => Err(AppendError::HigherVote(Format::read(reader)?)),
        _ => return Err(reader.error(UNKNOWN_OUTCOME)),
    }
);

message!(
    "transfer request",
    TransferLeaderRequest<TypeConfig>,
    |request, writer| {
        let writer = request.from_leader().write(writer).u64(*request.to_node_id());
        request.last_log_id().copied().write(writer)
    },
    |reader| {
        let (from, to) = (Format::read(reader)?, reader.u64("successor")?);
        TransferLeaderRequest::new(from, to, Format::read(reader)?)
    }
);

message!("snapshot response", SnapshotResponse<TypeConfig> { vote });

message!(
    "stored membership",
    StoredMembership,
    |stored, writer| stored.log_id().write(writer).sized(encode(stored.membership())),
    |reader| StoredMembership::new(Format::read(reader)?, decode(reader.sized("membership")?)?)
);
message!("snapshot meta", SnapshotMeta { last_log_id, last_membership });
message!(
    "snapshot start",
    (Vote, SnapshotMeta),
    |start, writer| start.1.write(start.0.write(writer)),
    |reader| (Format::read(reader)?, Format::read(reader)?)
);

message!(
    "outcome of a proposal",
    Result<Reply, ProposeError>,
    |outcome, writer| match outcome {
        Ok(reply) => writer.u8(0).sized(reply.encode()),
        Err(ProposeError::NotLeader(leader)) => writer.u8(1).u64(leader.map_or(0, |id| id.0)),
        Err(ProposeError::Unknown) => writer.u8(2),
        Err(ProposeError::Overloaded) => writer.u8(3),
        Err(ProposeError::TooLarge(bytes)) => writer.u8(4).u64(*bytes as u64),
        Err(ProposeError::Stopped | ProposeError::Damaged) => writer.u8(5),
    },
    |reader| match reader.u8("outcome")? {
        0 => {
            let reply = Reply::decode(reader.sized("reply")?);
            let problem = Problem::Value { field: "reply", allowed: "readable" };
            Ok(reply.map_err(|_| reader.error(problem))?)
        }
        1 => {
            let leader = Some(reader.u64("leader")?).filter(|id| *id != 0);
            Err(ProposeError::NotLeader(leader.map(NodeId)))
        }
        2 => Err(ProposeError::Unknown),
        3 => Err(ProposeError::Overloaded),
        4 => Err(ProposeError::TooLarge(reader.u64("size")? as usize)),
        5 => Err(ProposeError::Stopped),
        _ => return Err(reader.error(UNKNOWN_OUTCOME)),
    }
);

message!(
    "status of a group",
    GroupView,
    |view, writer| {
        let indexes = [view.last, view.committed, view.applied];
        let writer = indexes.iter().fold(writer.u64(view.term), |writer, index| {
            writer.u64(index.map_or(0, |index| index + 1))
        });
        let writer = writer.u16(view.lag.len() as u16);
        view.lag.iter().fold(writer, |writer, (node, lag)| writer.u64(node.0).u64(*lag))
    },
    |reader| {
        let term = bounds::read(reader, "term")?;
        let mut index = || Ok::<_, FormatError>(bounds::read(reader, "index")?.checked_sub(1));
        let (last, committed, applied) = (index()?, index()?, index()?);
        let lag = list(reader, "number of replicas", |reader| {
            Ok((NodeId(reader.u64("replica")?), reader.u64("lag")?))
        })?;
        strictly_ascending(Self::NAME, "replicas", lag.iter().map(|(node, _)| node))?;
        GroupView { term, last, committed, applied, lag: lag.into_iter().collect() }
    }
);

message!("digest", StateDigest, |digest, writer| writer.bytes(digest.to_bytes()), |reader| {
    StateDigest::from_bytes(reader.fixed("digest")?)
});
message!("summary of a group", GroupSummary { view, membership, requests });
message!("candidacy", Candidacy { hears_majority, accepts_leadership });
message!("fitness", rule::Fitness, |fitness, writer| writer.u8(*fitness as u8), |reader| {
    let known = rule::Fitness::ALL.get(usize::from(reader.u8("fitness")?)).copied();
    known.ok_or_else(|| reader.error(Problem::Value { field: "fitness", allowed: "0 to 6" }))?
});
message!("report of fitness", FitnessReport { fitness, fit_for_ms, leaderships });
message!(
    "report of reach",
    ReachReport,
    |report, writer| {
        let writer = writer.u16(report.unreached.len() as u16);
        let writer = report.unreached.iter().fold(writer, |writer, id| writer.u64(id.0));
        match report.system_leader {
            Some(leader) => writer.flag(true).u64(leader.term).u64(leader.id.0),
            None => writer.flag(false),
        }
    },
    |reader| {
        let unreached = list(reader, "number of nodes", |reader| Ok(NodeId(reader.u64("node")?)))?;
        strictly_ascending(Self::NAME, "nodes", unreached.iter())?;
        let mut system_leader = None;
        if reader.flag("presence")? {
            let term = bounds::read(reader, "term")?;
            system_leader = Some(SystemLeader { term, id: NodeId(reader.u64("leader")?) });
        }
        ReachReport { unreached: unreached.into_iter().collect(), system_leader }
    }
);
message!(
    "space",
    space::Space,
    |space, writer| {
        let writer = writer.u64(space.free).u64(space.reserve).u16(space.groups.len() as u16);
        space.groups.iter().fold(writer, |writer, (group, bytes)| writer.u32(group.0).u64(*bytes))
    },
    |reader| {
        let (free, reserve) = (reader.u64("free bytes")?, reader.u64("reserve")?);
        let groups = list(reader, "number of groups", |reader| {
            Ok((GroupId(reader.u32("group")?), reader.u64("size")?))
        })?;
        strictly_ascending(Self::NAME, "groups", groups.iter().map(|(group, _)| group))?;
        space::Space { free, reserve, groups: groups.into_iter().collect() }
    }
);
message!("health", DiskHealth { low, slow, sync_us });
message!("room", Option<u64>, |room, writer| writer.u64(room.unwrap_or(0)), |reader| Some(
    reader.u64("room")?
));
message!("health of a node", NodeHealth { disk, stalled, prompt, diverged, room });

message!(
    "checkpoints",
    Checkpoints,
    |checkpoints, writer| {
        let writer = writer.u16(checkpoints.0.len() as u16);
        checkpoints
            .0
            .iter()
            .fold(writer, |writer, (at, digest)| log_id(at).write(writer).bytes(digest.to_bytes()))
    },
    |reader| {
        let checkpoints = list(reader, "number of checkpoints", |reader| {
            let at = position(&LogId::read(reader)?);
            Ok((at, StateDigest::from_bytes(reader.fixed("digest")?)))
        });
        Checkpoints(checkpoints?.into())
    }
);

/// Encodes an append request, for the log connection and for heartbeats.
pub(crate) fn encode_append(request: &AppendEntriesRequest<TypeConfig>) -> Bytes {
    let bytes: usize = request.entries.iter().map(weight).sum();
    let writer = Writer::with_capacity(2 * OVERHEAD + bytes).u8(VERSION);
    let writer = request.prev_log_id.write(request.vote.write(writer));
    let mut writer = request.leader_commit.write(writer).u32(request.entries.len() as u32);
    for entry in &request.entries {
        let (kind, payload) = encode_payload(&entry.payload);
        writer = entry.log_id.write(writer).u8(kind).sized(payload);
    }
    writer.finish().into()
}

/// Decodes an append request. Its commands are slices of `bytes`.
pub(crate) fn decode_append(bytes: Bytes) -> Result<AppendEntriesRequest<TypeConfig>, FormatError> {
    let mut reader = versioned("append request", &bytes)?;
    let vote = Vote::read(&mut reader)?;
    let prev_log_id = Option::<LogId>::read(&mut reader)?;
    let leader_commit = Format::read(&mut reader)?;
    let mut next = prev_log_id.map_or(Some(0), |id| id.index.checked_add(1));
    let mut entries = Vec::new();
    for _ in 0..reader.u32("number of entries")? {
        let log_id = LogId::read(&mut reader)?;
        reader.require(next == Some(log_id.index), "index", "that after the previous entry's")?;
        let is_possible = log_id.leader_id <= vote.leader_id;
        reader.require(is_possible, "leader", "the sender or an earlier one")?;
        next = log_id.index.checked_add(1);
        let kind = reader.u8("kind")?;
        let payload = decode_payload(kind, bytes.slice_ref(reader.sized("payload")?))?;
        entries.push(Entry { log_id, payload });
    }
    reader.finish()?;
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

#[cfg(test)]
mod tests;
