use net::metrics::Registry;

use super::*;
use crate::fixtures::id;
use crate::metrics::NodeMetrics;
use crate::raft_types::leader_id;

const GROUP: GroupId = GroupId(2);

fn peer() -> Acknowledged {
    Acknowledged::new(NodeId(3), NodeMetrics::register(&mut Registry::default()).peers)
}

/// A follower may report an entry as missing if it never acknowledged it.
#[test]
fn entries_never_acknowledged_may_be_missing() {
    let (peer, leader) = (peer(), leader_id(5, 1));
    peer.lacks(GROUP, leader, id(5, 9)).unwrap();
    peer.note(GROUP, leader, id(5, 7));
    peer.note(GROUP, leader, id(5, 4));
    peer.lacks(GROUP, leader, id(5, 8)).unwrap();
    peer.lacks(GroupId(3), leader, id(5, 7)).unwrap();
    peer.check().unwrap();
}

/// Another leader may have truncated the log between two leaderships of one node.
#[test]
fn entries_acknowledged_to_another_leader_may_be_missing() {
    let peer = peer();
    peer.note(GROUP, leader_id(5, 1), id(5, 7));
    peer.lacks(GROUP, leader_id(7, 1), id(5, 7)).unwrap();
    peer.note(GROUP, leader_id(7, 1), id(5, 3));
    peer.lacks(GROUP, leader_id(7, 1), id(5, 4)).unwrap();
    peer.check().unwrap();
}

#[test]
fn a_peer_without_acknowledged_entries_is_excluded() {
    let (peer, leader) = (peer(), leader_id(5, 1));
    peer.note(GROUP, leader, id(5, 7));
    let went_back = peer.lacks(GROUP, leader, id(5, 7)).unwrap_err();
    assert!(went_back.to_string().starts_with("node 3 regressed"), "{went_back}");
    assert_eq!(peer.check(), Err(went_back));
    assert_eq!(peer.lacks(GROUP, leader, id(4, 2)), Err(went_back), "an earlier entry too");
}
