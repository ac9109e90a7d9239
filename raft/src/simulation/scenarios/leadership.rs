//! Leaderships go to the fittest nodes, spread over them, and then stay.

use std::time::Duration;

use store::engine::memory::Crash;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId};

use super::{CUT, Clients, ELECTS, Machine, Scenario, WALLETS, World, new_wallet, play, simulate};
use crate::simulation::shapes::both;
use crate::{ClusterError, Fitness};

const GROUPS: u32 = 6;
/// Long enough for a node to count as steady, and to get its share.
const SPREADS: Duration = Duration::from_secs(15);

fn play_with_groups(nodes: u64, test: impl AsyncFn(&World) + Send + 'static) {
    simulate(1, move || async move {
        let world = World::with_spares(1, nodes, 0);
        world.begin(GROUPS).await;
        test(&world).await;
        assert_eq!(world.stage.violation(), None);
    });
}

/// The number of wallet groups that each node leads.
fn shares(world: &World) -> Vec<usize> {
    let groups = || (0..GROUPS).map(|number| GroupId(WALLETS.0 + number));
    world.machines.iter().map(|machine| groups().filter(|id| machine.leads(*id)).count()).collect()
}

async fn assert_leaderships_stay(world: &World) {
    let all = || Vec::from_iter(world.machines.iter().map(|it| Scenario::leaderships(it)));
    let before = all();
    sleep(SPREADS).await;
    assert_eq!(all(), before);
}

fn limit(machine: &Machine, fitness: Fitness) {
    machine.node().unwrap().limit_fitness(move || fitness);
}

#[test]
fn piled_up_leaderships_spread_in_small_and_large_clusters() {
    for nodes in [3, 6] {
        play_with_groups(nodes, async |world| {
            sleep(ELECTS).await;
            world.machines[1..].iter().for_each(|machine| limit(machine, Fitness::Impaired));
            sleep(ELECTS).await;
            assert!(shares(world)[0] >= 3, "{:?}", shares(world));

            world.machines.iter().for_each(|machine| limit(machine, Fitness::Fit));
            sleep(SPREADS).await;

            assert!(shares(world).iter().all(|share| *share <= 2), "{:?}", shares(world));
            assert_eq!(shares(world).iter().sum::<usize>(), GROUPS as usize);
            assert_leaderships_stay(world).await;
        });
    }
}

#[test]
fn leaderships_do_not_spread_while_all_disks_are_slow() {
    play_with_groups(3, async |world| {
        sleep(ELECTS).await;
        world.machines[1..].iter().for_each(|machine| limit(machine, Fitness::Impaired));
        sleep(ELECTS).await;
        for machine in &world.machines {
            limit(machine, Fitness::Fit);
            machine.disk.slow("syncs slowed by a scenario", 300, 310);
        }
        let (leader, clients) = (&world.machines[0], Clients::new(&world.machines, &world.stage));
        let group_of = |wallet| leader.node().unwrap().group_of(&wallet);
        let wallet =
            (0..99).map(new_wallet).find(|it| group_of(it.wallet) == Some(WALLETS)).unwrap();
        let pushes = async { while clients.push_on(leader, &wallet).await {} };

        tokio::select! {
            () = pushes => panic!("a push has failed"),
            () = assert_leaderships_stay(world) => {}
        }
    });
}

#[test]
fn a_node_that_keeps_crashing_gets_its_share_only_once() {
    play_with_groups(3, async |world| {
        for expected in [[2, 2, 2], [0, 3, 3]] {
            world.machines[0].crash(Crash::Process);
            sleep(SPREADS).await;
            world.machines[0].start().await;
            sleep(SPREADS).await;

            assert_eq!(shares(world), expected);
        }
    });
}

#[test]
fn a_node_that_loses_one_group_in_an_election_gives_up_the_others_for_a_while() {
    play_with_groups(3, async |world| {
        sleep(SPREADS).await;
        let rival = world.machines[1].node().unwrap();
        let lost = rival.wallet_groups().into_iter().find(|id| world.machines[0].leads(*id));
        let group = world.machines[0].node().unwrap().inner.groups.get(lost.unwrap()).unwrap();

        // To the node, an election that it has not planned.
        group.raft.trigger().transfer_leader(world.machines[1].id).await.unwrap();

        sleep(Duration::from_secs(1)).await;
        assert_eq!(shares(world)[0], 0);
        sleep(SPREADS).await;
        assert_eq!(shares(world), [2, 2, 2]);
    });
}

#[test]
fn the_balance_leaves_the_choices_of_an_operator_alone() {
    play_with_groups(3, async |world| {
        let asked = world.machines[1].node().unwrap();
        for group in asked.wallet_groups() {
            asked.transfer(group, NodeId(1)).await.unwrap();
        }

        sleep(SPREADS).await;

        assert_eq!(shares(world), [6, 0, 0]);
    });
}

#[test]
fn a_leader_hands_over_to_the_fittest_voter_and_never_to_one_that_refuses() {
    play(1..=2, 3, async |scenario| {
        let old = scenario.one_leader().await;
        let others = scenario.others(old.id);
        let [first, second] = [0, 1].map(|at| &scenario.world.machines[others[at] as usize - 1]);
        [first, second, &old].into_iter().for_each(|machine| limit(machine, Fitness::Refuses));
        let asked = old.node().unwrap().transfer(WALLETS, NodeId(first.id)).await;
        assert!(matches!(asked, Err(ClusterError::Refused(_))), "{asked:?}");
        assert_leaderships_stay(&scenario.world).await;

        limit(first, Fitness::LowDisk);
        limit(second, Fitness::Degraded);

        scenario.elects_another(old.id).await;
        assert_eq!(scenario.leader().id, second.id);
    });
}

#[test]
fn a_transfer_to_a_node_that_lags_stops_no_write() {
    play(1..=2, 3, async |scenario| {
        let leader = scenario.one_leader().await;
        let slow = &scenario.world.machines[scenario.others(leader.id)[0] as usize - 1];
        slow.disk.slow("syncs slowed by a scenario", 900, 1_000);
        scenario.pushes(1).await;
        let node = leader.node().unwrap();
        let pushes = async {
            while scenario.clients.push_on(&leader, &scenario.wallet).await {
                sleep(Duration::from_millis(20)).await;
            }
        };

        tokio::select! {
            () = pushes => panic!("a push has failed"),
            asked = node.transfer(WALLETS, NodeId(slow.id)) => assert!(asked.is_err()),
        }
    });
}

#[test]
fn writes_resume_if_the_successor_vanishes_and_no_other_voter_campaigns() {
    play(1..=2, 3, async |scenario| {
        let leader = scenario.one_leader().await;
        let others = scenario.others(leader.id);
        limit(&scenario.world.machines[others[1] as usize - 1], Fitness::Refuses);
        scenario.world.network.cut(CUT, &both(&others[..1], &scenario.others(others[0])));
        let group = leader.node().unwrap().inner.groups.get(WALLETS).unwrap();
        let began = Instant::now();

        group.raft.trigger().transfer_leader(others[0]).await.unwrap();
        scenario.pushes(1).await;

        assert!(began.elapsed() < ELECTS / 2, "{:?}", began.elapsed());
        assert_eq!(scenario.leader().id, leader.id);
    });
}
