//! `liveness`: while a healthy majority exists, the reads and the writes of every wallet succeed again within 10 s.
//!
//! `service` is satisfied by any write to a group, and looks at one set of faults at a time. This checker also finds a
//! single client that stays with a bad node, a wallet that is stuck in a move, and an outage that outlasts its fault.
//!
//! The calls of `mobile` are long and retry by themselves. With a healthy majority, each must succeed within a minute.

use super::{
    findings::Findings,
    harm::{SECOND_NS, stretches, was_starved},
};
use crate::{
    history::{History, Operation, Phase, Type},
    verdict::Verdict,
};
use std::collections::BTreeMap;

/// The 5 s of a group, the rest of an operation that began before (3 s), and a balancer's round of probes.
const BOUND_NS: u64 = 10 * SECOND_NS;
/// After a longer pause, clients had stopped trying.
const PAUSE_NS: u64 = SECOND_NS;
/// The bytes of a transfer need up to 7 s, and a broken connection or a failover repeats some of them.
const TRANSFER_BOUND_NS: u64 = 60 * SECOND_NS;

pub(super) fn check(history: &History) -> Verdict {
    let mut wallets: BTreeMap<(&str, &str), Vec<Operation<'_>>> = BTreeMap::new();
    for operation in history.operations().filter(|operation| !operation.refused()) {
        // Each of these wallets has a device that may use all nodes.
        let kind = match (&*operation.invoke.workload, &*operation.invoke.op) {
            ("register", "read") | ("kv", "get") => "read",
            ("kv", "put" | "delete" | "cas") => "write",
            ("control", "revoke" | "recover" | "erase") => "remedy",
            ("register", "cas") | ("once" | "watch" | "devices", "push" | "retry") => "write",
            _ => continue,
        };
        // A key of `kv` is WALLET/NAME.
        let wallet = operation.invoke.key.split('/').next().unwrap_or_default();
        wallets.entry((wallet, kind)).or_default().push(operation);
    }
    let (mut findings, healthy) = (Findings::default(), healthy_periods(history));
    for ((key, kind), operations) in wallets {
        for (line, begun, ended) in outages(operations) {
            for (from, to) in healthy.iter().map(|(from, to)| (begun.max(*from), ended.min(*to))) {
                if to.saturating_sub(from) > BOUND_NS && !was_starved(history, from, to) {
                    findings.fail(format!(
                        "{key}: stuck: no {kind} succeeds from second {} to {}, in spite of a healthy majority; \
                         see line {line}",
                        from / SECOND_NS,
                        to / SECOND_NS
                    ));
                }
            }
        }
    }
    check_transfers(history, &healthy, &mut findings);
    findings.verdict()
}

fn check_transfers(history: &History, healthy: &[(u64, u64)], findings: &mut Findings) {
    let faults_end = history.reached(Phase::Heal).map(|(_, time)| time);
    for operation in history.operations().filter(|it| it.invoke.workload == "mobile") {
        let Some((begun, ended)) = operation.times() else { continue };
        let is_stuck = |&(from, to): &(u64, u64)| {
            // The last transfers continue after the faults.
            let to = if Some(to) == faults_end { ended } else { to.min(ended) };
            let has_failed = operation.outcome() != Type::Ok && from <= begun && to == ended;
            has_failed || to.saturating_sub(from.max(begun)) > TRANSFER_BOUND_NS
        };
        if healthy.iter().any(is_stuck) && !was_starved(history, begun, ended) {
            let (key, op, lines) = (&operation.invoke.key, &operation.invoke.op, operation.lines());
            findings.fail(format!(
                "{key}: stuck: `{op}` of {lines} fails or is too slow, in spite of a healthy majority"
            ));
        }
    }
}

/// The longest periods with a healthy majority.
fn healthy_periods(history: &History) -> Vec<(u64, u64)> {
    let (run, stretches) = (history.run(), stretches(history));
    let periods = stretches.split(|(.., harm)| !harm.leaves_majority(&run));
    periods.filter_map(|period| Some((period.first()?.0, period.last()?.1))).collect()
}

