//! `devices`: once a revocation is known, no node serves the device.
//!
//! A revocation is known when it is acknowledged, or when a node refuses the device because of it. Every operation
//! that the device begins after that must be refused. Two cases have one second more: pulls at a known head, and
//! watches, which may show writes from within that second. No device may be refused without a revocation. At the end
//! every node must refuse every revoked device.
//!
//! The verdict is unknown if no device was revoked, or if none tried a pull at a known head and a watch after that
//! second.

use super::{findings::Findings, once::Pushed};
use crate::{
    history::{Event, History, Operation, Type},
    verdict::Verdict,
};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// How long a node may serve reads without asking the leader.
const WEAK_NS: u64 = 1_000_000_000;

/// An operation of a device on a node, or a delivery of its watch.
#[derive(Deserialize)]
struct Use<'a> {
    device: &'a str,
    node: &'a str,
    /// `push`, `pull`, `session`, `opening`, `weak` or `watch`.
    #[serde(default)]
    kind: &'a str,
    /// Number of the head in a delivery.
    #[serde(default)]
    seq: u64,
}

/// State of one device.
#[derive(Default)]
struct Device<'a> {
    /// Line on which the first revocation began that may have happened.
    asked: Option<usize>,
    /// Line and time at which the revocation was first known.
    revoked: Option<(usize, u64)>,
    /// Nodes that refused it at the end.
    refused_on: BTreeSet<&'a str>,
}

impl Device<'_> {
    fn learn(&mut self, line: usize, time: u64) {
        if self.revoked.is_none_or(|(known, _)| line < known) {
            self.revoked = Some((line, time));
        }
    }

    /// Whether something that began then may no longer be shown without asking the leader.
    fn is_late(&self, begun_ns: u64) -> bool {
        self.revoked.is_some_and(|(_, time)| begun_ns > time.saturating_add(WEAK_NS))
    }
}

/// Judges every wallet of the workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let nodes = history.run().data_nodes();
    let (mut revoked, mut read, mut watched) = (false, false, false);
    for (key, operations) in history.wallets("devices") {
        let mut devices = revocations(key, &operations, &mut findings);
        for operation in operations.iter().filter(|found| is_use(found.invoke)) {
            let Some(used) = findings.value::<Use<'_>>(operation.begun, operation.invoke) else {
                continue;
            };
            let device = devices.entry(used.device).or_default();
            let is_late = device.is_late(operation.invoke.time);
            read |= used.kind == "weak" && is_late;
            watched |= operation.invoke.op == "watch" && operation.refused();
            if operation.invoke.op == "final-use" && operation.refused() {
                device.refused_on.insert(used.node);
            }
            let is_known = device.revoked.is_some_and(|(line, _)| operation.begun > line);
            if operation.ok().is_some()
                && operation.invoke.op != "watch"
                && is_known
                && (used.kind != "weak" || is_late)
            {
                findings.fail(served(key, &used, &operation.lines()));
            }
        }
        deliveries(history, key, &operations, &devices, &mut findings);
        for (name, device) in devices.iter().filter(|(_, device)| device.revoked.is_some()) {
            revoked = true;
            for node in nodes.iter().filter(|node| !device.refused_on.contains(node.as_str())) {
                findings.unclear(format!("{key}: no `final-use` shows that {node} refuses {name}"));
            }
        }
    }
    for (seen, lacking) in [
        (revoked, "no revocation was acknowledged"),
        (read, "no weak read began more than a second after a revocation"),
        (watched, "no watch of a revoked device was refused"),
        (!nodes.is_empty(), "`run` names no node"),
    ] {
        if !seen {
            findings.unclear(lacking);
        }
    }
    findings.verdict()
}

fn is_use(event: &Event) -> bool {
    ["use", "watch", "final-use"].contains(&&*event.op)
}

fn served(key: &str, used: &Use<'_>, place: &str) -> String {
    let Use { device, node, .. } = used;
    format!("{key}: served: node {node} serves {device} ({place}) after its revocation")
}

/// All devices that are to be revoked, or that a node refused.
fn revocations<'a>(
    key: &str,
    operations: &[Operation<'a>],
    findings: &mut Findings,
) -> BTreeMap<&'a str, Device<'a>> {
    let mut devices: BTreeMap<&str, Device<'_>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.invoke.op == "revoke") {
        let Some(name) = findings.value(operation.begun, operation.invoke) else { continue };
        let device = devices.entry(name).or_default();
        if operation.outcome() != Type::Fail {
            device.asked.get_or_insert(operation.begun);
        }
        if let Some((line, answer)) = operation.ok() {
            device.learn(line, answer.time);
        }
    }
    for operation in operations.iter().filter(|found| is_use(found.invoke) && found.refused()) {
        let used = findings.value::<Use<'_>>(operation.begun, operation.invoke);
        let (Some(used), Some(ended)) = (used, operation.ended) else { continue };
        let device = devices.entry(used.device).or_default();
        if device.asked.is_none_or(|asked| asked > ended) {
            findings.fail(format!(
                "{key}: invented: {} is refused as revoked ({}), and was not revoked",
                used.device,
                operation.lines()
            ));
        }
        device.learn(ended, operation.answer.map_or(0, |answer| answer.time));
    }
    devices
}

