//! The course of the comparison.
//!
//! Each system is started and filled once. SIGSTOP pauses it while another one is measured. Holdfast runs between its
//! two peers, and their order alternates. The rounds with delay come last, so that no other workload passes a proxy.
//! The flushes and compactions that follow a workload count for its CPU time and its written bytes.

use crate::{
    compare::{Measured, cpu_percent, memory_mib},
    disk::{disk_use, written_bytes},
    fleet::Fleet,
    peer::{self, Peer, Product},
    plan::Plan,
    system::System,
    text::number,
    workload::{Kind, PUSH_64, Round, Sample, Spread, WORKLOADS, Workload},
};
use anyhow::Context;
use ops::load::{Load, processes::cpu_of_all};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// The timers of a paused node expire, so elections may begin within this time after it continues.
pub(crate) const ELECTIONS_WITHIN: Duration = Duration::from_secs(1);
const WARM_UP: Duration = Duration::from_secs(2);
/// Background work has ended once the nodes use less than a quarter of a core for this time.
const QUIET: Duration = Duration::from_millis(500);
/// The longest wait for that.
const QUIET_WITHIN: Duration = Duration::from_secs(60);

/// Settings of the comparison.
#[derive(Debug, clap::Args)]
pub(crate) struct Comparison {
    /// The etcd server. If it is missing, its figures are left out.
    #[arg(long, value_name = "FILE")]
    pub(crate) etcd: Option<PathBuf>,
    /// The Vault server. If it is missing, its figures are left out.
    #[arg(long, value_name = "FILE")]
    vault: Option<PathBuf>,
    /// Another build of holdfast, which takes part in the rounds. Implies --ratios-only.
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Make the values of etcd and Vault as large as Holdfast's padded records. Implies --ratios-only.
    #[arg(long)]
    pub(crate) pad_peers: bool,
    #[command(flatten)]
    pub(crate) spread: Spread,
    /// Run only these workloads. Implies --ratios-only.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = WORKLOADS.map(|workload| workload.name))]
    pub(crate) workloads: Vec<String>,
}

impl Comparison {
    pub(crate) fn selected(&self) -> impl Iterator<Item = Workload> {
        WORKLOADS.into_iter().filter(|workload| {
            self.workloads.is_empty() || self.workloads.iter().any(|name| name == workload.name)
        })
    }

    pub(crate) async fn measure(&self, program: &Path, plan: &Plan) -> anyhow::Result<Measured> {
        let mut all = Measured::default();
        let mut systems = Vec::new();
        let mut peer_plan = *plan;
        if self.pad_peers {
            let padded = types::padding::padded_size(plan.size as usize);
            peer_plan.size = padded.context("the values are too large")? as u32;
        }
        all.peer_size = peer_plan.size;
        for (product, program, version, rounds) in [
            (Product::Etcd, &self.etcd, &mut all.etcd_version, &mut all.etcd),
            (Product::Vault, &self.vault, &mut all.vault_version, &mut all.vault),
        ] {
            let Some(program) = program.as_ref().filter(|program| program.is_file()) else {
                eprintln!("there is no {} server: its figures are left out", product.name());
                continue;
            };
            *version = Some(peer::version(program)?);
            let peer = Peer::start(product, program, &peer_plan, self.spread);
            systems.push(Runner::fill(product.name(), peer, rounds).await?);
        }
        if let Some(program) = &self.baseline {
            let fleet = Fleet::start(program, plan, self.spread);
            systems.insert(
                systems.len() / 2,
                Runner::fill("baseline", fleet, &mut all.baseline).await?,
            );
        }
        let ours =
            Runner::fill("Holdfast", Fleet::start(program, plan, self.spread), &mut all.holdfast);
        systems.insert(systems.len() / 2, ours.await?);

        let (delayed, direct): (Vec<_>, _) = self.selected().partition(|found| found.is_delayed);
        for workloads in [direct, delayed].iter().filter(|workloads| !workloads.is_empty()) {
            for round in 0..plan.rounds as usize {
                eprintln!("round {} of {}", round + 1, plan.rounds);
                for runner in &mut systems {
                    runner.run(round, workloads, plan).await.context(runner.name)?;
                }
                systems.reverse();
            }
        }
        Ok(all)
    }
}

