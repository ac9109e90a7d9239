//! A leader keeps a group only while it serves it. In these scenarios, Raft alone would keep the leader.

use std::time::Duration;

use store::engine::memory::Crash;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, Role};

use super::{CUT, Scenario, WALLETS, World, play, simulate};
use crate::leadership::commits;
use crate::simulation::network::LinkQuality;
use crate::simulation::shapes::{both, one_way};

/// The time within which the manual promises service again.
const RESUMES: Duration = Duration::from_secs(10);
/// Long enough for every memory of a fault but the balance's to end.
const STAYS: Duration = Duration::from_secs(45);

/// The node in the third data centre of five nodes, and the nodes of the other two.
const WITNESS: u64 = 3;
const NORTH: [u64; 2] = [1, 4];
const SOUTH: [u64; 2] = [2, 5];

fn leaders(scenario: &Scenario) -> Vec<Option<u64>> {
    let leader = |group| scenario.leads_in(group).map(|machine| machine.id);
    [GroupId::SYSTEM, GroupId::PUBLIC, WALLETS].map(leader).to_vec()
}

/// Waits until these nodes lead all groups, and commit in them. Pushes go on meanwhile.
async fn await_leaders_among(scenario: &Scenario, nodes: &[u64], limit: Duration) {
    let began = Instant::now();
    while !leaders(scenario).iter().all(|id| id.is_some_and(|id| nodes.contains(&id))) {
        assert!(began.elapsed() < limit, "the leaders are {:?}", leaders(scenario));
        if let Some(leader) = scenario.leads().filter(|leader| *leader.role.lock() == Role::Data) {
            let push = scenario.clients.push_on(&leader, &scenario.wallet);
            let _ = tokio::time::timeout(Duration::from_millis(500), push).await;
        }
        sleep(Duration::from_millis(50)).await;
    }
    scenario.all_commit().await;
    assert!(began.elapsed() < limit, "{:?}", began.elapsed());
}

async fn assert_leaderships_stay(scenario: &Scenario) {
    let terms = || {
        let held = |group| scenario.leads_in(group).and_then(|machine| machine.leadership(group));
        [GroupId::SYSTEM, GroupId::PUBLIC, WALLETS].map(held)
    };
    let before = terms();
    sleep(STAYS).await;
    scenario.all_commit().await;
    assert_eq!(terms(), before);
}

#[test]
fn a_leader_that_its_peers_cannot_connect_to_hands_over() {
    for nodes in [3, 5] {
        play(1..=1, nodes, async |scenario| {
            let old = scenario.one_leader().await;
            let others = scenario.others(old.id);

            scenario.world.network.block(&one_way(&others, &[old.id]));

            await_leaders_among(scenario, &others, RESUMES).await;
            assert_leaderships_stay(scenario).await;
        });
    }
}

#[test]
fn a_node_that_its_peers_cannot_connect_to_keeps_no_group_after_the_leader_dies() {
    play(1..=3, 5, async |scenario| {
        let old = scenario.one_leader().await;
        let mut others = scenario.others(old.id);
        let blocked = others.remove(others.len() - 1);
        scenario.world.network.block(&one_way(&scenario.others(blocked), &[blocked]));
        sleep(RESUMES).await;

        old.crash(Crash::Process);

        await_leaders_among(scenario, &others, RESUMES).await;
    });
}

#[test]
fn a_leader_whose_large_packets_are_lost_hands_over() {
    for nodes in [3, 5] {
        play(1..=2, nodes, async |scenario| {
            let old = scenario.one_leader().await;
            let others = scenario.others(old.id);

            scenario.world.network.narrow(&one_way(&[old.id], &others));

            await_leaders_among(scenario, &others, RESUMES).await;
            assert_leaderships_stay(scenario).await;
        });
    }
}

#[test]
fn a_stuck_leader_hands_over_although_it_is_connected_to_only_one_voter() {
    play(1..=2, 3, async |scenario| {
        let old = scenario.one_leader().await;
        let others = scenario.others(old.id);
        scenario.world.network.narrow(&one_way(&[old.id], &others));
        // By then, the padding has stopped the log connections.
        sleep(Duration::from_millis(1100)).await;
        let push = scenario.clients.push_on(&old, &scenario.wallet);
        assert!(tokio::time::timeout(Duration::from_millis(100), push).await.is_err());

        scenario.world.network.block(&one_way(&[old.id], &others[..1]));

        await_leaders_among(scenario, &others, RESUMES).await;
    });
}

#[test]
fn a_stuck_leader_stays_if_no_other_voter_could_be_elected() {
    play(1..=1, 3, async |scenario| {
        let leader = scenario.one_leader().await;
        let others = scenario.others(leader.id);
        scenario.world.machines[others[0] as usize - 1].crash(Crash::Process);
        sleep(RESUMES).await;
        let before = leader.leadership(WALLETS);

        scenario.world.network.narrow(&one_way(&[leader.id], &others));
        sleep(Duration::from_secs(2)).await;
        assert!(!scenario.clients.push_on(&leader, &scenario.wallet).await);
        sleep(RESUMES).await;

        assert!(commits::were_stuck(&leader.node().unwrap().inner));
        assert_eq!(leader.leadership(WALLETS), before);
    });
}

#[test]
fn entries_that_wait_for_absent_voters_do_not_count_against_the_leader() {
    play(1..=1, 3, async |scenario| {
        let leader = scenario.one_leader().await;
        for id in scenario.others(leader.id) {
            scenario.world.machines[id as usize - 1].crash(Crash::Power);
        }

        assert!(!scenario.clients.push_on(&leader, &scenario.wallet).await);
        sleep(RESUMES).await;

        assert!(!commits::were_stuck(&leader.node().unwrap().inner));
    });
}

