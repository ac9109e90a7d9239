//! Whole clusters in one process, with simulated network, disks and clock.
//!
//! The nodes run the production code, as [`crate::Node`] starts it: all groups, openraft, the log and
//! its writer, the state machine, sessions and calls between peers over HTTP/2, snapshots, bootstrap,
//! upkeep. The layers below are simulated: links ([`network`]) instead of TCP and TLS, the memory engine
//! on a disk that loses data and fails ([`disk`]) instead of RocksDB, and tokio's paused clock, which
//! jumps to the next timer when all tasks are idle. A seed determines the faults ([`nemesis`]) and the
//! operations of the clients ([`client`]); [`invariants`] are checked after every event. Then all faults
//! end, and the cluster has to heal.
//!
//! The same seed gives the same run: there is one thread, and all randomness comes from the seed
//! ([`entropy`]). Each seed has its own process, because some libraries keep counters across runs.
//! `docs/internals/simulation.md` describes how to run thousands of seeds, and how to repeat one.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use types::GroupId;

use crate::raft_types::Vote;

mod client;
mod disk;
mod entropy;
mod event;
mod invariants;
mod machine;
mod nemesis;
mod network;
mod operator;
mod run;
mod scenarios;
mod shapes;
mod stage;

/// The group that holds the wallets.
const WALLETS: GroupId = GroupId::FIRST_WALLET;
/// The data centre of each node, by node number.
const DCS: [&str; 6] = ["a", "b", "c", "a", "b", "c"];
/// Part of every simulated disk error's text.
const DISK_ERROR: &str = "os error 5";

/// Environment variable: the seed of [`one_seed`].
const SEED: &str = "HOLDFAST_SIM_SEED";
/// Environment variable: the number of seeds that [`seeds_keep_the_invariants`] runs.
const SEEDS: &str = "HOLDFAST_SIM_SEEDS";
/// Environment variable: the first of these seeds.
const FIRST: &str = "HOLDFAST_SIM_FIRST";
/// Number of seeds in the gate: enough that each event of [`COVERED`] occurs several times.
const GATE: u64 = 40;
/// Environment variable: for how many seconds faults are injected.
const FAULTS: &str = "HOLDFAST_SIM_FAULT_SECONDS";

/// The default of [`FAULTS`].
const FAULT_S: u64 = 25;

/// Environment variable: prints the whole trace.
const TRACE: &str = "HOLDFAST_SIM_TRACE";

/// Seeds that once found a bug, and the bug. They run first. Each bug also has its own test, because
/// another build may draw different numbers.
const PINNED: [(u64, &str); 5] = [
    (7, "a leader that did not reach a follower asked it again without a pause"),
    (8, "reads that waited when their group stopped asked for a leader without a pause"),
    (22, "proposals that waited when their group stopped asked for outcomes behind the last one"),
    (27, "a node took for durable what it found in its log at its start"),
    (30, "a node that was away while another joined refused it forever as its leader"),
];

/// Events that must occur over all seeds; otherwise the test proves nothing. A fault counts when it has
/// an effect (something was held, late, lost or refused), not when it is injected.
const COVERED: [&str; 34] = [
    "crashes",
    "disk errors",
    "joint voters",
    "leader changes",
    "leaderships handed over",
    "log records lost",
    "nodes emptied",
    "nodes that ended over their disk",
    "nodes that joined",
    "outcomes unknown",
    "power losses of all",
    "purges",
    "pushes acknowledged",
    "read errors",
    "read errors of the log",
    "reads",
    "replicas that left",
    "retries refused",
    "segments held across a ring",
    "segments held around a data centre",
    "segments held around one isolated",
    "segments held before one deaf",
    "segments held before one that is held",
    "segments held behind one mute",
    "segments held beside a bridge",
    "segments held between halves",
    "segments late",
    "segments lost",
    "slow syncs",
    "snapshots installed",
    "state records lost",
    "syncs held",
    "truncations",
    "voters changed",
];

/// A directory for a node's few files, in memory if possible.
fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn show_vote(vote: &Vote) -> String {
    let won = if vote.committed { " won" } else { "" };
    format!("{}-{}{won}", vote.leader_id.term, vote.leader_id.node_id)
}

#[allow(clippy::print_stdout, reason = "the output of a run")]
fn say(line: &str) {
    println!("{line}");
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// The result of a run, printed as the last line of its output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Outcome {
    seed: u64,
    trace: u64,
    violated: bool,
    counts: BTreeMap<String, u64>,
}

