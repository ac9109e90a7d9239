//! Draws a violation with the operations that prove it.
//!
//! The bars of these operations show the order of their starts and ends, not their durations: a write of a millisecond
//! may prove that a read a minute later is wrong.

use super::{
    canvas::{Bar, shortened},
    citation::Citation,
    evidence::{Evidence, Role},
    outcome::{Outcome, waiting},
    period::{Period, duration, seconds},
    timeline::Timeline,
};
use crate::history::{History, Operation, Process, Type};
use maud::{Markup, html};
use serde_json::Value;
use std::collections::BTreeSet;

/// Longer values and errors are cut. The history has them in full.
const CHARACTERS_MAX: usize = 140;
/// A longer text in a value keeps only so many characters at its start and at its end. The values of a run share a
/// long prefix.
const TEXT_HEAD: usize = 4;
const TEXT_TAIL: usize = 14;

/// A broken rule, and its evidence.
pub(super) struct Violation<'a> {
    /// Its number on the page, from 1.
    pub(super) number: usize,
    pub(super) checker: &'a str,
    pub(super) reason: &'a str,
    /// The time that the reason cites.
    outage: Option<Period>,
    /// The operations of the reason's subject, if the reason cites a time.
    affected: Vec<Operation<'a>>,
    evidence: Evidence<'a>,
}

impl<'a> Violation<'a> {
    /// Returns `None` if the reason cites nothing in the history.
    pub(super) fn new(
        number: usize,
        checker: &'a str,
        reason: &'a str,
        history: &History,
        entries: &[Operation<'a>],
    ) -> Option<Violation<'a>> {
        let citation = Citation::new(reason, history);
        let subject: Vec<Operation<'a>> =
            entries.iter().filter(|entry| citation.is_about(entry.invoke)).copied().collect();
        let outage = citation.period;
        if outage.is_none() {
            let evidence = Evidence::new(&citation, entries, &subject);
            let violation =
                Violation { number, checker, reason, outage, affected: Vec::new(), evidence };
            return (!violation.evidence.0.is_empty()).then_some(violation);
        }

        // An outage without a known subject concerns all clients.
        let requests = |entries: &[Operation<'a>]| -> Vec<Operation<'a>> {
            entries.iter().filter(|entry| entry.invoke.kind == Type::Invoke).copied().collect()
        };
        let subject = if subject.is_empty() { requests(entries) } else { subject };
        let evidence = Evidence::new(&citation, entries, &subject);
        Some(Violation { number, checker, reason, outage, affected: requests(&subject), evidence })
    }

    /// Its mark on a time axis: the cited time, or else the last cited operation.
    pub(super) fn bar(&self) -> Option<Bar> {
        let period = self.outage.or_else(|| {
            let (_, cited) = self.evidence.0.values().rfind(|(role, _)| *role == Role::Cited)?;
            Some(waiting(cited, cited.invoke.time))
        })?;
        Some(Bar { period, name: self.number.to_string(), class: "violation".to_owned() })
    }

    pub(super) fn draw(&self, timeline: &Timeline) -> Markup {
        html! {
            @if let Some(bar) = self.outage.and(self.bar()) {
                (timeline.close_up(&self.affected, self.checker, bar))
            }
            @if !self.evidence.0.is_empty() {
                div.scroll { (self.table()) }
            }
        }
    }

    fn table(&self) -> Markup {
        let mut lines = BTreeSet::new();
        for (_, operation) in self.evidence.0.values() {
            lines.insert(operation.begun);
            lines.extend(operation.ended);
        }
        let headings = [
            "role",
            "lines",
            "start",
            "latency",
            "process",
            "key",
            "operation",
            "outcome",
            "order of starts and ends",
        ];
        html! {
            table.proof {
                tr { @for heading in headings { th { (heading) } } }
                @for (role, operation) in self.evidence.0.values() {
                    (row(*role, operation, &lines))
                }
            }
        }
    }
}

/// The row of an operation. `lines` has the starts and ends of all rows, each of which gets the same width.
fn row(role: Role, operation: &Operation<'_>, lines: &BTreeSet<usize>) -> Markup {
    let Operation { invoke, begun, ended, .. } = *operation;
    let line_percent = 100.0 / lines.len() as f64;
    let left = line_percent * lines.range(..begun).count() as f64;
    let covered = lines.range(begun..=ended.unwrap_or(usize::MAX)).count();
    // The gap shows that an operation ended before the next one began.
    let width = line_percent * (covered as f64 - 0.5);
    let is_request = invoke.kind == Type::Invoke;
    let class = if is_request { Outcome::of(operation) } else { Outcome::Refused }.name();

    html! {
        tr.cited[role == Role::Cited] {
            td { (role.name()) }
            td { (begun) @if let Some(ended) = ended.filter(|_| is_request) { "–" (ended) } }
            td { (format!("{:.3} s", seconds(invoke.time))) }
            td {
                @if let Some((from_ns, to_ns)) = operation.times().filter(|_| is_request) {
                    (duration(to_ns - from_ns))
                }
            }
            td { @if let Process::Client(process) = invoke.process { (process) } @else { "harness" } }
            td { (shortened(&invoke.key, 30)) }
            td.text { (request(operation)) }
            td.text { @if is_request { (response(operation)) } }
            td.order { div class=(class) style=(format!("margin-left:{left:.1}%;width:{width:.1}%")) {} }
        }
    }
}

/// The operation with its arguments: `cas "a" → "b"`.
fn request(operation: &Operation<'_>) -> String {
    let invoke = operation.invoke;
    let text = match abbreviated(&invoke.value) {
        value if invoke.op == "cas" => format!("cas {} → {value}", abbreviated(&invoke.old)),
        Value::Null => invoke.op.clone(),
        value => format!("{} {value}", invoke.op),
    };
    shortened(&text, CHARACTERS_MAX)
}

/// The outcome, with the error or the value that was returned.
fn response(operation: &Operation<'_>) -> String {
    let outcome = Outcome::of(operation).name();
    let is_read =
        operation.ok().is_some() && matches!(&*operation.invoke.op, "get" | "read" | "final");
    let text = match operation.answer {
        None => format!("{outcome}: no end"),
        Some(answer) if !answer.error.is_empty() => format!("{outcome}: {}", answer.error),
        Some(answer) if answer.value.is_null() && is_read => format!("{outcome}: nothing"),
        Some(answer) if answer.value.is_null() || answer.value == operation.invoke.value => {
            outcome.to_owned()
        }
        Some(answer) => format!("{outcome}: {}", abbreviated(&answer.value)),
    };
    shortened(&text, CHARACTERS_MAX)
}

/// The value without the middle of its long texts.
fn abbreviated(value: &Value) -> Value {
    match value {
        Value::String(text) if text.chars().count() > TEXT_HEAD + TEXT_TAIL + 1 => {
            let head = text.chars().take(TEXT_HEAD);
            let tail = text.chars().skip(text.chars().count() - TEXT_TAIL);
            Value::String(head.chain(['…']).chain(tail).collect())
        }
        Value::Array(items) => items.iter().map(abbreviated).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.clone(), abbreviated(field))).collect()
        }
        _ => value.clone(),
    }
}
