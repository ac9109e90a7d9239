//! `holdfast bench`: measures acknowledged pushes and verified pulls per second, and how long a new device
//! takes to recover a whole wallet.
//!
//! The clients are real: each encrypts, signs and verifies as a device does, with its local copy in memory. Only
//! `changes` asks without a local copy, as other programs do with an exported session.
//!
//! Clients share this machine's CPUs with nodes that run here, so the report shows the CPU time of both.

mod changes;
mod target;
mod workloads;

use crate::{failure::Failure, interrupt::unless_interrupted, output::Output, version};
use clap::Subcommand;
use ops::load::Figures;
use serde::Serialize;
use std::path::PathBuf;
use target::{Measured, Target};

/// Arguments of `holdfast bench`.
#[derive(Debug, clap::Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    options: BenchOptions,
    #[command(subcommand)]
    workload: Workload,
}

/// Options of all workloads.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Load and cluster")]
pub(crate) struct BenchOptions {
    /// Number of concurrent clients; each has its own wallet.
    #[arg(long, global = true, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=4096))]
    clients: u32,
    /// Duration of the measurement, in seconds.
    #[arg(long, global = true, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Operations per second of all clients together. Latency then counts from the planned start of each operation, so
    /// that it includes the wait during a stall. Default: a closed loop, in which each client begins an operation when
    /// its last one has ended.
    #[arg(long, global = true, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: Option<u32>,
    /// Size of a record's content, in bytes.
    #[arg(long, global = true, value_name = "B", default_value_t = 1_024, value_parser = clap::value_parser!(u64).range(1..=250_000))]
    size: u64,
    /// Number of changed records in each push, and in each pull of `changes`.
    #[arg(long, global = true, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    records: u32,
    /// Number of records that each client's wallet has before. `restore` has 100 in any case.
    #[arg(long, global = true, value_name = "N", default_value_t = 0)]
    stored: u32,
    /// Number of further wallets to create before the measurement, with one record each.
    #[arg(long, global = true, value_name = "N", default_value_t = 0)]
    wallets: u32,
    /// Endpoints of the cluster to measure, with --ca. Nodes on this machine are found by their ports, to report their
    /// CPU time and memory. Default: a cluster started for this run.
    #[arg(long, global = true, value_name = "URL", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// CA certificate of that cluster.
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// File with the registration token (mode 0600), if that cluster needs one.
    #[arg(long, global = true, value_name = "FILE")]
    registration_token_file: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum Workload {
    /// Each client pushes one changed record after another.
    Push,
    /// Each client repeats a linearizable pull.
    Pull,
    /// Each client repeats a linearizable pull that returns changed records.
    Changes,
    /// Each client recovers a wallet of 100 credentials from its recovery code, and verifies it.
    Restore,
}

impl Workload {
    /// One operation, in words.
    fn operation(self, options: &BenchOptions) -> String {
        let size = options.size;
        let changed = match options.records {
            1 => format!("1 changed record of {size} bytes"),
            records => format!("{records} changed records of {size} bytes"),
        };
        match self {
            Workload::Push => format!("a push of {changed}, encrypted, signed and acknowledged"),
            Workload::Pull => "a linearizable pull by a device that is up to date".into(),
            Workload::Changes => format!("a linearizable pull of {changed}, not decrypted"),
            Workload::Restore => {
                format!("a new device recovers and verifies 100 credentials of {size} bytes")
            }
        }
    }
}

/// A run with its settings.
#[derive(Serialize)]
struct Report {
    workload: String,
    operation: String,
    clients: u32,
    size: u64,
    records: u32,
    stored: u32,
    wallets: u32,
    /// `None` for a closed loop.
    rate: Option<u32>,
    #[serde(flatten)]
    measured: Measured,
}

pub(crate) async fn run(args: BenchArgs, output: &Output) -> Result<(), Failure> {
    // Dropping the measurement ends the benchmark's own cluster and removes its files.
    unless_interrupted(measure(args, output)).await?
}

async fn measure(
    BenchArgs { options, workload }: BenchArgs,
    output: &Output,
) -> Result<(), Failure> {
    let target = Target::open(&options, output).await?;
    version::warn_if_unoptimised(output);
    let name = format!("{workload:?}").to_lowercase();
    let operation = workload.operation(&options);
    let BenchOptions { clients, seconds, rate, size, records, stored, wallets, .. } = options;
    output.text(format!("{name}: {clients} clients, {seconds} s\none operation: {operation}"));
    output.text(match rate {
        Some(rate) => {
            format!("{rate} operations per second; latencies count from their planned starts")
        }
        None => {
            "closed loop: latencies leave out requests that a stall prevents (see --rate)".into()
        }
    });
    let measured = match workload {
        Workload::Push => workloads::push(&target, &options).await,
        Workload::Pull => workloads::pull(&target, &options).await,
        Workload::Changes => changes::changes(&target, &options).await,
        Workload::Restore => workloads::recover(&target, &options).await,
    }?;
    let report = Report {
        workload: name,
        operation,
        clients,
        size,
        records,
        stored,
        wallets,
        rate,
        measured,
    };
    output.result(report.text(), &report);
    Ok(())
}

impl Report {
    fn text(&self) -> String {
        let Measured { figures, elections } = &self.measured;
        let Figures { seconds, operations, per_second, p50_ms, p99_ms, max_ms, missed, .. } =
            figures;
        let cpu = |us: Option<f64>| us.map_or("not known".to_owned(), |us| format!("{us:.0} µs"));
        let (nodes, client) = (cpu(figures.cpu_us_nodes), cpu(figures.cpu_us_client));
        let memory = figures.memory_mib_nodes.as_ref().map_or("not known".into(), |nodes| {
            let nodes: Vec<String> = nodes.iter().map(|mib| format!("{mib:.0}")).collect();
            format!("{} MiB", nodes.join(", "))
        });
        let mut text = format!(
            "{operations} in {seconds:.1} s: {per_second:.1} per second\n\
             p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, max {max_ms:.2} ms\n\
             CPU of each: {nodes} in all nodes, {client} in the client\n\
             memory of the nodes: {memory}"
        );
        if *missed > 0 {
            text += &format!("\ntoo slow for this rate: {missed} planned operations did not begin");
        }
        if let Some(elections) = elections {
            text += &format!("\nelections meanwhile: {elections}");
        }
        text
    }
}
