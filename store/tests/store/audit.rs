//! G6: every applied command leaves an audit leaf, and the log can be proven.

use store::Reply;
use store::audit::{AuditKind, AuditRecord};
use store::command::SystemCommand;
use types::ids::GroupId;
use types::tree::{
    Frontier, consistency_proof, inclusion_proof, leaf_hash, verify_consistency, verify_inclusion,
};

use crate::support::admin::{changed, node, request};
use crate::support::custody::leaves;
use crate::support::history::{World, write};
use crate::support::replica::{GROUP, Replica};

/// A group after this many admin requests, including the bootstrap.
fn group(requests: u64) -> Replica {
    let mut replica = Replica::fresh(GroupId::SYSTEM);
    for number in 1..requests {
        let register = SystemCommand::RegisterNode(node(&number.to_string(), "dc1", 1));
        replica.apply(&request(number, number, register));
    }
    replica
}

#[test]
fn every_leaf_and_every_earlier_tree_are_proven_in_every_tree() {
    let reader = group(21).reader();
    assert_eq!(reader.audit_size().unwrap(), 21);
    assert_eq!((reader.audit_leaf(21).unwrap(), reader.audit_root(22).unwrap()), (None, None));
    let mut frontier = Frontier::EMPTY;
    let root = |size| reader.audit_root(size).unwrap().unwrap();
    for size in 0..=21 {
        for other in 0..=22 {
            let inclusion = inclusion_proof(reader.audit_subtrees(), other, size).unwrap();
            assert_eq!(inclusion.is_some(), other < size);
            if let Some(proof) = inclusion {
                let leaf = leaf_hash(&reader.audit_leaf(other).unwrap().unwrap());
                verify_inclusion(&leaf, other, size, &root(size), &proof).unwrap();
            }
            let consistency = consistency_proof(reader.audit_subtrees(), other, size).unwrap();
            assert_eq!(consistency.is_some(), other <= size);
            if let Some(proof) = consistency {
                verify_consistency(other, &root(other), size, &root(size), &proof).unwrap();
            }
        }
        if let Some(leaf) = reader.audit_leaf(size).unwrap() {
            assert_eq!(root(size), frontier.root());
            frontier.append(&leaf);
        }
    }
}

#[test]
fn a_push_leaves_one_leaf_and_a_retry_or_a_refusal_none() {
    let mut world = World::new();
    let mut replica = Replica::in_memory(GROUP);
    replica.apply(&world.bootstrap());
    let size = |replica: &Replica| replica.reader().audit_size().unwrap();
    for wallet in 0..3 {
        for behind in [0, 0, 1] {
            let (command, _) = world.take(&write(wallet, behind)).unwrap();
            let before = size(&replica);
            let accepted = matches!(replica.apply(&command), Reply::Pushed { .. });
            assert_eq!(size(&replica), before + u64::from(accepted));
            replica.apply(&command);
            assert_eq!(size(&replica), before + u64::from(accepted));
        }
    }
    let (reader, leaves) = (replica.reader(), size(&replica));
    assert!(leaves > 2, "at least one wallet is in this group");
    let record = |n| AuditRecord::parse(&reader.audit_leaf(n).unwrap().unwrap()).unwrap();
    let records: Vec<_> = (0..leaves).map(record).collect();
    assert_eq!(records[0].kind, AuditKind::AdminRequest);
    assert!(records[1..].iter().all(|record| record.kind == AuditKind::Push));
    assert!(records.iter().zip(0..).all(|(record, n)| (record.group, record.number) == (GROUP, n)));
    assert!(records.is_sorted_by_key(|record| record.time_ms));
}

#[test]
fn the_clock_goes_back_only_once_the_group_uses_the_time_of_the_proposer() {
    let mut replica = group(3);
    let late = replica.reader().counters().unwrap().time_ms;
    let early = request(9, 3, SystemCommand::AllowSingleDc(true));
    replica.apply(&changed(early, |request| request.time_ms = 5));
    let reader = replica.reader();
    let leaf = AuditRecord::parse(&reader.audit_leaf(3).unwrap().unwrap()).unwrap();
    assert_eq!((reader.counters().unwrap().time_ms, leaf.time_ms), (late, late));

    replica.admin(SystemCommand::UseProposerTime);
    let early = request(10, 4, SystemCommand::AllowSingleDc(true));
    replica.apply(&changed(early, |request| request.time_ms = 5));
    assert_eq!(leaves(&replica)[4].time_ms, 5);
}

#[test]
fn cut_foreign_and_newer_leaves_are_refused() {
    let leaf = group(1).reader().audit_leaf(0).unwrap().unwrap();
    assert_eq!(AuditRecord::parse(&leaf).unwrap().encode(), leaf);
    for cut in 0..leaf.len() {
        assert!(AuditRecord::parse(&leaf[..cut]).is_err());
    }
    assert!(AuditRecord::parse(&[&leaf[..], &[0]].concat()).is_err());
    for (at, update) in [(0, false), (4, true), (5, true)] {
        let mut other = leaf.clone();
        other[at] = 9;
        assert_eq!(AuditRecord::parse(&other).unwrap_err().is_update(), update);
    }
}
