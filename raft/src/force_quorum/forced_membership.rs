//! The entry that makes the survivors the membership of a group. It is appended while no group runs.
//!
//! The entry looks as if this node had been elected leader in that term. The term is above every term in
//! which a survivor had voted when all survivors already ignored the lost nodes. Every leader so far had
//! a survivor's vote, so no earlier entry has this term or a later one. If the log has such an entry,
//! the membership was already appended, and repeating the step has no effect.

use std::sync::Arc;

use openraft::EntryPayload;
use store::{Batch, Column, Durability, Engine};
use types::NodeId;

use crate::error::StartError;
use crate::force_quorum::record::ForcedMembership;
use crate::log::open::open_log;
use crate::log::watermarks::Watermark;
use crate::log::{entry, keys};
use crate::raft_types::{Entry, LogId, Vote, leader_id};
use crate::wire::{bounds, encode};

/// Appends the entries that were decided for this node's logs. Fails if a log is shorter than when it was
/// chosen, or cannot grow.
pub(crate) fn append(
    engine: &Arc<dyn Engine>,
    own: NodeId,
    memberships: &[ForcedMembership],
) -> Result<(), StartError> {
    for forced in memberships.iter().filter(|forced| forced.node == own) {
        let &ForcedMembership { group, term, after, .. } = forced;
        let failed = |reason: String| StartError::Group { group, reason };
        let log = open_log(engine, group, Watermark::default())?;
        let last = log.last();
        if last.is_some_and(|last| last.leader_id.term >= term) {
            continue;
        }
        if last < after {
            return Err(failed(format!(
                "its log was chosen for the forced quorum when it ended at {after:?}, and ends at {last:?} now"
            )));
        }
        let index = last.map_or(Some(0), |last| bounds::next(last.index));
        let index = index
            .ok_or_else(|| failed("no entry can follow the last one of its log".to_owned()))?;
        let leader = leader_id(term, own.0);
        let payload = EntryPayload::Membership(forced.membership.clone());
        let added = Entry { log_id: LogId::new(leader, index), payload };
        let mut batch = Batch::new();
        batch.put(Column::Log, &keys::entry(group, index), &entry::encode_entry(&added));
        if log.term() < term {
            let vote = Vote { leader_id: leader, committed: false };
            batch.put(Column::Log, &keys::vote(group), &encode(&vote));
        }
        engine.write(batch, Durability::Synced)?;
        tracing::warn!(%group, term, index, "membership reduced to the survivors");
    }
    Ok(())
}

#[cfg(test)]
mod tests;
