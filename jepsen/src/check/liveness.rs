//! `liveness`: while a healthy majority exists, the reads, writes, recoveries and pairings of every wallet succeed
//! again within 10 s.
//!
//! `service` is satisfied by any write to a group, and looks at one set of faults at a time. This checker also finds a
//! single client that stays with a bad node, a wallet that is stuck in a move, and an outage that outlasts its fault.
//!
//! The calls of `mobile` are long and retry by themselves. With a healthy majority, each must succeed within a minute.

use super::{
    findings::Findings, harm::SECOND_NS, judged::Share, periods::Periods, promise::Promise,
};
use crate::{
    faults::faults,
    history::{History, Operation, Phase, Type},
    verdict::Verdict,
};
use std::{collections::BTreeMap, ops::Range};

/// The 5 s of a group, the rest of an operation that began before (3 s), and a balancer's round of probes.
pub(super) const BOUND_NS: u64 = 10 * SECOND_NS;
/// After a longer pause, clients had stopped trying. They pause for half a second, and a timer may be a second late.
pub(super) const PAUSE_NS: u64 = 3 * SECOND_NS / 2;
/// A pairing has dozens of steps, and takes this long between distant data centres without any fault.
const PAIRING_NS: u64 = 3 * SECOND_NS;
/// The bytes of a transfer need up to 7 s, and a broken connection or a failover repeats some of them.
const TRANSFER_BOUND_NS: u64 = 60 * SECOND_NS;

/// A period in which clients kept trying without success.
struct Outage<'a> {
    /// The line on which its first operation begins.
    line: usize,
    /// The wallet of each operation.
    wallets: Vec<&'a str>,
    period: Range<u64>,
}

pub(super) fn check(history: &History) -> Verdict {
    let mut series: BTreeMap<(&str, &str), Vec<Operation<'_>>> = BTreeMap::new();
    for operation in history.operations().filter(|operation| !operation.refused()) {
        let Some(kind) = kind(&operation) else { continue };
        // A client that recovers or pairs uses one wallet after the other, and its outage goes on.
        let subject =
            if matches!(kind, "recovery" | "pairing") { "" } else { wallet_of(&operation) };
        series.entry((subject, kind)).or_default().push(operation);
    }

    let mut findings = Findings::default();
    let groups = history.wallet_groups();
    let faults = faults(history);
    let mut promises = BTreeMap::new();
    for ((_, kind), operations) in series {
        for Outage { line, wallets, mut period } in outages(operations) {
            let key = wallets[0];
            let is_common =
                |group: &&u64| wallets.iter().all(|wallet| groups.get(*wallet) == Some(group));
            let group = groups.get(key).filter(is_common).copied();
            let promise = promises.entry(group).or_insert_with(|| Promise::of(history, group));

            if kind == "pairing" {
                // The steps before the fault have succeeded.
                let steps = period.start..period.start.saturating_add(PAIRING_NS);
                let fault = faults.iter().find(|fault| steps.contains(&fault.since_ns));
                period.start = fault.map_or(period.start, |fault| fault.since_ns);
            }
            promise.judge(&period, BOUND_NS, &mut findings, |from, to| {
                format!(
                    "{key}: stuck: no {kind} succeeds from second {from} to {to} (see line {line})"
                )
            });
        }
    }
    check_transfers(history, &mut findings);
    findings.verdict()
}

/// A key of `kv` is WALLET/NAME.
fn wallet_of<'a>(operation: &Operation<'a>) -> &'a str {
    operation.invoke.key.split('/').next().unwrap_or_default()
}

