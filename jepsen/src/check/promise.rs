//! The times at which the cluster promises service: while a healthy majority of the real voters exists.
//!
//! An outage is a failure if the promise held and the harness ran. It is acceptable only if the promise surely did not
//! hold. Any other outage makes the verdict unknown, so that time which was not judged never hides one.

use super::{
    findings::Findings,
    harm::{Harm, SECOND_NS, stretches},
    periods::Periods,
};
use crate::{
    cluster::FIRST_GROUP,
    history::{History, Run, Starved, Voters},
    setup::VOTERS_MAX,
};
use std::{collections::BTreeSet, ops::Range};

/// The smallest majority of group 0 in a cluster with five or more nodes.
const SYSTEM_MAJORITY: usize = VOTERS_MAX / 2 + 1;

/// Whether a healthy majority exists.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Majority {
    Healthy,
    Unknown,
    Lost,
}

/// When the wallets of a group must be served.
pub(super) struct Promise {
    /// A healthy majority exists.
    pub(super) holds: Periods,
    /// A healthy majority exists, or the history does not show whether it does.
    pub(super) may_hold: Periods,
    /// The harness did not run.
    pub(super) starved: Periods,
}

impl Promise {
    /// The promise for a wallet group, or for a wallet that may be in any group.
    pub(super) fn of(history: &History, group: Option<u64>) -> Promise {
        let run = history.run();
        let is_needed = |id: u64| id < FIRST_GROUP.into() || group.is_none_or(|own| own == id);
        let changes: Vec<(u64, Voters)> =
            history.of_harness::<Voters>("voters").filter(|(_, of)| is_needed(of.group)).collect();

        let mut holds = Vec::new();
        let mut may_hold = Vec::new();
        for (from, to, harm) in stretches(history) {
            let inside =
                changes.iter().map(|(time, _)| *time).filter(|time| (from..to).contains(time));
            let times: Vec<u64> = [from].into_iter().chain(inside).chain([to]).collect();
            for pair in times.windows(2) {
                let majority = majority(&run, &harm, &voters_at(&changes, pair[0]));
                holds.extend((majority == Majority::Healthy).then_some(pair[0]..pair[1]));
                may_hold.extend((majority != Majority::Lost).then_some(pair[0]..pair[1]));
            }
        }

        let starved = history.of_harness::<Starved>("starved");
        Promise {
            holds: holds.into_iter().collect(),
            may_hold: may_hold.into_iter().collect(),
            starved: starved.map(|(ended, starved)| starved.since..ended).collect(),
        }
    }

    /// The time in which an outage is a failure.
    pub(super) fn judged(&self) -> Periods {
        self.holds.without(&self.starved)
    }

    /// Adds the findings about an outage. `describe` gets the first and the last second of a part beyond the bound.
    pub(super) fn judge(
        &self,
        outage: &Range<u64>,
        bound_ns: u64,
        findings: &mut Findings,
        describe: impl Fn(u64, u64) -> String,
    ) {
        if outage.end.saturating_sub(outage.start) <= bound_ns {
            return;
        }
        let describe = |part: Range<u64>| describe(part.start / SECOND_NS, part.end / SECOND_NS);
        for part in self.judged().within(outage).longer_than(bound_ns) {
            findings.fail(format!("{}, in spite of a healthy majority", describe(part)));
        }
        // A failure outweighs these findings.
        for part in self.may_hold.within(outage).longer_than(bound_ns) {
            let reason = match self.starved.within(&part).total_ns() {
                0 => "the history does not show whether a majority was healthy",
                _ => "the harness was starved meanwhile",
            };
            findings.unclear(format!("{}, and {reason}", describe(part)));
        }
    }
}

/// The voters of each group at a time.
fn voters_at(changes: &[(u64, Voters)], time: u64) -> Vec<&BTreeSet<String>> {
    let newest_first = changes.iter().rev().filter(|(changed, _)| *changed <= time);
    let mut seen = BTreeSet::new();
    newest_first.filter(|(_, of)| seen.insert(of.group)).map(|(_, of)| &of.nodes).collect()
}

/// Whether some healthy nodes reach each other, and include a majority of each of these groups.
fn majority(run: &Run, harm: &Harm, groups: &[&BTreeSet<String>]) -> Majority {
    if harm.is_exempt {
        return Majority::Lost;
    }
    let nodes = run.nodes.iter().chain(groups.iter().copied().flatten());
    let Some(sides) = harm.connected_sets(nodes.map(String::as_str).collect()) else {
        return Majority::Unknown;
    };

    let has_majorities = |side: &BTreeSet<&str>| {
        groups.iter().all(|voters| {
            2 * voters.iter().filter(|voter| side.contains(voter.as_str())).count() > voters.len()
        })
    };
    let majority = match groups {
        [] => without_voters(run, sides.iter().map(BTreeSet::len).max().unwrap_or(0)),
        _ if sides.iter().any(has_majorities) => Majority::Healthy,
        _ => Majority::Lost,
    };
    if majority == Majority::Healthy && harm.is_unknown { Majority::Unknown } else { majority }
}

/// Decides by the number of connected nodes, for a history that names no voters.
fn without_voters(run: &Run, connected: usize) -> Majority {
    let nodes = run.nodes.len();
    let (surely, possibly) = match is_spread(run) {
        true => (nodes - 1, SYSTEM_MAJORITY),
        false => (nodes / 2 + 1, nodes / 2 + 1),
    };
    if connected >= surely {
        Majority::Healthy
    } else if connected >= possibly {
        Majority::Unknown
    } else {
        Majority::Lost
    }
}

/// Whether any three nodes may be the voters of a group. `lifecycle` adds a node.
pub(super) fn is_spread(run: &Run) -> bool {
    run.nodes.len() + usize::from(run.workloads.iter().any(|name| name == "lifecycle")) > VOTERS_MAX
}
