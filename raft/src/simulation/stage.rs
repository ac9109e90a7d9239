//! Shared context of a simulated run: the seeded random numbers, the trace, the invariants, and event
//! counters.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::event::Event;
use super::invariants::{Cluster, InvariantChecker};

/// Number of trace lines that are kept for the report of a failed run.
const LAST_LINES: usize = 200;

/// The shared context of one run.
pub(super) struct Stage {
    began: Instant,
    random: Mutex<StdRng>,
    trace: Mutex<Trace>,
    checker: Mutex<InvariantChecker>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    violation: Mutex<Option<String>>,
}

/// All events in order, as a hash and the last lines.
struct Trace {
    hash: u64,
    last: VecDeque<String>,
    is_printed: bool,
}

impl Stage {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        let trace = Trace {
            hash: 0xcbf2_9ce4_8422_2325,
            last: VecDeque::new(),
            is_printed: std::env::var_os(super::TRACE).is_some(),
        };
        Arc::new(Stage {
            began: Instant::now(),
            random: Mutex::new(StdRng::seed_from_u64(seed)),
            trace: Mutex::new(trace),
            checker: Mutex::default(),
            counts: Mutex::default(),
            violation: Mutex::default(),
        })
    }

    /// Simulated time since the beginning of the run.
    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Draws random numbers from the seed.
    pub(super) fn draw<T>(&self, draw: impl FnOnce(&mut StdRng) -> T) -> T {
        draw(&mut self.random.lock())
    }

    /// Returns true with this probability.
    pub(super) fn chance(&self, probability: f64) -> bool {
        self.draw(|random| random.random_bool(probability))
    }

    /// A random duration between the two, in milliseconds.
    pub(super) fn time(&self, from_ms: u64, to_ms: u64) -> Duration {
        Duration::from_millis(self.draw(|random| random.random_range(from_ms..=to_ms)))
    }

    /// A random element; `None` if there is none.
    pub(super) fn pick<T: Clone>(&self, from: &[T]) -> Option<T> {
        if from.is_empty() {
            return None;
        }
        from.get(self.draw(|random| random.random_range(0..from.len()))).cloned()
    }

    /// Adds a line to the trace.
    pub(super) fn note(&self, what: fmt::Arguments<'_>) {
        let mut line = String::new();
        let _ = write!(line, "{:>9.3} {what}", self.elapsed().as_secs_f64());
        let mut trace = self.trace.lock();
        for byte in line.bytes() {
            trace.hash = (trace.hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if trace.is_printed {
            super::say(&line);
        }
        if trace.last.len() == LAST_LINES {
            trace.last.pop_front();
        }
        trace.last.push_back(line);
    }

    /// The hash of the trace.
    pub(super) fn trace(&self) -> u64 {
        self.trace.lock().hash
    }

    /// The last lines of the trace.
    pub(super) fn last_lines(&self) -> Vec<String> {
        self.trace.lock().last.iter().cloned().collect()
    }

    /// Adds to an event counter.
    pub(super) fn count(&self, what: &'static str, times: u64) {
        *self.counts.lock().entry(what).or_default() += times;
    }

    pub(super) fn counts(&self) -> BTreeMap<&'static str, u64> {
        let mut counts = self.counts.lock().clone();
        let checker = self.checker.lock();
        counts.insert("voters changed", checker.cluster.voters_changed);
        counts.insert("joint voters", checker.cluster.joint_voters);
        counts
    }

    /// Sets the nodes, which the invariants can inspect from then on.
    pub(super) fn set_cluster(&self, cluster: Cluster) {
        self.checker.lock().cluster = cluster;
    }

    /// Checks an event against all invariants.
    pub(super) fn happened(&self, event: &Event<'_>) {
        let verdict = self.checker.lock().see(event);
        if let Err(reason) = verdict {
            self.violated(reason);
        }
    }

    /// Records a violation. The first one counts.
    pub(super) fn violated(&self, reason: String) {
        self.note(format_args!("VIOLATED {reason}"));
        self.violation.lock().get_or_insert(reason);
    }

    pub(super) fn violation(&self) -> Option<String> {
        self.violation.lock().clone()
    }
}
