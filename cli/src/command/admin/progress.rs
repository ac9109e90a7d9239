//! Progress and remaining time of backups, restores and resizes.

use crate::output::Output;
use indicatif::{HumanBytes, HumanDuration, ProgressBar};
use ops::backup::{Phase, Progress};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Without a terminal, progress is printed at this interval.
const LINE_EVERY_S: u64 = 30;
/// A shorter time says too little about the rate.
const ESTIMATE_AFTER: Duration = Duration::from_secs(5);

/// Shows progress on standard error.
pub(super) struct Bar<'a> {
    output: &'a Output,
    /// Its prefix names the work. Its position and length are those of the current pass.
    bar: ProgressBar,
    lines: AtomicU64,
}

impl<'a> Bar<'a> {
    pub(super) fn new(output: &'a Output) -> Bar<'a> {
        let bar =
            if output.is_terminal() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
        Bar { output, bar, lines: AtomicU64::new(0) }
    }

    pub(super) fn show(&self, event: Progress) {
        match event {
            Progress::Pass(bytes) => {
                self.bar.reset();
                self.bar.set_length(bytes);
                return self.lines.store(0, Ordering::Relaxed);
            }
            Progress::Group(phase, group) => {
                let phase = match phase {
                    Phase::Export => "exporting",
                    Phase::Check => "reading back",
                    Phase::CheckJournal => "reading the journal of",
                    Phase::Restore => "restoring",
                    Phase::Compare => "comparing",
                };
                self.bar.set_prefix(format!("{phase} group {group}"));
            }
            Progress::Bytes(more) => self.bar.inc(more),
            Progress::Skipped(bytes) => self.bar.dec_length(bytes),
            Progress::Note(note) => return self.bar.suspend(|| self.output.note(note)),
            Progress::Warning(risk) => return self.bar.suspend(|| self.output.warning(&risk)),
        }
        self.draw(&format!("{}: {}", self.bar.prefix(), HumanBytes(self.bar.position())));
    }

    pub(super) fn show_slots_left(&self, left: u64) {
        let total = self.bar.length().unwrap_or(0).max(left);
        self.bar.set_length(total);
        self.bar.set_position(total - left);
        self.draw(&format!("{} of {total} slots have moved", total - left));
    }

    fn draw(&self, done: &str) {
        let (elapsed, total) = (self.bar.elapsed(), self.bar.length().unwrap_or(0));
        let text = format!("{done}{}", outlook(self.bar.position(), total, elapsed));
        let lines = elapsed.as_secs() / LINE_EVERY_S;
        if !self.bar.is_hidden() {
            self.bar.set_message(text);
        } else if self.lines.fetch_max(lines, Ordering::Relaxed) < lines {
            self.output.progress(text);
        }
    }

    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// The total may be an estimate, or 0 if there is none.
fn outlook(done: u64, total: u64, elapsed: Duration) -> String {
    if done == 0 || done >= total || elapsed < ESTIMATE_AFTER {
        return String::new();
    }
    let share = done as f64 / total as f64;
    let left_s = (elapsed.as_secs_f64() * (1.0 - share) / share) as u32;
    let left = HumanDuration(Duration::from_secs(left_s.into()));
    format!(", {:.0} % of this pass, about {left} left", (100.0 * share).floor())
}

#[test]
fn the_remaining_time_follows_the_rate_so_far() {
    let after_a_minute = |(done, total)| outlook(done, total, Duration::from_secs(60));
    assert_eq!(after_a_minute((25, 100)), ", 25 % of this pass, about 3 minutes left");
    assert_eq!([(0, 100), (25, 0), (110, 100)].map(after_a_minute), [""; 3]);
    assert_eq!(outlook(2, 100, Duration::from_millis(10)), "");
}