/// Five nodes in two data centres and a witness. The north leads group 0, and the south the other groups.
fn play_beside_witness(round_trip_ms: u64, test: impl AsyncFn(&Scenario) + Copy + Send + 'static) {
    simulate(1, move || async move {
        let world = World::with_spares(1, 5, 0);
        *world.machines[WITNESS as usize - 1].role.lock() = Role::Witness;
        let scenario = Scenario::on(1, world).await;
        sleep(RESUMES).await;
        let node = scenario.world.machines[0].node().unwrap();
        node.transfer(GroupId::SYSTEM, NodeId(NORTH[0])).await.unwrap();
        node.transfer(GroupId::PUBLIC, NodeId(SOUTH[0])).await.unwrap();
        node.transfer(WALLETS, NodeId(SOUTH[1])).await.unwrap();
        let delay_ms = (round_trip_ms / 2 - 2, round_trip_ms / 2);
        scenario.world.network.link_quality(LinkQuality { delay_ms, loss: 0.0 });
        sleep(RESUMES).await;
        assert_eq!(leaders(&scenario), [NORTH[0], SOUTH[0], SOUTH[1]].map(Some));

        test(&scenario).await;

        assert_eq!(scenario.world.stage.violation(), None);
    });
}

fn fill_northern_disks(scenario: &Scenario) {
    for id in NORTH {
        let node = scenario.world.machines[id as usize - 1].node().unwrap();
        node.limit_fitness(|| crate::Fitness::LowDisk);
    }
}

#[test]
fn after_a_cut_beside_a_witness_the_leaders_gather_on_the_side_of_group_0() {
    for round_trip_ms in [6, 150] {
        play_beside_witness(round_trip_ms, async |scenario| {
            scenario.world.network.cut(CUT, &both(&NORTH, &SOUTH));

            await_leaders_among(scenario, &NORTH, RESUMES).await;

            assert_eq!(leaders(scenario)[0], Some(NORTH[0]));
            assert_leaderships_stay(scenario).await;
        });
    }
}

#[test]
fn the_side_without_leaders_refuses_further_reads_at_once_until_the_link_returns() {
    play_beside_witness(6, async |scenario| {
        let south = scenario.world.machines[SOUTH[0] as usize - 1].node().unwrap();
        scenario.world.network.cut(CUT, &both(&NORTH, &SOUTH));
        await_leaders_among(scenario, &NORTH, RESUMES).await;
        assert!(south.read(WALLETS).await.is_err());
        sleep(Duration::from_millis(10)).await;

        let began = Instant::now();
        assert!(south.read(WALLETS).await.is_err());
        assert_eq!(began.elapsed(), Duration::ZERO);

        scenario.world.network.reconnect(CUT, &both(&NORTH, &SOUTH));
        sleep(RESUMES).await;
        south.read(WALLETS).await.unwrap();
    });
}

#[test]
fn a_group_returns_and_stays_if_the_far_side_cannot_catch_up() {
    play_beside_witness(6, async |scenario| {
        scenario.world.network.narrow(&one_way(&[WITNESS], &NORTH));
        scenario.world.network.cut(CUT, &both(&NORTH, &SOUTH));
        scenario.pushes(20).await;

        sleep(STAYS).await;

        assert!(SOUTH.contains(&scenario.leader().id));
        let before = scenario.leader().leadership(WALLETS);
        sleep(STAYS).await;
        scenario.pushes(1).await;
        assert_eq!(scenario.leader().leadership(WALLETS), before);
    });
}

#[test]
fn the_side_of_group_0_refuses_further_reads_of_a_group_that_has_stayed_away_at_once() {
    play_beside_witness(6, async |scenario| {
        let north = scenario.world.machines[NORTH[0] as usize - 1].node().unwrap();
        scenario.world.network.cut(CUT, &both(&NORTH, &SOUTH));
        fill_northern_disks(scenario);
        sleep(STAYS).await;
        assert!(leaders(scenario)[0].is_some_and(|id| NORTH.contains(&id)));
        assert!(north.read(WALLETS).await.is_err());
        sleep(Duration::from_millis(10)).await;

        let began = Instant::now();
        assert!(north.read(WALLETS).await.is_err());
        assert_eq!(began.elapsed(), Duration::ZERO);
    });
}

#[test]
fn a_data_centre_that_is_cut_off_refuses_further_reads_at_once() {
    play(1..=1, 5, async |scenario| {
        let north = scenario.world.machines[NORTH[0] as usize - 1].node().unwrap();
        let rest = [SOUTH[0], SOUTH[1], WITNESS];
        scenario.world.network.cut(CUT, &both(&NORTH, &rest));
        sleep(RESUMES).await;
        assert!(north.read(GroupId::PUBLIC).await.is_err());
        sleep(Duration::from_millis(10)).await;

        let began = Instant::now();
        assert!(north.read(GroupId::PUBLIC).await.is_err());
        assert_eq!(began.elapsed(), Duration::ZERO);
    });
}

#[test]
fn no_group_moves_to_a_side_that_cannot_serve() {
    play_beside_witness(6, async |scenario| {
        let before = scenario.leader().leadership(WALLETS);
        scenario.world.network.cut(CUT, &both(&NORTH, &SOUTH));
        fill_northern_disks(scenario);

        sleep(STAYS).await;

        assert_eq!(scenario.leader().leadership(WALLETS), before);
    });
}