/// First line, start and end of each period in which clients kept trying without success.
fn outages(mut operations: Vec<Operation<'_>>) -> Vec<(usize, u64, u64)> {
    operations.sort_by_key(|operation| operation.ended);
    let (mut outages, mut succeeded) = (Vec::<(usize, u64, u64)>::new(), 0);
    for operation in operations {
        let Some((begun, ended)) = operation.times() else { continue };
        match outages.last_mut() {
            _ if operation.outcome() == Type::Ok => succeeded = ended,
            Some((.., end)) if *end > succeeded && begun.saturating_sub(*end) <= PAUSE_NS => {
                *end = ended
            }
            _ => outages.push((operation.begun, begun.max(succeeded), ended)),
        }
    }
    outages
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, SECOND, expect};
    use serde_json::json;

    /// Each letter takes 3 s: a push that fails (`f`) or succeeds (`s`), or a pause (`p`). `L` is a failure after 6 s.
    /// `(` and `)` start and stop the fault. Another wallet is served all the time.
    fn verdict(fault: &str, targets: &[&str], steps: &str) -> Verdict {
        let mut story = HistoryBuilder::new("once");
        story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]}));
        let event = |phase| json!({"phase": phase, "state": "installed", "targets": targets});
        for step in steps.chars() {
            story.of("once-2").ok(2, "push", "p", "p").of("once-1");
            match step {
                '(' => story.nemesis(fault, event("start")),
                ')' => story.nemesis(fault, event("stop")),
                'p' => story.later(3 * SECOND),
                's' => story.begin(1, "push", "p").later(3 * SECOND).end(1, Type::Ok, "p"),
                'L' => story.begin(1, "push", "p").later(6 * SECOND).end(1, Type::Fail, "p"),
                _ => story.begin(1, "push", "p").later(3 * SECOND).end(1, Type::Fail, "p"),
            };
        }
        check(&story.history())
    }

    #[test]
    fn one_stuck_wallet_fails_a_run_with_a_healthy_majority() {
        for (fault, targets, steps, expected) in [
            ("none", &[][..], "ffff", "fail: once-1: stuck: no write"),
            ("hang-write", &["n1"], "s(ffff)", "fail: stuck"),
            ("hang-write", &["n1"], "s(fffsfff)", "pass"),
            ("replace", &["n1"], "(ffff)", "fail: stuck"),
            ("kill", &["n1"], "(ff)ff", "fail: stuck"),
            ("kill", &["n1", "n2"], "(ffff)ffff", "pass"),
            ("kill", &["n1", "n2"], "(f)ffffff", "fail: stuck"),
            ("rot", &["n1", "n2", "n3"], "(f)fffffffff", "pass"),
            ("rot", &["n1", "n2", "n3"], "(f)fffffffffff", "fail: stuck"),
        ] {
            expect(&verdict(fault, targets, steps), expected);
        }
    }

    #[test]
    fn remedies_and_key_value_calls_must_not_be_stuck() {
        for (workload, op, keys, expected) in [
            ("control", "revoke", ["control-1"; 2], "fail: control-1: stuck: no remedy"),
            ("kv", "get", ["kv-1/a", "kv-1/b"], "fail: kv-1: stuck: no read"),
        ] {
            let mut story = HistoryBuilder::new(workload);
            story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]}));
            for key in keys.repeat(2) {
                story.of(key).begin(1, op, "").later(3 * SECOND).end(1, Type::Fail, "");
            }
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn a_transfer_must_succeed_within_a_minute_if_a_majority_is_healthy() {
        for (killed, seconds, outcome, expected) in [
            (&["n1"][..], 50, Type::Ok, "pass"),
            (&["n1"], 70, Type::Ok, "fail: stuck: `push`"),
            (&["n1"], 5, Type::Info, "fail: stuck: `push`"),
            (&["n1", "n2"], 70, Type::Info, "pass"),
        ] {
            let mut story = HistoryBuilder::new("mobile");
            story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]})).begin(1, "push", "");
            story.nemesis(
                "kill",
                json!({"phase": "start", "state": "installed", "targets": killed}),
            );
            story.nemesis("heal", json!({"phase": "heal", "state": "installed"}));
            story.later(seconds * SECOND).end(1, outcome, "");
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn time_without_a_request_or_without_a_processor_does_not_count() {
        for steps in ["ffpff", "ffLff"] {
            expect(&verdict("none", &[], steps), "pass");
        }
    }
}
