//! A majority of connected nodes always has a leader that commits, even if other links are cut.

use std::time::Duration;

use store::engine::memory::Crash;
use tokio::time::{Instant, sleep, timeout};

use super::{CUT, ELECTS, Scenario, play};
use crate::simulation::shapes::{Shape, both};

/// A leader without a majority acknowledges no push and serves no read, while the others continue.
#[test]
fn a_leader_without_its_quorum_stops_serving() {
    play(1..=4, 3, async |scenario| {
        let old = scenario.leader();
        scenario.world.network.cut(CUT, &both(&[old.id], &scenario.others(old.id)));
        let took = scenario.elects_another(old.id).await;
        assert!(took < ELECTS, "{took:?}");
        let wallet = &scenario.wallet;
        assert!(scenario.clients.read_on(&old, wallet.wallet).await.is_err(), "it shows nothing");
        let pushed = timeout(Duration::from_secs(20), scenario.clients.push_on(&old, wallet)).await;
        assert_ne!(pushed, Ok(true), "it acknowledges nothing");
    });
}

/// A majority of connected nodes elects a leader, even if some of them still hear an old leader that has
/// lost its quorum.
#[test]
fn a_connected_majority_elects_under_a_partial_partition() {
    play(1..=4, 5, async |scenario| {
        let old = scenario.leader();
        let others = scenario.others(old.id);
        // The old leader keeps one follower, without which the others are no majority.
        scenario.world.network.cut(CUT, &both(&[old.id], &others[1..]));
        scenario.world.machines[others[3] as usize - 1].crash(Crash::Process);
        let took = scenario.elects_another(old.id).await;
        assert!(took < ELECTS, "{took:?}");
    });
}

/// Cuts links in this shape, with the leader of all groups in the middle if the shape has one. In time
/// every group has a leader that commits, and keeps one. `deposed`: it must be a different leader.
fn elects_under(shape: Shape, nodes: u64, deposed: bool) {
    play(1..=2, nodes, async move |scenario| {
        let old = scenario.one_leader().await;
        let held = Scenario::leaderships(&old);
        assert!(held.len() > 2 && held.values().all(Option::is_some), "{held:?}");
        // With one seed the leader is the first node, with the other seed the middle one.
        let mut order = [vec![old.id], scenario.others(old.id)].concat();
        order.rotate_right((scenario.seed as usize - 1) * (nodes as usize / 2));
        scenario.world.network.cut(CUT, &shape.links(&order, old.id));
        let began = Instant::now();
        if deposed {
            scenario.elects_another(old.id).await;
        }
        scenario.all_commit().await;
        assert!(began.elapsed() < ELECTS, "{:?}", began.elapsed());
        for round in 0..5 {
            sleep(Duration::from_secs(1)).await;
            let took = scenario.all_commit().await;
            assert!(took < ELECTS, "{took:?} in round {round}");
        }
        for group in held.into_keys().filter(|_| deposed) {
            assert_ne!(scenario.leads_in(group).map(|leader| leader.id), Some(old.id), "{group}");
            assert!(!scenario.commits_on(&old, group).await, "it commits in group {group}");
        }
        assert!(scenario.world.stage.counts().contains_key(CUT), "the cuts had no effect");
    });
}

/// Two halves are connected to the same node, but not to each other.
#[test]
fn a_bridge_keeps_a_leader_that_commits() {
    elects_under(Shape::Bridge, 3, false);
    elects_under(Shape::Bridge, 5, false);
}

/// Every node hears two neighbours, and no two nodes have the same majority. Of three nodes, no two
/// would hear each other.
#[test]
fn a_ring_of_majorities_keeps_a_leader_that_commits() {
    elects_under(Shape::Ring, 5, false);
}

/// The leader hears the others, but its heartbeats do not arrive. The others elect a new leader, and it
/// steps down.
#[test]
fn a_mute_leader_is_followed_by_another() {
    elects_under(Shape::Mute, 3, true);
    elects_under(Shape::Mute, 5, true);
}

/// The leader sends heartbeats but hears no response. It must step down by itself, or the others would
/// never elect a new leader.
#[test]
fn a_deaf_leader_stops_and_is_followed_by_another() {
    elects_under(Shape::Deaf, 3, true);
    elects_under(Shape::Deaf, 5, true);
}
