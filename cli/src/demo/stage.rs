//! Reports the demo's steps: a progress bar on a terminal, plain lines otherwise, JSON objects with `--json`.

use crate::{failure::Failure, output::Output};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Number of steps in the demo.
const STEPS: u64 = 18;
/// Refresh interval of the progress bar.
const TICK: Duration = Duration::from_millis(100);

/// Result of a step.
pub(super) struct Shown<T> {
    /// Value for the next steps.
    value: T,
    /// Summary in one sentence.
    text: String,
    /// Details, one line each.
    details: Vec<String>,
    /// The result as a JSON object.
    facts: Value,
}

impl<T> Shown<T> {
    pub(super) fn new(value: T, text: impl Into<String>, facts: Value) -> Shown<T> {
        Shown { value, text: text.into(), details: Vec::new(), facts }
    }

    pub(super) fn with(self, details: Vec<String>) -> Shown<T> {
        Shown { details, ..self }
    }
}

/// Description of a cluster that is left running.
pub(super) struct Kept {
    /// Usage hints for users.
    pub(super) hints: String,
    /// The description as JSON.
    pub(super) facts: Value,
}

/// Reports the steps as they run.
pub(super) struct Stage {
    output: Output,
    /// Hidden unless the output is a terminal.
    bar: ProgressBar,
    began: Instant,
    step: u64,
    name: &'static str,
}

impl Stage {
    pub(super) fn new(output: Output) -> Stage {
        let bar = match output.is_terminal() {
            true => ProgressBar::new(STEPS),
            false => ProgressBar::hidden(),
        };
        // The template is constant. If it were invalid, the default bar would do.
        let style = ProgressStyle::with_template("{spinner} [{bar:22}] {pos}/{len} {msg}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        bar.enable_steady_tick(TICK);
        Stage { output, bar, began: Instant::now(), step: 0, name: "" }
    }

    /// Runs a step and reports its result.
    pub(super) async fn step<T>(
        &mut self,
        name: &'static str,
        action: impl Future<Output = Result<Shown<T>, Failure>>,
    ) -> Result<T, Failure> {
        self.name = name;
        self.bar.set_message(name);
        let began = Instant::now();
        let Shown { value, text, details, facts } = action.await?;
        self.step += 1;
        let took = began.elapsed();
        let mut json = json!({ "step": self.step, "name": name, "shows": text, "ms": took.as_millis() as u64 });
        if let (Value::Object(json), Value::Object(facts)) = (&mut json, facts) {
            json.extend(facts);
        }
        let mut lines =
            format!("{:>2}/{STEPS} {name:<17} {:>6.2} s  {text}", self.step, took.as_secs_f64());
        details.iter().for_each(|detail| lines += &format!("\n{:>35}{detail}", ""));
        self.bar.suspend(|| self.output.result(lines, &json));
        self.bar.set_position(self.step);
        Ok(value)
    }

    pub(super) fn succeeded(&self, kept: Option<&Kept>) {
        self.bar.finish_and_clear();
        let took = self.began.elapsed();
        let hints = kept.map_or("", |kept| &kept.hints);
        let text = format!("all {} steps held, in {:.1} s{hints}", self.step, took.as_secs_f64());
        let (ms, cluster) = (took.as_millis() as u64, kept.map(|kept| &kept.facts));
        self.output
            .result(text, &json!({ "ok": true, "steps": self.step, "ms": ms, "cluster": cluster }));
    }

    pub(super) fn failed(&self, failure: &Failure) {
        self.bar.finish_and_clear();
        self.output.result(
            format!("step {} ({}) did not finish", self.step + 1, self.name),
            &json!({
                "ok": false, "steps": self.step, "failed": self.name, "error": failure.message(),
                "ms": self.began.elapsed().as_millis() as u64,
            }),
        );
    }
}
