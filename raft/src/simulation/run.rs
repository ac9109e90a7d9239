//! One run: a cluster starts, faults occur for a while, then they end, and the cluster has to heal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use store::Policy;
use test_wallet::Draft;
use testkit::certificates::Certificate;
use tokio::time::{Instant, sleep};

use super::client::{Clients, new_wallet};
use super::invariants::Cluster;
use super::machine::{Machine, address};
use super::nemesis::Nemesis;
use super::network::Network;
use super::operator::Operator;
use super::stage::Stage;
use super::{DCS, Outcome, WALLETS, entropy};
use crate::{NewCluster, OperationId};

/// Interval between checks of the nodes.
const POLL: Duration = Duration::from_millis(10);
/// Time limit for a cluster to heal after the faults. It takes some seconds to give up cut connections,
/// and as long again for the slowest retransmission.
const HEAL: Duration = Duration::from_secs(15);

/// Time limit for a node to end after its disk has refused a call.
const REFUSED: Duration = Duration::from_secs(5);

/// Real time within which simulated time must advance.
const STALL: Duration = Duration::from_secs(30);

/// A simulated cluster.
pub(super) struct World {
    pub(super) stage: Arc<Stage>,
    pub(super) network: Arc<Network>,
    pub(super) machines: Vec<Arc<Machine>>,
    /// Number of machines in the cluster when it is bootstrapped.
    first: u64,
}

/// Runs a future on a thread that draws from the seed, with a simulated clock.
pub(super) fn simulate<F: Future<Output = T>, T: Send + 'static>(
    seed: u64,
    run: impl FnOnce() -> F + Send + 'static,
) -> T {
    let thread = std::thread::spawn(move || {
        entropy::begin(seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let outcome = runtime.block_on(run());
        // Remaining tasks end with the process.
        std::mem::forget(runtime);
        outcome
    });
    thread.join().unwrap()
}

/// Set when any task panics; the run has then failed.
static PANICKED: AtomicBool = AtomicBool::new(false);

/// Simulated time so far, in milliseconds.
static CLOCK: AtomicU64 = AtomicU64::new(0);

/// Ends a run in which simulated time stands still, because a task is busy without end.
fn monitor_clock() {
    std::thread::spawn(|| {
        let mut before = u64::MAX;
        loop {
            std::thread::sleep(STALL);
            let now = CLOCK.load(Ordering::Relaxed);
            if now == before {
                super::say(&format!(
                    "time stands still at {now} ms: something is busy without end"
                ));
                std::process::exit(2);
            }
            before = now;
        }
    });
}

fn notice_panics() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        PANICKED.store(true, Ordering::Relaxed);
        report(panic);
    }));
}

impl World {
    /// Creates machines without running nodes. The spares are not part of the bootstrapped cluster.
    pub(super) fn with_spares(seed: u64, first: u64, spares: u64) -> World {
        let nodes = first + spares;
        let stage = Stage::new(seed);
        let network = Network::new(stage.clone());
        let machines: Vec<_> = entropy::unseeded(|| {
            let ca = Certificate::authority("test CA");
            (1..=nodes).map(|id| Machine::new(id, nodes, &network, &stage, &ca)).collect()
        });
        stage.set_cluster(Cluster {
            disks: machines.iter().map(|machine| machine.disk.records.clone()).collect(),
            dcs: DCS[..nodes as usize].to_vec(),
            ..Cluster::default()
        });
        World { stage, network, machines, first }
    }

    /// Starts all nodes and bootstraps the cluster.
    pub(super) async fn begin(&self, wallet_groups: u32) {
        for machine in &self.machines {
            machine.start().await;
        }
        let new = NewCluster {
            peers: (1..=self.first).map(address).collect(),
            wallet_groups,
            regions: vec![0],
            allow_single_dc: false,
            policy: Policy::default(),
        };
        let operation = OperationId::named("simulation", &[]);
        let Some(first) = self.machines[0].node() else {
            return self.stage.violated("the first node did not start".to_owned());
        };
        if let Err(error) = first.bootstrap(operation, &new).await {
            return self.stage.violated(format!("the cluster does not begin: {error}"));
        }
        self.stage.note(format_args!("cluster bootstrapped"));
    }

    /// Checks all nodes at regular intervals.
    pub(super) fn monitor(&self) {
        let (stage, machines) = (self.stage.clone(), self.machines.clone());
        tokio::spawn(async move {
            let mut leader = None;
            loop {
                sleep(POLL).await;
                CLOCK.store(stage.elapsed().as_millis() as u64, Ordering::Relaxed);
                for machine in &machines {
                    if machine.disk.refused() > Some(REFUSED) {
                        stage.violated(format!(
                            "node {} goes on, although its disk refused a call",
                            machine.id
                        ));
                    }
                    let leadership = machine.leadership(WALLETS);
                    if leadership > leader {
                        stage.count("leader changes", 1);
                        stage.note(format_args!("n{} leads", machine.id));
                        leader = leadership;
                    }
                }
            }
        });
    }

