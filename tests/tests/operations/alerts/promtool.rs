//! Evaluates alerts on stretched recordings.

use super::{Recording, rules};
use serde_json::{Value, json};
use std::{collections::BTreeSet, ffi::OsString, fs, process::Command};
use tests::{run, tools};

/// The ends of the names of series that only grow.
const COUNTERS: [&str; 3] = ["_total{", "_bucket{", "_count{"];

/// A rule file with only these alerts and the records that they need. promtool takes seconds for all rules.
fn rules_of(alerts: &[&str]) -> String {
    const START: &str = "\n      - ";
    let all = rules();
    let rules = || all.split("\n\n").flat_map(|group| group.split(START).skip(1));
    let is_chosen = |rule: &&str| {
        alerts.iter().any(|name| rule.starts_with(&format!("alert: Holdfast{name}\n")))
    };
    let chosen = Vec::from_iter(rules().filter(is_chosen));
    assert_eq!(chosen.len(), alerts.len(), "{alerts:?}");
    let needs_records = chosen.iter().any(|rule| rule.contains(":holdfast_"));
    let records = rules().filter(|rule| needs_records && rule.starts_with("record:"));
    records
        .chain(chosen)
        .fold("groups:\n  - name: test\n    rules:".into(), |file, rule| file + START + rule)
}

/// The values of each series in the notation of promtool, for phases of so many steps.
fn stretch(phases: &[(&Recording, usize, bool)], step_s: usize, rules: &str) -> Vec<Value> {
    let names: BTreeSet<_> =
        phases.iter().flat_map(|(recording, ..)| recording.after.keys()).collect();
    let values = |series: &String| {
        let (mut values, mut count) = (Vec::new(), 0.0);
        for (recording, steps, _) in phases {
            let began_s = (values.len() * step_s) as f64;
            values.extend((0..*steps).map(|_| match recording.after.get(series) {
                None => "stale".to_owned(),
                Some(value) if COUNTERS.iter().any(|suffix| series.contains(suffix)) => {
                    count += value - recording.before.get(series).unwrap_or(&0.0);
                    count.to_string()
                }
                Some(0.0) if series.contains("_epoch_timestamp_") => "0".to_owned(),
                Some(value) if series.contains("_timestamp_") && !series.contains("_start_") => {
                    (value - recording.time_s + began_s).to_string()
                }
                Some(value) => value.to_string(),
            }));
        }
        values.join(" ")
    };
    names
        .into_iter()
        .filter(|series| rules.contains(series.split('{').next().unwrap()))
        .map(|series| json!({ "series": series, "values": values(series) }))
        .collect()
}

/// Runs promtool, and notes the alerts that it has seen firing.
pub(crate) struct Promtool {
    program: OsString,
    pub(super) fired: BTreeSet<String>,
}

impl Promtool {
    /// Calls [`testkit::skip`] if promtool is missing.
    pub(super) fn find() -> Option<Self> {
        let program = tools::tool("promtool")?.get_program().to_owned();
        Some(Self { program, fired: BTreeSet::new() })
    }

    /// Checks for each phase whether these alerts fire at its end. A step lasts 30 s, or for `is_slow` 2 h.
    pub(crate) async fn check(
        &mut self,
        alerts: &[&str],
        phases: &[(&Recording, usize, bool)],
        is_slow: bool,
    ) {
        self.check_beside(&[], alerts, phases, is_slow).await;
    }

    /// As [`Self::check`], while the alerts `others` are evaluated too.
    pub(super) async fn check_beside(
        &mut self,
        others: &[&str],
        alerts: &[&str],
        phases: &[(&Recording, usize, bool)],
        is_slow: bool,
    ) {
        let (step_s, mut steps, mut expected) = (if is_slow { 7200 } else { 30 }, 0, Vec::new());
        for (_, more, fires) in phases {
            steps += more;
            expected.extend(alerts.iter().map(|alert| {
                json!({
                    "expr": format!("count(ALERTS{{alertname='Holdfast{alert}',alertstate='firing'}}) > bool 0 or vector(0)"),
                    "eval_time": format!("{}s", (steps - 1) * step_s),
                    "exp_samples": [{ "labels": "{}", "value": u8::from(*fires) }],
                })
            }));
        }
        let rules = rules_of(&[others, alerts].concat());
        let rule_file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&rule_file, &rules).unwrap();
        let tests = json!({
            "rule_files": [rule_file.path()],
            "evaluation_interval": format!("{step_s}s"),
            "tests": [{ "interval": format!("{step_s}s"), "input_series": stretch(phases, step_s, &rules), "promql_expr_test": expected }],
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, tests.to_string()).unwrap();
        let mut promtool = Command::new(&self.program);
        promtool.args(["test", "rules"]).arg(file.path());
        let done = run(promtool).await;
        assert!(done.code == 0, "{}{}", done.out, done.err);
        if phases.iter().any(|(.., fires)| *fires) {
            self.fired.extend(alerts.iter().map(|alert| (*alert).to_owned()));
        }
    }

    /// The alerts are silent for 20 minutes, fire after 20 under the fault, and have cleared after 35 without it.
    pub(crate) async fn fire_and_clear(
        &mut self,
        alerts: &[&str],
        [healthy, fault, mended]: [&Recording; 3],
    ) {
        self.check(alerts, &[(healthy, 40, false), (fault, 40, true), (mended, 70, false)], false)
            .await;
    }
}
