//! `service`: while faults leave a connected majority of healthy voters, every group keeps acknowledging writes.
//!
//! A history is cut into stretches in which the same faults are active. While such a majority exists in a stretch, no
//! group whose wallets had been written before may go without an acknowledged write for longer than [`BOUND_NS`].
//! That includes the beginning, where a leader has to be elected. A fault counts for some time after its end.
//!
//! Under a fault that leaves a leader its followers, the bound is that of `liveness`.

use super::{
    findings::Findings,
    harm::{Harm, SECOND_NS, stretches},
    liveness::{self, PAUSE_NS},
    periods::Periods,
    promise::Promise,
};
use crate::{
    history::{History, Type},
    verdict::Verdict,
};
use std::{collections::BTreeMap, ops::Range};

/// Longest allowed time without a write: a client's overall deadline (3 s, of which a node that does not answer
/// takes 1.5 s), an election (under a second), and a second for a busy machine.
const BOUND_NS: u64 = 5 * SECOND_NS;

/// A write that a client requested.
struct Write {
    begun: u64,
    ended: u64,
    is_acknowledged: bool,
}

/// Judges every stretch of time with faults.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let stretches = stretches_with_faults(history);
    for (group, writes) in writes(history) {
        let promise = Promise::of(history, Some(group));
        for (stretch, harm) in &stretches {
            let bound_ns = if harm.is_partial { liveness::BOUND_NS } else { BOUND_NS };
            let faults = Vec::from_iter(harm.faults.iter().map(String::as_str)).join(", ");
            for outage in outages(&writes, stretch) {
                promise.judge(&outage, bound_ns, &mut findings, |from, to| {
                    format!("group {group}: not served: no write is acknowledged from second {from} to {to} under {faults}")
                });
            }
        }
    }
    findings.verdict()
}

/// The time in which an outage of some group would have failed.
pub(super) fn judged(history: &History) -> Periods {
    let stretches = stretches_with_faults(history);
    let mut judged = Vec::new();
    for (group, writes) in writes(history) {
        let asked = writes.iter().map(|write| write.begun..write.ended.saturating_add(PAUSE_NS));
        let begun = stretches.iter().map(|(stretch, _)| stretch.clone());
        let written: Periods =
            begun.filter(|stretch| was_written_before(&writes, stretch)).collect();
        let promised = Promise::of(history, Some(group)).judged().and(&written);
        judged.extend(promised.and(&asked.collect()).iter());
    }
    judged.into_iter().collect()
}

/// `liveness` judges the other stretches.
fn stretches_with_faults(history: &History) -> Vec<(Range<u64>, Harm)> {
    let all = stretches(history).into_iter().map(|(from, to, harm)| (from..to, harm));
    all.filter(|(_, harm)| !harm.faults.is_empty() && !harm.is_changing).collect()
}

fn was_written_before(writes: &[Write], stretch: &Range<u64>) -> bool {
    writes.iter().any(|write| write.is_acknowledged && write.ended <= stretch.start)
}

/// The periods of a stretch in which clients waited for a group, and no write was acknowledged.
fn outages(writes: &[Write], stretch: &Range<u64>) -> Vec<Range<u64>> {
    if !was_written_before(writes, stretch) {
        return Vec::new();
    }
    let acknowledged = writes.iter().filter(|write| write.is_acknowledged);
    let inside =
        acknowledged.filter(|write| write.begun >= stretch.start && write.ended <= stretch.end);
    let mut times: Vec<u64> =
        inside.map(|write| write.ended).chain([stretch.start, stretch.end]).collect();
    times.sort_unstable();

    let mut outages = Vec::new();
    for gap in times.windows(2).filter(|gap| gap[1] - gap[0] > BOUND_NS) {
        let waiting = writes.iter().filter(|write| write.ended > gap[0] && write.begun < gap[1]);
        // Clients may begin to ask long after the last acknowledgement, pause, and stop long before the next.
        let asked: Periods =
            waiting.map(|write| write.begun..write.ended.saturating_add(PAUSE_NS)).collect();
        outages.extend(
            asked.iter().map(|asked| asked.start.max(gap[0])..(asked.end - PAUSE_NS).min(gap[1])),
        );
    }
    outages
}