    /// Restarts stopped nodes, and waits until the cluster is healthy.
    pub(super) async fn heal(
        &self,
        operator: Option<&Operator>,
        clients: &Clients,
        wallets: &[Draft],
    ) {
        self.stage.note(format_args!("everything heals"));
        let until = Instant::now() + HEAL;
        loop {
            for machine in &self.machines {
                if machine.is_down() {
                    let machine = machine.clone();
                    tokio::spawn(async move { machine.start().await });
                }
            }
            let unsettled = match operator {
                Some(operator) => operator.settle().await,
                None => None,
            };
            let problem = match unsettled {
                Some(unsettled) => Some(unsettled),
                None => self.find_problem(clients, wallets).await,
            };
            let Some(problem) = problem else { break };
            if Instant::now() > until {
                return self.stage.violated(format!("it does not heal: {problem}"));
            }
            if self.stage.violation().is_some() {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
        self.stage.note(format_args!("healed"));
    }

    /// The first remaining problem, if any.
    async fn find_problem(&self, clients: &Clients, wallets: &[Draft]) -> Option<String> {
        for machine in &self.machines {
            if machine.node().is_none() {
                return Some(format!("node {} is not up", machine.id));
            }
        }
        for wallet in wallets {
            if !clients.push(wallet).await {
                return Some(format!("{} cannot be pushed", wallet.wallet));
            }
            for machine in self.machines.iter().filter(|machine| machine.serves()) {
                if clients.read_on(machine, wallet.wallet).await.is_err() {
                    return Some(format!("{} cannot be read on {}", wallet.wallet, machine.id));
                }
            }
        }
        let mut digests = std::collections::BTreeMap::new();
        for machine in &self.machines {
            let Some(node) = machine.node() else {
                return Some(format!("node {} ended again", machine.id));
            };
            for group in node.groups().into_iter().filter(|group| !node.is_remote(*group)) {
                let Ok(reader) = node.replica(group) else {
                    return Some(format!("node {} has no state of {group}", machine.id));
                };
                let (Ok(digest), Ok(position)) = (reader.digest(), reader.position()) else {
                    return Some(format!("node {} cannot read {group}", machine.id));
                };
                let first = *digests.entry(group).or_insert((digest, position));
                if first != (digest, position) {
                    return Some(format!("node {} is not where others are in {group}", machine.id));
                }
            }
        }
        self.check_history(clients)
    }

    /// Checks that every replica has every acknowledged push, and no refused one.
    fn check_history(&self, clients: &Clients) -> Option<String> {
        for machine in self.machines.iter().filter(|machine| machine.serves()) {
            let reader = machine.node().and_then(|node| node.replica(WALLETS).ok());
            let Some(reader) = reader else {
                return Some(format!("node {} has no wallets", machine.id));
            };
            for (wallet, outcomes) in clients.outcomes() {
                let refused = outcomes.refused.iter().map(|(seq, head)| (seq, head));
                for (seq, head) in outcomes.done.iter().chain(refused) {
                    let Ok(row) = reader.head_hash(wallet, *seq) else {
                        return Some(format!("{wallet} cannot be read on {}", machine.id));
                    };
                    let there = row.map(|row| row.hash) == Some(*head);
                    let done = outcomes.done.get(seq) == Some(head);
                    if there != done {
                        let what = if done {
                            "acknowledged, and is lost"
                        } else {
                            "refused, and is there"
                        };
                        self.stage.violated(format!(
                            "head {seq} of {wallet} was {what} on node {}",
                            machine.id
                        ));
                    }
                }
            }
        }
        None
    }
}

/// Runs one seed, with faults for this time.
pub(super) fn run(seed: u64, fault_time: Duration) -> Outcome {
    notice_panics();
    monitor_clock();
    simulate(seed, move || async move {
        let nodes = if seed.is_multiple_of(3) { 5 } else { 3 };
        let spares = u64::from(seed.is_multiple_of(2));
        let world = World::with_spares(seed, nodes, spares);
        let stage = world.stage.clone();
        world.monitor();
        world.begin(1).await;
        let (clients, nemesis) = (
            Clients::new(&world.machines, &stage),
            Nemesis::new(&world.machines, &world.network, &stage),
        );
        let wallets: Vec<Draft> = (0..2).map(new_wallet).collect();
        let pause = if stage.chance(0.5) { (1, 20) } else { (10, 120) };
        let running: Vec<_> =
            (0..6).map(|client: u8| tokio::spawn(clients.clone().run(client % 2, pause))).collect();
        let operator = (spares > 0).then(|| Operator::new(&world.machines, &stage));
        let until = stage.elapsed() + fault_time;
        let working = operator.clone().map(|operator| tokio::spawn(operator.work(until)));
        nemesis.inject_until(until).await;
        nemesis.end_faults();
        if let Some(working) = working {
            let _ = working.await;
        }
        clients.end.cancel();
        for client in running {
            let _ = client.await;
        }
        world.heal(operator.as_deref(), &clients, &wallets).await;
        for machine in &world.machines {
            if let Some(node) = machine.node() {
                machine.count_installs(&node);
            }
        }
        if PANICKED.load(Ordering::Relaxed) {
            stage.violated("something panicked".to_owned());
        }
        if let Some(violation) = stage.violation() {
            for line in stage.last_lines() {
                super::say(&line);
            }
            super::say(&format!("seed {seed} on {nodes} nodes: {violation}"));
        }
        let counts = stage.counts().into_iter().map(|(what, count)| (what.to_owned(), count));
        Outcome {
            seed,
            trace: stage.trace(),
            violated: stage.violation().is_some(),
            counts: counts.collect(),
        }
    })
}