impl Outcome {
    fn show(&self) -> String {
        let mut line = format!("SIMULATED {} {:016x} {}", self.seed, self.trace, self.violated);
        for (what, count) in &self.counts {
            let _ = write!(line, " {}={count}", what.replace(' ', "_"));
        }
        line
    }

    fn parse(output: &str) -> Option<Outcome> {
        let line = output.lines().find_map(|line| line.split_once("SIMULATED "))?.1;
        let mut words = line.split(' ');
        let seed = words.next()?.parse().ok()?;
        let trace = u64::from_str_radix(words.next()?, 16).ok()?;
        let violated = words.next()?.parse().ok()?;
        let counts = words.filter_map(|word| {
            let (what, count) = word.split_once('=')?;
            Some((what.replace('_', " "), count.parse().ok()?))
        });
        Some(Outcome { seed, trace, violated, counts: counts.collect() })
    }
}

/// Runs a seed in its own process, by default with faults for `fault_s`. Returns the output and the result.
fn run_in_subprocess(seed: u64, fault_s: u64) -> (String, Option<Outcome>) {
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "simulation::one_seed", "--nocapture", "--test-threads=1"])
        .env(SEED, seed.to_string())
        .env(FAULTS, number(FAULTS).unwrap_or(fault_s).to_string())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&child.stdout).into_owned()
        + &String::from_utf8_lossy(&child.stderr);
    let outcome = Outcome::parse(&output).filter(|_| child.status.success());
    (output, outcome)
}

/// Runs the seed in the environment variable, if any. The tests below call it, and so do developers to
/// repeat a seed.
#[test]
fn one_seed() {
    let Some(seed) = number(SEED) else { return };
    let outcome = run::run(seed, Duration::from_secs(number(FAULTS).unwrap_or(FAULT_S)));
    say(&format!("\n{}", outcome.show()));
    assert!(!outcome.violated, "seed {seed} broke something: see above");
}

fn repeat(seed: u64) -> String {
    format!(
        "{SEED}={seed} {TRACE}=1 cargo test --release -p holdfast-raft --lib -- --exact simulation::one_seed --nocapture"
    )
}

/// Every seed keeps every invariant and heals, and together the seeds cover every kind of fault.
#[test]
fn seeds_keep_the_invariants() {
    let (first, count) = (number(FIRST).unwrap_or(1), number(SEEDS).unwrap_or(GATE));
    let pinned = PINNED.map(|(seed, _)| seed);
    let others = (first..first + count).filter(|seed| !pinned.contains(seed));
    let seeds: Vec<u64> = pinned.into_iter().chain(others).collect();
    let (next, failed) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let total = Mutex::new(BTreeMap::<String, u64>::new());
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed) as usize) {
                    let (output, outcome) = run_in_subprocess(*seed, FAULT_S);
                    match outcome.filter(|outcome| !outcome.violated) {
                        Some(outcome) => {
                            let mut total = total.lock().unwrap();
                            for (what, count) in outcome.counts {
                                *total.entry(what).or_default() += count;
                            }
                        }
                        None => failed.lock().unwrap().push((*seed, output)),
                    }
                }
            });
        }
    });
    let (mut failed, total) = (failed.into_inner().unwrap(), total.into_inner().unwrap());
    failed.sort();
    for (what, count) in &total {
        say(&format!("{count:>10} {what}"));
    }
    if let Some((seed, output)) = failed.first() {
        let seeds: Vec<u64> = failed.iter().map(|(seed, _)| *seed).collect();
        panic!("{output}\nfailed: {seeds:?}; to see seed {seed} again:\n{}", repeat(*seed));
    }
    let missing: Vec<_> =
        COVERED.iter().filter(|what| total.get(**what).is_none_or(|count| *count == 0)).collect();
    assert!(count < GATE || missing.is_empty(), "never happened: {missing:?}");
}

/// A seed gives the same trace twice, line by line, even when nodes join and are drained. Another seed
/// gives another trace.
#[test]
fn a_seed_run_twice_gives_the_same_trace() {
    // Three nodes; five and a spare; three and a spare, whose operator gets the full time for drains.
    let runs = [(7, 8), (12, 8), (10, FAULT_S)].map(|(seed, fault_s)| {
        [(); 2].map(|()| std::thread::spawn(move || run_in_subprocess(seed, fault_s).1.unwrap()))
    });
    let traces = runs.map(|twice| {
        let [one, again] = twice.map(|run| run.join().unwrap());
        assert_eq!(one, again);
        one.trace
    });
    assert!(traces[0] != traces[1] && traces[1] != traces[2], "{traces:x?}");
}
