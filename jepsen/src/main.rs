//! The `jepsen` command. Exit codes: 0 pass, 1 fail, 2 unknown. Unreadable input is unknown.

mod args;

use args::{Args, CampaignArgs, Command, CommonArgs, Network, RunArgs, ServeArgs};
use clap::{Parser, ValueEnum};
use jepsen::{
    campaign::{Size, campaign},
    check,
    existing::Existing,
    history::History,
    nemesis::Nemesis,
    options::{Options, find_program},
    report,
    result::RunResult,
    run, serve, stop,
    verdict::Verdict,
    workload::Workload,
};
use std::{
    error::Error,
    fs,
    io::{self, Write},
    path::{Path, PathBuf, absolute},
    process::ExitCode,
    time::Duration,
};

fn main() -> ExitCode {
    let command = Args::parse().command;
    if !matches!(command, Command::Check { .. }) {
        stop::own_mounts();
    }
    let verdict = match command {
        Command::Run(args) => run_once(args),
        Command::Campaign(args) => run_campaign(args),
        Command::Serve(args) => serve_cluster(args),
        Command::Check { history, report } => check_history(&history, report.as_deref()),
    };
    let verdict = verdict.unwrap_or_else(|error| {
        let causes = std::iter::successors(Some(error.as_ref()), |error| (*error).source());
        let causes: Vec<String> = causes.map(ToString::to_string).collect();
        // If standard error is closed, the message is lost.
        let _ = writeln!(io::stderr(), "jepsen: {}", causes.join(": "));
        Verdict::Unknown(Vec::new())
    });
    ExitCode::from(verdict.exit_code())
}

/// Options for both kinds of runs, without faults.
fn options(
    common: CommonArgs,
    against: Option<Existing>,
    seed: u64,
    (nodes, length): Size,
) -> Result<Options, Box<dyn Error>> {
    Ok(Options {
        workloads: common.workloads()?,
        nemesis: Nemesis::None,
        length,
        seed,
        nodes,
        layout: common.cluster.layout(),
        loopback: common.cluster.network == Network::Loopback,
        program: match against {
            Some(_) => PathBuf::new(),
            None => find_program(common.cluster.program.as_deref())?,
        },
        against,
        move_slots: common.move_slots,
        allow_skipped: false,
        out: absolute(common.out)?,
    })
}

fn run_once(args: RunArgs) -> Result<Verdict, Box<dyn Error>> {
    let (mut nodes, mut against) = (args.nodes.parse()?, None);
    if let Some(config) = args.against {
        against = Some(Existing::Dev(absolute(config)?));
    } else if !args.endpoints.is_empty() {
        nodes = args.endpoints.len();
        let RunArgs { endpoints, ca, registration_token_file: token_file, .. } = args;
        against = Some(Existing::Deployment { endpoints, ca, token_file });
    }
    if against.is_some() && args.nemesis != Nemesis::None {
        return Err("an existing cluster is not harmed: remove --nemesis".into());
    }
    let size = (nodes, Duration::from_secs(args.seconds));
    let mut options =
        Options { nemesis: args.nemesis, ..options(args.common, against, args.seed, size)? };
    if options.against.is_some() {
        options.workloads.retain(|workload| {
            !matches!(
                workload,
                Workload::Control | Workload::Lifecycle | Workload::Mobile | Workload::Recovery
            )
        });
        if options.workloads.is_empty() {
            return Err("`lifecycle` destroys its cluster, `control` and `recovery` need other limits, and `mobile` needs its own certificates: remove --against or --endpoints".into());
        }
    }
    let result = run::run(&options, &stop::by_signal()?)?;
    show(&options, &result)?;
    Ok(result.verdict())
}

