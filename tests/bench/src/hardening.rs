//! The cost of HSM, audit export and signatures: node CPU per push of a hardened cluster, relative to a plain one.
//!
//! Every round starts each variant once on new disks, and gives it the same load. The hardened cluster keeps its epoch
//! keys in SoftHSM2, which runs inside the nodes and so counts as their CPU time. It exports the audit log with signed
//! checkpoints to a directory. A measurement fails unless the export keeps up with the pushes and verifies.

use crate::{
    compare::{median, range},
    holdfast::run,
    plan::Plan,
    text::{commit, machine, number},
};
use anyhow::{Context, ensure};
use client::{CreateOptions, Protection, Record, Settings, Storage, Wallet, credential::Format};
use ops::cluster::{Cluster, Options, Scratch};
use ops::load::{self, Figures, Load};
use rand::Rng;
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{process::Command, sync::Mutex, time::sleep};

/// The PKCS#11 library of Debian's package `softhsm2`.
pub(crate) const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
const TOKEN: &str = "bench";
const PIN: &str = "bench-pin";
const CLIENTS: u32 = 64;
/// Interval of the export, so that each measurement includes several.
const EXPORT_S: u32 = 2;
/// Time for a new cluster to create its first epoch.
const UNLOCKED_WITHIN: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Variant {
    Plain,
    Hardened,
    /// Hardened, and every push returns a signed receipt.
    Receipts,
}

/// One variant in one round.
#[derive(Serialize)]
struct Sample {
    #[serde(flatten)]
    figures: Figures,
    /// Leaves that the export has added during the measurement.
    exported_leaves: u64,
}

/// The rounds of each variant.
#[derive(Default, Serialize)]
pub(crate) struct Hardening {
    plain: Vec<Sample>,
    hardened: Vec<Sample>,
    receipts: Vec<Sample>,
}

impl Hardening {
    pub(crate) async fn measure(program: &Path, plan: &Plan) -> anyhow::Result<Hardening> {
        let mut all = Hardening::default();
        let mut order = [
            (Variant::Plain, &mut all.plain),
            (Variant::Hardened, &mut all.hardened),
            (Variant::Receipts, &mut all.receipts),
        ];
        for round in 1..=plan.rounds {
            eprintln!("plain and hardened clusters, round {round} of {}", plan.rounds);
            for (variant, samples) in &mut order {
                samples.push(measure(program, plan, *variant).await?);
            }
            order.reverse();
        }
        Ok(all)
    }

    /// The ratio of each round to the plain cluster.
    fn ratios(&self, samples: &[Sample]) -> impl Iterator<Item = f64> {
        samples.iter().zip(&self.plain).filter_map(|(sample, plain)| {
            Some(sample.figures.cpu_us_nodes? / plain.figures.cpu_us_nodes?)
        })
    }

    pub(crate) fn json(&self, plan: &Plan) -> Value {
        let Plan { rounds, seconds, size, .. } = plan;
        json!({
            "commit": commit(),
            "machine": machine(),
            "settings": { "rounds": rounds, "seconds": seconds, "size": size, "export_s": EXPORT_S },
            "cpu_us_nodes": {
                "plain": cpu_us(&self.plain),
                "hardened": cpu_us(&self.hardened),
                "receipts": cpu_us(&self.receipts),
            },
            "ratios": {
                "hardened": median(self.ratios(&self.hardened)),
                "receipts": median(self.ratios(&self.receipts)),
            },
            "rounds": self,
        })
    }

    pub(crate) fn markdown(&self) -> String {
        let row = |label: &str, samples: &[Sample]| {
            let cpu = cpu_us(samples).map_or("–".into(), number);
            let ratio = range(self.ratios(samples));
            format!("| {label} | {cpu} | {ratio} |\n")
        };
        let hardened = format!("HSM, and an export with signed checkpoints every {EXPORT_S} s");
        format!("| cluster | node CPU per push, {CLIENTS} clients, µs | ratio |\n")
            + "|---|---:|---:|\n"
            + &row("key file, no export", &self.plain)
            + &row(&hardened, &self.hardened)
            + &row("the same, and a signed receipt for every push", &self.receipts)
    }
}

fn cpu_us(samples: &[Sample]) -> Option<f64> {
    median(samples.iter().filter_map(|sample| sample.figures.cpu_us_nodes))
}

