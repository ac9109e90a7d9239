//! Derives from the faults of a history which nodes and links were healthy at each time.

use crate::{
    faults::{Fault, faults},
    history::{History, Phase, Run, State},
    setup::VOTERS_MAX,
};
use std::collections::BTreeSet;

pub(super) const SECOND_NS: u64 = 1_000_000_000;
/// How long a fault counts after its end. Nodes start and catch up, and a connection without acknowledgements is
/// closed after three seconds. A node whose disk refused a write may need repair from its peers.
const SETTLES_NS: u64 = 5 * SECOND_NS;
const REPAIRED_NS: u64 = 10 * SECOND_NS;
/// A client ends a single request after 3 s. If one takes longer than this, the harness had no processor time.
pub(super) const STARVED_NS: u64 = 4 * SECOND_NS;

/// Nodes and links that are out of service, and the faults that are in place.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Harm {
    pub(super) nodes: BTreeSet<String>,
    /// Nodes that answer, but often too late.
    pub(super) erratic: BTreeSet<String>,
    /// Nodes whose writes or syncs hang.
    pub(super) stalled: BTreeSet<String>,
    /// Links that deliver nothing, as `from>to`.
    links: BTreeSet<String>,
    /// It is unknown which nodes are healthy.
    pub(super) is_unknown: bool,
    /// A fault is being injected, or the voters change.
    pub(super) is_changing: bool,
    pub(super) faults: BTreeSet<String>,
}

impl Harm {
    fn add(&mut self, fault: &Fault) {
        let targets = fault.targets.iter().cloned();
        match fault.name.as_str() {
            _ if fault.state != State::Installed => self.is_unknown = true,
            // Its targets are the nodes that may take over.
            "transfer" => {}
            name if name.starts_with("cut") => self.links.extend(targets),
            name if name.starts_with("hang") => self.nodes.extend(targets),
            "kill" | "pause" | "power" | "corrupt" | "image" | "disk-full" | "fail-sync" => {
                self.nodes.extend(targets)
            }
            "flap" | "slow-sync" | "processor" | "memory" => {
                self.erratic.extend(targets.clone());
                self.nodes.extend(targets);
            }
            "slow-disks" => self.erratic.extend(targets),
            "replace" => {
                self.is_changing = true;
                self.nodes.extend(targets);
            }
            // Lost packets and `rot` harm every node a little, and nodes refuse proofs by a wrong clock.
            _ => self.is_unknown = true,
        }
    }

    /// Whether the link between two nodes is cut in either direction.
    pub(super) fn separates(&self, one: &str, other: &str) -> bool {
        self.links.contains(&format!("{one}>{other}"))
            || self.links.contains(&format!("{other}>{one}"))
    }

    /// Whether every group has a majority of voters that are healthy and can reach each other.
    pub(super) fn leaves_majority(&self, run: &Run) -> bool {
        let voters = &run.nodes;
        let needed = if is_spread(run) { voters.len() - 1 } else { voters.len() / 2 + 1 };
        let healthy: Vec<&String> =
            voters.iter().filter(|name| !self.nodes.contains(*name)).collect();
        let are_connected = |set: u32| {
            let members = || {
                let members = healthy.iter().enumerate();
                members.filter(move |(place, _)| set >> place & 1 == 1).map(|(_, name)| name)
            };
            members().count() >= needed
                && members()
                    .all(|from| members().all(|to| !self.links.contains(&format!("{from}>{to}"))))
        };
        // The search tries every subset.
        !self.is_unknown && voters.len() <= 12 && (0..1_u32 << healthy.len()).any(are_connected)
    }
}

/// Whether any three nodes may be the voters of a group. `lifecycle` adds a node.
pub(super) fn is_spread(run: &Run) -> bool {
    run.nodes.len() + usize::from(run.workloads.iter().any(|name| name == "lifecycle")) > VOTERS_MAX
}

/// Cuts the time in which the clients worked at each change of the harm.
pub(super) fn stretches(history: &History) -> Vec<(u64, u64, Harm)> {
    let faults = faults(history);
    let end = history.reached(Phase::Heal).map_or(history.end_ns(), |(_, time)| time);
    let gone = |fault: &Fault| {
        fault.stop_ns.saturating_add(match fault.name.as_str() {
            "disk-full" | "fail-sync" => REPAIRED_NS,
            "rot" => 2 * REPAIRED_NS,
            _ => SETTLES_NS,
        })
    };
    let there = || faults.iter().filter(|fault| fault.state != State::Skipped);
    let times: BTreeSet<u64> = there()
        .flat_map(|fault| [fault.since_ns, fault.start_ns, fault.stop_ns, gone(fault)])
        .filter(|time| *time < end)
        .chain([0, end])
        .collect();
    let mut stretches: Vec<(u64, u64, Harm)> = Vec::new();
    for (from, to) in times.iter().copied().zip(times.iter().copied().skip(1)) {
        let mut harm = Harm::default();
        for fault in there() {
            harm.is_changing |= (fault.since_ns..fault.start_ns).contains(&from);
            if (fault.since_ns..gone(fault)).contains(&from) {
                harm.add(fault);
            }
            if (fault.start_ns..fault.stop_ns).contains(&from) {
                harm.faults.insert(format!("{} (line {})", fault.name, fault.line));
                if ["hang-write", "hang-sync", "hang-all"].contains(&fault.name.as_str()) {
                    harm.stalled.extend(fault.targets.iter().cloned());
                }
            }
        }
        match stretches.last_mut() {
            Some((_, end, last)) if *last == harm => *end = to,
            _ => stretches.push((from, to, harm)),
        }
    }
    stretches
}

/// Whether the harness had no processor time at some moment between these two.
pub(super) fn was_starved(history: &History, from: u64, to: u64) -> bool {
    let single =
        history.operations().filter(|it| ["register", "once"].contains(&&*it.invoke.workload));
    let mut times = single.filter_map(|operation| operation.times());
    times.any(|(begun, ended)| ended - begun > STARVED_NS && begun < to && ended > from)
}
