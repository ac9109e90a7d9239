//! The `holdfast` command. Runs one command and returns an exit code for scripts: 0 done, 1 refused, 2 usage, 3
//! unavailable, 4 integrity violation.

mod advice;
mod allocator;
mod arguments;
mod bench;
mod command;
mod demo;
mod escape;
mod failure;
mod help;
mod interrupt;
mod login;
mod output;
mod passphrase;
mod trial;
mod version;

use clap::{Parser, Subcommand};
use failure::Failure;
use output::Output;
use std::{process::ExitCode, time::Duration};

/// Time for the blocking work of a node that has shut down. A compaction can take minutes, and is safe to abandon.
const BLOCKING_WORK: Duration = Duration::from_secs(2);

/// Stores digital-identity wallets, encrypted on the device and replicated across data centres.
///
/// Exit codes: 0 done, 1 refused, 2 usage, 3 unavailable, 4 integrity violation detected.
#[derive(Debug, Parser)]
#[command(name = "holdfast", max_term_width = help::WIDTH_MAX)]
#[command(version = version::VERSION.as_str(), propagate_version = true)]
struct Args {
    /// Write results as JSON, one object per line.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the main features: a cluster, credentials, the loss of a leader, recovery.
    Demo(demo::DemoArgs),
    /// Run a cluster of node processes on this machine, until Ctrl-C.
    Dev(command::dev::DevArgs),
    /// Write the files of a cluster on real hosts.
    #[command(subcommand)]
    Cluster(command::cluster::ClusterCommand),
    /// Run one node.
    Node(command::node::NodeArgs),
    /// Verify presentations of credentials, and serve status lists to devices.
    Verifier(command::verifier::VerifierArgs),
    /// Use a wallet as a key-value store. Reads are current, and success means stored.
    Kv(command::kv::KvArgs),
    /// Use a wallet from this device.
    Wallet(command::wallet::WalletArgs),
    /// Operate a cluster, with an operator's certificate or a login.
    Admin(command::admin::AdminArgs),
    /// Verify the audit log, and prove actions.
    #[command(subcommand)]
    Audit(command::audit::AuditCommand),
    /// Check one machine or a whole cluster, and name a remedy for each problem.
    Doctor(command::admin::support::DoctorArgs),
    /// Measure a cluster.
    Bench(bench::BenchArgs),
    /// Wait for a signal. This keeps the operator's pod running, whose image has no other program.
    #[command(hide = true)]
    Idle,
}

fn main() -> ExitCode {
    let args: Args = arguments::parse();
    let output = Output::new(args.json);
    let is_node = matches!(args.command, Command::Node(_));
    let code = run(args.command, &output).map_or_else(|failure| output.failure(&failure), |()| 0);
    if is_node { node::signals::exit(code) } else { code.into() }
}

fn run(command: Command, output: &Output) -> Result<(), Failure> {
    let is_node = matches!(command, Command::Node(_));
    #[cfg(target_env = "gnu")]
    allocator::limit_arenas();
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(async {
        match command {
            Command::Demo(args) => demo::run(args, output).await,
            Command::Dev(args) => command::dev::run(args, output).await,
            Command::Cluster(command) => command::cluster::run(command, output),
            Command::Node(args) => command::node::run(args, output).await,
            Command::Verifier(args) => command::verifier::run(args, output).await,
            Command::Kv(args) => command::kv::run(args, output).await,
            Command::Wallet(args) => command::wallet::run(args, output).await,
            Command::Admin(args) => command::admin::run(args, output).await,
            Command::Audit(command) => command::audit::run(command, output).await,
            Command::Doctor(args) => command::admin::support::doctor(args, output).await,
            Command::Bench(args) => bench::run(args, output).await,
            Command::Idle => interrupt::unless_interrupted(std::future::pending()).await,
        }
    });
    if is_node {
        runtime.shutdown_timeout(BLOCKING_WORK);
    }
    outcome
}
