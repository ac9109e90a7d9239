//! Pushes and pulls with a state that is far larger than memory, on network disks.
//!
//! The block cache has the same share of the data as in the capacity model. Rounds come in pairs: in one, each read of
//! a file takes 0.5 ms, and in the other no extra time.

use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use ops::cluster::{Cluster, Scratch};
use ops::load::Load;
use serde::Serialize;
use serde_json::{Value, json};
use testkit::stall::{NETWORK_DISK, Stall};

use crate::compare::median;
use crate::fleet::Fleet;
use crate::holdfast::Holdfast;
use crate::plan::Plan;
use crate::system::READY_WITHIN;
use crate::text::{commit, machine, number};
use crate::workload::Spread;

/// A node with five million wallets and 8 GiB has a cache of 1,792 MiB.
const WALLETS_PER_MIB: u32 = 2_800;
const CACHE_MIB_MIN: u32 = 4;
const CLIENTS: usize = 64;
const WORKLOADS: [(&str, Operation); 3] = [
    ("push_64", Operation::Push),
    ("unchanged_64", Operation::Pull { finds_change: false }),
    ("pull_64", Operation::Pull { finds_change: true }),
];

#[derive(Clone, Copy)]
enum Operation {
    Push,
    Pull { finds_change: bool },
}

pub(crate) struct SlowReads {
    wallets: u32,
    /// By workload: the rounds without and with the latency.
    pairs: Vec<(&'static str, Vec<[Sample; 2]>)>,
}

#[derive(Clone, Copy, Default, Serialize)]
struct Sample {
    per_second: f64,
    /// Slow reads of all nodes, for each operation.
    reads: f64,
    /// The committed entries that the slowest replica has not applied at the end.
    lag: u64,
}

impl SlowReads {
    pub(crate) async fn measure(
        program: &Path,
        plan: &Plan,
        spread: Spread,
    ) -> anyhow::Result<Self> {
        let (system, disks) = start(program, plan, spread).await?;
        let fleet = Fleet::fill(system, plan, spread).await?;
        let mut pairs = Vec::new();
        for (name, operation) in WORKLOADS {
            let mut rounds = vec![[Sample::default(); 2]; plan.rounds as usize];
            for (round, pair) in rounds.iter_mut().enumerate() {
                for side in [round % 2, 1 - round % 2] {
                    let latency = [Duration::ZERO, NETWORK_DISK][side];
                    disks.iter().for_each(|disk| disk.set_read_latency(latency));
                    pair[side] = sample(&fleet, &disks, operation, plan).await?;
                    eprintln!("  {name} {latency:?}: {:.0}/s", pair[side].per_second);
                }
            }
            pairs.push((name, rounds));
        }
        Ok(SlowReads { wallets: spread.wallets, pairs })
    }

    pub(crate) fn markdown(&self) -> String {
        let mut text = "| medians | per second | with reads of 0.5 ms | kept, % | reads for each | lag, entries |\n".to_owned();
        text += "|---|---:|---:|---:|---:|---:|\n";
        let figures: [fn(&[Sample; 2]) -> f64; 5] = [
            |[fast, _]| fast.per_second,
            |[_, slow]| slow.per_second,
            |[fast, slow]| 100.0 * slow.per_second / fast.per_second,
            |[_, slow]| slow.reads,
            |[_, slow]| slow.lag as f64,
        ];
        for (name, pairs) in &self.pairs {
            let cells = figures.map(|of| median(pairs.iter().map(of)).map_or("–".into(), number));
            let _ = writeln!(text, "| {name} | {} |", cells.join(" | "));
        }
        text
    }

    pub(crate) fn json(&self) -> Value {
        json!({ "commit": commit(), "machine": machine(), "wallets": self.wallets, "pairs": self.pairs })
    }
}

async fn start(
    program: &Path,
    plan: &Plan,
    spread: Spread,
) -> anyhow::Result<(Holdfast, Vec<Stall>)> {
    let scratch = Scratch::new("holdfast-bench")?;
    let mut options = plan.cluster(program, &scratch)?;
    let cache_mib = CACHE_MIB_MIN.max(spread.wallets / WALLETS_PER_MIB);
    options.overrides.insert("memory.block_cache_mib".into(), cache_mib.into());
    let (mut cluster, mut disks) = (Cluster::start(&options).await?, Vec::new());
    cluster.kill_all()?;
    for node in 0..cluster.nodes().len() {
        disks.push(Stall::new(program, &cluster.nodes()[node].dir.join("data"))?);
        cluster.install(node, disks[node].program())?;
        cluster.start_node(node)?;
    }
    cluster.wait_settled(READY_WITHIN).await?;
    Ok((Holdfast { program: program.to_owned(), cluster, _scratch: scratch }, disks))
}

async fn sample(
    fleet: &Fleet,
    disks: &[Stall],
    operation: Operation,
    plan: &Plan,
) -> anyhow::Result<Sample> {
    let reads = || disks.iter().map(Stall::slow_reads).sum::<u64>();
    let load = Load { duration: Duration::from_secs(plan.seconds), rate: None, nodes: None };
    let (before, figures) = match operation {
        Operation::Push => (reads(), fleet.push(&load, CLIENTS, 1).await?),
        Operation::Pull { finds_change } => {
            let sessions = fleet.sessions(&load, CLIENTS, finds_change).await?;
            (reads(), sessions.pull(&load).await?)
        }
    };
    let reads = (reads() - before) as f64 / figures.operations as f64;
    let mut lag = 0;
    for node in 0..disks.len() {
        let groups = fleet.system.cluster.status(node).await?.groups;
        lag = groups.iter().map(|it| it.committed.saturating_sub(it.applied)).fold(lag, u64::max);
    }
    Ok(Sample { per_second: figures.per_second, reads, lag })
}
