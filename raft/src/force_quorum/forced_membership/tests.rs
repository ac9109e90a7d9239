use std::collections::BTreeMap;

use store::engine::memory::MemoryEngine;
use types::GroupId;

use super::*;
use crate::raft_types::{Membership, Replica};

const GROUP: GroupId = GroupId(2);
const OWN: NodeId = NodeId(1);

fn at(term: u64, index: u64) -> LogId {
    LogId::new(leader_id(term, 3), index)
}

/// A log of blank entries with these ids, and a vote in the term `voted`.
fn log_of(entries: &[LogId], voted: u64) -> Arc<dyn Engine> {
    let engine = MemoryEngine::new();
    let mut batch = Batch::new();
    for log_id in entries {
        let blank = Entry { log_id: *log_id, payload: EntryPayload::Blank };
        batch.put(Column::Log, &keys::entry(GROUP, log_id.index), &entry::encode_entry(&blank));
    }
    let vote = Vote { leader_id: leader_id(voted, 3), committed: true };
    batch.put(Column::Log, &keys::vote(GROUP), &encode(&vote));
    engine.write(batch, Durability::Synced).unwrap();
    Arc::new(engine)
}

fn forced(term: u64, after: Option<LogId>) -> ForcedMembership {
    let nodes = BTreeMap::from([1, 2].map(|id| (id, Replica { dc: "a".to_owned() })));
    let membership = Membership::new(vec![[1, 2].into()], nodes).unwrap();
    ForcedMembership { group: GROUP, node: OWN, term, after, membership }
}

fn end(engine: &Arc<dyn Engine>) -> (Option<LogId>, u64) {
    let log = open_log(engine, GROUP, Watermark::default()).unwrap();
    (log.last(), log.term())
}

#[test]
fn the_entry_follows_the_log_in_a_new_term() {
    let engine = log_of(&[at(4, 0), at(5, 1)], 7);
    let forced = forced(8, Some(at(5, 1)));
    append(&engine, OWN, std::slice::from_ref(&forced)).unwrap();
    let added = LogId::new(leader_id(8, 1), 2);
    assert_eq!(end(&engine), (Some(added), 8));
    let value = engine.get(Column::Log, &keys::entry(GROUP, 2)).unwrap().unwrap();
    let found = entry::decode_entry(2, value.into()).unwrap();
    assert_eq!(found.payload, EntryPayload::Membership(forced.membership.clone()));
    // A later start appends nothing.
    append(&engine, OWN, &[forced]).unwrap();
    assert_eq!(end(&engine), (Some(added), 8));
}

/// Only the log of the chosen node gets the entry.
#[test]
fn the_other_survivors_add_nothing() {
    let engine = log_of(&[at(4, 0)], 4);
    append(&engine, NodeId(2), &[forced(5, Some(at(4, 0)))]).unwrap();
    assert_eq!(end(&engine), (Some(at(4, 0)), 4));
}

/// Entries that the node has appended since are kept: no client was told that they failed.
#[test]
fn a_log_that_grew_keeps_its_entries() {
    let engine = log_of(&[at(4, 0), at(4, 1)], 9);
    append(&engine, OWN, &[forced(8, Some(at(4, 0)))]).unwrap();
    assert_eq!(end(&engine), (Some(LogId::new(leader_id(8, 1), 2)), 9), "a later vote stands");
}

#[test]
fn a_shorter_log_gets_no_entry() {
    let engine = log_of(&[at(4, 0)], 4);
    let refused = append(&engine, OWN, &[forced(8, Some(at(4, 1)))]).unwrap_err();
    assert!(matches!(refused, StartError::Group { group: GROUP, .. }), "{refused}");
    assert_eq!(end(&engine), (Some(at(4, 0)), 4));
}

#[test]
fn a_log_at_the_last_index_gets_no_entry() {
    let last = at(4, bounds::END - 1);
    let engine = log_of(&[last], 4);
    let refused = append(&engine, OWN, &[forced(8, Some(last))]).unwrap_err();
    assert!(refused.to_string().contains("group 2"), "{refused}");
    assert_eq!(end(&engine), (Some(last), 4), "what can be read stays so");
}
