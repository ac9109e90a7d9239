//! `register`: the reads and writes of one wallet are linearizable.
//!
//! A wallet holds nothing or one text. A `cas` replaces the text that it expects. A `read`, and the `final` read
//! of each device, returns the present text. A write of unknown outcome may happen at any time after its start, or
//! never.
//!
//! Each text is written once, so the expected texts link all effective writes into one line. The search for a valid
//! order is therefore a walk along that line: every write, and every read of its text, takes its step as early as
//! its own start and the steps before it permit. The history is linearizable if no step comes after the end of its
//! operation.

use super::findings::Findings;
use crate::{
    history::{History, Operation, Type},
    verdict::Verdict,
};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// Content of a wallet: nothing, or a text of the history.
type Held<'a> = Option<&'a str>;

/// Operations on one wallet.
#[derive(Default)]
struct Wallet<'a> {
    /// Writes that happened or may have happened, by the text that they write.
    writes: BTreeMap<&'a str, Write<'a>>,
    /// Reads by the text that they returned.
    reads: BTreeMap<Held<'a>, Vec<Operation<'a>>>,
}

struct Write<'a> {
    operation: Operation<'a>,
    expects: Held<'a>,
}

/// Judges every wallet of the workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    for (key, operations) in history.wallets("register") {
        let wallet = Wallet::new(&operations, &mut findings);
        if let Err(reason) = wallet.order() {
            findings.fail(format!("{key}: no order of single steps explains {reason}"));
        }
    }
    findings.verdict()
}

impl<'a> Wallet<'a> {
    fn new(operations: &[Operation<'a>], findings: &mut Findings) -> Wallet<'a> {
        let mut wallet = Wallet::default();
        for operation in operations {
            let Operation { invoke, begun, .. } = *operation;
            match (invoke.op.as_str(), operation.ok()) {
                ("read" | "final", Some((line, answer))) => {
                    if let Some(held) = findings.value::<Held<'_>>(line, answer) {
                        wallet.reads.entry(held).or_default().push(*operation);
                    }
                }
                ("read" | "final", None) => {}
                ("cas", _) if operation.outcome() == Type::Fail => {}
                ("cas", _) => match (invoke.value.as_str(), Held::deserialize(&invoke.old)) {
                    (Some(text), Ok(expects)) if !wallet.writes.contains_key(text) => {
                        wallet.writes.insert(text, Write { operation: *operation, expects });
                    }
                    _ => findings.unclear(format!("line {begun}: no `cas` to a new text")),
                },
                (other, _) => {
                    findings
                        .unclear(format!("line {begun}: `{other}` is no operation of register"));
                }
            }
        }
        wallet
    }

    /// Finds a valid order. The error is an operation that has no place in it.
    fn order(&self) -> Result<(), String> {
        let mut followers: BTreeMap<Held<'a>, &str> = BTreeMap::new();
        for text in self.effective()? {
            let write = &self.writes[text];
            if let Some(other) = followers.insert(write.expects, text) {
                let other = describe(&self.writes[other].operation);
                return Err(format!(
                    "{}: {other} replaced the same text",
                    describe(&write.operation)
                ));
            }
        }
        let mut held: Held<'a> = None;
        let mut latest: Option<Operation<'a>> = None;
        loop {
            let written = latest;
            for read in self.reads.get(&held).into_iter().flatten() {
                latest = later(latest, step(written, *read)?);
            }
            let Some(text) = followers.remove(&held) else { break };
            latest = step(latest, self.writes[text].operation)?;
            held = Some(text);
        }
        match followers.values().next() {
            None => Ok(()),
            Some(text) => {
                let write = describe(&self.writes[*text].operation);
                Err(format!("{write}: the wallet never held the text that it replaced"))
            }
        }
    }

    /// Texts of the writes that must have happened: they were acknowledged, read, or replaced by such a write.
    fn effective(&self) -> Result<BTreeSet<&'a str>, String> {
        let read = self.reads.iter().filter_map(|(held, reads)| Some(((*held)?, reads[0])));
        let acknowledged = self.writes.iter().map(|(text, write)| (*text, write.operation));
        let acknowledged = acknowledged.filter(|(_, operation)| operation.ok().is_some());
        let mut found: Vec<(&str, Operation<'a>)> = read.chain(acknowledged).collect();
        let mut effective = BTreeSet::new();
        while let Some((text, needs)) = found.pop() {
            let Some(Write { operation, expects }) = self.writes.get(text) else {
                return Err(format!(
                    "{}: no write of {text:?} can have happened",
                    describe(&needs)
                ));
            };
            if effective.insert(text) {
                found.extend(expects.map(|expected| (expected, *operation)));
            }
        }
        Ok(effective)
    }
}

/// Takes the step of an operation as early as possible. A step is described by the operation at whose start it
/// happens: the one with the latest start among this operation and those before it.
fn step<'a>(
    before: Option<Operation<'a>>,
    operation: Operation<'a>,
) -> Result<Option<Operation<'a>>, String> {
    match (before, operation.ok()) {
        (Some(before), Some((ended, _))) if ended < before.begun => Err(format!(
            "{}: {} must come first, and began later than it ended",
            describe(&operation),
            describe(&before)
        )),
        _ => Ok(later(before, Some(operation))),
    }
}

/// The operation with the later start.
fn later<'a>(one: Option<Operation<'a>>, other: Option<Operation<'a>>) -> Option<Operation<'a>> {
    one.into_iter().chain(other).max_by_key(|operation| operation.begun)
}

fn describe(operation: &Operation<'_>) -> String {
    format!("`{}` of {}", operation.invoke.op, operation.lines())
}

#[cfg(test)]
mod tests;
