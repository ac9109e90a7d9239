//! The results of a node's probes: counts by day, and incidents. They are in a file of its data directory.

use atomic_file::Access;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, io, path::Path, time::Duration};

pub(super) const DAYS: u64 = 90;
pub(super) const DAY_S: u64 = 86_400;
const FORMAT: u32 = 1;
/// Only the newest are kept.
const INCIDENTS_MAX: usize = 100;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct History {
    format: u32,
    /// By days since 1970.
    pub(super) days: BTreeMap<u64, Day>,
    /// Oldest first.
    pub(super) incidents: Vec<Incident>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Day {
    /// Measured time, in intervals between probes. A slow round counts for each interval that it takes.
    pub(super) rounds: u32,
    /// The intervals with a failure, by operation.
    pub(super) failures: [u32; 3],
}

/// A time in which every round had a failure.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Incident {
    pub(super) began_s: u64,
    pub(super) ended_s: Option<u64>,
    /// By operation.
    pub(super) affects: [bool; 3],
}

/// Converts the durations of rounds to whole intervals. Probes that fail take longer than others, so a count of rounds
/// would overstate the uptime.
pub(super) struct Intervals {
    every: Duration,
    /// The part of an interval that earlier rounds have left over.
    rest: Duration,
}

impl Intervals {
    /// `every` must not be zero.
    pub(super) fn new(every: Duration) -> Intervals {
        Intervals { every, rest: Duration::ZERO }
    }

    /// The intervals from the start of a round of this duration to the start of the next one.
    pub(super) fn count(&mut self, round: Duration) -> u32 {
        let time = self.rest + round.max(self.every);
        let intervals = time.div_duration_f64(self.every) as u32;
        self.rest = time.saturating_sub(self.every * intervals);
        intervals
    }
}

impl History {
    /// Begins anew if the file is missing or unreadable.
    pub(super) fn load(file: &Path) -> History {
        let loaded =
            fs::read(file).and_then(|bytes| match serde_json::from_slice::<History>(&bytes)? {
                history @ History { format: FORMAT, .. } => Ok(history),
                History { format, .. } => {
                    Err(io::Error::other(format!("format {format} is unknown")))
                }
            });
        loaded.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, file = %file.display(), "the uptime cannot be read, and begins anew");
            }
            History { format: FORMAT, ..History::default() }
        })
    }

    pub(super) fn save(&self, file: &Path) -> io::Result<()> {
        atomic_file::replace(file, &serde_json::to_vec(self)?, Access::Public)
    }

    /// Records the results of one round of probes; `true` is a success.
    pub(super) fn add(&mut self, results: [bool; 3], intervals: u32, now_s: u64) {
        let day = self.days.entry(now_s / DAY_S).or_default();
        day.rounds = day.rounds.saturating_add(intervals);
        for (failures, is_ok) in day.failures.iter_mut().zip(results) {
            if !is_ok {
                *failures = failures.saturating_add(intervals);
            }
        }
        let affects = results.map(|is_ok| !is_ok);
        match (
            self.incidents.last_mut().filter(|last| last.ended_s.is_none()),
            affects.contains(&true),
        ) {
            (Some(open), true) => {
                open.affects = [0, 1, 2].map(|at| open.affects[at] || affects[at])
            }
            (Some(open), false) => open.ended_s = Some(now_s),
            (None, true) => {
                self.incidents.push(Incident { began_s: now_s, ended_s: None, affects })
            }
            (None, false) => {}
        }
        // By number and not by date, so that a clock that jumps ahead deletes nothing.
        if self.days.len() > DAYS as usize {
            self.days.pop_first();
        }
        self.incidents.drain(..self.incidents.len().saturating_sub(INCIDENTS_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROZEN: &str = r#"{"format":1,"days":{"1":{"rounds":4,"failures":[1,2,0]}},"incidents":[{"began_s":86460,"ended_s":86580,"affects":[true,true,false]}]}"#;

    #[test]
    fn failures_in_a_row_are_one_incident_and_the_file_is_as_ever() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("uptime.json");
        let mut history = History::load(&file);
        for (minute, results) in
            (0..).zip([[true; 3], [true, false, true], [false, false, true], [true; 3]])
        {
            history.add(results, 1, DAY_S + 60 * minute);
        }

        history.save(&file)?;

        assert_eq!(fs::read_to_string(&file)?, FROZEN);
        assert_eq!(History::load(&file), history);
        for unreadable in [&FROZEN[..40], &FROZEN.replace(r#"t":1"#, r#"t":2"#)] {
            fs::write(&file, unreadable)?;
            assert!(History::load(&file).days.is_empty());
        }
        Ok(())
    }

    #[test]
    fn only_ninety_days_are_kept() {
        let mut history = History::default();
        (0..300).for_each(|day| history.add([day % 2 == 0; 3], 1, day * DAY_S));
        assert_eq!(
            (history.days.keys().next(), history.incidents.len()),
            (Some(&210), INCIDENTS_MAX)
        );
    }
}