/// What an operation does, if it is judged. Each of these wallets has a device that may use all nodes.
fn kind(operation: &Operation<'_>) -> Option<&'static str> {
    Some(match (&*operation.invoke.workload, &*operation.invoke.op) {
        ("register", "read") | ("kv", "get") => "read",
        ("kv", "put" | "delete" | "cas") => "write",
        ("register", "cas") | ("once" | "watch" | "devices", "push" | "retry") => "write",
        ("control", "revoke" | "recover" | "erase") => "remedy",
        ("recovery", "create") => "creation",
        ("recovery", "recover") => "recovery",
        ("recovery", "pair") => "pairing",
        _ => return None,
    })
}

/// The time in which clients sent requests that this checker judges.
pub(super) fn asked(history: &History) -> Periods {
    let is_judged = |it: &Operation<'_>| kind(it).is_some() || it.invoke.workload == "mobile";
    let times = history.operations().filter(is_judged).filter_map(|operation| operation.times());
    times.map(|(begun, ended)| begun..ended.saturating_add(PAUSE_NS)).collect()
}

/// The time in which an outage of any group would have failed.
pub(super) fn judged(history: &History) -> Periods {
    Promise::of(history, None).judged().and(&asked(history))
}

/// Whether the history has requests for this checker, and a fault under which the cluster has promised service.
pub(super) fn has_promise_to_judge(history: &History) -> bool {
    let promised = Share::of(history, &Promise::of(history, None).holds);
    asked(history).total_ns() > 0 && !promised.is_nothing()
}

fn check_transfers(history: &History, findings: &mut Findings) {
    let promise = Promise::of(history, None);
    let judged = promise.judged();
    let faults_end = history.reached(Phase::Heal).map(|(_, time)| time);
    for operation in history.operations().filter(|it| it.invoke.workload == "mobile") {
        let Some((begun, ended)) = operation.times() else { continue };
        let is_stuck = |period: Range<u64>| {
            // The last transfers continue after the faults.
            let to = if Some(period.end) == faults_end { ended } else { period.end.min(ended) };
            let has_failed =
                operation.outcome() != Type::Ok && period.start <= begun && to == ended;
            has_failed || to.saturating_sub(period.start.max(begun)) > TRANSFER_BOUND_NS
        };
        let (key, op, lines) = (&operation.invoke.key, &operation.invoke.op, operation.lines());
        let stuck = format!("{key}: stuck: `{op}` of {lines} fails or is too slow");
        if judged.iter().any(is_stuck) {
            findings.fail(format!("{stuck}, in spite of a healthy majority"));
        } else if promise.may_hold.iter().any(is_stuck) {
            findings.unclear(format!("{stuck}, at a time that cannot be judged"));
        }
    }
}

/// The outages in a series of operations. The wait for a single late success is an outage, too.
fn outages(mut operations: Vec<Operation<'_>>) -> Vec<Outage<'_>> {
    operations.sort_by_key(|operation| operation.ended);
    let mut outages: Vec<Outage<'_>> = Vec::new();
    let mut succeeded = 0;
    for operation in operations {
        let Some((begun, ended)) = operation.times() else { continue };
        let is_ok = operation.outcome() == Type::Ok;
        let continues = |last: &&mut Outage<'_>| {
            !is_ok
                && last.period.end > succeeded
                && begun.saturating_sub(last.period.end) <= PAUSE_NS
        };
        match outages.last_mut().filter(continues) {
            Some(last) => {
                last.wallets.push(wallet_of(&operation));
                last.period.end = ended;
            }
            None => outages.push(Outage {
                line: operation.begun,
                wallets: vec![wallet_of(&operation)],
                period: begun.max(succeeded)..ended,
            }),
        }
        if is_ok {
            succeeded = ended;
        }
    }
    outages
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, SECOND, expect};
    use serde_json::json;

    /// Each letter takes 3 s: a push that fails (`f`) or succeeds (`s`), or a pause (`p`). `L` is a success after 11 s.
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
                'L' => story.begin(1, "push", "p").later(11 * SECOND).end(1, Type::Ok, "p"),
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
            ("firewall-incoming", &["n1"], "s(ffff)", "fail: stuck"),
            ("firewall-large", &["n1"], "s(L)", "fail: stuck"),
            ("unheard-of", &["n1"], "s(ffff)", "unknown: stuck"),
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
    fn remedies_recoveries_pairings_and_key_value_calls_must_not_be_stuck() {
        for (workload, op, keys, expected) in [
            ("control", "revoke", ["control-1"; 2], "fail: control-1: stuck: no remedy"),
            ("recovery", "recover", ["recovery-1"; 2], "fail: recovery-1: stuck: no recovery"),
            ("recovery", "pair", ["recovery-1"; 2], "fail: recovery-1: stuck: no pairing"),
            (
                "recovery",
                "pair",
                ["recovery-1", "recovery-2"],
                "fail: recovery-1: stuck: no pairing",
            ),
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
    fn a_pairing_that_meets_a_fault_counts_from_that_fault_on() {
        for (before, after, expected) in
            [(2, 9, "pass"), (2, 11, "fail: no pairing"), (4, 7, "fail: no pairing")]
        {
            let mut story = HistoryBuilder::new("recovery");
            story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]}));
            story.begin(1, "pair", "").later(before * SECOND);
            story.nemesis(
                "kill",
                json!({"phase": "start", "state": "installed", "targets": ["n1"]}),
            );
            story.later(after * SECOND).end(1, Type::Fail, "");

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
    fn time_without_a_request_does_not_count() {
        expect(&verdict("none", &[], "ffpff"), "pass");
    }

    #[test]
    fn a_stall_that_is_too_short_to_be_starvation_ends_no_outage() {
        let mut story = HistoryBuilder::new("recovery");
        story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]}));
        for _ in 0..10 {
            story.begin(1, "recover", "").end(1, Type::Fail, "").later(14 * SECOND / 10);
        }

        expect(&check(&story.history()), "fail: no recovery");
    }
}
