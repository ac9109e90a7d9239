#![allow(clippy::unwrap_used)]
use proto::peer::{DescribeReply, NodeCondition, ReplicaDigest};
use raft::{NodeStatus, ReplicaStatus};
use types::{ClusterId, GroupId, Incarnation, NodeId, NodeInfo, NodeState, Role};

use super::*;

/// Nodes n1, n2, …, all voters of one group, with the lag that the leader n1 reports for each.
fn status(lags: &[Option<u64>]) -> NodeStatus {
    let ids = || (1..).map(NodeId).zip(lags);
    let node = |id: NodeId| NodeInfo {
        id,
        name: format!("n{id}"),
        dc: format!("dc{id}"),
        role: Role::Data,
        peer: String::new(),
        endpoint: String::new(),
        incarnation: Incarnation::ZERO,
        state: NodeState::Active,
    };
    let replica = |(node, lag): (NodeId, &Option<u64>)| ReplicaStatus {
        node,
        dc: format!("dc{node}"),
        voter: true,
        lag: *lag,
    };
    let group = GroupStatus {
        group: GroupId(2),
        leader: Some(NodeId(1)),
        term: 1,
        last: Some(9),
        committed: Some(9),
        applied: Some(9),
        applied_here: Some(9),
        changing: false,
        spans_two_dcs: true,
        replicas: ids().map(replica).collect(),
    };
    NodeStatus {
        cluster: Some(ClusterId::from_bytes([1; 16])),
        node: Some(NodeId(1)),
        name: "n1".to_owned(),
        dc: "dc1".to_owned(),
        incarnation: Incarnation::ZERO,
        nodes: ids().map(|(id, _)| node(id)).collect(),
        heard: ids().filter(|(_, lag)| lag.is_some()).map(|(id, _)| id).collect(),
        groups: vec![group],
        zero_loss: Ok(()),
        repair: None,
        disk_is_low: false,
    }
}

/// Each node with a lag answers, and has applied that many entries less than the leader.
fn evidence(lags: &[Option<u64>]) -> Evidence {
    let describe = |(id, lag): (u64, &Option<u64>)| {
        let state = ReplicaDigest { group: 2, index: 9 - (*lag)?, ..ReplicaDigest::default() };
        let reply =
            DescribeReply { opens_unattended: true, digests: vec![state], ..Default::default() };
        Some((NodeId(id), reply))
    };
    Evidence {
        status: status(lags),
        readable: (0..3).map(GroupId).collect(),
        described: (1..).zip(lags).filter_map(describe).collect(),
        is_local: false,
        clock_offsets_ms: Vec::new(),
    }
}

/// Checks the promise of self-healing: held if `parts` is empty, else broken with these parts in the reason.
fn check(evidence: &Evidence, parts: &[&str]) {
    let promise = self_healing(evidence);
    assert_eq!(promise.held, parts.is_empty(), "{}", promise.reason);
    for part in parts {
        assert!(promise.reason.contains(part), "{part:?} is not in {:?}", promise.reason);
    }
}

#[test]
fn self_healing_names_the_voter_that_cannot_replace_another() {
    let (ok, silent) = (Some(0), None);
    let stops = ["node n2", "group 2", "the loss of one more node stops writes", "start it again"];
    for (lags, parts) in [
        (&[ok, ok, ok][..], &[][..]),
        (&[ok, silent, ok], &stops),
        (&[ok, ok, ok, ok, silent], &["node n5", "survive the loss of 1 more"]),
        (&[ok, Some(2), ok], &["node n2 is 2 entries behind in group 2"]),
        (&[ok, Some(2)], &["has 2 voters"]),
        (&[Some(2), silent], &["node n2 does not answer"]),
        (&[ok, ok], &["has 2 voters", "stops writes", "admin join"]),
    ] {
        check(&evidence(lags), parts);
        assert!(zero_loss(&evidence(lags)).held, "no voter lost its data");
    }
}

#[test]
fn a_voter_that_is_level_but_impaired_breaks_self_healing() {
    let sound = NodeCondition::default;
    for (condition, opens_unattended, part) in [
        (sound(), false, "epoch key"),
        (NodeCondition { disk_stalled: true, ..sound() }, true, "stalled"),
        (NodeCondition { repair: "fetching".into(), ..sound() }, true, "fetching"),
        (NodeCondition { obstacles: vec!["n2 lacks".into()], ..sound() }, true, "lacks"),
        (NodeCondition { divergence: "differs".into(), ..sound() }, true, "differs"),
    ] {
        let mut evidence = evidence(&[Some(0); 3]);
        let node = evidence.described.get_mut(&NodeId(2)).unwrap();
        (node.condition, node.opens_unattended) = (Some(condition), opens_unattended);
        check(&evidence, &["n2", part]);
    }
}

#[test]
fn a_running_node_that_others_cannot_connect_to_is_named_and_not_called_dead() {
    let misses_n3 = NodeCondition { unreached_nodes: vec![3], ..NodeCondition::default() };
    let hears_n3 = NodeCondition { calling_nodes: vec![3], ..NodeCondition::default() };
    let mut evidence = evidence(&[Some(0), Some(0), None]);

    evidence.described.get_mut(&NodeId(1)).unwrap().condition = Some(misses_n3);
    check(&evidence, &["node n3 does not answer"]);

    evidence.described.get_mut(&NodeId(2)).unwrap().condition = Some(hears_n3);
    check(&evidence, &["node n3 runs, but n1 cannot connect to it", "firewalls"]);
}

#[test]
fn self_healing_needs_a_majority_with_room_and_one_more_node() {
    let mut evidence = evidence(&[Some(0); 5]);
    for (id, parts) in [
        (2, &[][..]),
        (3, &["another node stops pushes", "below its reserve on n2 (by 3 MiB), n3"]),
        (4, &["group 2 refuses pushes"]),
    ] {
        let low = NodeCondition {
            disk_low: true,
            room_bytes: Some(-3 << 20),
            ..NodeCondition::default()
        };
        evidence.described.get_mut(&NodeId(id)).unwrap().condition = Some(low);
        check(&evidence, parts);
    }
}

#[test]
fn nothing_is_promised_without_a_leader_or_without_groups() {
    let (mut leaderless, mut empty) = (evidence(&[Some(0), None, None]), evidence(&[Some(0); 3]));
    leaderless.status.groups[0].leader = None;
    empty.status.groups.clear();

    check(&leaderless, &["group 2 has no leader", "n2, n3"]);
    check(&empty, &["runs no group"]);
    for evidence in [leaderless, empty] {
        assert!(zero_loss(&evidence).unknown && repaired(&evidence, &[]).unknown);
    }
}

#[test]
fn answers_to_this_node_count_while_the_leader_is_busy() {
    let mut busy = evidence(&[Some(0); 3]);
    busy.status.groups[0].replicas.iter_mut().for_each(|replica| replica.lag = None);
    check(&busy, &[]);
    busy.described.remove(&NodeId(3));
    check(&busy, &["node n3 does not answer"]);
}

#[test]
fn a_local_status_counts_only_committed_entries_as_missing() {
    for (lags, parts) in [
        (&[Some(1)][..], &["has 1 voters"][..]),
        (&[Some(1); 3], &[]),
        (&[Some(0), Some(1), Some(3)], &["node n3 is 2 entries behind"]),
    ] {
        let mut evidence = Evidence { is_local: true, ..evidence(lags) };
        evidence.status.groups[0].last = Some(10);
        check(&evidence, parts);
    }
}
