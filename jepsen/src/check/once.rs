//! `once`: a push that is retried with the same request id takes effect once.
//!
//! One device writes each wallet, and retries a push until its outcome is known. The numbers of the acknowledged
//! pushes must fill the range from the first to the last head without gap or repeat, in the order of the pushes.
//! All answers to one id name the same number, and the wallet holds every id once. No push may be refused because
//! the head has moved: only the same request can have moved it, and its retry must get the first answer.

use super::findings::Findings;
use crate::{
    history::{History, Operation, Type},
    verdict::Verdict,
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Error code for a push on an outdated head.
const CONFLICT: &str = "conflict";

/// Value of an acknowledged push.
#[derive(Deserialize)]
pub(super) struct Pushed<'a> {
    pub(super) id: &'a str,
    pub(super) seq: u64,
}

/// Value of the final read: the ids, the head's number, and the head's number before all pushes.
#[derive(Deserialize)]
struct Content<'a> {
    #[serde(borrow)]
    elements: Vec<&'a str>,
    seq: u64,
    first: u64,
}

/// State of one id.
#[derive(Default)]
struct Push {
    /// The acknowledged number.
    seq: Option<u64>,
    /// Whether an attempt has an unknown outcome.
    unknown: bool,
    /// The highest number that was acknowledged before the first attempt.
    above: u64,
}

/// Judges every wallet of the workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    for (key, operations) in history.wallets("once") {
        let pushes = pushes(key, &operations, &mut findings);
        let finals = operations.iter().filter(|operation| operation.invoke.op == "final");
        let mut finals = finals.filter_map(Operation::ok).peekable();
        if finals.peek().is_none() {
            findings.unclear(format!("{key}: no `final` read shows what is in the wallet"));
        }
        for (line, answer) in finals {
            if let Some(content) = findings.value::<Content<'_>>(line, answer) {
                compare(&format!("{key}, line {line}"), &pushes, &content, &mut findings);
            }
        }
    }
    findings.verdict()
}

/// Checks all attempts in order.
fn pushes<'a>(
    key: &str,
    operations: &[Operation<'a>],
    findings: &mut Findings,
) -> BTreeMap<&'a str, Push> {
    let mut pushes: BTreeMap<&str, Push> = BTreeMap::new();
    let mut greatest = 0;
    for operation in operations.iter().filter(|operation| operation.invoke.op != "final") {
        let Some(id) = findings.value::<&str>(operation.begun, operation.invoke) else { continue };
        let lines = operation.lines();
        let push = pushes.entry(id).or_insert(Push { above: greatest, ..Push::default() });
        push.unknown |= operation.outcome() == Type::Info;
        if operation.denied() == Some(CONFLICT) {
            findings.fail(format!(
                "{key}: forgotten: {id:?} is refused because the head has moved ({lines}), and no other device writes here"
            ));
        }
        let Some((line, answer)) = operation.ok() else { continue };
        let Some(Pushed { id: answered, seq }) = findings.value(line, answer) else { continue };
        if answered != id {
            findings
                .fail(format!("{key}: mixed up: {id:?} gets the answer to {answered:?} ({lines})"));
        }
        if push.seq.is_some_and(|known| known != seq) {
            findings.fail(format!("{key}: twice: {id:?} has another number {seq} ({lines})"));
        }
        if push.seq.is_none() && seq <= push.above {
            findings.fail(format!(
                "{key}: order: {id:?} is number {seq} ({lines}); number {} was acknowledged before",
                push.above
            ));
        }
        push.seq.get_or_insert(seq);
        greatest = greatest.max(seq);
    }
    pushes
}

