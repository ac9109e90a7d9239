//! `recovery`: each device that has recovered a wallet, or was paired, reads its record.
//!
//! `liveness` judges how long recoveries and pairings fail.

use super::findings::Findings;
use crate::{
    history::{History, Operation},
    verdict::Verdict,
};

pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let operations = history.wallets("recovery").into_values().flatten();
    let answers: Vec<_> = operations.filter_map(|operation| Operation::ok(&operation)).collect();
    for op in ["recover", "pair"] {
        let mut of_op = answers.iter().filter(|(_, answer)| answer.op == op).peekable();
        if of_op.peek().is_none() {
            findings.unclear(format!("no `{op}` has succeeded"));
        }
        for (line, answer) in of_op.filter(|(_, answer)| answer.value["readable"] != true) {
            let key = &answer.key;
            findings.fail(format!(
                "{key}: lost: after `{op}` of line {line}, the record is not readable"
            ));
        }
    }
    findings.verdict()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::json;

    #[test]
    fn a_recovered_and_a_paired_device_must_read_the_record() {
        for (op, is_readable, expected) in [
            ("pair", true, "pass"),
            ("pair", false, "fail: lost: after `pair`"),
            ("recover", true, "unknown: no `pair`"),
        ] {
            let mut story = HistoryBuilder::new("recovery");
            story.ok(1, "recover", "", json!({"readable": true}));
            story.ok(1, op, "", json!({"readable": is_readable}));

            expect(&check(&story.history()), expected);
        }
    }
}
