//! `truth`: the probes and the status of every node agree with what clients see. `history.md` has the rules.
//!
//! A node cannot learn of a change at once, so a statement is false only if clients have contradicted it for 6 s
//! without a break. Nodes that answer erratically are not judged, and neither are times of unknown harm. A
//! contradiction while the harness was starved makes the verdict unknown.

#[cfg(test)]
mod tests;

use super::{
    findings::Findings,
    harm::{Harm, SECOND_NS, stretches},
    promise::{Promise, is_spread},
};
use crate::{
    cluster::FIRST_GROUP,
    faults::faults,
    history::{History, Leader, Probe, Run, Status},
    verdict::Verdict,
};
use std::collections::BTreeMap;

/// How long a statement may be out of date: the 5 s of `/readyz`, and a second for a busy machine.
const BOUND_NS: u64 = 6 * SECOND_NS;

pub(super) fn check(history: &History) -> Verdict {
    let (mut findings, run, stretches) = (Findings::default(), history.run(), stretches(history));
    let probes: Vec<(u64, Probe)> = history.of_harness("probe").collect();
    let statuses: Vec<(u64, Status)> = history.of_harness("status").collect();
    let leaders: Vec<(u64, Leader)> = history.of_harness("leader").collect();
    let faults = faults(history);
    let promise = Promise::of(history, None);
    // A witness serves no pulls, so no client can contradict it.
    for node in &run.data_nodes() {
        let probes: Vec<_> = probes.iter().filter(|(_, probe)| probe.node == *node).collect();
        let is_clear =
            |harm: &Harm| !harm.is_unknown && !harm.is_exempt && !harm.erratic.contains(node);
        // A node can recover between two probes, so the failures under a new fault say nothing about the time before it.
        let is_hit_between = |from: u64, to: u64| {
            let mut own = faults.iter().filter(|fault| fault.targets.contains(node));
            own.any(|fault| from < fault.since_ns && fault.since_ns <= to)
        };
        // The periods beyond the bound in which a condition holds for each probe, under all harm that it met.
        let periods = |holds: &dyn Fn(&Probe, &Harm) -> bool| -> Vec<(u64, u64)> {
            let streaks = probes.split(|(ended, probe)| {
                let met =
                    || stretches.iter().filter(|(from, to, _)| from <= ended && *to > probe.since);
                met().next().is_none()
                    || !met().all(|(.., harm)| is_clear(harm) && holds(probe, harm))
            });
            let spans = streaks
                .flat_map(|streak| streak.chunk_by(|one, next| !is_hit_between(one.0, next.0)))
                .filter_map(|streak| Some((streak.first()?.1.since, streak.last()?.1.since)));
            spans.filter(|(from, to)| to.saturating_sub(*from) > BOUND_NS).collect()
        };
        let mut fail = |rule: &str, (from, to): (u64, u64)| {
            let reason =
                format!("{node}: {rule}, from second {} to {}", from / SECOND_NS, to / SECOND_NS);
            match promise.starved.within(&(from..to)).total_ns() {
                0 => findings.fail(reason),
                _ => findings.unclear(format!("{reason}, and the harness was starved meanwhile")),
            }
        };

        // Otherwise the node may serve a group that was added during the run.
        let has_groups = |probe: &Probe| !is_spread(&run) || promise.holds.contains(probe.since);
        let serves_nothing = |probe: &Probe, harm: &Harm| {
            let current = leaders_at(&leaders, probe.since);
            probe.served == 0
                && has_groups(probe)
                && !is_needed_for_added_group(&run, &current, probe, harm)
        };
        for period in
            periods(&|probe, harm| probe.ready == Some(true) && serves_nothing(probe, harm))
        {
            fail("ready: /readyz says yes, and the node serves no pull", period);
        }
        // No probe pulls from groups 0 and 1, or from added groups. A node cannot serve those without their leaders.
        let misses_a_leader = |probe: &Probe, harm: &Harm| {
            leaders_at(&leaders, probe.since).values().any(|leader| harm.separates(node, leader))
        };
        let denies = |probe: &Probe, harm: &Harm| {
            probe.live == Some(false) || probe.ready == Some(false) && !misses_a_leader(probe, harm)
        };
        // A harmed node may serve reads and no writes.
        for period in periods(&|probe, harm| {
            denies(probe, harm) && probe.failed == 0 && !harm.nodes.contains(node)
        }) {
            fail("unready: a probe says no, and the node serves every pull", period);
        }

        let says = |(from, to): (u64, u64), claims: &dyn Fn(&Status) -> bool| {
            let mut inside = statuses
                .iter()
                .filter(|(ended, status)| status.since > from + BOUND_NS && *ended < to);
            inside.find(|(_, status)| claims(status)).map(|(_, status)| {
                format!("{} at second {}", status.node, status.since / SECOND_NS)
            })
        };
        for period in periods(&|probe, _| probe.served == 0) {
            if let Some(who) =
                says(period, &|status| status.self_healing && status.voters.contains(node))
            {
                fail(
                    &format!("promised: {who} says `self_healing`, and this voter serves no pull"),
                    period,
                );
            }
        }
        for period in periods(&|probe, _| probe.served == 0 && probe.live.is_none()) {
            if let Some(who) = says(period, &|status| status.leaders.contains(node)) {
                fail(
                    &format!("leader: {who} names it as a leader, and it answers nothing"),
                    period,
                );
            }
        }
        // Its followers may commit without it, so the fault sets the period, and not the probes.
        let hangs = stretches.split(|(.., harm)| !(is_clear(harm) && harm.stalled.contains(node)));
        let hangs = hangs.filter_map(|hang| Some((hang.first()?.0, hang.last()?.1)));
        for period in hangs {
            let counts_on_it = |status: &Status| {
                status.leaders.contains(node)
                    || (status.self_healing && status.voters.contains(node))
            };
            if let Some(who) = says(period, &counts_on_it) {
                fail(&format!("stalled: {who} counts on it, and its disk hangs"), period);
            }
        }

        // An existing cluster may hide its probes and its status.
        let was_ready =
            probes.iter().any(|(_, probe)| probe.ready == Some(true) && probe.served > 0);
        if run.network != "none" && (!was_ready || statuses.is_empty()) {
            findings
                .unclear(format!("{node} was never seen ready and serving, or no status was read"));
        }
    }
    for (time, Status { node, self_healing, voters, .. }) in &statuses {
        if *self_healing && voters.is_empty() {
            findings.fail(format!(
                "{node}: promised: it says `self_healing` at second {}, and knows no voter",
                time / SECOND_NS
            ));
        }
    }
    findings.verdict()
}

/// The leader of each group that has one at a time.
fn leaders_at(changes: &[(u64, Leader)], time: u64) -> BTreeMap<u64, &str> {
    let known = changes.iter().take_while(|(changed, _)| *changed <= time);
    let newest: BTreeMap<_, _> = known.map(|(_, of)| (of.group, of.node.as_deref())).collect();
    newest.into_iter().filter_map(|(group, leader)| Some((group, leader?))).collect()
}

/// Whether a cut leaves no data node with all leaders, and the probed node reaches the leader of a group that was added
/// during the run. No probe pulls from that group, but the node is rightly ready for it.
fn is_needed_for_added_group(
    run: &Run,
    leaders: &BTreeMap<u64, &str>,
    probe: &Probe,
    harm: &Harm,
) -> bool {
    let reaches_all = |node: &String| leaders.values().all(|leader| !harm.separates(node, leader));
    let probed_groups = probe.served.saturating_add(probe.failed) as u64;
    let mut added = leaders.range(probed_groups.saturating_add(FIRST_GROUP.into())..);
    !run.data_nodes().iter().any(reaches_all)
        && added.any(|(_, leader)| !harm.separates(&probe.node, leader))
}
