//! `nemesis`: findings of the faults themselves. A node must end after a failed sync, and requests of operators must
//! succeed while no other fault is active.
//!
//! Leadership transfers may fail while another fault is active. In a run without other faults, few may fail.

use super::findings::Findings;
use crate::{
    history::{History, State},
    verdict::Verdict,
};

/// Op of leadership transfers, and name of the nemesis that does nothing else.
const TRANSFER: &str = "transfer";
/// Without other faults, one transfer in this many may fail. A single failure is always allowed.
const ONE_IN: u64 = 20;

/// Judges the results that the faults recorded.
pub(super) fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let (mut transfers, mut failed, mut last) = (0_u64, 0_u64, String::new());
    for (line, event, fault) in history.faults() {
        let Ok(fault) = fault else { continue };
        if fault.state == State::Refused {
            findings.fail(format!("{} at line {line}: refused: {}", event.op, fault.reason));
        }
        for wrong in fault.wrong {
            findings.fail(format!("{} at line {line}: {wrong}", event.op));
        }
        if event.op == TRANSFER {
            transfers = fault.felt.values().fold(transfers, |sum, felt| sum.saturating_add(*felt));
            for (reason, count) in fault.refused {
                failed = failed.saturating_add(count);
                last = reason;
            }
        }
    }
    if history.run().nemesis == TRANSFER && failed > 1 && failed > transfers / (ONE_IN - 1) {
        findings.fail(format!(
            "{failed} leadership transfers failed and {transfers} succeeded; the last error: {last}"
        ));
    }
    findings.verdict()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::json;

    #[test]
    fn few_transfers_and_no_other_request_may_fail() {
        for (nemesis, transfers, failed, expected) in [
            ("transfer", 38, 2, "pass"),
            ("transfer", 37, 2, "fail: late"),
            ("transfer", 1, 1, "pass"),
            ("mix", 1, 30, "pass"),
        ] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis("run", json!({"nemesis": nemesis}));
            let refused = json!({"late": failed});
            let felt = json!({"transfers": transfers});
            let stop =
                json!({"phase": "stop", "state": "installed", "felt": felt, "refused": refused});
            expect(&check(&story.nemesis("transfer", stop).history()), expected);
        }
        for event in [
            json!({"phase": "start", "state": "refused", "reason": "it is so"}),
            json!({"phase": "stop", "state": "installed", "wrong": ["it is so"]}),
        ] {
            let mut story = HistoryBuilder::new("once");
            expect(&check(&story.nemesis("replace", event).history()), "fail: it is so");
        }
    }
}
