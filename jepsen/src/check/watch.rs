//! `watch`: no acknowledged push is lost, and every watcher gets each commit once and in order.
//!
//! Devices push unique ids. A watcher opens at a sequence number. Each delivery covers the commits after the
//! previous delivery, up to its own number. A device that reads the whole wallet at the end counts as a watcher from
//! number 0 with a single delivery.
//!
//! A delivery is *live* if an open stream brought it. The others are answers to pulls and prove nothing about
//! streams.

use super::{findings::Findings, once::Pushed};
use crate::{
    history::{Event, History, Operation, Type},
    verdict::Verdict,
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Value of an event of a watcher: it opens at a number, gets a delivery, or ends at a number.
#[derive(Deserialize)]
struct Notice<'a> {
    /// `None` for the last number of the wallet itself.
    watcher: Option<&'a str>,
    #[serde(default)]
    seq: u64,
    #[serde(borrow, default)]
    ids: Vec<&'a str>,
    #[serde(default)]
    live: bool,
}

/// Deliveries to one watcher.
#[derive(Default)]
struct Watcher<'a> {
    /// Number at which it first opened.
    base: u64,
    /// Number of the last delivery.
    seq: u64,
    /// Ids, each with the line of its delivery.
    ids: BTreeMap<&'a str, usize>,
    /// Number at which it ended.
    last: Option<u64>,
}

/// State of one wallet.
#[derive(Default)]
struct Wallet<'a> {
    key: &'a str,
    pushes: BTreeMap<&'a str, Operation<'a>>,
    /// Ranges of numbers that hold the commits of the ids known to be in the wallet.
    places: BTreeMap<&'a str, (u64, u64)>,
    watchers: BTreeMap<&'a str, Watcher<'a>>,
    last: Option<u64>,
    live: bool,
}

/// Judges every wallet of the workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let mut wallets: BTreeMap<&str, Wallet<'_>> = BTreeMap::new();
    for (key, operations) in history.wallets("watch") {
        let wallet = wallets.entry(key).or_insert(Wallet { key, ..Wallet::default() });
        operations.iter().for_each(|operation| wallet.push(operation, &mut findings));
    }
    for (line, event) in history.events().filter(|(_, event)| event.workload == "watch") {
        let wallet = wallets.entry(&event.key);
        let wallet = wallet.or_insert(Wallet { key: &event.key, ..Wallet::default() });
        if event.kind == Type::Ok {
            wallet.notice(line, event, &mut findings);
        }
    }
    wallets.values().for_each(|wallet| wallet.compare(&mut findings));
    if !wallets.values().any(|wallet| wallet.live) {
        findings.unclear("no open stream brought a delivery");
    }
    findings.verdict()
}

impl<'a> Wallet<'a> {
    fn push(&mut self, operation: &Operation<'a>, findings: &mut Findings) {
        if operation.invoke.op != "push" {
            return;
        }
        let Some(id) = findings.value::<&str>(operation.begun, operation.invoke) else { return };
        self.pushes.insert(id, *operation);
        let Some((line, answer)) = operation.ok() else { return };
        if let Some(Pushed { seq, .. }) = findings.value(line, answer) {
            self.places.insert(id, (seq, seq));
        }
    }

    fn notice(&mut self, line: usize, event: &'a Event, findings: &mut Findings) {
        if !["open", "see", "final"].contains(&&*event.op) {
            return;
        }
        let Some(notice) = findings.value::<Notice<'a>>(line, event) else { return };
        let Some(name) = notice.watcher else {
            self.last = Some(notice.seq);
            return;
        };
        if event.op == "open" {
            let opened = Watcher { base: notice.seq, seq: notice.seq, ..Watcher::default() };
            self.watchers.entry(name).or_insert(opened);
            return;
        }
        let key = self.key;
        let Some(watcher) = self.watchers.get_mut(name) else {
            return findings.unclear(format!("{key}: line {line}: watcher {name} has not opened"));
        };
        if event.op == "final" {
            watcher.last = Some(notice.seq);
            return;
        }
        self.live |= notice.live;
        let before = std::mem::replace(&mut watcher.seq, notice.seq);
        if notice.seq <= before {
            findings.fail(format!(
                "{key}: order: watcher {name} gets number {} at line {line} after number {before}",
                notice.seq
            ));
        }
        for id in notice.ids {
            let mut fail = |rule: &str| {
                findings.fail(format!(
                    "{key}: {rule}: watcher {name} gets {id:?} at line {line}, between numbers {before} and {}",
                    notice.seq
                ));
            };
            let push = self.pushes.get(id);
            if push.is_none_or(|push| push.outcome() == Type::Fail || push.begun > line) {
                fail("invented");
            } else if watcher.ids.insert(id, line).is_some() {
                fail("twice");
            } else {
                let place = self.places.entry(id).or_insert((before.saturating_add(1), notice.seq));
                if place.0 > notice.seq || place.1 <= before {
                    fail("order");
                }
            }
        }
    }