/// A system with its figures. It is paused between calls.
struct Runner<'a> {
    name: &'static str,
    system: Box<dyn System>,
    rounds: &'a mut Vec<Round>,
}

impl<'a> Runner<'a> {
    async fn fill(
        name: &'static str,
        start: impl Future<Output = anyhow::Result<impl System + 'static>>,
        rounds: &'a mut Vec<Round>,
    ) -> anyhow::Result<Self> {
        eprintln!("filling {name}");
        let since = Instant::now();
        let runner = Runner { name, system: Box::new(start.await.context(name)?), rounds };
        eprintln!("filled {name} in {} s", since.elapsed().as_secs());
        runner.signal(Signal::STOP)?;
        Ok(runner)
    }

    async fn run(
        &mut self,
        round: usize,
        workloads: &[Workload],
        plan: &Plan,
    ) -> anyhow::Result<()> {
        if round == 0 && workloads.iter().any(|workload| workload.is_delayed) {
            self.system.restart_with_delay().await?;
        }
        self.signal(Signal::CONT)?;
        tokio::time::sleep(ELECTIONS_WITHIN).await;
        self.system.wait_ready().await?;
        let load = |duration, rate| Load { duration, rate, nodes: Some(self.system.pids()) };
        self.system.run(PUSH_64, load(WARM_UP, None)).await.context("warm up")?;
        self.finish_background_work().await?;
        self.rounds.resize(plan.rounds as usize, Round::new());
        for workload in workloads {
            let load = load(Duration::from_secs(plan.seconds * workload.length), workload.rate);
            if let Some(sample) = self.sample(*workload, load).await.context(workload.name)? {
                let text = describe(workload.kind, &sample);
                eprintln!("  {:8} {:12} {text}", self.name, workload.name);
                self.rounds[round].insert(workload.name.to_owned(), sample);
            }
        }
        self.signal(Signal::STOP)
    }

    async fn sample(&self, workload: Workload, load: Load) -> anyhow::Result<Option<Sample>> {
        let written = || self.system.pids().into_iter().map(written_bytes).sum::<Option<u64>>();
        let before = written();
        let Some(mut figures) = self.system.run(workload, load).await? else { return Ok(None) };
        if workload.kind.writes() {
            let later_us = self.finish_background_work().await?.as_micros() as f64;
            let share_us = later_us / figures.operations as f64;
            figures.cpu_us_nodes = figures.cpu_us_nodes.map(|us| us + share_us);
        }

        let per_operation = |(after, before): (u64, u64)| (after - before) / figures.operations;
        let written_bytes = written().zip(before).map(per_operation);
        let disk_bytes = self.system.directories().into_iter().flat_map(disk_use).max();
        Ok(Some(Sample { figures, written_bytes, disk_bytes }))
    }

    /// Waits for the flushes and compactions that writes have caused, and returns their CPU time.
    async fn finish_background_work(&self) -> anyhow::Result<Duration> {
        let cpu = || cpu_of_all(&self.system.pids()).context("a node has ended");
        let since = Instant::now();
        let at_start = cpu()?;
        self.system.compact().await?;
        loop {
            let before = cpu()?;
            tokio::time::sleep(QUIET).await;
            if cpu()? - before < QUIET / 4 || since.elapsed() > QUIET_WITHIN {
                return Ok(before - at_start);
            }
        }
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        for pid in self.system.pids() {
            kill_process(Pid::from_raw(pid.try_into()?).context("a node has no id")?, signal)?;
        }
        Ok(())
    }
}

fn describe(kind: Kind, sample: &Sample) -> String {
    let figures = &sample.figures;
    let [rate, p50, p99] = [figures.per_second, figures.p50_ms, figures.p99_ms].map(number);
    let [nodes, client, percent, memory] =
        [figures.cpu_us_nodes, figures.cpu_us_client, cpu_percent(sample), memory_mib(sample)]
            .map(|value| value.map_or("–".into(), number));
    if kind == Kind::Idle {
        return format!("{percent:>6} % of a core, {memory} MiB");
    }
    let missed =
        if figures.missed > 0 { format!(", {} missed", figures.missed) } else { "".into() };
    format!(
        "{rate:>6}/s, nodes {nodes:>6} µs, client {client:>5} µs, p50 {p50:>4} ms, p99 {p99:>4} ms, {memory} MiB{missed}"
    )
}