/// Compares the wallet with the pushes.
fn compare(
    place: &str,
    pushes: &BTreeMap<&str, Push>,
    content: &Content<'_>,
    findings: &mut Findings,
) {
    let mut by_number: BTreeMap<u64, &str> = BTreeMap::new();
    let mut open = 0;
    for (id, push) in pushes {
        let there = content.elements.iter().filter(|element| *element == id).count();
        if there > 1 {
            findings.fail(format!("{place}: twice: {id:?} is there {there} times"));
        }
        let Some(seq) = push.seq else {
            if push.unknown {
                findings.unclear(format!("{place}: {id:?} was not retried until it was known"));
                open += 1;
            } else if there > 0 {
                findings.fail(format!("{place}: invented: {id:?} is there, and was refused"));
            }
            continue;
        };
        if there == 0 || seq <= content.first || seq > content.seq {
            findings
                .fail(format!("{place}: lost: {id:?}, acknowledged as number {seq}, is not there"));
        }
        if let Some(other) = by_number.insert(seq, id) {
            findings.fail(format!("{place}: twice: {other:?} and {id:?} are both number {seq}"));
        }
    }
    for element in content.elements.iter().filter(|element| !pushes.contains_key(**element)) {
        findings.fail(format!("{place}: invented: {element:?} is there, and was never sent"));
    }
    let commits = content.seq.saturating_sub(content.first);
    let known = by_number.keys().filter(|seq| **seq > content.first && **seq <= content.seq);
    let more = commits - known.count() as u64;
    if more > open {
        findings.fail(format!("{place}: twice: {more} commits belong to no push"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::{Value, json};

    fn pushed(id: &str, seq: u64) -> Value {
        json!({"id": id, "seq": seq})
    }

    /// `a` gets number 5. `b` is retried after an unknown outcome and gets the given number. `c` is refused.
    fn story(b: u64) -> HistoryBuilder {
        let mut story = HistoryBuilder::new("once");
        story.ok(1, "push", "a", pushed("a", 5));
        story.begin(1, "push", "b").end(1, Type::Info, "b");
        story.ok(3, "retry", "b", pushed("b", b));
        story.begin(3, "push", "c").end(3, Type::Fail, "c");
        story
    }

    fn verdict(story: &mut HistoryBuilder, elements: &[&str], seq: u64) -> Verdict {
        let content = json!({"elements": elements, "seq": seq, "first": 4});
        check(&story.ok(9, "final", Value::Null, content).history())
    }

    #[test]
    fn every_push_is_there_once_with_its_number() {
        for (b, elements, seq, expected) in [
            (6, &["a", "b"][..], 6, "pass"),
            (7, &["a", "b"], 7, "fail: twice: 1 commits"),
            (6, &["a", "b"], 7, "fail: twice: 1 commits"),
            (6, &["a", "b", "b"], 6, "fail: twice: \"b\""),
            (5, &["a", "b"], 6, "fail: twice: \"a\" and \"b\""),
            (6, &["a"], 6, "fail: lost: \"b\""),
            (6, &["a", "b"], 5, "fail: lost: \"b\""),
            (6, &["a", "b", "c"], 6, "fail: invented: \"c\""),
            (6, &["a", "b", "d"], 6, "fail: invented: \"d\""),
            (4, &["a", "b"], 6, "fail: order: \"b\""),
            (u64::MAX, &["a", "b"], 0, "fail: lost"),
        ] {
            expect(&verdict(&mut story(b), elements, seq), expected);
        }
        expect(&check(&story(6).history()), "unknown: no `final` read");
    }

    #[test]
    fn a_retry_gets_the_first_answer() {
        for (answer, expected) in [
            (pushed("b", 6), "pass"),
            (pushed("b", 7), "fail: twice: \"b\" has another number"),
            (pushed("a", 6), "fail: mixed up"),
        ] {
            let mut story = story(6);
            expect(&verdict(story.ok(4, "retry", "b", answer), &["a", "b"], 6), expected);
        }
        let mut refused = story(6);
        let denied = json!({"asked": "b", "denied": "conflict"});
        refused.begin(5, "retry", "b").end(5, Type::Fail, denied);
        expect(&verdict(&mut refused, &["a", "b"], 6), "fail: forgotten");
        let mut unknown = story(6);
        unknown.begin(5, "push", "d").end(5, Type::Info, "d");
        expect(&verdict(&mut unknown, &["a", "b"], 6), "unknown: \"d\" was not retried");
    }
}
