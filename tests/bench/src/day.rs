//! An operator's day: each routine task on a cluster with default settings, while devices push to wallets of real size.
//!
//! Prints a table with a row for each step, and fails if a push has failed.

pub(crate) mod growth;
pub(crate) mod history;
mod memory;
mod meter;
mod restore;
mod stages;
mod table;
mod wallets;

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ops::cluster::{Cluster, Scratch};
use tokio::time::sleep;

use crate::{holdfast::Holdfast, plan::Plan, system::READY_WITHIN};
use memory::MemoryLimits;
use meter::Meter;
use restore::Backup;
use table::{print_header, print_row};
use wallets::Wallets;

/// Time limit for one step.
const WITHIN: Duration = Duration::from_secs(3_600);
/// The node that is rebooted and replaced.
const NODE: usize = 2;
/// The lag, in entries, with which a replica has caught up.
const CAUGHT_UP: u64 = 512;

#[derive(Debug, clap::Args)]
pub(crate) struct DayOptions {
    /// In place of the comparison: an operator's day under load, with each of these numbers of wallets.
    #[arg(long, value_name = "WALLETS", num_args = 0.., value_delimiter = ',', default_missing_values = ["5000", "50000"],
        value_parser = clap::value_parser!(u32).range(64..))]
    pub(crate) day: Vec<u32>,
    /// Pushes per second during that day.
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    day_rate: u32,
    /// Seconds for which the cluster only serves pushes, and for which a node is away.
    #[arg(long, value_name = "S", default_value_t = 300)]
    day_seconds: u64,
    /// Limit the memory of each node during that day, including its page cache. Needs root.
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(64..=1 << 20))]
    day_memory: Option<u64>,
    /// Run only these steps of the day.
    #[arg(
        long,
        value_name = "STEPS",
        value_delimiter = ',',
        default_value = "pushes,away,reboot,replacement,backup,drill,rotation,split,restore"
    )]
    day_steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Step {
    Pushes,
    /// Stops a node.
    Away,
    /// Starts it again, and waits until it has caught up.
    Reboot,
    /// The same with an empty disk.
    Replacement,
    Backup,
    /// Needs a backup. Its temporary node is not measured.
    Drill,
    Rotation,
    Split,
    /// Needs a backup, and ends the day.
    Restore,
}

struct Day<'a> {
    system: Holdfast,
    plan: &'a Plan,
    options: &'a DayOptions,
    limits: &'a MemoryLimits,
    meter: Meter,
    backup_bytes: u64,
}

pub(crate) async fn measure(
    program: &Path,
    plan: &Plan,
    options: &DayOptions,
) -> anyhow::Result<()> {
    let limits = &MemoryLimits::new(options.day_memory)?;
    for count in &options.day {
        let system = start_cluster(program, plan, limits, None).await?;
        let meter = Meter::start(&system.cluster);
        Day { system, plan, options, limits, meter, backup_bytes: 0 }.run(*count).await?;
    }
    Ok(())
}

async fn start_cluster(
    program: &Path,
    plan: &Plan,
    limits: &MemoryLimits,
    epoch_key: Option<&str>,
) -> anyhow::Result<Holdfast> {
    let scratch = Scratch::new("holdfast-bench")?;
    let mut cluster = Cluster::create(&plan.cluster(program, &scratch)?)?;
    limits.install(&mut cluster, program)?;
    for n in 0..3 {
        if let Some(epoch_key) = epoch_key {
            fs::copy(epoch_key, cluster.nodes()[n].dir.join("epoch.key"))?;
        }
        cluster.start_node(n)?;
        cluster.wait_answering(n, READY_WITHIN).await?;
    }
    cluster.bootstrap(plan.wallet_groups, 0, false).await?;
    cluster.wait_settled(READY_WITHIN).await?;
    Ok(Holdfast { program: program.to_owned(), cluster, _scratch: scratch })
}

impl Day<'_> {
    async fn run(mut self, count: u32) -> anyhow::Result<()> {
        print_header(&format!("{count} wallets"));
        let wallets = Wallets::create(&self.system.cluster, count).await?;
        print_row("Fill", &self.meter.take(), None);
        let (steps, mut failed) = (&self.options.day_steps, 0);
        for step in steps.iter().filter(|step| **step != Step::Restore) {
            let (done, pushes) =
                wallets.push_beside(self.options.day_rate, self.perform(*step)).await?;
            done.with_context(|| format!("{step:?}"))?;
            print_row(&format!("{step:?}"), &self.meter.take(), Some(&pushes));
            failed += pushes.failed;
        }
        drop(wallets);
        if steps.contains(&Step::Restore) {
            self.perform(Step::Restore).await?;
        }
        ensure!(failed == 0, "{failed} pushes have failed");
        Ok(())
    }

    async fn perform(&mut self, step: Step) -> anyhow::Result<()> {
        let (pause, cluster) =
            (Duration::from_secs(self.options.day_seconds), &mut self.system.cluster);
        let archive = cluster.dir().join("archive").display().to_string();
        let key = cluster.nodes()[0].dir.join("epoch.key").display().to_string();
        match step {
            Step::Pushes => sleep(pause).await,
            Step::Away => {
                cluster.stop_node(NODE, WITHIN).await?;
                sleep(pause).await;
            }
            Step::Reboot => {
                cluster.stop_node(NODE, WITHIN).await?;
                self.catch_up().await?;
            }
            Step::Replacement => {
                cluster.kill(NODE)?;
                fs::remove_dir_all(cluster.nodes()[NODE].dir.join("data"))?;
                self.catch_up().await?;
            }
            Step::Backup => {
                let taken = self.system.admin("backup", &[format!("--to={archive}")]).await?;
                self.backup_bytes =
                    taken["written_bytes"].as_u64().context("the backup has no size")?;
            }
            Step::Drill => {
                self.admin("backup", &["verify", "--from", &archive, "--epoch-key", &key]).await?
            }
            Step::Rotation => {
                self.admin("keys", &["rotate"]).await?;
                self.admin("status", &["--wait=rewrapped", "--deadline=1h"]).await?;
            }
            Step::Split => {
                let groups = self.plan.wallet_groups.max(1) + 1;
                self.admin("resize-groups", &[&groups.to_string(), "--wait"]).await?;
            }
            Step::Restore => {
                let backup =
                    Backup { archive: &archive, epoch_key: &key, bytes: self.backup_bytes };
                restore::measure(&mut self.system, backup, self.plan, self.limits).await?;
            }
        }
        Ok(())
    }

    async fn admin(&self, verb: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let arguments = Vec::from_iter(arguments.iter().map(ToString::to_string));
        self.system.admin(verb, &arguments).await.map(drop)
    }

    /// Starts the node, and waits until it votes in every group and has applied its log.
    async fn catch_up(&mut self) -> anyhow::Result<()> {
        let (cluster, began) = (&mut self.system.cluster, Instant::now());
        cluster.start_node(NODE)?;
        self.meter.follow(cluster);
        loop {
            let groups = cluster.status(NODE).await.map(|status| status.groups).unwrap_or_default();
            let has_caught_up = groups.iter().all(|group| {
                let voters =
                    group.replicas.iter().filter(|it| it.kind == "voter" && it.lag.is_some());
                voters.count() == 3 && group.applied + CAUGHT_UP >= group.committed
            });
            if groups.len() > 2 && has_caught_up {
                return Ok(());
            }
            ensure!(began.elapsed() < WITHIN, "the node has not caught up within {WITHIN:?}");
            sleep(Duration::from_millis(250)).await;
        }
    }
}