    /// Checks that every watcher got all pushes in its range, and reached the last commit.
    fn compare(&self, findings: &mut Findings) {
        let key = self.key;
        let Some(end) = self.last else {
            return findings.unclear(format!("{key}: no `final` shows where the wallet ends"));
        };
        if self.watchers.is_empty() {
            findings.unclear(format!("{key}: no watcher opened"));
        }
        for (name, watcher) in &self.watchers {
            match watcher.last {
                None => findings.unclear(format!("{key}: watcher {name} has no `final`")),
                Some(last) if last != end => findings.fail(format!(
                    "{key}: missed: watcher {name} ends at number {last}, the wallet at number {end}"
                )),
                Some(_) => {}
            }
            for (id, (first, last)) in &self.places {
                let covered = *first > watcher.base && *last <= watcher.seq;
                if covered && !watcher.ids.contains_key(id) {
                    findings.fail(format!(
                        "{key}: missed: watcher {name} got numbers {} to {} without {id:?}",
                        watcher.base, watcher.seq
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::{Value, json};

    type Delivery<'a> = (u64, &'a [&'a str]);

    /// Pushes `a`, `b` and `c` get the numbers 5, 6 and 7. `u` has an unknown outcome, `f` failed. Each watcher opens
    /// at number 4 and gets these deliveries. The wallet ends at number 7.
    fn verdict(watchers: &[&[Delivery<'_>]]) -> Verdict {
        let mut story = HistoryBuilder::new("watch");
        for (id, seq) in [("a", 5), ("b", 6), ("c", 7)] {
            story.ok(1, "push", id, json!({"id": id, "seq": seq}));
        }
        story.begin(1, "push", "u").end(1, Type::Info, "u");
        story.begin(2, "push", "f").end(2, Type::Fail, "f");
        for (number, deliveries) in watchers.iter().enumerate() {
            let name = format!("w{number}");
            story.notice(8, "open", json!({"watcher": name, "node": "n1", "seq": 4}));
            let mut last = 4;
            for (seq, ids) in *deliveries {
                last = *seq;
                let value = json!({"watcher": name, "seq": seq, "ids": ids, "live": true});
                story.notice(8, "see", value);
            }
            story.notice(8, "final", json!({"watcher": name, "seq": last}));
        }
        check(&story.ok(3, "final", Value::Null, json!({"seq": 7})).history())
    }

    #[test]
    fn each_watcher_gets_each_commit_once_and_in_order() {
        let whole: &[Delivery<'_>] = &[(5, &["a"]), (7, &["b", "c"])];
        let cases: [(&[Delivery<'_>], &str); 11] = [
            (&[(5, &["a"]), (6, &["b"]), (7, &["c"])], "pass"),
            (&[(5, &["a"]), (7, &["c", "b"])], "pass"),
            (&[(5, &["a"]), (7, &["c"])], "fail: missed: watcher w0 got numbers 4 to 7"),
            (&[(5, &["a"]), (6, &["b"])], "fail: missed: watcher w0 ends at number 6"),
            (&[], "fail: missed: watcher w0 ends at number 4"),
            (&[(5, &["a"]), (6, &["b"]), (7, &["b", "c"])], "fail: twice"),
            (&[(5, &["a"]), (7, &["b", "c"]), (7, &[])], "fail: order"),
            (&[(5, &["a"]), (6, &["c"]), (7, &["b"])], "fail: order"),
            (&[(5, &[]), (6, &["a", "b"]), (7, &["c"])], "fail: order"),
            (&[(7, &["a", "b", "c", "x"])], "fail: invented"),
            (&[(7, &["a", "b", "c", "f"])], "fail: invented"),
        ];
        for (deliveries, expected) in cases {
            expect(&verdict(&[deliveries, whole]), expected);
        }
        let with_unknown: &[Delivery<'_>] = &[(5, &["a"]), (7, &["b", "c", "u"])];
        expect(&verdict(&[with_unknown, with_unknown]), "pass");
        expect(&verdict(&[with_unknown, whole]), "fail: missed: watcher w1");
        expect(&verdict(&[]), "unknown: no watcher opened");
    }
}
