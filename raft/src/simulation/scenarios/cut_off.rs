//! Among six nodes, a leader can have its quorum although most nodes do not reach it.

use std::sync::Arc;
use std::time::Duration;

use store::engine::memory::Crash;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, NodeState};

use super::{CUT, ELECTS, Machine, Scenario, WALLETS, play};
use crate::simulation::shapes::both;
use crate::{ClusterError, Fitness};

/// The leader of the wallets, one of its two followers, and the other four nodes.
async fn roles(scenario: &Scenario) -> (Arc<Machine>, u64, Vec<u64>) {
    sleep(3 * ELECTS).await;
    let leader = scenario.leader();
    let node = leader.node().unwrap();
    let voters = Vec::from_iter(node.inner.groups.membership(WALLETS).await.unwrap().voter_ids());
    assert_eq!(voters.len(), 3);
    let follower = voters.into_iter().find(|id| *id != leader.id).unwrap();
    let mut rest = scenario.others(leader.id);
    rest.retain(|id| *id != follower);
    (leader, follower, rest)
}

async fn assert_leadership_stays(scenario: &Scenario) {
    let before = scenario.leader().leadership(WALLETS);
    sleep(3 * ELECTS).await;
    scenario.pushes(1).await;
    assert_eq!(scenario.leader().leadership(WALLETS), before);
}

#[test]
fn a_leader_that_reaches_only_one_node_hands_over_to_it() {
    play(1..=2, 6, async |scenario| {
        let (old, bridge, rest) = roles(scenario).await;

        scenario.world.network.cut(CUT, &both(&[old.id], &rest));

        scenario.elects_another(old.id).await;
        assert_eq!(scenario.leader().id, bridge);
        assert_leadership_stays(scenario).await;
    });
}

#[test]
fn a_bridge_does_not_hand_the_group_back() {
    play(1..=2, 6, async |scenario| {
        let (old, _, rest) = roles(scenario).await;
        scenario.world.network.cut(CUT, &both(&[old.id], &rest));
        scenario.elects_another(old.id).await;

        let asked = scenario.leader().node().unwrap().transfer(WALLETS, NodeId(old.id)).await;

        assert!(
            matches!(asked, Err(ClusterError::Refused(reason)) if reason.contains("most nodes"))
        );
        assert_leadership_stays(scenario).await;
    });
}

#[test]
fn a_draining_bridge_passes_the_group_on_and_leaves() {
    play(1..=3, 6, async |scenario| {
        let (old, bridge, rest) = roles(scenario).await;
        let asked = scenario.world.machines[rest[0] as usize - 1].node().unwrap();
        asked.transfer(GroupId::SYSTEM, NodeId(rest[0])).await.unwrap();

        let drain = asked.drain(scenario.operation(), NodeId(bridge), 8 * ELECTS);
        let cut = async {
            let state =
                || old.node().unwrap().inner.env.cluster.node(NodeId(bridge)).unwrap().state;
            while state() != NodeState::Draining {
                sleep(Duration::from_millis(1)).await;
            }
            scenario.world.network.cut(CUT, &both(&[old.id], &rest));
            scenario.elects_another(old.id).await;
        };
        let (drained, ()) = tokio::join!(drain, cut);

        drained.unwrap();
        assert!(rest.contains(&scenario.leader().id));
        assert_leadership_stays(scenario).await;
    });
}

#[test]
fn a_group_keeps_serving_when_most_other_nodes_are_down() {
    play(1..=2, 6, async |scenario| {
        let (.., rest) = roles(scenario).await;

        for id in rest {
            scenario.world.machines[id as usize - 1].crash(Crash::Process);
        }

        // The two nodes notice that at different times, which can cause one transfer.
        sleep(2 * ELECTS).await;
        assert_leadership_stays(scenario).await;
    });
}

/// Slows the leader's disk until its node has noticed.
async fn slow_down(scenario: &Scenario, leader: &Machine) {
    leader.disk.slow("syncs slowed by a scenario", 150, 200);
    while !leader.node().unwrap().inner.health.report().disk.slow {
        scenario.pushes(1).await;
    }
}

/// Pushes for a while, and fails if any push is refused or the leadership changes.
async fn assert_keeps_serving(scenario: &Scenario, leader: &Arc<Machine>) {
    let (before, began) = (leader.leadership(WALLETS), Instant::now());
    while began.elapsed() < 3 * ELECTS {
        assert!(scenario.clients.push_on(leader, &scenario.wallet).await);
        sleep(Duration::from_millis(100)).await;
    }
    assert!(leader.node().unwrap().inner.health.report().disk.slow);
    assert_eq!(leader.leadership(WALLETS), before);
}

#[test]
fn a_slow_leader_stays_if_its_followers_are_cut_off_or_abstain() {
    play(1..=2, 6, async |scenario| {
        let (leader, follower, rest) = roles(scenario).await;
        for id in &rest {
            scenario.world.machines[*id as usize - 1]
                .node()
                .unwrap()
                .limit_fitness(|| Fitness::Refuses);
        }
        scenario.world.network.cut(CUT, &both(&[follower], &rest));
        sleep(2 * ELECTS).await;

        slow_down(scenario, &leader).await;

        assert_keeps_serving(scenario, &leader).await;
    });
}

#[test]
fn a_locked_bridge_gets_no_group() {
    play(1..=2, 6, async |scenario| {
        let (old, bridge, rest) = roles(scenario).await;
        scenario.world.machines[bridge as usize - 1]
            .node()
            .unwrap()
            .limit_fitness(|| Fitness::Impaired);

        scenario.world.network.cut(CUT, &both(&[old.id], &rest));

        assert_leadership_stays(scenario).await;
    });
}