async fn measure(program: &Path, plan: &Plan, variant: Variant) -> anyhow::Result<Sample> {
    let scratch = Scratch::new("holdfast-bench")?;
    let export = scratch.path().join("export");
    let mut options = plan.cluster(program, &scratch)?;
    if variant != Variant::Plain {
        harden(&mut options, scratch.path(), &export).await?;
    }
    let cluster = Cluster::start(&options).await?;
    let mut wallets = Vec::new();
    for _ in 0..CLIENTS {
        let mut wallet = create_wallet(&cluster).await?;
        if variant == Variant::Receipts {
            wallet.audit().request_receipts();
        }
        wallets.push(Arc::new(Mutex::new(wallet)));
    }
    let size = plan.size as usize;
    let push = move |shared: Arc<Mutex<Wallet>>| async move {
        let (mut wallet, mut body) = (shared.lock().await, vec![0; size]);
        rand::rng().fill_bytes(&mut body);
        wallet.put(Record::new(Format::Opaque.kind(), "changing", body))?;
        wallet.push().await?;
        let has_receipt = !wallet.audit().take_receipts().is_empty();
        ensure!(has_receipt || variant != Variant::Receipts, "a push returned no receipt");
        Ok(shared.clone())
    };
    let load = |seconds| Load {
        duration: Duration::from_secs(seconds),
        rate: None,
        nodes: cluster.nodes().iter().map(|node| node.pid()).collect(),
    };

    // After this warm-up, the export is as far behind at the start of the measurement as at its end.
    load::run(&load(EXPORT_S.into()), wallets.clone(), push).await?;
    let before = exported_leaves(&export);
    let figures = load::run(&load(plan.seconds), wallets, push).await?;
    let exported_leaves = exported_leaves(&export).saturating_sub(before);

    if variant != Variant::Plain {
        let pushes = figures.operations;
        ensure!(
            exported_leaves >= pushes / 2,
            "the export added {exported_leaves} leaves during {pushes} pushes; it fails, or --seconds is too short"
        );
        drop(cluster);
        run(Command::new(program).args(["audit", "verify", "--from"]).arg(&export)).await?;
    }
    Ok(Sample { figures, exported_leaves })
}

/// Creates a token in `dir`, and sets the options that use it and export the audit log.
async fn harden(options: &mut Options, dir: &Path, export: &Path) -> anyhow::Result<()> {
    let [tokens, conf, pin, launcher] =
        ["tokens", "softhsm2.conf", "pin", "node.sh"].map(|name| dir.join(name));
    // `Cluster` cannot set the environment of its nodes.
    let script = format!(
        "#!/bin/sh\nSOFTHSM2_CONF='{}' exec '{}' \"$@\"\n",
        conf.display(),
        options.program.display()
    );
    fs::create_dir(&tokens)?;
    fs::write(&conf, format!("directories.tokendir = {}\n", tokens.display()))?;
    for (file, text, mode) in [(&pin, PIN, 0o600), (&launcher, &script, 0o700)] {
        fs::write(file, text)?;
        fs::set_permissions(file, Permissions::from_mode(mode))?;
    }
    let init = ["--init-token", "--free", "--label", TOKEN, "--so-pin", PIN, "--pin", PIN];
    run(Command::new("softhsm2-util").env("SOFTHSM2_CONF", &conf).args(init)).await?;

    options.program = launcher;
    let settings = [
        ("epoch_key.source", "pkcs11".into()),
        ("epoch_key.file", pin.display().to_string().into()),
        ("epoch_key.module", MODULE.into()),
        ("epoch_key.token", TOKEN.into()),
        ("audit.export_to", export.display().to_string().into()),
        ("audit.export_s", EXPORT_S.into()),
    ];
    options.overrides.extend(settings.map(|(key, value)| (key.into(), value)));
    Ok(())
}

/// Creates a wallet in memory. Retries, because a new cluster is locked until it has its first epoch.
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn create_wallet(cluster: &Cluster) -> anyhow::Result<Wallet> {
    let (since, ca_pem) = (Instant::now(), fs::read_to_string(cluster.ca())?);
    loop {
        let settings = Settings { endpoints: cluster.endpoints(), ca_pem: ca_pem.clone() };
        let options = CreateOptions::new("bench", Protection::FileMode);
        match Wallet::create(Storage::Memory, settings, options, |_| {}).await {
            Err(_) if since.elapsed() < UNLOCKED_WITHIN => sleep(Duration::from_millis(100)).await,
            created => return created.context("create a wallet"),
        }
    }
}

/// Sum of the sizes in the newest checkpoints of an export; 0 without one.
fn exported_leaves(export: &Path) -> u64 {
    let size = |group: fs::DirEntry| -> Option<u64> {
        fs::read_to_string(group.path().join("checkpoint")).ok()?.lines().nth(1)?.parse().ok()
    };
    fs::read_dir(export).into_iter().flatten().flatten().filter_map(size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::tests::round;

    #[test]
    fn table_and_json_compare_each_variant_with_the_plain_cluster_of_its_round() {
        let sample =
            |us| Sample { figures: round(us)["push_64"].figures.clone(), exported_leaves: 0 };
        let [plain, hardened, receipts] =
            [[100.0, 300.0], [150.0, 300.0], [200.0, 600.0]].map(|us| us.map(sample).into());
        let hardening = Hardening { plain, hardened, receipts };

        let table = hardening.markdown();
        let json = hardening.json(&Plan { rounds: 2, seconds: 5, size: 512, wallet_groups: 0 });

        assert!(table.contains(" s | 225 | 1.0–1.5 |\n"), "{table}");
        assert_eq!(json["ratios"], json!({ "hardened": 1.25, "receipts": 2.0 }));
    }
}
