//! openraft's type parameters and this crate's aliases for them.
//!
//! These types do not leave the crate and do not define any format. The formats on disk and between peers are
//! in `log::entry` and `transport::messages`.

use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig, impls};

pub(crate) mod answer;
pub(crate) mod command;

pub(crate) use command::CommandBytes;

use answer::Answer;

use crate::wire::bounds;

/// Type parameters for all groups. Commands are opaque to openraft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

#[allow(deprecated, reason = "openraft deprecates its re-export of the tokio runtime")]
impl RaftTypeConfig for TypeConfig {
    type D = CommandBytes;
    type R = store::Reply;
    type NodeId = u64;
    type Node = Replica;
    type Term = u64;
    type LeaderId = impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, Replica>;
    type Payload = EntryPayload<CommandBytes, Membership>;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = impls::TokioRuntime;
    type Responder<T>
        = Answer<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = impls::BoxedErrorSource;
}

/// A membership's entry for a node. It has no address, because addresses can change; the registry in group 0
/// has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replica {
    /// The data centre in the node's certificate.
    pub(crate) dc: String,
}

pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type Payload = openraft::alias::PayloadOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, Replica>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;

/// Converts an openraft log id to the store's position.
pub(crate) fn position(id: &LogId) -> store::Position {
    store::Position { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
}

/// Converts the store's position to an openraft log id.
pub(crate) fn log_id(position: &store::Position) -> LogId {
    LogId::new(leader_id(position.term, position.leader), position.index)
}

/// As [`log_id`], for a position that was read or received. `None` if it is out of range.
pub(crate) fn checked_log_id(position: &store::Position) -> Option<LogId> {
    let valid = bounds::is_valid(position.term) && bounds::is_valid(position.index);
    valid.then(|| log_id(position))
}

/// Identifies a leader by its term and node.
pub(crate) fn leader_id(term: u64, node: u64) -> LeaderId {
    LeaderId { term, node_id: node }
}
