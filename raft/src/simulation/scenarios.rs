//! Guarantees about elections and leaders, each in one specific scenario, for a few seeds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use store::command::SystemCommand;
use store::{Command, Policy, Reply};
use test_wallet::Draft;
use tokio::time::{Instant, sleep, timeout};
use types::{GroupId, NodeId};

use super::WALLETS;
use super::client::{Clients, new_wallet};
use super::machine::Machine;
use super::run::{World, simulate};
use crate::OperationId;
use crate::raft_types::LeaderId;

mod cut_off;
mod deposers;
mod elections;
mod found;
mod idle;
mod leadership;
mod restarts;
mod service;

/// The event counter for segments that a scenario's cut holds back.
const CUT: &str = "segments held by a scenario";

/// Time limit for an election, even if the old leader still sends: the time until a leader without a
/// quorum goes silent, the lease that its followers hold, an election, and another one in case the votes
/// were split.
const ELECTS: Duration = Duration::from_secs(4);

/// Time limit for a leader with followers to commit.
const COMMITS: Duration = Duration::from_secs(1);

/// A bootstrapped cluster without random faults, and its clients.
struct Scenario {
    seed: u64,
    world: World,
    clients: Arc<Clients>,
    wallet: Draft,
    /// Number of admin requests so far.
    requests: AtomicU64,
}

/// Runs `test` for each seed, on a new cluster of so many nodes. No invariant may be violated meanwhile.
fn play(
    seeds: RangeInclusive<u64>,
    nodes: u64,
    test: impl AsyncFn(&Scenario) + Copy + Send + 'static,
) {
    play_with_spares(seeds, nodes, 0, test);
}

/// As [`play`], with spare machines that are not part of the bootstrapped cluster.
fn play_with_spares(
    seeds: RangeInclusive<u64>,
    nodes: u64,
    spares: u64,
    test: impl AsyncFn(&Scenario) + Copy + Send + 'static,
) {
    for seed in seeds {
        simulate(seed, move || async move {
            let scenario = Scenario::new(seed, nodes, spares).await;
            test(&scenario).await;
            assert_eq!(scenario.world.stage.violation(), None);
        });
    }
}

impl Scenario {
    async fn new(seed: u64, nodes: u64, spares: u64) -> Scenario {
        Scenario::on(seed, World::with_spares(seed, nodes, spares)).await
    }

    async fn on(seed: u64, world: World) -> Scenario {
        world.monitor();
        world.begin(1).await;
        let clients = Clients::new(&world.machines, &world.stage);
        let scenario =
            Scenario { seed, world, clients, wallet: new_wallet(0), requests: AtomicU64::new(0) };
        scenario.pushes(1).await;
        scenario
    }

    fn leader(&self) -> Arc<Machine> {
        self.leads().unwrap()
    }

    fn leads(&self) -> Option<Arc<Machine>> {
        self.leads_in(WALLETS)
    }

    /// The machine with a group's highest leadership, by the nodes' own reports.
    fn leads_in(&self, group: GroupId) -> Option<Arc<Machine>> {
        let leading = self.world.machines.iter().filter_map(|machine| {
            machine.leadership(group).map(|leadership| (leadership, machine.clone()))
        });
        leading.max_by_key(|(leadership, _)| *leadership).map(|(_, machine)| machine)
    }

    fn others(&self, node: u64) -> Vec<u64> {
        self.world.machines.iter().map(|machine| machine.id).filter(|id| *id != node).collect()
    }

    /// The time until a node other than `old` leads and acknowledges a push.
    async fn elects_another(&self, old: u64) -> Duration {
        let began = Instant::now();
        loop {
            if let Some(leader) = self.leads().filter(|leader| leader.id != old)
                && self.clients.push_on(&leader, &self.wallet).await
            {
                return began.elapsed();
            }
            assert!(began.elapsed() < 2 * ELECTS, "no other node than {old} comes to lead");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Gets this number of pushes acknowledged, one after the other, by the current leader.
    async fn pushes(&self, count: u32) {
        let (mut done, began) = (0, Instant::now());
        while done < count {
            assert!(began.elapsed() < 5 * ELECTS, "no node serves");
            match self.leads() {
                Some(leader) if self.clients.push_on(&leader, &self.wallet).await => done += 1,
                _ => sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// Transfers all groups to one leader, after the work that follows a bootstrap.
    async fn one_leader(&self) -> Arc<Machine> {
        sleep(Duration::from_secs(3)).await;
        let leader = self.leader();
        let node = leader.node().unwrap();
        for group in node.groups() {
            node.transfer(group, NodeId(leader.id)).await.unwrap();
        }
        sleep(Duration::from_secs(1)).await;
        leader
    }

    /// The leadership that a machine holds in each group.
    fn leaderships(machine: &Machine) -> BTreeMap<GroupId, Option<LeaderId>> {
        let groups = machine.node().map(|node| node.groups()).unwrap_or_default();
        groups.into_iter().map(|group| (group, machine.leadership(group))).collect()
    }

    fn operation(&self) -> OperationId {
        let number = self.requests.fetch_add(1, Ordering::Relaxed).to_be_bytes();
        OperationId::named("scenario", &[&number])
    }

    /// Whether a machine now commits an admin command in a group, as its leader.
    async fn commits_on(&self, machine: &Machine, group: GroupId) -> bool {
        let Some(node) = machine.node() else { return false };
        let after = node.replica(group).map(|reader| reader.requests());
        let Ok(Ok(after)) = after else { return false };
        let command = SystemCommand::SetPolicy(Policy::default());
        let command = Command::System(self.operation().admin_request(after), Box::new(command));
        let answer = timeout(COMMITS, node.propose(group, &command)).await;
        matches!(answer, Ok(Ok(Reply::System(_))))
    }

    /// The time until every group has a leader that commits.
    async fn all_commit(&self) -> Duration {
        let began = Instant::now();
        for group in self.leader().node().unwrap().groups() {
            loop {
                if let Some(leader) = self.leads_in(group)
                    && self.commits_on(&leader, group).await
                {
                    break;
                }
                assert!(began.elapsed() < 5 * ELECTS, "group {group} has no leader that commits");
                sleep(Duration::from_millis(20)).await;
            }
        }
        began.elapsed()
    }
}