fn run_campaign(args: CampaignArgs) -> Result<Verdict, Box<dyn Error>> {
    let mut nemeses = args.nemesis;
    if nemeses.is_empty() {
        nemeses = Nemesis::value_variants()[1..].to_vec();
    }
    nemeses.sort_unstable();
    nemeses.dedup();
    let mut sizes = Vec::new();
    for (nodes, minutes) in args.nodes.iter().zip(args.minutes.iter().cycle()) {
        sizes.push((nodes.parse()?, Duration::from_secs(args.seconds.unwrap_or(minutes * 60))));
    }
    let options = options(args.common, None, args.seed, *sizes.first().ok_or("name --nodes")?)?;
    let options = Options { allow_skipped: args.allow_skipped, ..options };
    let runs_file = args.runs_file.as_deref();
    // The campaign continues if standard output is closed.
    let notify = |options: &Options, result: &RunResult| drop(show(options, result));
    let verdict = campaign(&options, &nemeses, &sizes, runs_file, &stop::by_signal()?, notify)?;
    let summary = options.out.join("summary.md");
    writeln!(io::stdout(), "{}: {}", verdict.word(), summary.display())?;
    Ok(verdict)
}

fn serve_cluster(args: ServeArgs) -> Result<Verdict, Box<dyn Error>> {
    let options = serve::Options {
        nemesis: args.nemesis,
        client_faults: args.client_faults,
        length: args.seconds.map(Duration::from_secs),
        seed: args.seed,
        nodes: args.nodes.parse()?,
        layout: args.cluster.layout(),
        loopback: args.cluster.network == Network::Loopback,
        program: find_program(args.cluster.program.as_deref())?,
    };
    let served = serve::serve(&options, &stop::by_signal()?);
    let verdict = served.map_err(|error| error as Box<dyn Error>)?;
    for reason in verdict.reasons() {
        writeln!(io::stderr(), "jepsen: {reason}")?;
    }
    Ok(verdict)
}

/// Prints the verdict of each checker, and how to repeat a run that did not pass.
fn show(options: &Options, result: &RunResult) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let RunResult { nemesis, seed, seconds, nodes, network, operations, .. } = result;
    for (name, verdict) in &result.checkers {
        writeln!(out, "{name:<10} {}", verdict.word())?;
        for reason in verdict.reasons() {
            writeln!(out, "           {reason}")?;
        }
    }
    for reason in &result.skipped {
        writeln!(out, "not available here: {reason}")?;
    }
    writeln!(
        out,
        "{}: nemesis {nemesis}, {nodes} nodes, {seconds} s, seed {seed}, network {network}, {} operations, {} acknowledged; {}",
        result.word(),
        operations[0],
        operations[1],
        options.out.display()
    )?;
    if result.word() != "pass" {
        writeln!(out, "again: {}", result.repeat)?;
    }
    writeln!(out)
}

fn check_history(path: &Path, report_file: Option<&Path>) -> Result<Verdict, Box<dyn Error>> {
    let history = History::read(path)?;
    let checks = check::history(&history);
    let mut out = io::stdout().lock();
    let mut all = Verdict::Pass;
    for check in &checks {
        writeln!(out, "{}: {}, {}", check.name, check.verdict.word(), check.note)?;
        for reason in check.verdict.reasons() {
            writeln!(out, "  {reason}")?;
        }
        all = all.and(check.verdict.clone());
    }
    writeln!(out, "{}", all.word())?;

    if let Some(file) = report_file
        && let Err(error) =
            write_report(file, path, &report::page_of_history(path, &history, &checks))
    {
        let remedy = "name another file with --report";
        writeln!(io::stderr(), "jepsen: write report {}: {error}; {remedy}", file.display())?;
        // A violation still outweighs the missing report.
        all = all.and(Verdict::Unknown(Vec::new()));
    }
    Ok(all)
}

fn write_report(file: &Path, history_file: &Path, page: &str) -> io::Result<()> {
    if file.canonicalize().is_ok_and(|file| history_file.canonicalize().ok() == Some(file)) {
        return Err(io::Error::other("it is the history"));
    }
    fs::write(file, page)
}
