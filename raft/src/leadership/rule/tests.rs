use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::*;

fn fitness() -> impl Strategy<Value = Fitness> {
    prop_oneof![Just(Fitness::Fit), select(&Fitness::ALL[..])]
}

fn candidates() -> impl Strategy<Value = Vec<Candidate>> {
    prop::collection::vec((fitness(), any::<bool>(), any::<bool>(), 0..6_u64), 0..5).prop_map(
        |all| {
            let candidate = |(id, (fitness, is_ready, is_steady, leaderships))| Candidate {
                id: NodeId(id),
                fitness,
                is_ready,
                is_steady,
                leaderships,
            };
            (0..).zip(all).map(candidate).collect()
        },
    )
}

fn preference() -> impl Strategy<Value = Preference> {
    prop_oneof![
        Just(Preference::Leader),
        Just(Preference::Steady),
        (0..5_u64).prop_map(|id| Preference::Node(NodeId(id))),
        (0..8_u64).prop_map(Preference::FewerThan),
    ]
}

/// The fitness of 1 to 32 nodes, and the voters of their groups. The first voter leads.
fn cluster() -> impl Strategy<Value = (Vec<Fitness>, Vec<Vec<usize>>)> {
    prop_oneof![1..=5_usize, 6..=32_usize].prop_flat_map(|nodes| {
        let voters = subsequence(Vec::from_iter(0..nodes), if nodes > 5 { 3 } else { nodes });
        (prop::collection::vec(fitness(), nodes), prop::collection::vec(voters, 1..64))
    })
}

fn led_by(groups: &[Vec<usize>], node: usize) -> u64 {
    groups.iter().filter(|voters| voters[0] == node).count() as u64
}

/// Lets the leader of each group apply the rule once. Returns the number of moves.
fn round(nodes: &[Fitness], groups: &mut [Vec<usize>]) -> usize {
    let mut moves = 0;
    for at in 0..groups.len() {
        let voters = &groups[at];
        let others = Vec::from_iter((1..voters.len()).map(|place| Candidate {
            id: NodeId(place as u64),
            fitness: nodes[voters[place]],
            is_ready: true,
            is_steady: true,
            leaderships: led_by(groups, voters[place]),
        }));
        let preference = Preference::FewerThan(led_by(groups, voters[0]));
        if let Some(place) = choose(nodes[voters[0]], &others, preference) {
            groups[at].swap(0, place.0 as usize);
            moves += 1;
        }
    }
    moves
}

/// Like [`round`], for groups on all nodes, with links that may be cut. `leaders[0]` leads group 0.
fn round_with_cuts(nodes: &[Fitness], cuts: &[(usize, usize)], leaders: &mut [usize]) -> usize {
    let are_linked =
        |one, other| one == other || !cuts.contains(&(one, other)) && !cuts.contains(&(other, one));
    let mut moves = 0;
    for group in 0..leaders.len() {
        let fitness = |node: usize| match are_linked(node, leaders[0]) {
            true => nodes[node],
            false => nodes[node].min(Fitness::Degraded),
        };
        let leaderships = |node| leaders[1..].iter().filter(|it| **it == node).count() as u64;
        let leader = leaders[group];
        let linked = (0..nodes.len()).filter(|node| *node != leader && are_linked(leader, *node));
        let others = Vec::from_iter(linked.map(|node| Candidate {
            id: NodeId(node as u64),
            fitness: fitness(node),
            is_ready: true,
            is_steady: true,
            leaderships: leaderships(node),
        }));
        let preference = match group {
            0 => Preference::Leader,
            _ => Preference::FewerThan(leaderships(leader)),
        };
        if let Some(id) = choose(fitness(leader), &others, preference) {
            leaders[group] = id.0 as usize;
            moves += 1;
        }
    }
    moves
}

proptest! {
    #[test]
    fn leaderships_come_to_rest_whichever_links_are_cut(
        nodes in prop::collection::vec(fitness(), 5),
        cuts in prop::collection::vec((0..5_usize, 0..5_usize), 0..8),
        mut leaders in prop::collection::vec(0..5_usize, 2..16),
    ) {
        let mut rounds = 0;
        while round_with_cuts(&nodes, &cuts, &mut leaders) > 0 {
            rounds += 1;
            prop_assert!(rounds < 50, "the leaderships flap");
        }
    }

    #[test]
    fn the_successor_is_ready_willing_and_the_fittest(
        leader in fitness(),
        candidates in candidates(),
        preference in preference(),
    ) {
        let chosen = choose(leader, &candidates, preference).map(|id| candidates[id.0 as usize]);

        if let Some(chosen) = chosen {
            prop_assert!(chosen.is_ready && chosen.fitness != Fitness::Refuses);
            let is_wanted = preference == Preference::Node(chosen.id)
                || matches!(preference, Preference::FewerThan(_) | Preference::Steady) && chosen.is_steady;
            prop_assert!(chosen.fitness > leader || chosen.fitness == leader && is_wanted);
        }
        let after = chosen.map_or(leader, |it| it.fitness);
        prop_assert!(candidates.iter().all(|it| !it.is_ready || it.fitness <= after));
    }

    #[test]
    fn leaderships_spread_over_the_fittest_nodes_and_then_stay((nodes, mut groups) in cluster()) {
        let mut moves = 0;
        while let more @ 1.. = round(&nodes, &mut groups) {
            moves += more;
            prop_assert!(moves <= 3 * groups.len(), "the leaderships flap");
        }

        for voters in &groups {
            let leader = voters[0];
            for &other in voters.iter().filter(|node| nodes[**node] != Fitness::Refuses) {
                prop_assert!(nodes[other] <= nodes[leader]);
                let is_even = led_by(&groups, leader) <= led_by(&groups, other) + 1;
                prop_assert!(is_even || nodes[other] < nodes[leader]);
            }
        }
    }
}
