use store::rows::PlacementRow;
use types::Role;

use super::*;
use crate::membership::registry::test_node;

fn metadata(voters: &[u64], learners: &[u64]) -> ClusterMetadata {
    let ids = |list: &[u64]| list.iter().copied().map(NodeId).collect();
    let row = PlacementRow { version: 1, voters: ids(voters), learners: ids(learners) };
    let mut metadata = ClusterMetadata::default();
    metadata.placements.insert(GroupId(0), row);
    metadata
}

#[test]
fn a_spare_is_a_node_of_the_same_data_centre_without_a_vote() {
    let metadata = metadata(&[1, 2, 3], &[4, 5]);
    let nodes = [(1, "a"), (2, "b"), (3, "c"), (4, "a"), (5, "b")];
    let nodes = nodes.map(|(id, dc)| test_node(id, dc));
    let registry = NodeRegistry::new(nodes.clone());
    let spare = |dead: &NodeInfo| spare_for(dead, &metadata, &registry, |_| true).map(|id| id.0);
    assert_eq!(spare(&nodes[0]), Some(4));
    assert_eq!(spare(&nodes[1]), Some(5));
    assert_eq!(spare(&nodes[2]), None, "no other node is in c");
    assert_eq!(spare(&nodes[3]), None, "it had no vote to take over");
    assert_eq!(
        spare_for(&nodes[0], &metadata, &registry, |id| id.0 != 4),
        None,
        "the spare is away too"
    );
    let fenced = NodeInfo { state: NodeState::Fenced, ..test_node(1, "a") };
    assert_eq!(spare(&fenced), None, "it is being replaced already");
    let witness = NodeInfo { role: Role::Witness, ..test_node(1, "a") };
    assert_eq!(spare(&witness), None, "a data node is no spare for a witness");
}

#[test]
fn voters_share_the_replicas_of_a_dead_node_if_more_than_five_remain() {
    let mut metadata = metadata(&[1, 2, 3, 4, 5, 6, 7], &[]);
    metadata.level = store::formats::SPREAD_LEVEL;
    let nodes: Vec<_> =
        (1..).zip(["a", "b", "c", "a", "b", "c", "a"]).map(|(id, dc)| test_node(id, dc)).collect();
    let spare = |count: usize| {
        spare_for(&nodes[0], &metadata, &NodeRegistry::new(nodes[..count].to_vec()), |_| true)
    };
    assert_eq!(spare(7), Some(NodeId(4)));
    assert_eq!(spare(6), None, "each of five nodes would need room for all groups");
}