/// Checks the deliveries of watches. The arrival time of a delivery proves little. Its content does: it shows a
/// write that began too late.
fn deliveries(
    history: &History,
    key: &str,
    operations: &[Operation<'_>],
    devices: &BTreeMap<&str, Device<'_>>,
    findings: &mut Findings,
) {
    let pushes = operations.iter().filter(|operation| operation.invoke.op == "push");
    let mut writes: Vec<(u64, u64)> = Vec::new();
    for push in pushes {
        let answer = push.ok().and_then(|(line, answer)| findings.value(line, answer));
        writes.extend(answer.map(|Pushed { seq, .. }| (seq, push.invoke.time)));
    }
    let shown = history.events().filter(|(_, event)| {
        event.workload == "devices"
            && event.key == key
            && event.kind == Type::Ok
            && event.op == "use"
            && event.value["kind"] == "watch"
    });
    for (line, event) in shown {
        let Some(used) = findings.value::<Use<'_>>(line, event) else { continue };
        let Some(device) = devices.get(used.device) else { continue };
        if writes.iter().any(|(seq, begun)| *seq <= used.seq && device.is_late(*begun)) {
            let place = format!("a watch shows number {} at line {line}", used.seq);
            findings.fail(served(key, &used, &place));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, SECOND, expect};
    use serde_json::{Value, json};

    fn uses(kind: &str) -> Value {
        json!({"device": "b", "kind": kind, "node": "n1"})
    }

    fn refused(story: &mut HistoryBuilder, op: &str, mut value: Value) {
        story.begin(2, op, value.clone());
        value["refused"] = true.into();
        story.end(2, Type::Fail, value);
    }

    /// Device `b` works and is revoked. Then it does something, and at the end every data node refuses it.
    fn verdict(after: impl Fn(&mut HistoryBuilder)) -> Verdict {
        let mut story = HistoryBuilder::new("devices");
        story.nemesis("run", json!({"nodes": ["n1", "n2", "n3"], "witnesses": ["n3"]}));
        story.ok(2, "use", uses("push"), uses("push")).ok(1, "revoke", "b", "b");
        after(&mut story);
        story.later(2 * SECOND);
        refused(&mut story, "use", uses("weak"));
        refused(&mut story, "watch", json!({"device": "b", "node": "n1"}));
        for node in ["n1", "n2"] {
            refused(&mut story, "final-use", json!({"device": "b", "node": node}));
        }
        check(&story.history())
    }

    #[test]
    fn a_revoked_device_is_refused_by_every_node() {
        expect(&verdict(|_| {}), "pass");
        for (kind, after_ns, expected) in [
            ("push", 0, "fail: served: node n1"),
            ("pull", 0, "fail: served"),
            ("session", 0, "fail: served"),
            ("weak", SECOND / 2, "pass"),
            ("weak", SECOND, "fail: served"),
            ("other", 0, "fail: served"),
        ] {
            let after = |story: &mut HistoryBuilder| {
                story.later(after_ns).ok(2, "use", uses(kind), uses(kind));
            };
            expect(&verdict(after), expected);
        }
        let at_the_end = |story: &mut HistoryBuilder| {
            story.ok(2, "final-use", uses("pull"), uses("pull"));
        };
        expect(&verdict(at_the_end), "fail: served");
        let another = |story: &mut HistoryBuilder| {
            refused(story, "use", json!({"device": "c", "kind": "push", "node": "n1"}));
        };
        expect(&verdict(another), "fail: invented: c");
    }

    #[test]
    fn a_watch_shows_no_write_that_began_a_second_after_the_revocation() {
        for (write_after_ns, seq, expected) in [
            (SECOND / 2, 50, "pass"),
            (SECOND, 50, "fail: served"),
            (SECOND, 51, "fail: served"),
            (SECOND, 49, "pass"),
        ] {
            let shows = |story: &mut HistoryBuilder| {
                story.later(write_after_ns).ok(1, "push", "p", json!({"id": "p", "seq": 50}));
                let mut shown = uses("watch");
                shown["seq"] = seq.into();
                story.later(SECOND).notice(3, "use", shown);
            };
            expect(&verdict(shows), expected);
        }
    }

    #[test]
    fn a_run_without_a_revocation_proves_nothing() {
        let mut story = HistoryBuilder::new("devices");
        story.nemesis("run", json!({"nodes": ["n1"]}));
        expect(&check(&story.history()), "unknown: no revocation");
        story.ok(1, "revoke", "b", "b");
        expect(&check(&story.history()), "unknown: no `final-use` shows that n1 refuses b");
    }
}
