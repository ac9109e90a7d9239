//! Result of a run, saved as `verdict.json` next to its history.

use crate::{
    check::{JudgedFault, judged_faults},
    faults::{Fault, faults},
    history::{History, State, Type},
    options::{Options, commit},
    verdict::Verdict,
};
use serde::Serialize;
use std::{collections::BTreeMap, fs, io};
use time::OffsetDateTime;

/// Name of the history.
pub const HISTORY: &str = "history.jsonl";

/// Result of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RunResult {
    /// Start of the run: `2026-01-31 12:00:00`, UTC.
    pub date: String,
    /// The commit of the sources.
    pub commit: String,
    /// `namespaces`, `loopback` or `none`.
    pub network: String,
    /// Seed of the plan and the workloads.
    pub seed: u64,
    /// Injected faults.
    pub nemesis: String,
    /// How long clients worked.
    pub seconds: u64,
    /// Number of nodes.
    pub nodes: usize,
    /// The command that repeats the run.
    pub repeat: String,
    /// Verdict of each checker.
    pub checkers: BTreeMap<String, Verdict>,
    /// Why this machine cannot inject most of the faults. Such a run proves nothing about them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// Number of operations, of acknowledged ones, and of those acknowledged during a fault.
    pub operations: [usize; 3],
    /// How much of each fault the checkers have judged.
    pub judged: Vec<JudgedFault>,
    /// All faults.
    #[serde(skip)]
    pub faults: Vec<Fault>,
}

impl RunResult {
    /// The result of a run that begins now, still without verdicts.
    pub fn new(options: &Options, network: &str) -> RunResult {
        let now = OffsetDateTime::now_utc();
        let (date, (hour, minute, second)) = (now.date(), now.time().as_hms());
        RunResult {
            date: format!("{date} {hour:02}:{minute:02}:{second:02}"),
            commit: commit(),
            network: network.to_owned(),
            seed: options.seed,
            nemesis: options.nemesis.name(),
            seconds: options.length.as_secs(),
            nodes: options.nodes,
            repeat: options.repeat(),
            ..RunResult::default()
        }
    }

    /// Adds a verdict.
    #[must_use]
    pub fn with(mut self, checker: &str, verdict: Verdict) -> RunResult {
        self.checkers.insert(checker.to_owned(), verdict);
        self
    }

    /// Adds the figures of the history.
    pub fn count(&mut self, history: &History) {
        self.faults = faults(history);
        self.judged = judged_faults(history);
        let felt = |fault: &&Fault| fault.state == State::Installed && fault.felt > 0;
        for operation in history.operations() {
            let is_ok = operation.outcome() == Type::Ok;
            let is_disturbed = operation.times().is_some_and(|(begun, ended)| {
                self.faults.iter().filter(felt).any(|fault| fault.meets(begun, ended))
            });
            self.operations[0] += 1;
            self.operations[1] += usize::from(is_ok);
            self.operations[2] += usize::from(is_ok && is_disturbed);
        }
    }

    /// If this machine cannot inject most of the faults, records why, and does not require them.
    pub fn allow_skipped(&mut self) {
        let skipped = self.faults.iter().filter(|fault| fault.state == State::Skipped);
        let mut reasons: Vec<String> = skipped.map(|fault| fault.reason.clone()).collect();
        if reasons.len() * 2 > self.faults.len() {
            reasons.sort_unstable();
            reasons.dedup();
            self.skipped = reasons;
            self.checkers.remove("coverage");
        }
    }

    /// All verdicts combined. Each reason begins with the name of its checker.
    pub fn verdict(&self) -> Verdict {
        let named = |name: &str, reasons: &[String]| {
            reasons.iter().map(|reason| format!("{name}: {reason}")).collect()
        };
        self.checkers.iter().fold(Verdict::Pass, |all, (name, verdict)| {
            all.and(match verdict {
                Verdict::Pass | Verdict::Scoped(_) => Verdict::Pass,
                Verdict::Unknown(reasons) => Verdict::Unknown(named(name, reasons)),
                Verdict::Fail(reasons) => Verdict::Fail(named(name, reasons)),
            })
        })
    }

    /// The verdict in one word: also `skipped`.
    pub fn word(&self) -> &'static str {
        match self.verdict() {
            Verdict::Pass if !self.skipped.is_empty() => "skipped",
            verdict => verdict.word(),
        }
    }

    /// Writes `verdict.json` into the directory of the run.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, options: &Options) -> io::Result<()> {
        let mut value = serde_json::to_value(self)?;
        value["verdict"] = self.word().into();
        fs::write(options.out.join("verdict.json"), format!("{value:#}\n"))
    }
}
