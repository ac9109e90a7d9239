//! Selects the few operations that prove a violation.
//!
//! A checker cites the operation that breaks a rule, or a time. A wrong answer is explained by the write of its value,
//! by the operations that had ended before it began, and by those that ran beside it. An outage is explained by the
//! operations that suffered, and by the successes on both sides of it.

use super::{
    citation::Citation,
    outcome::{Outcome, waiting},
    period::{Period, SECOND_NS},
};
use crate::history::{History, Operation};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The most operations in one role.
const PER_ROLE_MAX: usize = 8;

/// Why an operation is part of the evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Cited,
    Source,
    Before,
    Concurrent,
    During,
    After,
    Last,
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        match self {
            Role::Cited => "cited",
            Role::Source => "source of a value",
            Role::Before => "last before",
            Role::Concurrent => "concurrent",
            Role::During => "during",
            Role::After => "first after",
            Role::Last => "at the end",
        }
    }
}

/// Operations with their roles, by their first lines.
#[derive(Default)]
pub(super) struct Evidence<'a>(pub(super) BTreeMap<usize, (Role, Operation<'a>)>);

/// All operations in the order of their starts. An event without a request, such as a delivery or a probe, counts as an
/// operation that begins and ends on its line.
pub(super) fn entries(history: &History) -> Vec<Operation<'_>> {
    let mut entries: Vec<Operation<'_>> = history.operations().collect();
    let paired: BTreeSet<usize> =
        entries.iter().flat_map(|entry| entry.ended.into_iter().chain([entry.begun])).collect();
    for (line, event) in history.events().filter(|(line, _)| !paired.contains(line)) {
        entries.push(Operation {
            invoke: event,
            begun: line,
            answer: Some(event),
            ended: Some(line),
        });
    }
    entries.sort_by_key(|entry| entry.begun);
    entries
}

impl<'a> Evidence<'a> {
    /// Selects among all [`entries`] of a history. `subject` has those that the citation is about.
    pub(super) fn new(
        citation: &Citation<'_>,
        entries: &[Operation<'a>],
        subject: &[Operation<'a>],
    ) -> Evidence<'a> {
        let is_cited = |entry: &&Operation<'a>| {
            citation.lines.iter().any(|line| *line == entry.begun || Some(*line) == entry.ended)
        };
        let cited: Vec<Operation<'a>> = entries.iter().filter(is_cited).copied().collect();
        let mut evidence = Evidence::default();
        evidence.add(Role::Cited, &cited);

        if let Some(period) = citation.period {
            evidence.add_outage(period, subject);
            return evidence;
        }

        let quoted = subject.iter().filter(|entry| {
            texts(&entry.invoke.value).into_iter().any(|text| citation.quotes(text))
        });
        evidence.add(Role::Source, quoted);
        for operation in &cited {
            evidence.add_neighbours(operation, subject);
        }
        evidence.add_writes_of_values(subject);
        if cited.is_empty() {
            evidence.add(Role::Last, subject.iter().rev());
        }
        evidence
    }

    /// Adds the first operations of a role. An operation keeps its first role.
    fn add<'b>(&mut self, role: Role, operations: impl IntoIterator<Item = &'b Operation<'a>>)
    where
        'a: 'b,
    {
        for operation in operations.into_iter().take(PER_ROLE_MAX) {
            self.0.entry(operation.begun).or_insert((role, *operation));
        }
    }

    /// Adds the last success of each kind that precedes an operation, and the concurrent ones that may have had an effect.
    fn add_neighbours(&mut self, operation: &Operation<'a>, subject: &[Operation<'a>]) {
        let has_ended =
            |other: &&Operation<'a>| other.ended.is_some_and(|line| line < operation.begun);
        self.add(Role::Before, &first_success_of_each_kind(subject.iter().rev().filter(has_ended)));

        let concurrent = subject.iter().filter(|other| {
            let has_begun = operation.ended.is_none_or(|line| other.begun < line);
            let may_have_effect =
                matches!(Outcome::of(other), Outcome::Acknowledged | Outcome::Unknown);
            has_begun && !has_ended(other) && may_have_effect
        });
        self.add(Role::Concurrent, concurrent);
    }

    /// Adds the first request of each value that the evidence so far has returned or expected.
    fn add_writes_of_values(&mut self, subject: &[Operation<'a>]) {
        let mut values = BTreeSet::new();
        for (role, operation) in self.0.values().filter(|(role, _)| *role != Role::Concurrent) {
            values.extend(operation.invoke.old.as_str().filter(|_| *role == Role::Cited));
            if let Some(answer) = operation.answer {
                values.extend(answer.value.as_str());
                values.extend(answer.value["device"].as_str());
            }
        }
        let writes = subject
            .iter()
            .filter(|entry| entry.invoke.value.as_str().is_some_and(|text| values.remove(text)));
        self.add(Role::Source, writes);
    }

    /// Adds a sample of the operations that failed or were slow in a period, and the successes of their kinds around them.
    fn add_outage(&mut self, period: Period, subject: &[Operation<'a>]) {
        let has_suffered = |operation: &&Operation<'a>| {
            let wait = waiting(operation, period.to_ns);
            let is_bad = Outcome::of(operation).is_error() || wait.length_ns() > SECOND_NS;
            is_bad && wait.overlaps(period)
        };
        let suffered: Vec<&Operation<'a>> = subject.iter().filter(has_suffered).collect();
        let (Some(first), Some(last)) = (suffered.first(), suffered.last()) else { return };
        let stride = suffered.len().div_ceil(PER_ROLE_MAX);
        self.add(Role::During, suffered.iter().copied().step_by(stride));

        let kinds: BTreeSet<&str> =
            suffered.iter().map(|operation| &*operation.invoke.op).collect();
        let alike = subject.iter().filter(|operation| kinds.contains(&*operation.invoke.op));
        let earlier = alike.clone().rev().filter(|operation| operation.begun < first.begun);
        self.add(Role::Before, &first_success_of_each_kind(earlier));
        let later = alike.filter(|operation| operation.begun > last.begun);
        self.add(Role::After, &first_success_of_each_kind(later));
    }
}

fn first_success_of_each_kind<'a: 'b, 'b>(
    operations: impl Iterator<Item = &'b Operation<'a>>,
) -> Vec<Operation<'a>> {
    let mut kinds = BTreeSet::new();
    let successes = operations.filter(|operation| Outcome::of(operation) == Outcome::Acknowledged);
    successes.filter(|operation| kinds.insert(&operation.invoke.op)).copied().collect()
}

/// All texts in a value.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::Object(fields) => fields.values().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}
