//! Plots of the operations: latency, rate, and a lane for each kind of operation.
//!
//! The size of a plot depends on its area, not on the number of operations. Operations with the same outcome at the
//! same spot share a dot, and a success never covers a failure.

use super::{
    canvas::{Band, Canvas},
    outcome::{Outcome, waiting},
    period::{Period, duration, round_up, seconds},
};
use crate::history::Operation;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// Dots snap to a grid with this spacing.
const DOT_SPACING: f64 = 2.0;
const LATENCY_MIN_NS: u64 = 1_000;
const LANES_MAX: usize = 30;

/// Plots each operation at its start, on a logarithmic scale.
pub(super) fn latency(canvas: &mut Canvas, operations: &[Operation<'_>], height: f64) {
    let end_ns = canvas.period.to_ns;
    let latency_ns =
        |operation: &Operation<'_>| waiting(operation, end_ns).length_ns().max(LATENCY_MIN_NS);
    let shortest_ns = operations.iter().map(latency_ns).min().unwrap_or(LATENCY_MIN_NS);
    let longest_ns = operations.iter().map(latency_ns).max().unwrap_or(LATENCY_MIN_NS);
    let lowest_decade = shortest_ns.ilog10();
    let highest_decade = longest_ns.ilog10() + 1;
    let share = |decade: f64| {
        (decade - f64::from(lowest_decade)) / f64::from(highest_decade - lowest_decade)
    };

    canvas.title("Latency of each operation, at its start");
    let band = canvas.band(height);
    for decade in lowest_decade..=highest_decade {
        canvas.level(band.y(share(decade.into())), &duration(10_u64.saturating_pow(decade)));
    }

    let snap = |position: f64| ((position / DOT_SPACING).round() * DOT_SPACING) as u32;
    for outcome in Outcome::ALL {
        let mut dots = BTreeSet::new();
        for operation in operations.iter().filter(|operation| Outcome::of(operation) == outcome) {
            let decade = (latency_ns(operation) as f64).log10();
            dots.insert((snap(canvas.x(operation.invoke.time)), snap(band.y(share(decade)))));
        }
        let mut commands = String::new();
        for (x, y) in dots {
            commands += &format!("M{x} {y}h0");
        }
        canvas.path(&format!("dots {}", outcome.name()), &commands);
    }
    canvas.time_labels();
}

/// Plots how many operations end in a second, with one line for each outcome.
pub(super) fn rate(canvas: &mut Canvas, operations: &[Operation<'_>], height: f64) {
    let bins = Bins::new(canvas.period, operations.len());
    let rates = Outcome::ALL.map(|outcome| bins.rates(operations, outcome));
    let scale = round_up(peak(&rates.concat()).ceil() as u64) as f64;

    canvas.title("Operations per second, at their end");
    let band = canvas.band(height);
    for share in [0.0, 0.5, 1.0] {
        canvas.level(band.y(share), &(scale * share).to_string());
    }

    for (outcome, rates) in Outcome::ALL.into_iter().zip(rates) {
        if peak(&rates) > 0.0 {
            let steps = bins.steps(canvas, band, &rates, scale);
            canvas.path(&format!("line {}", outcome.name()), &steps);
        }
    }
    canvas.time_labels();
}

/// Plots a lane for each kind of operation, so that the successes of one kind cannot hide the outage of another.
pub(super) fn lanes(canvas: &mut Canvas, operations: &[Operation<'_>]) {
    let mut kinds: BTreeMap<(&str, &str), Vec<Operation<'_>>> = BTreeMap::new();
    for operation in operations {
        let kind = (operation.invoke.workload.as_str(), operation.invoke.op.as_str());
        kinds.entry(kind).or_default().push(*operation);
    }
    let mut kinds: Vec<_> = kinds.into_iter().collect();

    let mut title =
        "Successes per second of each kind, and below them the waits that ended in an error"
            .to_owned();
    if kinds.len() > LANES_MAX {
        title += &format!(" (the {LANES_MAX} of {} kinds with the most errors)", kinds.len());
        kinds.sort_by_cached_key(|(_, operations)| {
            let errors = operations.iter().filter(|operation| Outcome::of(operation).is_error());
            Reverse((errors.count(), operations.len()))
        });
        kinds.truncate(LANES_MAX);
        kinds.sort_by_key(|(kind, _)| *kind);
    }

    canvas.title(&title);
    let bins = Bins::new(canvas.period, operations.len());
    for ((workload, op), operations) in kinds {
        lane(canvas, bins, &format!("{workload} {op}"), &operations);
    }
    canvas.time_labels();
}

fn lane(canvas: &mut Canvas, bins: Bins, label: &str, operations: &[Operation<'_>]) {
    let rates = bins.rates(operations, Outcome::Acknowledged);
    let peak = peak(&rates);
    let band = canvas.band(20.0);
    canvas.label(band.y(0.4), label);
    if peak > 0.0 {
        canvas.note(band.y(0.4), &format!("≤ {}/s", peak.ceil()));
        let steps = bins.steps(canvas, band, &rates, peak * 1.1);
        canvas.path("area ok", &steps);
    }

    let strip = canvas.band(5.0);
    for outcome in [Outcome::Unknown, Outcome::Failed] {
        let mut is_waiting = vec![0.0; bins.count];
        for operation in operations.iter().filter(|operation| Outcome::of(operation) == outcome) {
            let Period { from_ns, to_ns } = waiting(operation, canvas.period.to_ns);
            is_waiting[bins.number(from_ns)..=bins.number(to_ns)].fill(1.0);
        }
        if is_waiting.contains(&1.0) {
            let steps = bins.steps(canvas, strip, &is_waiting, 1.0);
            canvas.path(&format!("area {}", outcome.name()), &steps);
        }
    }
}

fn peak(rates: &[f64]) -> f64 {
    rates.iter().copied().fold(0.0, f64::max)
}

/// A period that is cut into equal parts.
#[derive(Clone, Copy)]
struct Bins {
    period: Period,
    count: usize,
}

impl Bins {
    /// Few operations get few bins, because their rate would otherwise be noise.
    fn new(period: Period, operations: usize) -> Bins {
        Bins { period, count: (operations / 50).clamp(20, 300) }
    }

    fn number(self, time_ns: u64) -> usize {
        let number = (self.period.share(time_ns) * self.count as f64) as usize;
        number.min(self.count - 1)
    }

    /// For each bin, the operations per second that ended in it with this outcome.
    fn rates(self, operations: &[Operation<'_>], outcome: Outcome) -> Vec<f64> {
        let bin_s = seconds(self.period.length_ns().max(1)) / self.count as f64;
        let mut rates = vec![0.0; self.count];
        for operation in operations.iter().filter(|operation| Outcome::of(operation) == outcome) {
            let ended_ns = waiting(operation, self.period.to_ns).to_ns;
            if ended_ns <= self.period.to_ns {
                rates[self.number(ended_ns)] += 1.0 / bin_s;
            }
        }
        rates
    }

    /// An SVG path with one step for each bin that is not zero. `scale` is the top of the band.
    fn steps(self, canvas: &Canvas, band: Band, values: &[f64], scale: f64) -> String {
        let left = canvas.x(self.period.from_ns);
        let bin_width = (canvas.x(self.period.to_ns) - left) / self.count as f64;
        let mut commands = format!("M{left} {}", band.y(0.0));
        for (number, value) in values.iter().enumerate() {
            let right = left + bin_width * (number + 1) as f64;
            let y = band.y(value / scale);
            commands += &format!("V{y:.1}");
            // A line along zero would look like a steady trickle of errors.
            commands +=
                &if *value > 0.0 { format!("H{right:.0}") } else { format!("M{right:.0} {y}") };
        }
        commands + &format!("V{}", band.y(0.0))
    }
}
