use std::sync::Arc;

use proptest::prelude::*;
use store::rows::PlacementRow;

use super::*;
use crate::membership::registry::test_node;
use crate::room::space::Space;

/// Nodes 1, 2, …, with one letter for the data centre of each.
fn nodes(dcs: &str) -> Vec<NodeInfo> {
    (1..).zip(dcs.chars()).map(|(id, dc)| test_node(id, &dc.to_string())).collect()
}

/// A cluster of 64 wallet groups, after its nodes have joined one by one.
fn grown(nodes: &[NodeInfo], level: u8, replicas: usize) -> ClusterMetadata {
    let mut metadata = ClusterMetadata::default();
    metadata.level = level;
    metadata.groups.target = Some(64);
    let empty = PlacementRow { version: 1, voters: Vec::new(), learners: Vec::new() };
    metadata.placements = (0..66).map(|group| (GroupId(group), empty.clone())).collect();
    for joined in 2..=nodes.len() {
        replan(&nodes[..joined], &mut metadata, replicas);
    }
    metadata
}

/// Plans all groups. Returns the number of new voters in wallet groups.
fn replan(nodes: &[NodeInfo], metadata: &mut ClusterMetadata, replicas: usize) -> usize {
    replan_on(nodes, metadata, replicas, &[1_000; 32])
}

/// As [`replan`], with groups of one byte, and disks that hold so many of them above their reserve.
fn replan_on(
    nodes: &[NodeInfo],
    metadata: &mut ClusterMetadata,
    replicas: usize,
    disks: &[u64],
) -> usize {
    let space = |(node, disk): (&NodeInfo, &u64)| {
        let held =
            metadata.placements.iter().skip(2).filter(|(_, placed)| placed.contains(node.id));
        let groups = BTreeMap::from_iter(held.map(|(group, _)| (*group, 1)));
        (node.id, Arc::new(Space { free: 100 + disk - groups.len() as u64, reserve: 100, groups }))
    };
    let sizes = metadata.placements.keys().skip(2).map(|group| (*group, 1)).collect();
    let capacities =
        Capacities::new(&nodes.iter().zip(disks).map(space).collect(), &sizes, metadata);
    let mut moved = 0;
    for (group, Plan { voters, learners }) in
        place_all(nodes, metadata, replicas, capacities).unwrap()
    {
        let present = &metadata.placements[&group].voters;
        moved += voters.iter().filter(|id| group.holds_wallets() && !present.contains(id)).count();
        metadata.placements.insert(group, PlacementRow { version: 1, voters, learners });
    }
    moved
}

fn held(metadata: &ClusterMetadata, node: &NodeInfo) -> usize {
    metadata.placements.values().skip(2).filter(|placed| placed.contains(node.id)).count()
}

#[test]
fn nine_nodes_hold_a_third_of_the_groups() {
    let nodes = nodes("abcabcabc");
    let metadata = grown(&nodes, SPREAD_LEVEL, 3);

    for node in &nodes {
        assert!((21..=22).contains(&held(&metadata, node)));
        assert!(metadata.placements[&GroupId::SYSTEM].contains(node.id));
    }
}

#[test]
fn every_node_holds_every_group_in_small_clusters_and_during_an_upgrade() {
    for (nodes, level) in [(nodes("abcab"), SPREAD_LEVEL), (nodes("abcabcabc"), 1)] {
        let metadata = grown(&nodes, level, 3);
        assert!(nodes.iter().all(|node| held(&metadata, node) == 64));
    }
}

#[test]
fn the_number_of_replicas_follows_the_setting_and_the_data_centres() {
    for (dcs, setting, expected) in
        [("abcabc", 3, 3), ("abcabc", 5, 5), ("ababab", 3, 4), ("abcaaa", 5, 3)]
    {
        let metadata = grown(&nodes(dcs), SPREAD_LEVEL, setting);
        assert_eq!(metadata.placements[&GroupId(9)].voters.len(), expected, "{dcs} {setting}");
    }
}

#[test]
fn a_join_or_a_drain_moves_only_the_share_of_that_node() {
    let mut nodes = nodes("abcabcabca");
    let mut metadata = grown(&nodes[..9], SPREAD_LEVEL, 3);
    assert_eq!(replan(&nodes, &mut metadata, 3), 16);

    nodes[0].state = NodeState::Draining;
    assert_eq!(replan(&nodes, &mut metadata, 3), 16);
    assert_eq!(held(&metadata, &nodes[0]), 0);
}

#[test]
fn the_groups_that_remain_after_a_merge_are_spread_over_all_nodes() {
    let nodes = nodes("abcabcabc");
    let mut metadata = grown(&nodes, SPREAD_LEVEL, 3);

    metadata.groups.target = Some(9);
    replan(&nodes, &mut metadata, 3);

    metadata.placements.retain(|group, _| group.0 < 11);
    assert!(nodes.iter().all(|node| held(&metadata, node) == 3));
}

#[test]
fn full_nodes_give_their_votes_to_new_nodes_with_room() {
    let nodes = nodes("abcabc");
    let mut metadata = grown(&nodes[..3], SPREAD_LEVEL, 3);
    let disks = [10, 10, 10, 500, 500, 500];

    replan_on(&nodes[..4], &mut metadata, 3, &disks);
    assert!(metadata.placements.values().all(|placed| placed.learners == [NodeId(1)]));

    for joined in [5, 6] {
        replan_on(&nodes[..joined], &mut metadata, 3, &disks);
    }
    assert!(nodes[..3].iter().all(|node| held(&metadata, node) <= 10));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn plans_for_unequal_disks_overfill_no_node_needlessly_and_stay(
        disks in prop::collection::vec(0..200_u64, 6..=9),
    ) {
        let nodes = nodes(&"abcabcabc"[..disks.len()]);
        let mut metadata = grown(&nodes, SPREAD_LEVEL, 3);

        prop_assert!((0..4).any(|_| replan_on(&nodes, &mut metadata, 3, &disks) == 0));

        let loads = || nodes.iter().zip(&disks).map(|(node, disk)| (&node.dc, held(&metadata, node) as u64, *disk));
        for (dc, ..) in loads().filter(|(_, load, disk)| load > disk) {
            prop_assert!(loads().all(|(other, load, disk)| other != dc || 2 * (load + 1) > disk));
        }
    }

    #[test]
    fn plans_keep_the_rule_are_balanced_and_stay(dcs in "ab[a-e]{4,12}", replicas in 3..=5_usize) {
        let nodes = nodes(&dcs);
        let mut metadata = grown(&nodes, SPREAD_LEVEL, replicas);

        for placed in metadata.placements.values() {
            prop_assert!(zero_loss(placed.voters.iter().map(|id| &nodes[id.0 as usize - 1].dc)));
        }
        for one in &nodes {
            for other in nodes.iter().filter(|other| other.dc == one.dc) {
                prop_assert!(held(&metadata, one) <= held(&metadata, other) + 1);
            }
        }
        prop_assert_eq!(replan(&nodes, &mut metadata, replicas), 0);
    }
}
