//! The cost of a push with some wallets and with ten times as many, in paired rounds.
//!
//! A *turnover* has as many pushes as there are records. The first begins without garbage, and the second collects it
//! steadily. SIGSTOP pauses each cluster while the other one works.

use std::path::Path;

use anyhow::{Context, ensure};
use ops::cluster::{Cluster, Scratch};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use super::meter::Meter;
use super::table::mib;
use super::wallets::{RECORDS, Wallets};
use crate::rounds::ELECTIONS_WITHIN;
use crate::{holdfast::Holdfast, plan::Plan, system::READY_WITHIN, text::number};

/// Rounds in each turnover.
const ROUNDS: usize = 5;

struct Side {
    count: u32,
    system: Holdfast,
    wallets: Wallets,
    meter: Meter,
}

pub(crate) async fn measure(program: &Path, plan: &Plan, wallets: u32) -> anyhow::Result<()> {
    let mut sides =
        [Side::fill(program, plan, wallets / 10).await?, Side::fill(program, plan, wallets).await?];
    println!(
        "| wallets | turnover | KB per push | µs per push | mean disk, MiB | peak disk, MiB | peak memory, MiB |\n|{}",
        "---:|".repeat(7)
    );
    for turnover in 1..=2 {
        for _ in 0..ROUNDS {
            for side in &mut sides {
                side.run_round().await?;
            }
        }
        sides.iter().for_each(|side| side.print_row(turnover));
    }
    for side in &mut sides {
        side.resume().await?;
        println!(
            "\n{} wallets end with {} MiB of rows.",
            side.count,
            number(side.system.live_mib().await?)
        );
    }
    Ok(())
}

impl Side {
    async fn fill(program: &Path, plan: &Plan, count: u32) -> anyhow::Result<Self> {
        let scratch = Scratch::new("holdfast-bench")?;
        let cluster = Cluster::start(&plan.cluster(program, &scratch)?).await?;
        let (wallets, meter) = (Wallets::create(&cluster, count).await?, Meter::start(&cluster));
        let system = Holdfast { program: program.to_owned(), cluster, _scratch: scratch };
        let side = Side { count, system, wallets, meter };
        side.signal(Signal::STOP)?;
        side.meter.take();
        Ok(side)
    }

    async fn run_round(&mut self) -> anyhow::Result<()> {
        self.resume().await?;
        let failed = self.wallets.push_each(RECORDS / ROUNDS).await?.failed;
        ensure!(failed == 0, "{failed} pushes have failed");
        self.signal(Signal::STOP)
    }

    async fn resume(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::CONT)?;
        sleep(ELECTIONS_WITHIN).await;
        self.system.cluster.wait_settled(READY_WITHIN).await?;
        Ok(())
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        for pid in self.system.cluster.nodes().iter().filter_map(|node| node.pid()) {
            kill_process(Pid::from_raw(pid.try_into()?).context("a node has no id")?, signal)?;
        }
        Ok(())
    }

    fn print_row(&self, turnover: u32) {
        let (usage, pushes) = (self.meter.take(), f64::from(self.count) * RECORDS as f64);
        let costs = [usage.written_bytes as f64 / 1e3, usage.cpu.as_micros() as f64];
        let costs = costs.map(|all| number(all / pushes)).join(" | ");
        let sizes = [usage.mean_disk_bytes(), usage.peak_disk_bytes(), usage.memory_bytes];
        println!("| {} | {turnover} | {costs} | {} |", self.count, sizes.map(mib).join(" | "));
    }
}
