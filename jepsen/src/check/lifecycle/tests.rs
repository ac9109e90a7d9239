//! A right history, and one wrong answer after the other in it.

use super::*;
use crate::check::story::{HistoryBuilder, expect};
use serde_json::{Value, json};

const KEPT: &str = "lifecycle-1";
const ERASED: &str = "lifecycle-2";

/// Label, key, op, outcome and value of an operation.
type Line = (&'static str, &'static str, &'static str, Type, Value);

fn right() -> Vec<Line> {
    let ok = |label, key, op, value| (label, key, op, Type::Ok, value);
    let step = |op, value| ok(op, CLUSTER, op, value);
    let refused = |label, key, op, mut value: Value| {
        value["refused"] = true.into();
        (label, key, op, Type::Fail, value)
    };
    let push = |label, name, value| ok(label, KEPT, "push", json!({"name": name, "value": value}));
    let list = |label, names| ok(label, CLUSTER, "backups", json!({"names": names, "min": 2}));
    let state = |records| json!({"records": records, "active": ["d1", "d3"]});
    let newest = json!({"a": "v3", "b": "v4"});
    let mut lines = vec![
        step("schedule", Value::Null),
        step("foreign-key", json!({"locked": true, "leads": [], "serves": false})),
        step("restore-step", json!({"accepted": false})),
        step("bar", json!({"admitted": 0})),
        step("retention", json!(null)),
        step("wake", json!(null)),
        step("passing-read-error", json!(null)),
        step("last-bar", json!(null)),
        step("barred", json!({"admitted": 0})),
        list("first list", json!(["b1", "b2"])),
        list("second list", json!(["b2", "b3"])),
        ok("", KEPT, "create", json!({"device": "d0"})),
        push("", "a", "v1"),
        push("push before backup", "a", "v2"),
        ok("", KEPT, "lose-all", json!({"device": "d1", "lost": ["d0"]})),
        ok("", KEPT, "add", json!({"device": "d2"})),
        ok("", KEPT, "lose", json!({"lost": ["d2"]})),
        ok("", KEPT, "passphrase", json!({"passphrase": 0})),
        ok("", ERASED, "create", json!({"device": "d0"})),
        ok("erase", ERASED, "erase", json!({})),
    ];
    lines.extend(["rotate", "destroy", "move", "join", "remove"].map(|op| step(op, Value::Null)));
    lines.push(ok("", "", "healed", Value::Null));
    lines.extend(
        ["replace", "clock-ahead", "unreadable-chunk", "lead"].map(|op| step(op, Value::Null)),
    );
    lines.extend([
        step("last-backup", json!({"spans": true, "destroyed": false, "interrupted": true})),
        ok("late join", CLUSTER, "join", Value::Null),
        push("push after backup", "a", "v3"),
        push("", "b", "v4"),
        ok("", KEPT, "add", json!({"device": "d3"})),
        ok("new passphrase", KEPT, "passphrase", json!({"passphrase": 1})),
        step("recoverable", Value::Null),
        step("restore", json!({"layers": 3})),
        refused("", KEPT, "intrude", json!({"device": "d0"})),
        refused("intrude", KEPT, "intrude", json!({"device": "d2"})),
        ok("recover", KEPT, "recover", state(json!({"a": "v2"}))),
        ok("heal", KEPT, "heal", json!({"device": "d3", "records": newest})),
        ok("", KEPT, "heal", json!({"device": "d1", "records": newest})),
        ok("final", KEPT, "final", state(newest)),
        refused("old unlock", KEPT, "unlock", json!({"passphrase": 0})),
        ok("unlock", KEPT, "unlock", json!({"passphrase": 1})),
        refused("erased intrude", ERASED, "intrude", json!({"device": "d0"})),
        refused("erased recover", ERASED, "recover", json!({})),
    ]);
    lines
}

/// Judges the right history after some changes. Each gives an operation another outcome and other fields, or removes it.
fn verdict(changes: &[(&str, Option<Type>, Value)]) -> Verdict {
    let mut story = HistoryBuilder::new("lifecycle");
    for (label, key, op, mut kind, mut value) in right() {
        if let Some((_, outcome, fields)) = changes.iter().find(|(changed, ..)| *changed == label) {
            let Some(outcome) = outcome else { continue };
            kind = *outcome;
            for (field, new) in fields.as_object().unwrap() {
                value[field] = new.clone();
            }
        }
        let process = story.fresh();
        match op {
            "healed" => story.nemesis("heal", json!({"phase": "healed", "state": "installed"})),
            _ => story.of(key).begin(process, op, value.clone()).end(process, kind, value),
        };
    }
    check(&story.history())
}

const OK: Option<Type> = Some(Type::Ok);
const FAIL: Option<Type> = Some(Type::Fail);
const INFO: Option<Type> = Some(Type::Info);

#[test]
fn each_accident_must_be_harmless() {
    expect(&verdict(&[]), "pass");
    for (label, outcome, fields, expected) in [
        ("foreign-key", OK, json!({"locked": false}), "fail: foreign"),
        ("foreign-key", OK, json!({"leads": [2]}), "fail: foreign"),
        ("foreign-key", OK, json!({"serves": true}), "fail: foreign"),
        ("restore-step", OK, json!({"accepted": true}), "fail: unguarded"),
        ("bar", OK, json!({"admitted": 1}), "fail: admitted"),
        ("barred", OK, json!({"admitted": 1}), "fail: admitted"),
        ("second list", OK, json!({"names": ["b3"]}), "fail: expired"),
        ("first list", OK, json!({"names": []}), "pass"),
        ("last-backup", OK, json!({"destroyed": true}), "fail: destroyed"),
        ("clock-ahead", FAIL, json!({}), "fail: stuck"),
        ("recoverable", FAIL, json!({}), "fail: stuck"),
        ("restore", FAIL, json!({}), "fail: stuck"),
        ("restore", FAIL, json!({"denied": "client"}), "unknown: no `restore`"),
    ] {
        expect(&verdict(&[(label, outcome, fields)]), expected);
    }
}

#[test]
fn a_restored_wallet_must_follow_its_model() {
    for (label, outcome, fields, expected) in [
        ("recover", FAIL, json!({"refused": true}), "fail: frozen"),
        ("recover", OK, json!({"records": {"a": "v1"}}), "fail: lost: the record a is v1"),
        ("recover", OK, json!({"records": {}}), "fail: lost: the record a is missing"),
        ("recover", OK, json!({"records": {"a": "v3"}}), "pass"),
        ("recover", OK, json!({"active": ["d1", "d2", "d3"]}), "fail: device d2 is a member"),
        ("recover", OK, json!({"active": ["d1"]}), "fail: d3 is no longer a member"),
        ("intrude", OK, json!({}), "fail: intruded"),
        ("heal", FAIL, json!({}), "fail: frozen"),
        ("heal", OK, json!({"records": {"a": "v2", "b": "v4"}}), "fail: lost"),
        ("final", OK, json!({"records": {"a": "v3"}}), "fail: lost"),
        ("final", OK, json!({"records": {"a": "v3", "b": "v4", "c": "x"}}), "fail: invented"),
        ("old unlock", OK, json!({}), "fail: a replaced passphrase"),
        ("unlock", FAIL, json!({"refused": true}), "fail: frozen"),
        ("erased intrude", OK, json!({}), "fail: resurrected"),
        ("erased recover", OK, json!({}), "fail: resurrected"),
    ] {
        expect(&verdict(&[(label, outcome, fields)]), expected);
    }
}

#[test]
fn a_change_without_an_acknowledgement_may_have_happened_or_not() {
    let unknown = |label| (label, INFO, json!({}));
    let older = ("final", OK, json!({"records": {"a": "v2", "b": "v4"}}));
    expect(&verdict(&[unknown("push after backup")]), "pass");
    expect(&verdict(&[unknown("push after backup"), older]), "pass");
    let oldest = ("recover", OK, json!({"records": {"a": "v1"}}));
    expect(&verdict(&[unknown("push before backup"), oldest]), "pass");
    let unlocks = [("old unlock", OK, json!({})), ("unlock", FAIL, json!({}))];
    expect(&verdict(&[&[unknown("new passphrase")], &unlocks[..]].concat()), "pass");
    expect(&verdict(&[unknown("erase")]), "unknown: whether the wallet is erased");
}

#[test]
fn a_run_that_lacks_an_operation_proves_nothing() {
    for (label, outcome, fields, expected) in [
        ("destroy", FAIL, json!({"refused": true}), "unknown: no `destroy` has succeeded"),
        ("join", None, json!({}), "unknown: no `join` has succeeded"),
        ("foreign-key", None, json!({}), "unknown: no `foreign-key` has succeeded"),
        ("second list", None, json!({}), "unknown: no scheduled backup"),
        ("last-backup", OK, json!({"spans": false}), "unknown: spans no rotation"),
        ("last-backup", OK, json!({"interrupted": false}), "unknown: no kill has interrupted"),
        ("restore", OK, json!({"layers": 2}), "unknown: merges no chain"),
        ("intrude", None, json!({}), "unknown: no `intrude` of d2"),
        ("intrude", FAIL, json!({"refused": false}), "unknown: has no answer"),
        ("heal", None, json!({}), "unknown: no `heal` of d3"),
        ("final", None, json!({}), "unknown: no `final`"),
        ("erased recover", None, json!({}), "unknown: no `recover`"),
    ] {
        expect(&verdict(&[(label, outcome, fields)]), expected);
    }
}
