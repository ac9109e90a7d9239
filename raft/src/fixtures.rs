//! Small values that the unit tests of several modules need.

use std::collections::BTreeSet;

use openraft::EntryPayload;
use types::NodeId;

use crate::raft_types::{Entry, LogId, Vote, leader_id};

/// The id of an entry that node 1 wrote.
pub(crate) fn id(term: u64, index: u64) -> LogId {
    LogId::new(leader_id(term, 1), index)
}

pub(crate) fn blank(term: u64, index: u64) -> Entry {
    Entry { log_id: id(term, index), payload: EntryPayload::Blank }
}

/// The vote with which node 1 leads this term.
pub(crate) fn vote(term: u64) -> Vote {
    Vote { leader_id: leader_id(term, 1), committed: true }
}

pub(crate) fn ids(list: &[u64]) -> BTreeSet<NodeId> {
    list.iter().copied().map(NodeId).collect()
}
