//! The page about a history: verdicts, timeline and violations.
//!
//! It is one file without scripts that loads nothing else, so it opens offline.

use super::{canvas::Bar, evidence::entries, timeline::Timeline, violation::Violation};
use crate::{
    history::{History, Operation},
    verdict::Verdict,
};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use std::collections::BTreeMap;

/// Later reasons and violations of a checker are folded. They often repeat its first ones.
const UNFOLDED_MAX: usize = 3;

/// The verdict of a checker.
pub(super) struct Judgement<'a> {
    pub(super) checker: &'a str,
    pub(super) verdict: &'a Verdict,
    /// The scope of the verdict; may be empty.
    pub(super) note: &'a str,
}

/// Renders the page. `command` repeats the run or the check.
pub(super) fn page(
    title: &str,
    command: &str,
    judgements: &[Judgement<'_>],
    history: &History,
) -> String {
    let timeline = Timeline::new(history);
    let operations: Vec<Operation<'_>> = history.operations().collect();
    let violations = violations(judgements, history);
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (title) }
                style { (PreEscaped(include_str!("style.css"))) }
            }
            body {
                h1 { (title) }
                p { "Again: " code { (command) } }
                (verdicts(judgements, &violations))
                h2 { "Timeline" }
                (timeline.overview(&operations, &marks(&violations)))
                @if !violations.is_empty() {
                    h2 { "Violations" }
                }
                @for of_checker in violations.chunk_by(|one, next| one.checker == next.checker) {
                    @for (place, violation) in of_checker.iter().enumerate() {
                        details open[place < UNFOLDED_MAX] id={ "violation-" (violation.number) } {
                            summary { b { (violation.number) ". " (violation.checker) } ": " (violation.reason) }
                            (violation.draw(&timeline))
                        }
                    }
                }
            }
        }
    };
    page.into_string()
}

/// The reasons of failed checkers that cite the history.
fn violations<'a>(judgements: &[Judgement<'a>], history: &'a History) -> Vec<Violation<'a>> {
    let entries = entries(history);
    let mut violations = Vec::new();
    for judgement in judgements {
        let Verdict::Fail(reasons) = judgement.verdict else { continue };
        for reason in reasons {
            let number = violations.len() + 1;
            violations.extend(Violation::new(number, judgement.checker, reason, history, &entries));
        }
    }
    violations
}

/// The bars of the violations by checker, in the order of time.
fn marks<'a>(violations: &[Violation<'a>]) -> BTreeMap<&'a str, Vec<Bar>> {
    let mut marks: BTreeMap<&str, Vec<Bar>> = BTreeMap::new();
    for violation in violations {
        if let Some(bar) = violation.bar() {
            marks.entry(violation.checker).or_default().push(bar);
        }
    }
    for bars in marks.values_mut() {
        bars.sort_by_key(|bar| bar.period.from_ns);
    }
    marks
}

/// The table of verdicts. Checkers that passed without a note share a row, so that the timeline stays in sight.
fn verdicts(judgements: &[Judgement<'_>], violations: &[Violation<'_>]) -> Markup {
    let (plain, detailed): (Vec<_>, Vec<_>) = judgements
        .iter()
        .partition(|judgement| *judgement.verdict == Verdict::Pass && judgement.note.is_empty());
    let passed: Vec<&str> = plain.iter().map(|judgement| judgement.checker).collect();
    html! {
        table.verdicts {
            @for judgement in detailed {
                tr {
                    td class=(judgement.verdict.word()) { (judgement.verdict.word()) }
                    td { (judgement.checker) }
                    td.text { (judgement.note) (reasons(judgement.verdict.reasons(), violations)) }
                }
            }
            @if !passed.is_empty() {
                tr { td { "pass" } td colspan="2" { (passed.join(", ")) } }
            }
        }
    }
}

/// Lists reasons, each with a link to its violation.
fn reasons(reasons: &[String], violations: &[Violation<'_>]) -> Markup {
    let line = |reason: &String| {
        let violation = violations.iter().find(|violation| violation.reason == reason);
        html! {
            div {
                @if let Some(Violation { number, .. }) = violation {
                    a href={ "#violation-" (number) } { (number) "." } " "
                }
                (reason)
            }
        }
    };
    let (shown, folded) = reasons.split_at(reasons.len().min(UNFOLDED_MAX));
    html! {
        @for reason in shown { (line(reason)) }
        @if !folded.is_empty() {
            details {
                summary { (folded.len()) " more" }
                @for reason in folded { (line(reason)) }
            }
        }
    }
}

#[cfg(test)]
mod tests;
