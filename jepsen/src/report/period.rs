//! Periods on the clock of a history, and times as people read them.

pub(super) const SECOND_NS: u64 = 1_000_000_000;

/// A period that includes both of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Period {
    pub(super) from_ns: u64,
    pub(super) to_ns: u64,
}

impl Period {
    pub(super) fn length_ns(self) -> u64 {
        self.to_ns.saturating_sub(self.from_ns)
    }

    pub(super) fn overlaps(self, other: Period) -> bool {
        self.from_ns <= other.to_ns && other.from_ns <= self.to_ns
    }

    /// The position of a moment, from 0 at the start to 1 at the end. Moments outside count as the nearer end.
    pub(super) fn share(self, time_ns: u64) -> f64 {
        let passed_ns = time_ns.min(self.to_ns).saturating_sub(self.from_ns);
        passed_ns as f64 / self.length_ns().max(1) as f64
    }
}

pub(super) fn seconds(time_ns: u64) -> f64 {
    time_ns as f64 / SECOND_NS as f64
}

/// A duration in its largest unit, with at most one decimal: `2.5 ms`.
pub(super) fn duration(duration_ns: u64) -> String {
    let (unit_ns, unit) = match duration_ns {
        SECOND_NS.. => (1e9, "s"),
        1_000_000.. => (1e6, "ms"),
        _ => (1e3, "µs"),
    };
    let tenths = (duration_ns as f64 / unit_ns * 10.0).round();
    format!("{} {unit}", tenths / 10.0)
}

/// The least of 1, 2, 5, 10, 20, … that is not below `value`.
pub(super) fn round_up(value: u64) -> u64 {
    let decade = 10_u64.pow(value.max(1).ilog10());
    let steps = [1, 2, 5, 10].map(|factor| decade.saturating_mul(factor));
    steps.into_iter().find(|step| *step >= value).unwrap_or(value)
}
