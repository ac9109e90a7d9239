//! Bugs that simulated runs have found, each in one specific scenario.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use store::command::SystemCommand;
use store::engine::memory::Crash;
use store::{Column, Policy};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId};

use super::{CUT, ELECTS, play, play_with_spares};
use crate::error::ReadError;
use crate::node::reads::{Reads, Source};
use crate::node::single_flight::SingleFlight;
use crate::raft_types::LogId;
use crate::simulation::WALLETS;
use crate::simulation::disk::Unreadable;
use crate::simulation::machine::address;
use crate::simulation::run::World;
use crate::simulation::shapes::both;

/// A leader that cannot read the entries that a follower lacks sends nothing in their place. Its node
/// ends, the follower keeps its log, and another leader sends the rest.
#[test]
fn a_leader_that_cannot_read_its_log_ends_and_harms_no_follower() {
    play(1..=4, 3, async |scenario| {
        let World { machines, network, stage, .. } = &scenario.world;
        let behind = scenario.others(scenario.leader().id)[scenario.seed as usize % 2];
        let links = both(&[behind], &scenario.others(behind));
        network.cut(CUT, &links);
        scenario.pushes(30).await;
        // After a restart a node has no entries in its cache, and later only the latest ones.
        let others = || machines.iter().filter(|machine| machine.id != behind);
        for machine in others() {
            machine.crash(Crash::Process);
        }
        for machine in others() {
            machine.start().await;
        }
        scenario.pushes(10).await;

        let (leader, follower) = (scenario.leader(), &machines[behind as usize - 1].disk.records);
        let held = follower.log(WALLETS);
        let unreadable = Unreadable { column: Column::Log, group: Some(WALLETS), after: 0 };
        leader.disk.fail_read(unreadable);
        network.reconnect(CUT, &links);
        let began = Instant::now();
        while !leader.is_down() {
            assert!(began.elapsed() < ELECTS, "a leader that cannot read continues");
            sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(stage.counts().get("read errors of the log"), Some(&1));
        assert_eq!(follower.log(WALLETS), held, "the follower got nothing of it");

        let took = scenario.elects_another(leader.id).await;
        assert!(took < ELECTS, "{took:?}");
        assert!(follower.log(WALLETS).starts_with(&held), "what it had stands");
        let wallets = std::slice::from_ref(&scenario.wallet);
        scenario.world.heal(None, &scenario.clients, wallets).await;
        let last = |log: &[LogId]| log.last().map_or(0, |id| id.index);
        assert!(last(&follower.log(WALLETS)) >= last(&held) + 40, "and it has the rest");
    });
}

/// A node that ends between a write and its sync finds the entry again at its start. It must sync the
/// entry before it reports to other nodes that it has it.
#[test]
fn entries_found_at_a_start_are_durable_before_they_count() {
    play(1..=2, 3, async |scenario| {
        // Otherwise the slow sync could be that of the work after the bootstrap.
        let behind = scenario.others(scenario.one_leader().await.id)[0];
        let machine = &scenario.world.machines[behind as usize - 1];
        let disk = &machine.disk;
        let is_durable = || {
            let durable = |id: &LogId| disk.records.durable_entry(WALLETS, id.index) == Some(*id);
            disk.records.log(WALLETS).iter().all(durable)
        };
        disk.slow("slow syncs", 10_000, 10_000);
        scenario.pushes(5).await;
        sleep(Duration::from_millis(500)).await;
        assert!(!is_durable(), "something is written and not synced");
        let held = disk.records.log(WALLETS);
        machine.crash(Crash::Process);
        disk.end_slowness();
        // No node sends it an entry, which it would sync.
        scenario.world.network.cut(CUT, &both(&[behind], &scenario.others(behind)));
        machine.start().await;
        assert!(machine.node().is_some());
        assert!(
            disk.records.log(WALLETS).starts_with(&held),
            "its process ended, and no power was lost"
        );
        assert!(is_durable(), "it has it and would lose it");
    });
}

/// A reader whose group has stopped waits for its deadline. It does not keep asking for a read index,
/// because no leader can provide one.
#[test]
fn a_group_that_stops_does_not_keep_its_readers_busy() {
    /// More requests than this mean a busy loop. Later ones wait forever, so that simulated
    /// time can advance.
    const BUSY: u32 = 1_000;
    play(1..=2, 3, async |scenario| {
        let leader = scenario.leader();
        let node = leader.node().unwrap();
        let group = node.inner.groups.get(WALLETS).unwrap();
        // As when the node stops: the end of the group is not a failure.
        node.inner.env.tasks.stopping.cancel();
        group.raft.shutdown().await.unwrap();

        let asked = Arc::new(AtomicU32::new(0));
        let counted = asked.clone();
        let index = SingleFlight::new("the group has stopped", move || {
            let times = counted.fetch_add(1, Ordering::Relaxed);
            async move {
                if times >= BUSY {
                    std::future::pending::<()>().await;
                }
                Err("the group has stopped")
            }
        });
        let deadline = node.inner.env.config.timing.read_deadline();
        let source = Source {
            group: WALLETS,
            own: NodeId(leader.id),
            raft: group.raft.clone(),
            index,
            state: group.state.clone(),
            peers: node.inner.peers.clone(),
            deadline,
        };
        let (_replayed, replayed) = watch::channel(true);
        let began = Instant::now();
        let read = Reads::new(source, replayed, Default::default()).barrier().await;
        assert_eq!(read, Err(ReadError::Unavailable));
        assert!(began.elapsed() >= deadline, "it waits: the node may be about to answer others");
        let asked = asked.load(Ordering::Relaxed);
        assert!((1..=2).contains(&asked), "it asked {asked} times");
    });
}

/// A node was away while another one joined. It follows the new node as leader of group 0, although only
/// group 0 could have told it about the new node.
#[test]
fn a_node_follows_a_leader_that_joined_while_it_was_away() {
    play_with_spares(1..=2, 3, 1, async |scenario| {
        sleep(Duration::from_secs(3)).await;
        let machines = &scenario.world.machines;
        let (away, newcomer) = (&machines[2], &machines[3]);
        away.crash(Crash::Process);
        let asked = machines[1].node().unwrap();
        let joined = asked.join(scenario.operation(), &address(newcomer.id)).await.unwrap();
        // The new node replaces the one in its data centre.
        asked.drain(scenario.operation(), NodeId(1), Duration::from_secs(20)).await.unwrap();
        asked.transfer(GroupId::SYSTEM, joined).await.unwrap();
        assert!(newcomer.leads(GroupId::SYSTEM));

        away.start().await;
        let began = Instant::now();
        let follows = || {
            let node = away.node()?;
            let knows = node.node(joined).is_some();
            let leader = node.inner.groups.get(GroupId::SYSTEM)?.report().now().current_leader;
            let at =
                |machine: &crate::Node| machine.replica(GroupId::SYSTEM).ok()?.position().ok()?;
            let has_all = at(&node) == at(&newcomer.node()?);
            (knows && leader == Some(joined.0) && has_all).then_some(())
        };
        while follows().is_none() {
            assert!(began.elapsed() < 2 * ELECTS, "it does not follow whom it does not know");
            assert!(newcomer.leads(GroupId::SYSTEM), "the newcomer leads on");
            sleep(Duration::from_millis(20)).await;
        }
    });
}

/// A node without a replica of a group has to ask the leader first. Its admin requests outlast an election.
#[test]
fn admin_requests_to_a_remote_group_wait_for_its_next_leader() {
    play(1..=2, 6, async |scenario| {
        let machines = &scenario.world.machines;
        let began = Instant::now();
        while machines.iter().filter(|machine| machine.serves()).count() > 3 {
            assert!(began.elapsed() < 5 * ELECTS, "the wallets stay on all nodes");
            sleep(Duration::from_millis(20)).await;
        }
        sleep(Duration::from_secs(3)).await;
        let asked = machines.iter().find(|machine| !machine.serves()).unwrap().node().unwrap();
        let leader = scenario.leader();
        let next = machines.iter().find(|machine| machine.serves() && machine.id != leader.id);
        leader.crash(Crash::Process);

        let command = SystemCommand::SetPolicy(Policy::default());
        let (submitted, transferred) = tokio::join!(
            asked.submit(WALLETS, scenario.operation(), command),
            asked.transfer(WALLETS, NodeId(next.unwrap().id))
        );
        submitted.unwrap().unwrap();
        transferred.unwrap();
    });
}

#[test]
fn a_learner_that_stores_nothing_or_has_just_died_gets_no_vote() {
    play_with_spares(1..=2, 3, 1, async |scenario| {
        let (asked, spare) =
            (scenario.one_leader().await.node().unwrap(), &scenario.world.machines[3]);
        let joined = asked.join(scenario.operation(), &address(spare.id)).await.unwrap();
        sleep(ELECTS).await;
        let dc = asked.node(joined).unwrap().dc;
        let leaving = asked.nodes().into_iter().find(|node| node.dc == dc).unwrap().id;
        asked.transfer(WALLETS, NodeId(scenario.others(leaving.0)[0])).await.unwrap();
        sleep(ELECTS).await;
        if scenario.seed == 1 {
            spare.disk.slow("syncs slowed by a scenario", 8_000, 9_000);
            scenario.pushes(1).await;
        } else {
            spare.crash(Crash::Process);
        }

        asked.drain(scenario.operation(), leaving, ELECTS / 2).await.unwrap_err();

        let members = asked.inner.groups.membership(WALLETS).await.unwrap();
        assert!(members.voter_ids().all(|id| id != joined.0), "{members:?}");
    });
}
