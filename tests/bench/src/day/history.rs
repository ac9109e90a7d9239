//! The bytes that a push leaves for ever: the growth of all rows, once histories and audit leaves have expired.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use ops::cluster::admin::{OperatorFiles, connect, operator_tls};
use ops::cluster::nodes::new_request_id;
use ops::cluster::{Cluster, Scratch, operator};
use proto::admin::{SetLimitsRequest, WalletLimits};

use super::wallets::Wallets;
use crate::{holdfast::Holdfast, plan::Plan};

const WALLETS: u32 = 64;
/// The expiry has ended if the rows have not shrunk for this time.
const QUIET: Duration = Duration::from_secs(8);

pub(crate) async fn measure(program: &Path, plan: &Plan, pushes: usize) -> anyhow::Result<()> {
    let scratch = Scratch::new("holdfast-bench")?;
    let mut options = plan.cluster(program, &scratch)?;
    let export = scratch.path().join("audit").display().to_string();
    options.overrides.insert("audit.export_to".into(), export.into());
    options.overrides.insert("audit.export_s".into(), 1.into());
    let cluster = Cluster::start(&options).await?;
    let system = Holdfast { program: program.to_owned(), cluster, _scratch: scratch };
    let second = operator(system.cluster.dir(), "second")?;
    let wallets = Wallets::create(&system.cluster, WALLETS).await?;
    // Each wallet then has the rows that do not grow: unpacked heads, and the writers of its records.
    wallets.push_each(64).await?;
    let before = bytes_after_expiry(&system, &second).await?;

    let pushed = wallets.push_each(pushes).await?;
    ensure!(pushed.failed == 0, "{} pushes have failed", pushed.failed);
    let [young, old] = [row_bytes(&system).await?, bytes_after_expiry(&system, &second).await?]
        .map(|bytes| (bytes - before) / pushed.count as f64);
    println!("Each of {} pushes adds {young:.0} bytes, of which {old:.0} stay.", pushed.count);
    Ok(())
}

async fn bytes_after_expiry(system: &Holdfast, second: &OperatorFiles) -> anyhow::Result<f64> {
    set_retention(&system.cluster, second, 1).await?;
    let (mut before, mut bytes) = (f64::MAX, row_bytes(system).await?);
    while bytes < before {
        tokio::time::sleep(QUIET).await;
        (before, bytes) = (bytes, row_bytes(system).await?);
    }
    set_retention(&system.cluster, second, 0).await?;
    Ok(bytes)
}

async fn set_retention(
    cluster: &Cluster,
    second: &OperatorFiles,
    seconds: u64,
) -> anyhow::Result<()> {
    let limits = Some(WalletLimits { history_s: Some(seconds), ..WalletLimits::default() });
    let ask = async |files: &OperatorFiles| {
        let mut admin = connect(&cluster.endpoints()[0], operator_tls(files)?).await?;
        anyhow::Ok(
            admin.set_limits(SetLimitsRequest { limits, request_id: new_request_id() }).await,
        )
    };
    ensure!(ask(&cluster.operator()).await?.is_err(), "one operator has set the retention time");
    ask(second).await??;
    Ok(())
}

async fn row_bytes(system: &Holdfast) -> anyhow::Result<f64> {
    let to = format!("--to={}", system.cluster.dir().join("archive").display());
    let taken = system.admin("backup", &[to]).await?;
    taken["contents"]["bytes"].as_f64().context("the backup has no size")
}
