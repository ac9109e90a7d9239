//! `integrity`: every answer verifies, and nodes refuse nothing without a reason.
//!
//! Clients verify every answer. If its signatures, chain or key grants are invalid, or if it is older than the device's
//! own state, the operation ends as `broken`: no fault of a network or a machine explains that. A permanent
//! refusal by a rule that the workload does not expect is a failure, too. Nodes may delay a well-formed request
//! that a member signed on top of the head, but not refuse it. Two exceptions: while a clock is wrong, and shortly
//! after, nodes may reject proofs and sessions as being of another time. And after a rotation, a node may lack the
//! epoch of a session; the client then opens another one, but the stolen devices of the workload `devices` do not.

use super::findings::Findings;
use crate::{
    faults::faults,
    history::{History, OF_THE_CLIENT, Operation},
    verdict::Verdict,
};

/// Error code for a proof or session that is outside its time by the node's clock.
const UNAUTHENTICATED: &str = "unauthenticated";
/// Faults that change a node's clock.
const CLOCKS: [&str; 2] = ["jump", "drift"];
/// How long a clock that is right again still excuses a refusal. All other nodes reject a session that a node
/// issued by the wrong clock. Its device lives for some seconds and learns this with its next request.
const AFTER_NS: u64 = 10_000_000_000;

/// Judges every operation of every workload.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let mut clocks = faults(history);
    clocks.retain(|fault| CLOCKS.contains(&fault.name.as_str()));
    let has_wrong_clock = |operation: &Operation<'_>| {
        operation.times().is_some_and(|(begun, ended)| {
            clocks.iter().any(|fault| fault.meets(begun.saturating_sub(AFTER_NS), ended))
        })
    };
    let rotation = history.events().find(|(_, event)| event.op == "rotate").map(|(line, _)| line);
    let has_old_session = |operation: &Operation<'_>| {
        operation.invoke.workload == "devices" && rotation.is_some() && rotation < operation.ended
    };
    for operation in history.operations() {
        let Operation { invoke, answer, .. } = operation;
        let error = answer.map_or("", |answer| answer.error.as_str());
        let said = |rule: &str| {
            format!("{}: {rule}: `{}` of {}: {error}", invoke.key, invoke.op, operation.lines())
        };
        if operation.broken() {
            findings.fail(said("broken"));
        }
        match operation.denied() {
            None => {}
            Some(OF_THE_CLIENT) => findings.unclear(said("client")),
            Some(UNAUTHENTICATED) if has_wrong_clock(&operation) || has_old_session(&operation) => {
            }
            Some(code) => findings.fail(said(&format!("denied as {code}"))),
        }
    }
    findings.verdict()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::story::{HistoryBuilder, SECOND, expect},
        history::Type,
    };
    use serde_json::{Value, json};

    fn verdict(story: &mut HistoryBuilder, mark: &str, value: impl Into<Value>) -> Verdict {
        let mut answer = json!({"asked": "a"});
        answer[mark] = value.into();
        check(&story.begin(1, "push", "a").end(1, Type::Fail, answer).history())
    }

    #[test]
    fn only_expected_refusals_are_accepted() {
        for (mark, value, expected) in [
            ("refused", json!(true), "pass"),
            ("broken", json!(true), "fail: broken"),
            ("denied", json!("root"), "fail: denied as root"),
            ("denied", json!("unauthenticated"), "fail: denied as unauthenticated"),
            ("denied", json!("client"), "unknown: client"),
        ] {
            expect(&verdict(&mut HistoryBuilder::new("once"), mark, value), expected);
        }
    }

    #[test]
    fn a_rotation_excuses_the_session_of_a_stolen_device() {
        for (workload, before, expected) in [
            ("devices", "rotate", "pass"),
            ("devices", "move", "fail: denied"),
            ("once", "rotate", "fail: denied"),
        ] {
            let mut story = HistoryBuilder::new(workload);
            story.ok(2, before, Value::Null, Value::Null);
            expect(&verdict(&mut story, "denied", "unauthenticated"), expected);
        }
    }

    #[test]
    fn a_wrong_clock_excuses_a_proof_of_another_time() {
        for (fault, state, after_ns, code, expected) in [
            ("jump", "installed", 0, "unauthenticated", "pass"),
            ("drift", "installed", 9 * SECOND, "unauthenticated", "pass"),
            ("jump", "installed", 11 * SECOND, "unauthenticated", "fail: denied"),
            ("jump", "installed", 0, "root", "fail: denied"),
            ("jump", "skipped", 0, "unauthenticated", "fail: denied"),
            ("kill", "installed", 0, "unauthenticated", "fail: denied"),
        ] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis(fault, json!({"phase": "start", "state": state}));
            story.nemesis(fault, json!({"phase": "stop", "state": state}));
            expect(&verdict(story.later(after_ns), "denied", code), expected);
        }
    }
}
