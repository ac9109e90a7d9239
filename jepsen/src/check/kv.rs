//! `kv`: the requests to any key-value service are linearizable, and no acknowledged write is lost.
//!
//! It needs only what a client of that service sees: requests, outcomes and the values of reads. Linearizability is
//! local, so each key is judged alone.
//!
//! The search follows Lowe's just-in-time linearization ("Testing for linearizability", 2017). It keeps every state
//! that the history so far allows, and lets open operations take effect only when one of them ends. Unknown outcomes
//! stay cheap: a `put` matters only if a read returned its value or a `cas` replaced it, and all `delete`s are alike,
//! so they are counted. A `cas` that deletes counts among them.

use super::{coverage::ACKNOWLEDGED_MIN, findings::Findings};
use crate::{
    history::{History, Operation, Type},
    verdict::Verdict,
};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of states in one step of the search. A dozen concurrent writes of one key stay below it.
const STATES_MAX: usize = 100_000;

/// Value of a key: nothing, or a text of the history.
type Held<'a> = Option<&'a str>;
/// The value, and the open operations that have taken effect.
type State<'a> = (Held<'a>, BTreeSet<usize>);
/// States, each with the least number of unknown `delete`s that lead to it.
type States<'a> = BTreeMap<State<'a>, usize>;

/// A read that was answered, or a write that took effect or may have.
struct Access<'a> {
    operation: Operation<'a>,
    is_read: bool,
    value: Held<'a>,
    /// The value that the key must hold: the answer of a read, or the condition of a `cas`.
    expects: Option<Held<'a>>,
    /// Line by which it has taken effect; `None` if it may never have.
    due: Option<usize>,
}

/// Judges every key of the workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let (mut acknowledged, mut has_read_a_value) = (0, false);
    for (key, operations) in history.wallets("kv") {
        acknowledged += operations.iter().filter(|operation| operation.ok().is_some()).count();
        let Some(accesses) = accesses(&operations, &mut findings) else { continue };
        has_read_a_value |= accesses.iter().any(|access| access.is_read && access.value.is_some());
        search(key, &accesses, &mut findings);
        let writes = accesses.iter().filter(|access| !access.is_read);
        let written = writes.filter_map(|write| write.operation.ok()).map(|(line, _)| line).max();
        let is_final = |operation: &Operation<'_>| {
            operation.invoke.op == "final"
                && operation.ok().is_some()
                && Some(operation.begun) > written
        };
        if written.is_some() && !operations.iter().any(is_final) {
            findings.unclear(format!("{key}: no `final` read follows the last acknowledged write"));
        }
    }
    if acknowledged < ACKNOWLEDGED_MIN || !has_read_a_value {
        findings.unclear(format!(
            "too few operations: {acknowledged} are acknowledged; it takes {ACKNOWLEDGED_MIN}, and a read of a value"
        ));
    }
    findings.verdict()
}

/// Parses the operations of one key. Returns `None` if one cannot be judged.
fn accesses<'a>(operations: &[Operation<'a>], findings: &mut Findings) -> Option<Vec<Access<'a>>> {
    let (mut accesses, mut written) = (Vec::new(), BTreeSet::new());
    // The line on which each value was first returned or replaced.
    let mut seen: BTreeMap<Held<'a>, usize> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.outcome() != Type::Fail) {
        let Operation { invoke, begun, .. } = *operation;
        let (is_read, value) = match (invoke.op.as_str(), invoke.value.as_str(), operation.ok()) {
            ("get" | "final", _, None) => continue,
            ("get" | "final", _, Some((line, answer))) => (true, findings.value(line, answer)?),
            ("put" | "cas", Some(text), _) if written.insert(text) => (false, Some(text)),
            ("delete", ..) | ("cas", None, _) => (false, None),
            _ => {
                let expected = "`get`, `final`, `delete`, or `cas` or `put` of a new text";
                findings.unclear(format!("line {begun}: no {expected}"));
                return None;
            }
        };
        let due = operation.ok().map(|(line, _)| line);
        let expects =
            if invoke.op == "cas" { Some(invoke.old.as_str()) } else { is_read.then_some(value) };
        if let (Some(held), Some(line)) = (expects, due) {
            seen.entry(held).and_modify(|first| *first = line.min(*first)).or_insert(line);
        }
        accesses.push(Access { operation: *operation, is_read, value, expects, due });
    }
    for put in accesses.iter_mut().filter(|access| access.due.is_none() && access.value.is_some()) {
        put.due = seen.get(&put.value).copied().filter(|line| *line > put.operation.begun);
    }
    Some(accesses)
}

