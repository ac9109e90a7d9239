//! `coverage`: whether the run contained enough to prove anything. `history.md` lists the conditions.
//!
//! A missing condition makes the verdict unknown. It is not a failure of the product.

use super::findings::Findings;
use crate::{
    faults::{Fault, faults},
    history::{History, Operation, Run, State, Type},
    verdict::Verdict,
};
use std::collections::BTreeMap;

/// With fewer acknowledged operations, a workload proves nothing.
pub(super) const ACKNOWLEDGED_MIN: usize = 10;

/// Number of acknowledged operations, and of all.
#[derive(Clone, Copy, Default)]
struct Share(usize, usize);

impl Share {
    fn count(&mut self, operation: &Operation<'_>) {
        self.0 += usize::from(operation.outcome() == Type::Ok);
        self.1 += 1;
    }

    /// Whether at least `of` in `all` operations are acknowledged.
    fn reaches(self, of: usize, all: usize) -> bool {
        self.0 * all >= self.1 * of
    }
}

/// Judges whether the history contains enough.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    for operation in history.operations().filter(|operation| operation.ended.is_none()) {
        findings.unclear(format!("the operation of line {} has no end", operation.begun));
    }
    for (line, event, fault) in history.faults() {
        if let Err(error) = fault {
            findings.unclear(format!("line {line}: no value of the fault `{}`: {error}", event.op));
        }
    }
    let (run, faults) = (history.run(), faults(history));
    if run.workloads.is_empty() {
        findings.unclear("no event `run` names the workloads");
    }
    if run.nemesis != "none" {
        installed(&run, &faults, &mut findings);
    }
    operations(&run, history, &faults, &mut findings);
    findings.verdict()
}

/// Requires that at least half of the planned faults were installed, and that each kind took effect.
fn installed(run: &Run, faults: &[Fault], findings: &mut Findings) {
    let is_installed = |fault: &&Fault| fault.state == State::Installed;
    let installed = faults.iter().filter(is_installed).count();
    if installed == 0 || installed * 2 < run.plan.len() {
        let others = faults.iter().filter(|fault| !is_installed(fault));
        let others = others.map(|fault| format!("{} ({})", fault.name, fault.reason));
        findings.unclear(format!(
            "{installed} of {} planned faults were installed, less than half; not installed: {}",
            run.plan.len(),
            others.collect::<Vec<_>>().join(", ")
        ));
    }
    let mut felt: BTreeMap<&str, u64> = BTreeMap::new();
    for fault in faults.iter().filter(is_installed) {
        let felt = felt.entry(&fault.name).or_default();
        *felt = felt.saturating_add(fault.felt);
    }
    for (name, _) in felt.into_iter().filter(|(_, felt)| *felt == 0) {
        findings.unclear(format!("the fault {name} was installed and had no effect"));
    }
}

/// Requires enough acknowledged operations of each workload. Refusals that the workload expects do not count.
fn operations(run: &Run, history: &History, faults: &[Fault], findings: &mut Findings) {
    let mut shares: BTreeMap<&str, (Share, Share)> = BTreeMap::new();
    for workload in &run.workloads {
        shares.entry(workload).or_default();
    }
    for operation in history.operations().filter(|operation| !operation.refused()) {
        let (all, undisturbed) = shares.entry(&operation.invoke.workload).or_default();
        all.count(&operation);
        if let Some((begun, ended)) = operation.times()
            && !faults.iter().any(|fault| fault.meets(begun, ended))
        {
            undisturbed.count(&operation);
        }
    }
    for (workload, (all, undisturbed)) in shares {
        let mut require = |is_enough: bool, share: Share, what: &str| {
            if !is_enough {
                let Share(acknowledged, all) = share;
                findings.unclear(format!(
                    "{workload}: {acknowledged} of {all} operations acknowledged{what}, too few"
                ));
            }
        };
        require(all.0 >= ACKNOWLEDGED_MIN, all, "");
        if run.nemesis == "none" {
            require(all.reaches(9, 10), all, " without any fault");
        } else {
            require(all.reaches(1, 20), all, "");
            let is_enough = undisturbed.1 > 0 && undisturbed.reaches(1, 2);
            require(is_enough, undisturbed, " while no fault was active");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::{Value, json};

    fn run(nemesis: &str, planned: usize) -> Value {
        let plan = vec![json!({"fault": "kill"}); planned];
        json!({"nemesis": nemesis, "plan": plan, "workloads": ["once"]})
    }

    fn fault(phase: &str, state: &str, felt: u64) -> Value {
        json!({"phase": phase, "state": state, "reason": "why", "felt": {"killed": felt}})
    }

    fn pushes(story: &mut HistoryBuilder, kind: Type, count: u64) -> &mut HistoryBuilder {
        for _ in 0..count {
            let process = story.fresh();
            story.begin(process, "push", "x").end(process, kind, "x");
        }
        story
    }

    #[test]
    fn faults_have_to_be_installed_and_felt() {
        for (planned, state, felt, expected) in [
            (1, "installed", 1, "pass"),
            (2, "installed", 1, "pass"),
            (3, "installed", 1, "unknown: 1 of 3 planned faults"),
            (1, "skipped", 0, "unknown: kill (why)"),
            (1, "installed", 0, "unknown: had no effect"),
            (1, "odd", 1, "unknown: unknown variant"),
        ] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis("run", run("kill", planned));
            pushes(&mut story, Type::Ok, 10).nemesis("kill", fault("start", state, 0));
            pushes(&mut story, Type::Info, 10).nemesis("kill", fault("stop", "installed", felt));
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn enough_operations_have_to_be_acknowledged() {
        // Numbers of pushes: acknowledged and failed before a fault, then during it.
        for (nemesis, quiet, disturbed, expected) in [
            ("kill", (10, 10), (0, 10), "pass"),
            ("kill", (10, 11), (0, 0), "unknown: 10 of 21 operations acknowledged while no fault"),
            ("kill", (0, 0), (10, 0), "unknown: 0 of 0 operations acknowledged while no fault"),
            ("kill", (9, 0), (0, 0), "unknown: 9 of 9 operations"),
            ("kill", (10, 0), (0, 191), "unknown: 10 of 201 operations acknowledged, too few"),
            ("none", (18, 2), (0, 0), "pass"),
            ("none", (17, 3), (0, 0), "unknown: 17 of 20 operations acknowledged without"),
        ] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis("run", run(nemesis, 1));
            pushes(pushes(&mut story, Type::Ok, quiet.0), Type::Fail, quiet.1);
            story.nemesis("kill", fault("start", "installed", 1));
            pushes(pushes(&mut story, Type::Ok, disturbed.0), Type::Fail, disturbed.1);
            expect(&check(&story.history()), expected);
        }
        let mut open = HistoryBuilder::new("once");
        open.nemesis("run", run("none", 0));
        pushes(&mut open, Type::Ok, 10).begin(7, "push", "x");
        expect(&check(&open.history()), "unknown: line 22 has no end");
        expect(&check(&HistoryBuilder::new("once").history()), "unknown: no event `run`");
    }
}
