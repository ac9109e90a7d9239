use std::collections::BTreeSet;

use bytes::Bytes;

use super::*;
use crate::membership::registry::test_node;
use crate::raft_types::{LogId, leader_id};
use crate::wire::bounds::{END, TERM_JUMP_MAX};
use crate::wire::encode;

fn membership(sets: &[&[u64]]) -> Membership {
    let sets: Vec<BTreeSet<u64>> = sets.iter().map(|set| set.iter().copied().collect()).collect();
    let dc = |id: u64| if id <= 2 { "a" } else { "b" };
    let nodes =
        (1..=5).map(|id| (id, Replica { dc: dc(id).to_owned() })).collect::<BTreeMap<_, _>>();
    Membership::new(sets, nodes).unwrap()
}

fn log(term: u64, last: (u64, u64), sets: &[&[u64]]) -> LogStatus {
    let last = Some(LogId::new(leader_id(last.0, 3), last.1));
    LogStatus { term, last, membership: membership(sets) }
}

fn undecided() -> ForcedQuorum {
    ForcedQuorum {
        plan: [7; 32],
        operators: ["ann".to_owned(), "ben".to_owned()],
        driver: NodeId(1),
        restores_rule: true,
        survivors: vec![NodeId(1), NodeId(2)],
        lost: vec![NodeId(3), NodeId(4)],
        memberships: None,
    }
}

fn decided(group: [LogStatus; 2]) -> Result<Vec<ForcedMembership>, String> {
    let survey = |log| Survey {
        plan: Some([7; 32]),
        is_decided: false,
        groups: [(GroupId(2), log)].into(),
        hears: BTreeSet::new(),
    };
    let [one, two] = group;
    decide(&undecided(), &[(NodeId(1), survey(one)), (NodeId(2), survey(two))].into())
}

#[test]
fn the_most_advanced_log_continues_in_a_new_term() {
    let all: &[&[u64]] = &[&[1, 2, 3, 4]];
    // A longer log of an earlier term is less advanced.
    let decided = decided([log(9, (4, 30), all), log(6, (5, 20), all)]).unwrap();
    let [forced] = decided.as_slice() else { panic!("{decided:?}") };
    assert_eq!((forced.node, forced.term), (NodeId(2), 10));
    assert_eq!(forced.after, Some(LogId::new(leader_id(5, 3), 20)));
    let voters: Vec<u64> = forced.membership.voter_ids().collect();
    assert_eq!(voters, [1, 2]);
    assert!(forced.membership.nodes().all(|(id, _)| *id <= 2), "the lost ones are forgotten");
}

#[test]
fn a_group_with_a_majority_is_not_touched() {
    let most: &[&[u64]] = &[&[1, 2, 3]];
    assert_eq!(decided([log(4, (4, 3), most), log(4, (4, 3), most)]), Ok(vec![]));
}

#[test]
fn a_group_that_may_have_lost_writes_stops_the_forced_quorum() {
    let most: &[&[u64]] = &[&[1, 2, 3, 4], &[1, 3, 4]];
    assert!(decided([log(4, (4, 3), most), log(4, (4, 3), most)]).is_err());
}

#[test]
fn a_forced_quorum_names_every_node_once() {
    let ids = |list: &[u64]| list.iter().copied().map(NodeId).collect::<Vec<_>>();
    let registry = NodeRegistry::new([1, 2, 3, 4].map(|id| test_node(id, "a")));
    let covers = |survivors: &[u64], lost: &[u64]| {
        let (survivors, lost) = (ids(survivors), ids(lost));
        ForcedQuorum { survivors, lost, ..undecided() }.covers(&registry)
    };
    assert!(covers(&[1, 2], &[3, 4]));
    assert!(!covers(&[1, 2], &[3]), "node 4 is forgotten");
    assert!(!covers(&[1, 2, 3], &[3, 4]), "node 3 is both");
    assert!(!covers(&[2], &[1, 3, 4]), "the driver is lost");
}

/// Right after the lost nodes are fenced, all memberships still contain them, and span two data centres
/// only because of them.
#[test]
fn it_is_not_over_before_the_lost_nodes_have_left() {
    let dc = |id: u64| if id <= 2 { "a" } else { "b" };
    let registry = NodeRegistry::new([1, 2, 3, 4, 5].map(|id| test_node(id, dc(id))));
    let placed = |voters: &[u64]| {
        let voters = voters.iter().copied().map(NodeId).collect();
        BTreeMap::from([(GroupId(2), PlacementRow { voters, learners: Vec::new(), version: 1 })])
    };
    let of = |voters: &[u64]| {
        let nodes = voters.iter().map(|id| (*id, Replica { dc: dc(*id).to_owned() }));
        let set: BTreeSet<u64> = voters.iter().copied().collect();
        [Membership::new(vec![set], nodes.collect::<BTreeMap<_, _>>()).unwrap()]
    };
    let over = |placement: &[u64], present: &[u64]| {
        undecided().is_over(&placed(placement), &registry, &of(present))
    };
    assert!(!over(&[1, 2, 3, 4], &[1, 2, 3, 4]), "nothing has moved yet");
    assert!(!over(&[1, 2], &[1, 2]), "one data centre is left");
    assert!(!over(&[1, 5], &[1, 2, 3, 4]), "planned, and not there yet");
    assert!(!over(&[1, 5], &[1, 2]), "planned, and not there yet");
    assert!(over(&[1, 5], &[1, 5]));
}

/// The choice is final, so it must not include a term that only one survivor claims.
#[test]
fn a_term_far_ahead_decides_nothing() {
    let all: &[&[u64]] = &[&[1, 2, 3, 4]];
    let of = |term| decided([log(9, (4, 30), all), log(term, (5, 20), all)]);
    assert_eq!(of(9 + TERM_JUMP_MAX).unwrap()[0].term, 10 + TERM_JUMP_MAX);
    for term in [10 + TERM_JUMP_MAX, END - 1, u64::MAX] {
        let refused = of(term).unwrap_err();
        assert!(refused.contains("node 2") && refused.contains("ahead"), "{refused}");
    }
    let at_the_end = [END - 1, END - 1].map(|term| log(term, (4, 30), all));
    assert!(decided(at_the_end).unwrap_err().contains("no term is above"));
}

#[test]
fn terms_out_of_range_are_refused() {
    let group = |term| proto::peer::GroupLog {
        group: 2,
        term,
        last: Bytes::new(),
        membership: encode(&membership(&[&[1, 2]])),
    };
    let reply =
        |term| proto::peer::RecoverReply { groups: vec![group(term)], ..Default::default() };
    Survey::from_proto(reply(END - 1)).unwrap();
    for term in [END, u64::MAX] {
        assert!(Survey::from_proto(reply(term)).is_err());
    }
    let forced = |term| ForcedMembership {
        group: GroupId(2),
        node: NodeId(1),
        term,
        after: None,
        membership: membership(&[&[1, 2]]),
    };
    let written =
        |term| ForcedQuorum { memberships: Some(vec![forced(term)]), ..undecided() }.encode();
    ForcedQuorum::decode(&written(9)).unwrap();
    assert!(ForcedQuorum::decode(&written(u64::MAX)).is_err());
}
