//! `healing`: after the last fault is removed, the cluster repairs itself within two minutes.

use crate::{
    history::{History, Phase},
    verdict::Verdict,
};

/// Time limit of the healing.
const WITHIN_NS: u64 = 120_000_000_000;

/// Judges the time from the phase `heal` to the phase `healed`.
pub(super) fn check(history: &History) -> Verdict {
    let [heal, healed] = [Phase::Heal, Phase::Healed].map(|phase| Some(history.reached(phase)?.1));
    let took = heal.map(|heal| healed.unwrap_or(history.end_ns()).saturating_sub(heal));
    match took {
        None => Verdict::unknown("no event `heal` shows when all faults had ended"),
        Some(took) if took > WITHIN_NS => Verdict::fail(format!(
            "the cluster had not healed {} s after all faults had ended",
            took / 1_000_000_000
        )),
        Some(_) if healed.is_none() => {
            Verdict::unknown("the history ends before the cluster has healed")
        }
        Some(_) => Verdict::Pass,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::story::{HistoryBuilder, expect};
    use serde_json::json;

    #[test]
    fn the_cluster_has_two_minutes() {
        for (phase, after_ns, expected) in [
            ("healed", WITHIN_NS - 2_000, "pass"),
            ("healed", WITHIN_NS, "fail: had not healed"),
            ("stop", WITHIN_NS, "fail: had not healed"),
            ("stop", 0, "unknown: ends before"),
        ] {
            let mut story = HistoryBuilder::new("once");
            story.nemesis("heal", json!({"phase": "heal", "state": "installed"}));
            story.later(after_ns).nemesis("heal", json!({"phase": phase, "state": "installed"}));
            expect(&check(&story.history()), expected);
        }
        expect(&check(&HistoryBuilder::new("once").history()), "unknown: no event `heal`");
    }
}
