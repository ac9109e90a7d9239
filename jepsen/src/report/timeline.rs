//! Draws the faults, the leaders and the operations of a history on one time axis.

use super::{
    canvas::{Bar, Canvas},
    outcome::{Outcome, waiting},
    period::{Period, seconds},
    plots,
};
use crate::{
    faults::{Fault, faults},
    history::{History, Leader, Operation, Phase, State},
};
use maud::{Markup, html};
use std::collections::{BTreeMap, BTreeSet};

/// The most rows of faults, and of leaders.
const ROWS_MAX: usize = 64;
/// Number of classes `node-N` in the style sheet.
const NODE_COLORS: usize = 8;
const NO_LEADER: &str = "no-leader";

/// The faults and leaders of a history.
pub(super) struct Timeline {
    /// From the first event to the last.
    pub(super) period: Period,
    faults: Vec<Fault>,
    /// The terms of each group in order.
    terms: BTreeMap<u64, Vec<Term>>,
    /// The nodes that have led a group, sorted.
    leaders: Vec<String>,
}

/// A time in which a group had the same leader, or none.
struct Term {
    period: Period,
    leader: Option<String>,
}

impl Timeline {
    pub(super) fn new(history: &History) -> Timeline {
        let from_ns = history.events().next().map_or(0, |(_, event)| event.time);
        let period = Period { from_ns, to_ns: history.end_ns() };

        let mut faults = faults(history);
        faults.retain(|fault| fault.state != State::Skipped);

        // The harness follows the leaders only until the cluster has healed.
        let known_ns = history.reached(Phase::Healed).map_or(period.to_ns, |(_, time_ns)| time_ns);
        let mut terms: BTreeMap<u64, Vec<Term>> = BTreeMap::new();
        let mut leaders = BTreeSet::new();
        for (from_ns, Leader { group, node, .. }) in history.of_harness("leader") {
            let terms = terms.entry(group).or_default();
            if let Some(previous) = terms.last_mut() {
                previous.period.to_ns = from_ns;
            }
            leaders.extend(node.clone());
            terms.push(Term { period: Period { from_ns, to_ns: known_ns }, leader: node });
        }
        Timeline { period, faults, terms, leaders: leaders.into_iter().collect() }
    }

    /// Draws the whole history. `violations` has one row of bars for each checker.
    pub(super) fn overview(
        &self,
        operations: &[Operation<'_>],
        violations: &BTreeMap<&str, Vec<Bar>>,
    ) -> Markup {
        let mut canvas = self.canvas(self.period, violations);
        plots::latency(&mut canvas, operations, 220.0);
        plots::rate(&mut canvas, operations, 110.0);
        plots::lanes(&mut canvas, operations);
        html! {
            (self.legend(operations))
            (canvas.finish("Faults, leaders, latencies and rates over time"))
            (self.fault_table())
        }
    }

    /// Draws a violation that lasts for a time, with half of that time before it and after it.
    pub(super) fn close_up(&self, operations: &[Operation<'_>], checker: &str, bar: Bar) -> Markup {
        let margin_ns = bar.period.length_ns() / 2;
        let period = Period {
            from_ns: bar.period.from_ns.saturating_sub(margin_ns),
            to_ns: bar.period.to_ns.saturating_add(margin_ns),
        };
        let mut operations = operations.to_vec();
        operations.retain(|operation| waiting(operation, period.to_ns).overlaps(period));

        let mut canvas = self.canvas(period, &[(checker, vec![bar])].into());
        plots::latency(&mut canvas, &operations, 100.0);
        plots::lanes(&mut canvas, &operations);
        canvas.finish("Faults, leaders and operations around the violation")
    }

    /// A drawing of a period that begins with the rows of violations, faults and leaders.
    fn canvas(&self, period: Period, violations: &BTreeMap<&str, Vec<Bar>>) -> Canvas {
        let mut faults: BTreeMap<&str, Vec<Bar>> = BTreeMap::new();
        for fault in self.faults.iter().filter(|fault| duration_of(fault).overlaps(period)) {
            let bar =
                Bar { period: duration_of(fault), name: targets(fault), class: "fault".into() };
            faults.entry(&fault.name).or_default().push(bar);
        }
        let shaded = faults.values().flatten().map(|bar| bar.period).collect();
        let mut canvas = Canvas::new(period, shaded);

        for (title, rows) in [("Violations", violations), ("Faults and their targets", &faults)] {
            if !rows.is_empty() {
                canvas.title(title);
            }
            for (label, bars) in rows.iter().take(ROWS_MAX) {
                canvas.row(label, bars);
            }
        }

        if !self.terms.is_empty() {
            canvas.title("Leaders, as the nodes report them");
        }
        for (group, terms) in self.terms.iter().take(ROWS_MAX) {
            let terms = terms.iter().filter(|term| term.period.overlaps(period));
            let bars: Vec<Bar> = terms.map(|term| self.leader_bar(term)).collect();
            canvas.row(&format!("group {group}"), &bars);
        }
        canvas
    }

    fn leader_bar(&self, term: &Term) -> Bar {
        let (name, class) = match &term.leader {
            Some(node) => (node.clone(), self.class_of(node)),
            None => ("none".to_owned(), NO_LEADER.to_owned()),
        };
        Bar { period: term.period, name, class }
    }

    fn class_of(&self, node: &String) -> String {
        let place = self.leaders.binary_search(node).unwrap_or_default();
        format!("node-{}", place % NODE_COLORS)
    }

    fn legend(&self, operations: &[Operation<'_>]) -> Markup {
        let count = |outcome: Outcome| {
            operations.iter().filter(|operation| Outcome::of(operation) == outcome).count()
        };
        html! {
            p.legend {
                span { "Operations:" }
                @for outcome in Outcome::ALL {
                    span { i class=(outcome.name()) {} (count(outcome)) " " (outcome.name()) } " "
                }
                @if !self.terms.is_empty() {
                    span { "Leaders:" }
                    @for node in &self.leaders {
                        span { i class=(self.class_of(node)) {} (node) } " "
                    }
                    span { i class=(NO_LEADER) {} "none" }
                }
            }
        }
    }

    /// Lists the faults, because a short bar has no room for all of its targets.
    fn fault_table(&self) -> Markup {
        html! {
            @if !self.faults.is_empty() {
                details {
                    summary { "All faults" }
                    table {
                        tr { th { "line" } th { "from" } th { "to" } th { "fault" } th { "targets" } }
                        @for fault in &self.faults {
                            tr {
                                td { (fault.line) }
                                td { (format!("{:.1} s", seconds(fault.since_ns))) }
                                td { (format!("{:.1} s", seconds(fault.stop_ns))) }
                                td { (fault.name) }
                                td.text { (targets(fault)) }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn duration_of(fault: &Fault) -> Period {
    Period { from_ns: fault.since_ns, to_ns: fault.stop_ns }
}

/// The targets of a fault, or why it may not have been in place.
fn targets(fault: &Fault) -> String {
    let targets = fault.targets.join(" ");
    if fault.state == State::Installed {
        return targets;
    }
    format!("not installed: {} {targets}", fault.reason)
}
