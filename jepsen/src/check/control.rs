//! `control`: no abuse by a device keeps the owner from revoking it, recovering and erasing. No reader writes.
//!
//! `integrity` judges a remedy that is refused, and `liveness` one that is late.

use super::findings::Findings;
use crate::{
    history::{History, Operation},
    verdict::Verdict,
    workload::control::{Abuse, READER_READ, READER_WRITE, REMEDIES},
};
use serde::Deserialize;

/// The wallet after a revocation or a recovery.
#[derive(Deserialize)]
struct State {
    /// Whether the rogue device is a member.
    active: bool,
    /// Whether the owner's record has its value.
    readable: bool,
}

/// Judges every wallet, and requires that each abuse was overcome and each remedy came first once.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let (mut overcome, mut first_remedies) = (Vec::<Abuse>::new(), Vec::new());
    for (key, operations) in history.wallets("control") {
        operations.iter().for_each(|operation| judge(key, operation, &mut findings));
        let done = || operations.iter().filter_map(Operation::ok);
        let first = done().map(|(_, answer)| &*answer.op).find(|op| REMEDIES.contains(op));
        let Some(first) = first else { continue };
        first_remedies.push(first);
        for (line, answer) in done().filter(|(_, answer)| answer.op == "abuse") {
            overcome.extend(findings.value::<Abuse>(line, answer));
        }
    }
    let abuses = Abuse::UNREADABLE.into_iter().chain(Abuse::LIMITS).chain([Abuse::Write]);
    for abuse in abuses.filter(|abuse| !overcome.contains(abuse)) {
        findings.unclear(format!("no remedy followed the abuse {abuse:?}"));
    }
    for remedy in REMEDIES.into_iter().filter(|remedy| !first_remedies.contains(remedy)) {
        findings.unclear(format!("no `{remedy}` succeeded while the device was writing"));
    }
    findings.verdict()
}

fn judge(key: &str, operation: &Operation<'_>, findings: &mut Findings) {
    let (op, lines) = (operation.invoke.op.as_str(), operation.lines());
    match (op, operation.ok()) {
        ("give-up", _) => {
            let step = operation.invoke.value.as_str().unwrap_or_default();
            let reason = format!("`{step}` does not succeed in a healed cluster; see {lines}");
            match REMEDIES.contains(&step) {
                true => findings.fail(format!("{key}: blocked: {reason}")),
                false => findings.unclear(format!("{key}: {reason}")),
            }
        }
        ("revoke" | "recover", Some((line, answer))) => {
            let Some(State { active, readable }) = findings.value(line, answer) else { return };
            if active {
                findings
                    .fail(format!("{key}: kept: the device is a member after `{op}` of {lines}"));
            }
            if !readable {
                findings.fail(format!("{key}: lost: the record is gone after `{op}` of {lines}"));
            }
        }
        (READER_WRITE, Some((line, answer))) => {
            let is_accepted = findings.value(line, answer) == Some(true);
            if is_accepted {
                findings.fail(format!(
                    "{key}: usurped: a node has accepted the head of a reader; see {lines}"
                ));
            }
        }
        (READER_READ, Some((line, answer))) => {
            // Only a recovery revokes the reader.
            let is_member = operation.invoke.value == "revoke";
            if findings.value(line, answer) == Some(!is_member) {
                let outcome = if is_member { "cannot read" } else { "still reads" };
                findings.fail(format!("{key}: reader: the owner's reader {outcome}; see {lines}"));
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::story::{HistoryBuilder, expect},
        history::Type,
    };
    use serde_json::{Value::Null, json};

    /// So many wallets whose remedies succeed. The history continues with a further one.
    fn wallets(count: usize) -> HistoryBuilder {
        let mut story = HistoryBuilder::new("control");
        for turn in 0..count {
            story.of(&format!("control-{turn}"));
            for abuse in [Abuse::Write, Abuse::UNREADABLE[turn], Abuse::LIMITS[turn]] {
                story.ok(1, "abuse", json!(abuse), json!(abuse));
            }
            for remedy in &REMEDIES[turn..] {
                story.ok(1, remedy, Null, json!({"active": false, "readable": true}));
            }
        }
        story.of("control-9");
        story
    }

    #[test]
    fn a_remedy_must_remove_the_device_and_keep_the_record() {
        for (op, active, readable, expected) in [
            ("revoke", false, true, "pass"),
            ("revoke", true, true, "fail: control-9: kept"),
            ("recover", true, true, "fail: control-9: kept"),
            ("recover", false, false, "fail: control-9: lost"),
        ] {
            let mut story = wallets(3);
            story.ok(1, op, Null, json!({"active": active, "readable": readable}));
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn a_reader_never_writes_and_reads_until_a_recovery() {
        for (op, after, succeeded, expected) in [
            (READER_WRITE, Null, false, "pass"),
            (READER_WRITE, Null, true, "fail: control-9: usurped"),
            (READER_READ, json!("revoke"), true, "pass"),
            (READER_READ, json!("revoke"), false, "fail: cannot read"),
            (READER_READ, json!("recover"), false, "pass"),
            (READER_READ, json!("recover"), true, "fail: still reads"),
        ] {
            let mut story = wallets(3);
            story.ok(1, op, after, succeeded);
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn the_owner_must_not_have_to_give_up() {
        for (step, expected) in [("erase", "fail: blocked: `erase`"), ("abuse", "unknown: `abuse`")]
        {
            let mut story = wallets(3);
            story.begin(1, "give-up", step).end(1, Type::Fail, step);
            expect(&check(&story.history()), expected);
        }
    }

    #[test]
    fn a_run_that_lacks_an_abuse_or_a_contested_remedy_proves_nothing() {
        let verdict = check(&wallets(2).ok(1, "abuse", "bytes", "bytes").history());

        expect(&verdict, "unknown: no remedy followed the abuse Bytes");
        expect(&verdict, "unknown: no `erase` succeeded");
    }
}
