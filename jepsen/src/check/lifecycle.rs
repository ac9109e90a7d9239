//! `lifecycle`: no accident with keys, backups or devices loses data or access. `history.md` lists the rules.
//!
//! This module judges the operations on the cluster, and whether the run contained all kinds. [`model`] judges each
//! wallet after the restore.

mod model;
#[cfg(test)]
mod tests;

use super::findings::Findings;
use crate::{
    history::{History, Operation, Phase, Type},
    verdict::Verdict,
    workload::lifecycle::{CLUSTER, LAYERS_MIN, MIXED},
};
use serde::Deserialize;
use std::collections::BTreeSet;

/// The steps that must succeed once, and never fail.
const STEPS: [&str; 14] = [
    "schedule",
    "foreign-key",
    "retention",
    "wake",
    "replace",
    "clock-ahead",
    "passing-read-error",
    "unreadable-chunk",
    "last-backup",
    "lead",
    "last-bar",
    "recoverable",
    "restore",
    "barred",
];

#[derive(Deserialize)]
struct ForeignKey {
    locked: bool,
    leads: Vec<u32>,
    serves: bool,
}

#[derive(Deserialize)]
struct RestoreStep {
    accepted: bool,
}

#[derive(Deserialize)]
struct Expiry {
    early: usize,
    lost: usize,
}

#[derive(Deserialize)]
struct Barred {
    admitted: usize,
}

#[derive(Deserialize)]
struct Backups {
    names: BTreeSet<String>,
    min: usize,
}

#[derive(Deserialize)]
struct LastBackup {
    spans: bool,
    destroyed: bool,
    interrupted: bool,
}

#[derive(Deserialize)]
struct Restored {
    layers: usize,
}

/// Judges the cluster, and each wallet once the cluster is restored.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let mut wallets = history.wallets("lifecycle");
    completeness(history, wallets.values().flatten(), &mut findings);
    let cluster = wallets.remove(CLUSTER).unwrap_or_default();
    accidents(&cluster, &mut findings);
    backups(&cluster, &mut findings);
    let step =
        |op: &str| cluster.iter().find(|found| found.invoke.op == op && found.ok().is_some());
    if let (Some(backup), Some(_)) = (step("last-backup"), step("restore")) {
        for (key, operations) in wallets {
            model::check(key, &operations, backup.begun, &mut findings);
        }
    }
    findings.verdict()
}

fn error<'a>(operation: &Operation<'a>) -> &'a str {
    operation.answer.map_or("", |answer| &answer.error)
}

/// Requires each mixed operation before the cluster has healed, and each step. No client may give up.
fn completeness<'a>(
    history: &History,
    operations: impl Iterator<Item = &'a Operation<'a>>,
    findings: &mut Findings,
) {
    let healed = history.reached(Phase::Healed).map_or(usize::MAX, |(line, _)| line);
    let mut missing: BTreeSet<&str> = MIXED.into_iter().chain(STEPS).collect();
    for operation in operations {
        let (key, op) = (&operation.invoke.key, operation.invoke.op.as_str());
        let is_step = STEPS.contains(&op);
        if operation.ok().is_some_and(|(line, _)| is_step || line < healed) {
            missing.remove(op);
        }
        let has_failed = operation.outcome() == Type::Fail && operation.denied().is_none();
        if has_failed && (is_step || op == "give-up") {
            findings.fail(format!(
                "{key}: stuck: `{op}` of {}: {}",
                operation.lines(),
                error(operation)
            ));
        }
    }
    for op in missing {
        findings.unclear(format!("no `{op}` has succeeded"));
    }
}

fn accidents(cluster: &[Operation<'_>], findings: &mut Findings) {
    for (line, answer) in cluster.iter().filter_map(Operation::ok) {
        let broken = match answer.op.as_str() {
            "foreign-key" => findings
                .value::<ForeignKey>(line, answer)
                .filter(|node| !node.locked || node.serves || !node.leads.is_empty())
                .map(|_| "foreign: a node with another key is unlocked, serves or leads"),
            "expire" => findings
                .value::<Expiry>(line, answer)
                .filter(|missing| missing.early + missing.lost > 0)
                .map(|_| "forgotten: a history lacks a young or permanent action"),
            "restore-step" => findings
                .value::<RestoreStep>(line, answer)
                .filter(|step| step.accepted)
                .map(|_| "unguarded: a cluster in use has begun a restore"),
            "bar" | "barred" => findings
                .value::<Barred>(line, answer)
                .filter(|nodes| nodes.admitted > 0)
                .map(|_| "admitted: a node serves a barred operator"),
            "last-backup" => match findings.value(line, answer) {
                Some(LastBackup { spans: true, destroyed: true, .. }) => {
                    Some("destroyed: the newest backup needs an epoch that is destroyed")
                }
                Some(LastBackup { spans: false, .. }) => {
                    findings.unclear(format!("line {line}: the newest backup spans no rotation"));
                    None
                }
                Some(LastBackup { interrupted: false, .. }) => {
                    findings.unclear(format!("line {line}: no kill has interrupted a layer"));
                    None
                }
                _ => None,
            },
            "restore" => {
                if findings
                    .value::<Restored>(line, answer)
                    .is_some_and(|restored| restored.layers < LAYERS_MIN)
                {
                    findings.unclear(format!(
                        "line {line}: the restore merges no chain with deleted rows"
                    ));
                }
                None
            }
            _ => None,
        };
        if let Some(rule) = broken {
            findings.fail(format!("{CLUSTER}: {rule}; line {line}: {}", answer.value));
        }
    }
}

/// Requires that the schedule adds backups, and that each expiry leaves the minimum.
fn backups(cluster: &[Operation<'_>], findings: &mut Findings) {
    let (mut before, mut has_added) = (None::<BTreeSet<String>>, false);
    let lists = cluster.iter().filter_map(Operation::ok).filter(|(_, list)| list.op == "backups");
    for (line, list) in lists {
        let Some(Backups { names, min }) = findings.value(line, list) else { continue };
        if let Some(before) = &before {
            has_added |= !names.is_subset(before);
            if names.len() < min && !before.is_subset(&names) {
                let count = names.len();
                findings.fail(format!(
                    "{CLUSTER}: expired: {count} backups are left at line {line}, and {min} must stay"
                ));
            }
        }
        before = Some(names);
    }
    if !has_added {
        findings.unclear("no scheduled backup was seen to appear");
    }
}
