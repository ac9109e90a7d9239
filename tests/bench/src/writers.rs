//! Processes that write to one wallet with one secret file, each one put after the other, as synchronous workers do.

use crate::{plan::Plan, text::number, workload::random_bytes};
use anyhow::Context;
use client::{KeyValue, SecretFile, Settings, SharedWallet};
use jepsen::net::link::{LinkShape, ShapedLink};
use serde::Serialize;
use std::{
    env, fs, io,
    path::Path,
    process::{self, Stdio},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    task::spawn_blocking,
};

const PROCESSES: usize = 16;
const ROUND_TRIP_MS: u64 = 10;

/// The rounds of one process, and of [`PROCESSES`].
#[derive(Default, Serialize)]
pub(crate) struct Writers {
    alone: Vec<Round>,
    together: Vec<Round>,
}

#[derive(Serialize)]
struct Round {
    per_s: f64,
    /// The puts of the slowest process, divided by its equal share.
    slowest_share: f64,
    downloaded_kb_per_put: f64,
}

impl Writers {
    /// Runs alternating rounds on an empty wallet. The secret file is written to `dir`.
    pub(crate) async fn measure(
        wallet: &SharedWallet,
        direct: Settings,
        dir: &Path,
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        let mut link =
            ShapedLink::new(LinkShape { round_trip_ms: ROUND_TRIP_MS, ..LinkShape::default() });
        let content = SecretFile::new(link.route(direct).await?, &wallet.save()?);
        let file = dir.join("secret.json");
        fs::write(&file, content.encode().expose())?;

        let mut writers = Self::default();
        for _ in 0..plan.rounds {
            writers.alone.push(Round::run(1, &file, &link, plan).await?);
            writers.together.push(Round::run(PROCESSES, &file, &link, plan).await?);
        }
        Ok(writers)
    }

    /// Rows of a table with the measured medians and their targets.
    pub(crate) fn markdown(&self) -> String {
        let both = |figure: fn(&Round) -> f64| {
            [&self.alone, &self.together].map(|rounds| number(median(rounds, figure)))
        };
        let [alone, together] = both(|round| round.per_s);
        let [alone_kb, together_kb] = both(|round| round.downloaded_kb_per_put);
        let [_, slowest] = both(|round| 100.0 * round.slowest_share);
        format!(
            "| puts/s of {PROCESSES} processes, round trip of {ROUND_TRIP_MS} ms | {together} | those of one: {alone} |\n\
             | the slowest of them | {slowest} % of its equal share | 50 % |\n\
             | downloaded for each put | {together_kb} KB; {alone_kb} KB by one process | |\n"
        )
    }
}

impl Round {
    async fn run(
        count: usize,
        file: &Path,
        link: &ShapedLink,
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        let mut processes = Vec::new();
        for _ in 0..count {
            let mut command = Command::new(env::current_exe()?);
            command.arg("--writer").arg(file);
            command.args([
                "--seconds",
                &plan.seconds.to_string(),
                "--size",
                &plan.size.to_string(),
            ]);
            let mut process =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
            let mut lines =
                BufReader::new(process.stdout.take().context("pipe the output")?).lines();
            lines.next_line().await?.context("a writer has not opened the wallet")?;
            processes.push((process, lines));
        }

        let (began, bytes_before) = (Instant::now(), link.downloaded_bytes());
        for (process, _) in &mut processes {
            drop(process.stdin.take());
        }
        let mut puts = Vec::new();
        for (_, lines) in &mut processes {
            puts.push(lines.next_line().await?.context("a writer has failed")?.parse::<f64>()?);
        }

        let total: f64 = puts.iter().sum();
        let slowest = puts.iter().copied().fold(total, f64::min);
        Ok(Self {
            per_s: total / began.elapsed().as_secs_f64(),
            slowest_share: slowest * count as f64 / total,
            downloaded_kb_per_put: (link.downloaded_bytes() - bytes_before) as f64 / 1000.0 / total,
        })
    }
}

fn median(rounds: &[Round], figure: fn(&Round) -> f64) -> f64 {
    let mut figures: Vec<f64> = rounds.iter().map(figure).collect();
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}

/// One of the processes. It prints a line when it is ready, begins when its input ends, and prints its number of puts.
pub(crate) async fn write(secret_file: &Path, plan: &Plan) -> anyhow::Result<()> {
    let store = KeyValue::open(secret_file).await?;
    println!("ready");
    spawn_blocking(|| io::read_to_string(io::stdin())).await??;

    let (name, began) = (process::id().to_string(), Instant::now());
    let mut puts = 0;
    while began.elapsed() < Duration::from_secs(plan.seconds) {
        store.put(&name, random_bytes(plan.size as usize)).await?;
        puts += 1;
    }
    println!("{puts}");
    Ok(())
}
