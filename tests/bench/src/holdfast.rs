//! A cluster of three nodes on loopback, with the commands of `holdfast` as its clients.

use crate::plan::Plan;
use anyhow::{Context, ensure};
use ops::cluster::{Cluster, Scratch};
use ops::load::Figures;
use serde_json::Value;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// One client recovers wallets of 100 credentials.
pub(crate) async fn measure_recovery(program: &Path, plan: &Plan) -> anyhow::Result<Figures> {
    eprintln!("recovering wallets");
    let scratch = Scratch::new("holdfast-bench")?;
    let mut options = plan.cluster(program, &scratch)?;
    // Measure the speed of recovery, not its rate limit.
    for key in ["limits.recoveries_per_second", "limits.recoveries_per_code"] {
        options.overrides.insert(key.into(), 1_000_000.into());
    }
    let cluster = Cluster::start(&options).await?;

    let mut command = Command::new(program);
    command.args(["bench", "restore", "--json", "--clients=1"]);
    command.arg(format!("--seconds={}", plan.seconds)).arg(format!("--size={}", plan.size));
    command.args(["--endpoints", &cluster.endpoints().join(",")]);
    command.arg("--ca").arg(cluster.ca());
    serde_json::from_slice(&run(&mut command).await?).context("read the output of holdfast bench")
}

pub(crate) struct Holdfast {
    pub(crate) program: PathBuf,
    pub(crate) cluster: Cluster,
    // Removed after the nodes that use it have ended.
    pub(crate) _scratch: Scratch,
}

impl Holdfast {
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
}

/// Runs a command that must succeed, and returns its output.
pub(crate) async fn run(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let name = format!("{:?}", command.as_std());
    let output = command.kill_on_drop(true).output().await.context(name.clone())?;
    let [out, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(output.status.success(), "{name}: {out}{error}");
    Ok(output.stdout)
}
