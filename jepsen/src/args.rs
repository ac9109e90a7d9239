//! The command line of the harness.

use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum};
use jepsen::{layout::Layout, nemesis::Nemesis, net::relay::ClientFault, workload::Workload};
use std::{path::PathBuf, time::Duration};

const NODES: [&str; 3] = ["3", "5", "6"];

/// Chaos for Holdfast: real node processes, faults from a seed, checkers.
///
/// Exit codes: 0 pass, 1 fail, 2 unknown, which is not a pass.
#[derive(Parser)]
#[command(version)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Runs workloads under faults on a new cluster, or on an existing one, and judges the run.
    Run(RunArgs),
    /// Runs workloads under one nemesis after the other, and writes a summary.
    Campaign(CampaignArgs),
    /// Keeps a cluster under faults for outside clients until Ctrl-C.
    ///
    /// Prints the cluster as `holdfast dev --json` does, and the faults as JSON lines on standard error.
    Serve(ServeArgs),
    /// Judges a history of a run, or of your own service.
    Check {
        /// A file of JSON lines, as described in history.md.
        history: PathBuf,
        /// Also write an HTML page with the latencies, rates and violations of the history.
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
}

#[derive(ClapArgs)]
pub(crate) struct RunArgs {
    /// 3 in three data centres, 5 as two, two and one, or 6, where each wallet group is on some of them.
    #[arg(long, value_name = "N", default_value = "3", value_parser = NODES)]
    pub(crate) nodes: String,
    /// Faults.
    #[arg(long, value_name = "NAME", default_value = "none")]
    pub(crate) nemesis: Nemesis,
    /// How long clients work.
    #[arg(long, value_name = "S", default_value_t = 30)]
    pub(crate) seconds: u64,
    /// Seed of the plan and the workloads.
    #[arg(long, value_name = "X", default_value_t = 1)]
    pub(crate) seed: u64,
    /// An existing cluster to use instead of a new one: the directory of `holdfast dev --dir`, or the
    /// `cluster.json` in it. No faults are injected, and `control`, `lifecycle`, `mobile` and `recovery` are left
    /// out.
    #[arg(long, value_name = "CONFIG", conflicts_with_all = ["witness", "round_trip_ms"])]
    pub(crate) against: Option<PathBuf>,
    /// Endpoints of a deployment to use instead of a new cluster, with commas between them. It needs no operator's
    /// keys. No faults are injected, `control`, `lifecycle`, `mobile` and `recovery` are left out, and the run
    /// erases its wallets.
    #[arg(long, value_name = "URLS", value_delimiter = ',', conflicts_with_all = ["against", "move_slots", "nodes", "witness", "round_trip_ms"])]
    pub(crate) endpoints: Vec<String>,
    /// The CA certificate of that deployment; otherwise the system's roots.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub(crate) ca: Option<PathBuf>,
    /// File with its registration token (mode 0600), if it needs one.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub(crate) registration_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(ClapArgs)]
pub(crate) struct ServeArgs {
    /// 3 in three data centres, 5 as two, two and one, or 6, where each wallet group is on some of them.
    #[arg(long, value_name = "N", default_value = "3", value_parser = NODES)]
    pub(crate) nodes: String,
    /// Faults of the nodes, and of the links between them.
    #[arg(long, value_name = "NAME", default_value = "none")]
    pub(crate) nemesis: Nemesis,
    /// Faults of the links between clients and nodes, with commas between them. They need no root.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) client_faults: Vec<ClientFault>,
    /// End the faults after this time, and keep serving; otherwise they never end.
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(5..=86_400))]
    pub(crate) seconds: Option<u64>,
    /// Seed of the plan.
    #[arg(long, value_name = "X", default_value_t = 1)]
    pub(crate) seed: u64,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(ClapArgs)]
pub(crate) struct CampaignArgs {
    /// Faults, with commas between them; otherwise every kind.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) nemesis: Vec<Nemesis>,
    /// Sizes of the cluster, with commas between them: 3, 5 or 6. Each nemesis runs on each.
    #[arg(long, value_name = "N", default_value = "3", value_delimiter = ',', value_parser = NODES)]
    pub(crate) nodes: Vec<String>,
    /// How long clients work in each run. With commas, one time for each size. `partition`, `mix` and `firewall`
    /// take twice as long.
    #[arg(long, value_name = "M", default_value = "4", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=1_440))]
    pub(crate) minutes: Vec<u64>,
    /// The same in seconds, for runs of less than a minute.
    #[arg(long, value_name = "S", conflicts_with = "minutes", value_parser = clap::value_parser!(u64).range(10..=86_400))]
    pub(crate) seconds: Option<u64>,
    /// Base seed. The place of a nemesis is added for its run.
    #[arg(long, value_name = "X")]
    pub(crate) seed: u64,
    /// Count a nemesis as skipped, and not as unknown, if this machine cannot inject its faults.
    #[arg(long)]
    pub(crate) allow_skipped: bool,
    /// A file to which a row about the campaign is added.
    #[arg(long, value_name = "FILE")]
    pub(crate) runs_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(ClapArgs)]
pub(crate) struct CommonArgs {
    /// A new directory for histories, verdicts, and the logs and data of runs that did not pass.
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Workloads, with commas between them, or `all`.
    #[arg(long, value_name = "NAMES", default_value = "all", value_parser = workloads)]
    pub(crate) workload: Workloads,
    /// Move the slots of every second wallet between the groups all the time.
    #[arg(long)]
    pub(crate) move_slots: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

impl CommonArgs {
    /// The selected workloads that fit the layout.
    pub(crate) fn workloads(&self) -> Result<Vec<Workload>, &'static str> {
        let mut workloads = self.workload.0.clone();
        if self.cluster.witness {
            workloads.retain(|workload| *workload != Workload::Lifecycle);
        }
        if workloads.is_empty() {
            return Err("`lifecycle` adds a fourth data centre: remove --witness");
        }
        Ok(workloads)
    }
}

#[derive(ClapArgs)]
pub(crate) struct ClusterArgs {
    /// Two data centres, and a witness in the third. It needs 3 or 5 nodes, and leaves out `lifecycle`.
    #[arg(long)]
    witness: bool,
    /// Round trip between nodes of different data centres. It needs root.
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=1_000))]
    round_trip_ms: u64,
    /// Network of the nodes.
    #[arg(long, value_name = "KIND", default_value = "auto")]
    pub(crate) network: Network,
    /// The `holdfast` to run; otherwise the one next to this program.
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
}

impl ClusterArgs {
    pub(crate) fn layout(&self) -> Layout {
        Layout { has_witness: self.witness, round_trip: Duration::from_millis(self.round_trip_ms) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Network {
    /// A namespace for each node, if they are available.
    Auto,
    /// Loopback, on which links between nodes cannot be harmed.
    #[value(alias = "proxy")]
    Loopback,
}

/// The workloads selected with `--workload`.
#[derive(Clone, Debug)]
pub(crate) struct Workloads(pub(crate) Vec<Workload>);

fn workloads(text: &str) -> Result<Workloads, String> {
    if text == "all" {
        return Ok(Workloads(Workload::value_variants().to_vec()));
    }
    let chosen = text.split(',').map(|name| Workload::from_str(name.trim(), false));
    let mut chosen = chosen.collect::<Result<Vec<_>, _>>()?;
    chosen.sort_unstable();
    chosen.dedup();
    Ok(Workloads(chosen))
}
