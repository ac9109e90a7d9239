//! Encoding of the log's values: entries, votes, positions and memberships.
//!
//! All numbers are big-endian. Terms and indexes have an upper bound (`wire::bounds`). The first byte of every
//! value is its version.
//!
//! ```text
//! entry       1 version = 1 | 1 kind | 8 term | 8 leader | payload to the end     (index: in the key)
//!             kind 0 blank, no payload | 1 command, as encoded by store | 2 membership, as below
//! vote        1 version = 1 | 8 term | 8 node | 1 committed
//! position    1 version = 1 | 8 term | 8 leader | 8 index
//! membership  1 version = 1 | 1 sets | per set: 2 voters | 8 node each || 2 nodes | per node: 8 node | 1+n data centre
//! ```
//!
//! The log stores commands as encoded bytes; the store defines their format.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use types::layout::{FormatError, Problem, Reader, Writer, strictly_ascending};

use crate::raft_types::{
    CommandBytes, Entry, LeaderId, LogId, Membership, Payload, Replica, Vote, leader_id,
};
use crate::wire::{Format, VERSION, bounds, decode, encode, list, versioned};

const BLANK: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;
/// Length of an encoded entry before its payload.
const HEADER_BYTES: usize = 18;

/// Estimated overhead of an entry beyond its payload, in memory and in messages.
pub(crate) const OVERHEAD: usize = 64;

/// An entry's size for the byte limits.
pub(crate) fn weight(entry: &Entry) -> usize {
    OVERHEAD
        + match &entry.payload {
            EntryPayload::Blank => 0,
            EntryPayload::Normal(command) => command.bytes.len(),
            EntryPayload::Membership(membership) => 32 * membership.nodes().count(),
        }
}

/// Encodes a payload into its kind byte and its bytes.
pub(crate) fn encode_payload(payload: &Payload) -> (u8, Bytes) {
    match payload {
        EntryPayload::Blank => (BLANK, Bytes::new()),
        EntryPayload::Normal(command) => (COMMAND, command.bytes.clone()),
        EntryPayload::Membership(membership) => (MEMBERSHIP, encode(membership)),
    }
}

pub(crate) fn decode_payload(kind: u8, bytes: Bytes) -> Result<Payload, FormatError> {
    match kind {
        BLANK if bytes.is_empty() => Ok(EntryPayload::Blank),
        COMMAND => Ok(EntryPayload::Normal(CommandBytes::from(bytes))),
        MEMBERSHIP => Ok(EntryPayload::Membership(decode(&bytes)?)),
        _ => {
            let problem = Problem::Value { field: "payload", allowed: "of a known kind" };
            Err(FormatError::new("log entry", 0, problem))
        }
    }
}

/// Encodes the value of an entry. The index is in the key.
pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    let (kind, payload) = encode_payload(&entry.payload);
    let leader = entry.log_id.leader_id;
    let writer = Writer::with_capacity(HEADER_BYTES + payload.len()).u8(VERSION).u8(kind);
    writer.u64(leader.term).u64(leader.node_id).bytes(payload).finish().into()
}

/// As [`encode_entry`], and makes the entry's command a slice of the result, so that cache and writer share one copy.
///
/// A received command is a slice of its connection's buffer, which all groups share. Each cached entry of a quiet group
/// could otherwise keep a megabyte in memory.
pub(crate) fn encode_and_share(entry: &mut Entry) -> Bytes {
    let value = encode_entry(entry);
    if let EntryPayload::Normal(command) = &mut entry.payload {
        command.bytes = value.slice(HEADER_BYTES..);
    }
    value
}

/// Decodes the entry stored under `index`. A command is a slice of `value`.
pub(crate) fn decode_entry(index: u64, value: Bytes) -> Result<Entry, FormatError> {
    let mut reader = versioned("log entry", &value)?;
    let kind = reader.u8("kind")?;
    let leader = read_leader(&mut reader)?;
    reader.require(bounds::is_valid(index), "index", bounds::ALLOWED)?;
    let payload = decode_payload(kind, value.slice_ref(reader.rest()))?;
    Ok(Entry { log_id: LogId::new(leader, index), payload })
}

fn read_leader(reader: &mut Reader<'_>) -> Result<LeaderId, FormatError> {
    Ok(leader_id(bounds::read(reader, "term")?, reader.u64("leader")?))
}

impl Format for Vote {
    const NAME: &'static str = "vote";

    fn write(&self, writer: Writer) -> Writer {
        writer.u64(self.leader_id.term).u64(self.leader_id.node_id).flag(self.committed)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Vote { leader_id: read_leader(reader)?, committed: reader.flag("commitment")? })
    }
}

impl Format for LogId {
    const NAME: &'static str = "log position";

    fn write(&self, writer: Writer) -> Writer {
        writer.u64(self.leader_id.term).u64(self.leader_id.node_id).u64(self.index)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(LogId::new(read_leader(reader)?, bounds::read(reader, "index")?))
    }
}

impl Format for Membership {
    const NAME: &'static str = "membership";

    fn write(&self, writer: Writer) -> Writer {
        let sets = self.get_joint_config();
        let writer = sets.iter().fold(writer.u8(sets.len() as u8), |writer, set| {
            set.iter().fold(writer.u16(set.len() as u16), |writer, node| writer.u64(*node))
        });
        let writer = writer.u16(self.nodes().count() as u16);
        self.nodes().fold(writer, |writer, (node, replica)| writer.u64(*node).text(&replica.dc))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let mut sets: Vec<BTreeSet<u64>> = Vec::new();
        for _ in 0..reader.u8("number of voter sets")? {
            let voters = list(reader, "number of voters", |reader| reader.u64("voter"))?;
            strictly_ascending(Self::NAME, "voters", &voters)?;
            sets.push(voters.into_iter().collect());
        }
        let nodes = list(reader, "number of nodes", |reader| {
            Ok((reader.u64("node")?, Replica { dc: reader.text("data centre")? }))
        })?;
        strictly_ascending(Self::NAME, "nodes", nodes.iter().map(|(node, _)| node))?;
        let nodes: BTreeMap<u64, Replica> = nodes.into_iter().collect();
        let problem = Problem::Value { field: "voters", allowed: "among the nodes" };
        Membership::new(sets, nodes).map_err(|_| reader.error(problem))
    }
}
