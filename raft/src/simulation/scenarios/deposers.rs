//! A partitioned or flapping node cannot depose a healthy leader (§9.6 of Ongaro's thesis, pre-vote).
//!
//! A node that does not hear its leader starts an election, and may depose the leader if the others hear
//! it. So the worst case is not an isolated node, but one that hears no other node and is heard by all.

use std::time::Duration;

use tokio::time::sleep;

use super::{CUT, Scenario, play};
use crate::simulation::shapes::Shape;

/// Milliseconds cut off, milliseconds back, and repetitions. The last phase is too short for an
/// election.
const AWAY_AND_BACK: [(u64, u64, u32); 4] =
    [(8_000, 2_000, 1), (1_200, 150, 5), (900, 700, 3), (450, 250, 6)];

/// Cuts and restores one node's links again and again. The leader of all groups keeps its terms, and
/// commits in each of them all the while.
fn leads_on_beside(shape: Shape, nodes: u64) {
    play(1..=2, nodes, async move |scenario| {
        let leader = scenario.one_leader().await;
        let held = Scenario::leaderships(&leader);
        assert!(held.len() > 2 && held.values().all(Option::is_some), "{held:?}");
        let others = scenario.others(leader.id);
        let victim = others[scenario.seed as usize % others.len()];
        let order = [scenario.others(victim), vec![victim]].concat();
        let (links, network) = (shape.links(&order, victim), &scenario.world.network);
        let is_whole = async |when: &str| {
            for group in held.keys() {
                assert!(scenario.commits_on(&leader, *group).await, "group {group} {when}");
            }
            assert_eq!(Scenario::leaderships(&leader), held, "{when}");
        };
        for (away, back, times) in AWAY_AND_BACK {
            for _ in 0..times {
                network.cut(CUT, &links);
                sleep(Duration::from_millis(away)).await;
                is_whole("while a node is away").await;
                network.reconnect(CUT, &links);
                sleep(Duration::from_millis(back)).await;
                is_whole("when a node is back").await;
            }
        }
        assert!(scenario.world.stage.counts().contains_key(CUT), "the cuts had no effect");
    });
}

/// Neither a long absence nor flapping ends a leadership that a majority follows.
#[test]
fn a_partitioned_or_flapping_node_does_not_depose_a_healthy_leader() {
    leads_on_beside(Shape::Isolated, 3);
    leads_on_beside(Shape::Isolated, 5);
}

/// The node hears no other node, and all others hear its vote requests.
#[test]
fn a_deaf_or_flapping_deaf_node_does_not_depose_a_healthy_leader() {
    leads_on_beside(Shape::Deaf, 3);
    leads_on_beside(Shape::Deaf, 5);
}

/// The node hears its leader, but the leader does not hear its responses.
#[test]
fn a_mute_or_flapping_mute_node_does_not_depose_a_healthy_leader() {
    leads_on_beside(Shape::Mute, 3);
    leads_on_beside(Shape::Mute, 5);
}