/// Single requests that write wallets whose group is known, by group. The other workloads merge, which takes more
/// requests.
fn writes(history: &History) -> BTreeMap<u64, Vec<Write>> {
    let groups = history.wallet_groups();
    let mut writes: BTreeMap<u64, Vec<Write>> = BTreeMap::new();
    for operation in history.operations() {
        let invoke = operation.invoke;
        let is_single = matches!(
            (invoke.workload.as_str(), invoke.op.as_str()),
            ("register", "cas") | ("once", "push" | "retry")
        );
        if is_single
            && let Some(group) = groups.get(&invoke.key)
            && let Some((begun, ended)) = operation.times()
        {
            let is_acknowledged = operation.outcome() == Type::Ok;
            writes.entry(*group).or_default().push(Write { begun, ended, is_acknowledged });
        }
    }
    writes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, SECOND, expect};
    use serde_json::json;

    const LEADER: [&str; 4] = ["n1>n2", "n1>n3", "n2>n1", "n3>n1"];

    /// Adds rounds of two writes, which take one and two seconds.
    fn writes(story: &mut HistoryBuilder, rounds: u64, acknowledged: bool) {
        for _ in 0..rounds {
            let (one, other) = (story.fresh(), story.fresh() + 1);
            story.begin(one, "push", "p").begin(other, "push", "p").later(SECOND);
            let kind = if acknowledged { Type::Ok } else { Type::Fail };
            story.end(one, kind, "p").later(SECOND).end(other, kind, "p");
        }
    }

    /// Faults one after the other, each with its targets and the rounds of writes after it. `-` ends a fault; the
    /// others last to the end. No write is acknowledged from the first fault on.
    fn verdict(nodes: usize, faults: &[(&str, &[&str], u64)]) -> Verdict {
        let mut story = HistoryBuilder::new("once");
        let nodes: Vec<String> = (1..=nodes).map(|node| format!("n{node}")).collect();
        story.nemesis("run", json!({"nodes": nodes}));
        story.nemesis("wallet", json!({"key": "once-1", "group": 2}));
        writes(&mut story, 2, true);
        for (name, targets, rounds) in faults {
            let phase = if name.starts_with('-') { "stop" } else { "start" };
            let value = json!({"phase": phase, "state": "installed", "targets": targets});
            story.nemesis(name.trim_start_matches('-'), value);
            writes(&mut story, *rounds, false);
        }
        check(&story.history())
    }

    #[test]
    fn a_connected_majority_has_to_serve() {
        let ring = ["n1>n2", "n2>n3", "n3>n1"];
        let bridge = ["n1>n3", "n1>n4", "n2>n3", "n2>n4", "n3>n1", "n3>n2", "n4>n1", "n4>n2"];
        for (nodes, name, targets, rounds, expected) in [
            (3, "kill", &["n1"][..], 4, "fail: not served"),
            (3, "kill", &["n1"], 1, "pass"),
            (3, "kill", &["n1", "n2"], 4, "pass"),
            (3, "cut-isolated", &LEADER, 4, "fail: not served"),
            (3, "cut-ring", &ring, 4, "pass"),
            (3, "slow-sync", &["n1"], 4, "fail: not served"),
            (3, "transfer", &["n1", "n2", "n3"], 4, "fail: not served"),
            (3, "hang-write", &["n1"], 4, "fail: not served"),
            (3, "image", &["n1"], 4, "fail: not served"),
            (3, "slow-disks", &["n1", "n2", "n3"], 4, "fail: not served"),
            (3, "loss", &["n1"], 4, "fail: not served"),
            (3, "loss", &["n1", "n2", "n3"], 4, "pass"),
            (3, "firewall-incoming", &["n1"], 4, "pass"),
            (3, "firewall-incoming", &["n1"], 6, "fail: not served"),
            (5, "cut-between-data-centres", &bridge, 6, "fail: not served"),
            (3, "jump", &["n1"], 4, "pass"),
            (5, "kill", &["n1", "n2"], 4, "fail: not served"),
            (5, "kill", &["n1", "n2", "n3"], 4, "pass"),
            (5, "cut-bridge", &bridge, 4, "fail: not served"),
            (6, "kill", &["n1"], 4, "fail: not served"),
            (6, "kill", &["n1", "n2"], 4, "unknown: not served"),
            (6, "kill", &["n1", "n2", "n3", "n4"], 4, "pass"),
        ] {
            expect(&verdict(nodes, &[(name, targets, rounds)]), expected);
        }
    }

    #[test]
    fn faults_count_together_and_for_some_time_after_their_end() {
        for (paused, expected) in [("n1", "fail: not served"), ("n2", "pass")] {
            let faults = [("cut-isolated", &LEADER[..], 1), ("pause", &[paused], 4)];
            expect(&verdict(3, &faults), expected);
        }
        for (rounds, expected) in [(4, "pass"), (6, "fail: not served")] {
            let kill = [("kill", &["n1"][..], 1), ("-kill", &["n1"], 0)];
            expect(&verdict(3, &[kill[0], kill[1], ("pause", &["n2"], rounds)]), expected);
        }
    }

    #[test]
    fn time_without_a_request_does_not_count() {
        for (before, after) in [(7, 0), (0, 7)] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"]}));
            story.nemesis("wallet", json!({"key": "once-1", "group": 2}));
            writes(&mut story, 2, true);
            let kill = |phase| json!({"phase": phase, "state": "installed", "targets": ["n1"]});
            story.nemesis("kill", kill("start"));
            writes(story.later(before * SECOND), 1, false);
            story.later(after * SECOND).nemesis("kill", kill("stop"));
            expect(&check(&story.history()), "pass");
        }
    }
}
