//! `mobile`: over slow and breaking links, each read returns exactly the records of the last push.
//!
//! The operations on a wallet follow one another, and a push is repeated until it is acknowledged.

use super::findings::Findings;
use crate::{
    history::{History, Operation},
    verdict::Verdict,
};
use serde_json::json;

pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    for (key, operations) in history.wallets("mobile") {
        let (mut pushed, mut last_op) = (&json!([]), "");
        for (line, answer) in operations.iter().filter_map(Operation::ok) {
            last_op = &answer.op;
            if last_op == "push" {
                pushed = &answer.value;
            } else if answer.value != *pushed {
                findings.fail(format!(
                    "{key}: lost: `{last_op}` of line {line} differs from the last push"
                ));
            }
        }
        if last_op != "final" {
            findings.unclear(format!("{key}: no `final` read"));
        }
    }
    findings.verdict()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};

    #[test]
    fn each_read_must_return_the_last_push() {
        for (op, read, expected) in [
            ("final", json!(["c", "d"]), "pass"),
            ("final", json!(["c", "b"]), "fail: lost"),
            ("recover", json!(["c"]), "fail: lost"),
            ("pull", json!(["c", "d"]), "unknown: no `final`"),
        ] {
            let mut story = HistoryBuilder::new("mobile");
            story.ok(1, "push", "", json!(["a", "b"])).ok(1, "push", "", json!(["c", "d"]));
            expect(&check(&story.ok(1, op, "", read).history()), expected);
        }
    }
}
