//! Checkers: each judges a history and returns a verdict.
//!
//! Each finding names the wallet, the rule and the lines, so that a reader can follow it in the file. A value that
//! a checker cannot read makes its verdict unknown, never a pass. `history.md` has the rules.
//!
//! `node_checks` examines the nodes' disks and logs.

mod control;
mod coverage;
mod devices;
mod findings;
mod harm;
mod healing;
mod integrity;
mod judged;
mod kv;
mod lifecycle;
mod liveness;
mod mobile;
mod nemesis;
mod once;
mod periods;
mod promise;
mod recovery;
mod register;
mod service;
#[cfg(test)]
mod story;
#[cfg(test)]
mod tests;
mod truth;
mod watch;

pub use judged::JudgedFault;

use crate::{
    history::{History, Type},
    verdict::Verdict,
};
use judged::Share;
use std::collections::BTreeSet;

/// A checker's verdict, and the basis of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The workload, or the check of the run as a whole.
    pub name: &'static str,
    /// The verdict.
    pub verdict: Verdict,
    /// Scope of the verdict, for people.
    pub note: String,
}

type Checker = fn(&History) -> Verdict;

/// Names and functions of the checkers: first one for each workload, then those of the run as a whole.
const CHECKERS: [(&str, Checker); 16] = [
    ("register", register::check),
    ("once", once::check),
    ("watch", watch::check),
    ("devices", devices::check),
    ("control", control::check),
    ("lifecycle", lifecycle::check),
    ("kv", kv::check),
    ("mobile", mobile::check),
    ("recovery", recovery::check),
    ("coverage", coverage::check),
    ("healing", healing::check),
    ("integrity", integrity::check),
    ("liveness", liveness::check),
    ("nemesis", nemesis::check),
    ("service", service::check),
    ("truth", truth::check),
];
/// Number of workloads in [`CHECKERS`].
const WORKLOADS: usize = 9;

/// Judges a whole history. Workloads without any event are left out, and so are `truth` without probes, and `service`
/// if it has judged no fault. A history of another service has only `kv`, and no event `run` that names it. Only that
/// checker judges it.
pub fn history(history: &History) -> Vec<Check> {
    let workloads: BTreeSet<&str> = history.events().map(|(_, event)| &*event.workload).collect();
    let is_run = history.run().workloads == ["kv"]
        || !workloads.iter().filter(|name| **name != "nemesis").eq(&["kv"]);
    let mut checks = Vec::new();
    for (place, (name, check)) in CHECKERS.into_iter().enumerate() {
        if name == "truth" && !history.events().any(|(_, event)| event.op == "probe") {
            continue;
        }
        let is_workload = place < WORKLOADS;
        if (is_workload && workloads.contains(name)) || (!is_workload && is_run) {
            let note = note(history, is_workload.then_some(name));
            let verdict = with_scope(history, name, check(history));
            checks.extend(verdict.map(|verdict| Check { name, verdict, note }));
        }
    }
    checks
}

/// How much of each installed fault was judged.
pub(crate) fn judged_faults(history: &History) -> Vec<JudgedFault> {
    judged::of_faults(history, &liveness::asked(history))
}

/// Adds the judged time to the pass of a checker. Returns `None` for a pass that covers no time.
fn with_scope(history: &History, checker: &str, verdict: Verdict) -> Option<Verdict> {
    let scope = match checker {
        "coverage" => judged_faults(history).iter().map(ToString::to_string).collect(),
        "liveness" => {
            let share = Share::of(history, &liveness::judged(history));
            if share.is_nothing() && liveness::has_promise_to_judge(history) {
                let reason =
                    "no fault was judged: the harness was starved, or clients sent no requests";
                return Some(verdict.and(Verdict::unknown(reason)));
            }
            share.scope()
        }
        "service" => {
            let share = Share::of(history, &service::judged(history));
            if share.is_nothing() && verdict == Verdict::Pass {
                return None;
            }
            share.scope()
        }
        _ => Vec::new(),
    };
    Some(verdict.within(scope))
}

/// Number of wallets and operations of one workload, or of all.
fn note(history: &History, workload: Option<&str>) -> String {
    let mut wallets = BTreeSet::new();
    let (mut operations, mut acknowledged) = (0, 0);
    let of_workload = |name: &str| workload.is_none_or(|workload| workload == name);
    for operation in history.operations().filter(|found| of_workload(&found.invoke.workload)) {
        wallets.insert(operation.invoke.key.as_str());
        operations += 1;
        acknowledged += usize::from(operation.outcome() == Type::Ok);
    }
    let unit = if workload == Some("kv") { "keys" } else { "wallets" };
    format!("{} {unit}, {operations} operations, {acknowledged} acknowledged", wallets.len())
}
