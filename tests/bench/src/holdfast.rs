//! Holdfast alone: a cluster of three nodes on loopback, and `holdfast bench` as its clients.

use crate::{disk::disk_use, plan::Plan};
use anyhow::{Context, ensure};
use ops::cluster::{Cluster, Scratch};
use ops::load::{Figures, processes::cpu_of_all};
use serde::Serialize;
use serde_json::Value;
use std::{
    io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::process::Command;

/// Number of pushes after which memory and disk are measured.
const PUSHES: u64 = 35_000;
/// Records of a full wallet: the default limit of 10,000, less those that the benchmark and the device write.
const FULL: u32 = 9_990;
/// Size in bytes with which so many records fit into a wallet.
const FULL_SIZE_MAX: u32 = 512;

/// Figures that have no counterpart in etcd.
#[derive(Debug, Serialize)]
pub(crate) struct Alone {
    /// One client recovers wallets of 100 credentials.
    #[serde(rename = "restore")]
    pub(crate) recovery: Figures,
    /// Pushes to wallets with 10 records, in the round with the median ratio to the next figure.
    pub(crate) push_wallet_10: Figures,
    /// Pushes to wallets with 10,000 records.
    pub(crate) push_wallet_10000: Figures,
    /// Number of pushes to a new cluster before memory and disk were measured.
    pub(crate) pushes: u64,
    /// Resident memory of the node with most of it.
    pub(crate) memory_mib: f64,
    /// Disk use of the node with most of it.
    pub(crate) disk_mib: f64,
    /// Size of all rows then.
    pub(crate) live_mib: f64,
}

impl Alone {
    /// Label and value of each figure.
    pub(crate) fn rows(&self) -> [(String, Option<f64>); 4] {
        let Alone { pushes, live_mib, .. } = self;
        let memory = format!("memory of a node after {pushes} pushes to few wallets, MiB");
        [
            (
                "CPU of a push to a wallet with 10,000 records, relative to one with 10".into(),
                growth(&self.push_wallet_10, &self.push_wallet_10000),
            ),
            (
                "recovery of 100 credentials with the recovery code, p50, ms".into(),
                Some(self.recovery.p50_ms),
            ),
            (memory, Some(self.memory_mib)),
            (
                format!("disk of that node, with {live_mib:.1} MiB of live data, MiB"),
                Some(self.disk_mib),
            ),
        ]
    }
}

/// CPU time of client and nodes for a push to a full wallet, relative to a small one.
fn growth(small: &Figures, full: &Figures) -> Option<f64> {
    let cpu = |figures: &Figures| Some(figures.cpu_us_nodes? + figures.cpu_us_client?);
    Some(cpu(full)? / cpu(small)?)
}

pub(crate) async fn measure_alone(program: &Path, plan: &Plan) -> anyhow::Result<Alone> {
    let system = Holdfast::start(program, plan).await?;
    let recovery = system.bench(plan, "restore", 1, &[]).await?;
    let (mut pairs, fitting) = (Vec::new(), &Plan { size: plan.size.min(FULL_SIZE_MAX), ..*plan });
    for _ in 0..plan.rounds {
        let small = system.bench(fitting, "push", 4, &["--stored=10"]).await?;
        let full = system.bench(fitting, "push", 4, &[&format!("--stored={FULL}")]).await?;
        pairs.push((growth(&small, &full).unwrap_or_default(), small, full));
    }
    pairs.sort_by(|one, other| one.0.total_cmp(&other.0));
    let (_, push_wallet_10, push_wallet_10000) = pairs.swap_remove(pairs.len() / 2);
    drop(system);

    let system = Holdfast::start(program, plan).await?;
    let (mut pushes, mut memory_mib) = (0, 0.0);
    while pushes < PUSHES {
        let figures = system.bench(plan, "push", 64, &[]).await?;
        pushes += figures.operations;
        let nodes = figures.memory_mib_nodes.context("the memory of the nodes is not known")?;
        memory_mib = nodes.into_iter().fold(0.0, f64::max);
    }
    let (disk_mib, live_mib) = (system.disk_mib()?, system.live_mib().await?);
    Ok(Alone {
        recovery,
        push_wallet_10,
        push_wallet_10000,
        pushes,
        memory_mib,
        disk_mib,
        live_mib,
    })
}

pub(crate) struct Holdfast {
    pub(crate) program: PathBuf,
    pub(crate) cluster: Cluster,
    // Removed after the nodes that use it have ended.
    pub(crate) _scratch: Scratch,
}

impl Holdfast {
    async fn start(program: &Path, plan: &Plan) -> anyhow::Result<Holdfast> {
        let scratch = Scratch::new("holdfast-bench")?;
        let mut options = plan.cluster(program, &scratch)?;
        // Measure the speed of recovery, not its rate limit.
        for key in ["limits.recoveries_per_second", "limits.recoveries_per_code"] {
            options.overrides.insert(key.into(), 1_000_000.into());
        }
        let cluster = Cluster::start(&options).await?;
        Ok(Holdfast { program: program.to_owned(), cluster, _scratch: scratch })
    }

    /// Runs `holdfast bench`, which finds the nodes on this machine by their ports and measures them.
    pub(crate) async fn bench(
        &self,
        plan: &Plan,
        workload: &str,
        clients: u32,
        more: &[&str],
    ) -> anyhow::Result<Figures> {
        let mut command = Command::new(&self.program);
        command.args(["bench", workload, "--json"]).args(more);
        command.arg(format!("--clients={clients}"));
        command.arg(format!("--seconds={}", plan.seconds)).arg(format!("--size={}", plan.size));
        let running =
            self.cluster.running().into_iter().map(|n| self.cluster.nodes()[n].endpoint.as_str());
        command.args(["--endpoints", &running.collect::<Vec<_>>().join(",")]);
        command.arg("--ca").arg(self.cluster.ca());
        serde_json::from_slice(&run(&mut command).await?)
            .context("read the output of holdfast bench")
    }

    /// Runs `holdfast admin`, and returns its result.
    pub(crate) async fn admin(&self, verb: &str, arguments: &[String]) -> anyhow::Result<Value> {
        let (mut command, operator) = (Command::new(&self.program), self.cluster.operator());
        command.args(["--json", "admin", "--endpoints", &self.cluster.endpoints().join(",")]);
        command.arg("--ca").arg(operator.ca).arg("--cert").arg(operator.cert);
        command.arg("--key").arg(operator.key).arg(verb).args(arguments);
        serde_json::from_slice(&run(&mut command).await?)
            .context("read the output of holdfast admin")
    }

    /// The size of all rows, which is that of a backup.
    pub(crate) async fn live_mib(&self) -> anyhow::Result<f64> {
        let archive = self.cluster.dir().join("archive");
        let taken = self.admin("backup", &[format!("--to={}", archive.display())]).await?;
        Ok(taken["written_bytes"].as_f64().context("the backup has no size")? / f64::from(1 << 20))
    }

    /// CPU time of all nodes without clients, in percent of one core.
    pub(crate) async fn idle_percent(&self, plan: &Plan) -> anyhow::Result<f64> {
        let pids: Vec<u32> = self.cluster.nodes().iter().filter_map(|node| node.pid()).collect();
        let cpu = || cpu_of_all(&pids).context("a node has ended");
        let (since, before) = (Instant::now(), cpu()?);
        tokio::time::sleep(Duration::from_secs(plan.seconds)).await;
        Ok((cpu()? - before).as_secs_f64() / since.elapsed().as_secs_f64() * 100.0)
    }

    pub(crate) fn disk_mib(&self) -> io::Result<f64> {
        let nodes = self.cluster.nodes().iter().map(|node| disk_use(&node.dir));
        let bytes = nodes.collect::<io::Result<Vec<u64>>>()?.into_iter().max().unwrap_or(0);
        Ok(bytes as f64 / f64::from(1 << 20))
    }
}

/// Runs a command that must succeed, and returns its output.
pub(crate) async fn run(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let name = format!("{:?}", command.as_std());
    let output = command.kill_on_drop(true).output().await.context(name.clone())?;
    let [out, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(output.status.success(), "{name}: {out}{error}");
    Ok(output.stdout)
}