/// Looks for an order of the accesses to one key that explains every read.
fn search(key: &str, accesses: &[Access<'_>], findings: &mut Findings) {
    let mut events = Vec::new();
    for (number, access) in accesses.iter().enumerate() {
        events.push((access.operation.begun, false, number));
        events.extend(access.due.map(|line| (line, true, number)));
    }
    events.sort_unstable();
    let mut states = States::from([((None, BTreeSet::new()), 0)]);
    let (mut open, mut deletes) = (BTreeSet::new(), 0);
    for (line, is_end, number) in events {
        let access = &accesses[number];
        if !is_end {
            match access.due {
                Some(_) => drop(open.insert(number)),
                None => deletes += usize::from(access.value.is_none()),
            }
            continue;
        }
        let Some(next) = advance(states, number, accesses, &open, deletes) else {
            return findings.unclear(format!(
                "{key}: too many writes are concurrent at line {line}; use fewer clients for each key"
            ));
        };
        if next.is_empty() {
            return findings.fail(format!("{key}: {}", explain(access, accesses)));
        }
        states = next;
        open.remove(&number);
    }
}

/// Returns the states in which the access `ending` has taken effect, or `None` if there are too many to try.
/// `deletes` is the number of unknown `delete`s that have begun.
fn advance<'a>(
    states: States<'a>,
    ending: usize,
    accesses: &[Access<'a>],
    open: &BTreeSet<usize>,
    deletes: usize,
) -> Option<States<'a>> {
    let (mut next, mut tried) = (States::new(), States::new());
    let mut waiting: Vec<_> = states.into_iter().collect();
    while let Some(((held, mut done), spent)) = waiting.pop() {
        // A read changes nothing, so it takes effect as soon as it can.
        done.extend(
            open.iter().filter(|it| accesses[**it].is_read && accesses[**it].value == held),
        );
        let is_over = done.remove(&ending);
        let known = if is_over { &mut next } else { &mut tried };
        let least = known.entry((held, done.clone())).or_insert(usize::MAX);
        let is_better = spent < *least;
        *least = spent.min(*least);
        if known.len() > STATES_MAX {
            return None;
        }
        for number in open.difference(&done).filter(|_| is_better && !is_over) {
            let Access { is_read, value, expects, .. } = accesses[*number];
            if !is_read && expects.is_none_or(|expected| expected == held) {
                waiting.push(((value, done.iter().chain([number]).copied().collect()), spent));
            } else if expects == Some(None) && spent < deletes {
                waiting.push(((None, done.clone()), spent + 1));
            }
        }
    }
    Some(next)
}

/// Names the rule that a read or a `cas` breaks.
fn explain(read: &Access<'_>, accesses: &[Access<'_>]) -> String {
    let Operation { invoke, ended, .. } = read.operation;
    if invoke.op == "cas" {
        let (lines, old) = (read.operation.lines(), &invoke.old);
        return format!("swapped: `cas` of {lines} took effect, but the key did not hold {old}");
    }
    let writes = |write: &Access<'_>| {
        !write.is_read && write.value == read.value && Some(write.operation.begun) < ended
    };
    let (rule, reason) = match invoke.op.as_str() {
        _ if read.value.is_some() && !accesses.iter().any(writes) => {
            ("invented", "no `put` can have written it")
        }
        "final" => ("lost", "a write had changed the key before this read"),
        _ => ("stale", "no order of the operations until then explains it"),
    };
    let value = read.value.map_or("nothing".to_owned(), |text| format!("{text:?}"));
    format!("{rule}: `{}` of {} returned {value}, but {reason}", invoke.op, read.operation.lines())
}

#[cfg(test)]
mod tests;
