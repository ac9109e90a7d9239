//! Faults of a history, from their starts to their ends.

use crate::history::{History, Phase, State};
use std::collections::BTreeMap;

/// A fault that was to be injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Its name: the op of its events.
    pub name: String,
    /// Line of its start.
    pub line: usize,
    /// Whether it was installed.
    pub state: State,
    /// Why it was not installed.
    pub reason: String,
    /// Affected nodes, or links as `from>to`.
    pub targets: Vec<String>,
    /// Number of observed effects.
    pub felt: u64,
    /// Time at which its injection began, in nanoseconds since the run began.
    pub since_ns: u64,
    /// Time at which it was in place.
    pub start_ns: u64,
    /// Time at which it was removed.
    pub stop_ns: u64,
}

impl Fault {
    /// Whether it was or may have been in place at any time from `begun_ns` to `ended_ns`.
    pub fn meets(&self, begun_ns: u64, ended_ns: u64) -> bool {
        self.state != State::Skipped && self.since_ns <= ended_ns && self.stop_ns >= begun_ns
    }
}

/// All faults, in the order of their starts.
pub fn faults(history: &History) -> Vec<Fault> {
    let until_ns = history.reached(Phase::Heal).map_or(history.end_ns(), |(_, time)| time);
    let mut faults: Vec<Fault> = Vec::new();
    let mut active: Vec<usize> = Vec::new();
    for (line, event, fault) in history.faults() {
        // The coverage checker reports events that cannot be parsed.
        let Ok(fault) = fault else { continue };
        match fault.phase {
            Phase::Start => {
                if fault.state != State::Skipped {
                    active.push(faults.len());
                }
                faults.push(Fault {
                    name: event.op.clone(),
                    line,
                    state: fault.state,
                    reason: fault.reason,
                    targets: fault.targets,
                    felt: total(&fault.felt),
                    since_ns: fault.since.unwrap_or(event.time),
                    start_ns: event.time,
                    stop_ns: until_ns.max(event.time),
                });
            }
            Phase::Stop => {
                let same = |number: &usize| faults[*number].name == event.op;
                if let Some(place) = active.iter().position(same) {
                    let ended = &mut faults[active.remove(place)];
                    ended.stop_ns = event.time;
                    ended.felt = ended.felt.saturating_add(total(&fault.felt));
                }
            }
            Phase::Heal | Phase::Healed => {}
        }
    }
    faults
}

fn total(felt: &BTreeMap<String, u64>) -> u64 {
    felt.values().fold(0, |sum, count| sum.saturating_add(*count))
}
