//! Derives from the faults of a history which nodes and links were healthy at each time.

use crate::{
    faults::{Fault, faults},
    history::{History, Phase, State},
};
use std::collections::BTreeSet;

pub(super) const SECOND_NS: u64 = 1_000_000_000;
/// How long a fault counts after its end. Nodes start and catch up, and a connection without acknowledgements is
/// closed after three seconds. A node whose disk refused a write may need repair from its peers.
const SETTLES_NS: u64 = 5 * SECOND_NS;
const REPAIRED_NS: u64 = 10 * SECOND_NS;
/// Twelve nodes have so many subsets.
const SETS_MAX: usize = 1 << 12;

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
    /// The cluster promises no service under one of the faults.
    pub(super) is_exempt: bool,
    /// A leader may keep its followers, and must find out by itself that it serves badly.
    pub(super) is_partial: bool,
    /// A fault is being injected, or the voters change.
    pub(super) is_changing: bool,
    pub(super) faults: BTreeSet<String>,
}

impl Harm {
    fn add(&mut self, fault: &Fault) {
        let targets = fault.targets.iter().cloned();
        self.is_partial |= fault.name.starts_with("firewall")
            || ["cut-between-data-centres", "narrow"].contains(&fault.name.as_str());
        match fault.name.as_str() {
            // `rot` stops all nodes, full disks refuse pushes, and nodes refuse proofs by a wrong clock.
            "rot" | "fill" | "jump" | "drift" => self.is_exempt = true,
            _ if fault.state != State::Installed => self.is_unknown = true,
            // Its targets are the nodes that may take over.
            "transfer" => {}
            name if name.starts_with("cut") => self.links.extend(targets),
            name if name.starts_with("hang") || name.starts_with("firewall") => {
                self.nodes.extend(targets)
            }
            "kill" | "pause" | "power" | "corrupt" | "fail-reads" | "image" | "disk-full"
            | "fail-sync" => self.nodes.extend(targets),
            "flap" | "loss" | "narrow" | "slow-sync" | "processor" | "memory" => {
                self.erratic.extend(targets.clone());
                self.nodes.extend(targets);
            }
            "slow-disks" => self.erratic.extend(targets),
            "replace" => {
                self.is_changing = true;
                self.nodes.extend(targets);
            }
            _ => self.is_unknown = true,
        }
    }

    /// Whether the link between two nodes is cut in either direction.
    pub(super) fn separates(&self, one: &str, other: &str) -> bool {
        self.links.contains(&format!("{one}>{other}"))
            || self.links.contains(&format!("{other}>{one}"))
    }

    /// Sets of healthy nodes that all reach each other. Each such set is a part of one of them. Returns `None` if
    /// there are too many.
    pub(super) fn connected_sets<'a>(
        &self,
        mut nodes: BTreeSet<&'a str>,
    ) -> Option<BTreeSet<BTreeSet<&'a str>>> {
        nodes.retain(|node| !self.nodes.contains(*node));
        let mut sets = BTreeSet::from([nodes]);
        for (from, to) in self.links.iter().filter_map(|link| link.split_once('>')) {
            // A set with both ends of a cut link loses one end or the other.
            let split: Vec<_> =
                sets.extract_if(.., |set| set.contains(from) && set.contains(to)).collect();
            for set in split {
                sets.extend(
                    [from, to].map(|end| set.iter().copied().filter(|node| *node != end).collect()),
                );
            }
            if sets.len() > SETS_MAX {
                return None;
            }
        }
        Some(sets)
    }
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
