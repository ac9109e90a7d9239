//! Reports for people: an HTML page about a run or a history, a Markdown summary of a campaign, and its row in `RUNS.md`.

mod canvas;
mod citation;
mod evidence;
mod outcome;
mod page;
mod period;
mod plots;
mod timeline;
mod violation;

use crate::{
    check::Check,
    history::{History, State},
    options::Options,
    result::RunResult,
    verdict::Verdict,
};
use page::{Judgement, page};
use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::{self, Read, Write},
    path::Path,
};

/// Writes the page of a run: its verdicts, a timeline of its faults, leaders and operations, and its violations.
///
/// # Errors
/// The file cannot be written.
pub fn run(options: &Options, result: &RunResult, history: &History) -> io::Result<()> {
    fs::write(options.out.join("index.html"), page_of_run(result, history))
}

fn page_of_run(result: &RunResult, history: &History) -> String {
    let title = format!("{}, seed {}: {}", result.nemesis, result.seed, result.word());
    let mut judgements = Vec::new();
    for (checker, verdict) in &result.checkers {
        judgements.push(Judgement { checker, verdict, note: "" });
    }
    page(&title, &result.repeat, &judgements, history)
}

/// Builds the same page for the history in `file`, with the results of its checkers.
pub fn page_of_history(file: &Path, history: &History, checks: &[Check]) -> String {
    let mut verdict = Verdict::Pass;
    let mut judgements = Vec::new();
    for check in checks {
        verdict = verdict.and(check.verdict.clone());
        judgements.push(Judgement {
            checker: check.name,
            verdict: &check.verdict,
            note: &check.note,
        });
    }
    let title = format!("{}: {}", file.file_name().unwrap_or_default().display(), verdict.word());
    page(&title, &format!("jepsen check {}", file.display()), &judgements, history)
}

/// Builds the summary of a campaign: a table of all runs, and the reasons of those that did not pass.
pub fn summary(results: &[RunResult], verdict: &Verdict, workloads: &[String]) -> String {
    let mut page = format!("# Campaign: {}\n\n", verdict.word());
    let columns =
        ["nemesis", "nodes", "seed", "network", "operations", "acknowledged", "under a fault"];
    let columns = columns.into_iter().chain(["faults"]).map(str::to_owned);
    let columns: Vec<String> =
        columns.chain(workloads.iter().cloned()).chain(["run".to_owned()]).collect();
    page += &format!("| {} |\n|{}\n", columns.join(" | "), "---|".repeat(columns.len()));
    for result in results {
        let RunResult { nemesis, nodes, seed, network, operations, checkers, .. } = result;
        let link = format!("[{nemesis}]({nemesis}-{nodes}-{seed}/index.html)");
        let mut cells = vec![link, nodes.to_string(), seed.to_string(), network.clone()];
        cells.extend(operations.map(|count| count.to_string()));
        cells.push(installed(result).to_string());
        let word = |name: &String| checkers.get(name).map_or("-", Verdict::word).to_owned();
        cells.extend(workloads.iter().map(word));
        cells.push(result.word().to_owned());
        page += &format!("| {} |\n", cells.join(" | "));
    }
    for result in results.iter().filter(|result| result.word() != "pass") {
        let RunResult { nemesis, nodes, seed, .. } = result;
        page += &format!("\n## {nemesis}-{nodes}-{seed}: {}\n\n", result.word());
        for reason in result.verdict().reasons().iter().chain(&result.skipped) {
            page += &format!("* {reason}\n");
        }
        page += &format!("* again: `{}`\n", result.repeat);
    }
    page
}

fn installed(result: &RunResult) -> usize {
    result.faults.iter().filter(|fault| fault.state == State::Installed).count()
}

/// Adds the row of a campaign to a file like `RUNS.md`.
///
/// # Errors
/// The file cannot be read or written.
pub fn append_row(file: &Path, seed: u64, results: &[RunResult]) -> io::Result<()> {
    let Some(first) = results.first() else { return Ok(()) };
    let sum = |count: fn(&RunResult) -> usize| results.iter().map(count).sum::<usize>().to_string();
    let seconds: u64 = results.iter().map(|result| result.seconds).sum();
    let networks: BTreeSet<&str> = results.iter().map(|result| result.network.as_str()).collect();
    let mut sizes: Vec<String> = results.iter().map(|result| result.nodes.to_string()).collect();
    sizes.dedup();
    let nemeses: BTreeSet<&str> = results.iter().map(|result| result.nemesis.as_str()).collect();
    let mut words = Vec::new();
    for word in ["pass", "fail", "unknown", "skipped"] {
        let of_word = results.iter().filter(|result| result.word() == word);
        let names: Vec<&str> = of_word.map(|result| result.nemesis.as_str()).collect();
        if !names.is_empty() {
            words.push(match word {
                "pass" => format!("{} pass", names.len()),
                word => format!("{word}: {}", names.join(", ")),
            });
        }
    }
    let cells = [
        first.date.clone(),
        first.commit.clone(),
        seed.to_string(),
        sizes.join(", "),
        networks.into_iter().collect::<Vec<_>>().join(", "),
        nemeses.len().to_string(),
        (seconds / 60).to_string(),
        sum(|result| result.operations[0]),
        sum(|result| result.operations[1]),
        sum(|result| result.operations[2]),
        sum(installed),
        words.join("; "),
    ];
    let mut runs = OpenOptions::new().read(true).append(true).create(true).open(file)?;
    let mut before = String::new();
    runs.read_to_string(&mut before)?;
    let head = "| date (UTC) | commit | seed | nodes | network | nemeses | minutes | operations | acknowledged \
                | under a fault | faults | verdicts |\n|---|---|---|---|---|---|---|---|---|---|---|---|\n";
    let head = if before.is_empty() { head } else { "" };
    runs.write_all(format!("{head}| {} |\n", cells.join(" | ")).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(nemesis: &str, verdict: Verdict) -> RunResult {
        let result =
            RunResult { nemesis: nemesis.to_owned(), nodes: 3, seed: 7, ..RunResult::default() };
        result.with("once", verdict)
    }

    #[test]
    fn reports_have_the_verdict_and_the_reasons_of_every_run() {
        let results = [
            result("kill", Verdict::Pass),
            result("power", Verdict::fail("<lost>")),
            RunResult { skipped: vec!["no disk".to_owned()], ..result("disk", Verdict::Pass) },
        ];
        let summary = summary(&results, &Verdict::fail("x"), &["once".to_owned()]);
        for part in [
            "# Campaign: fail",
            "| [kill](kill-3-7/index.html) | 3 | 7 |  | 0 | 0 | 0 | 0 | pass | pass |",
            "## power-3-7: fail\n\n* once: <lost>\n",
            "## disk-3-7: skipped\n\n* no disk\n",
        ] {
            assert!(summary.contains(part), "{part}\n{summary}");
        }
        let page = page_of_run(&results[1], &History::default());
        assert!(page.contains("&lt;lost&gt;") && !page.contains("<lost>"), "{page}");

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("RUNS.md");
        append_row(&file, 7, &results).unwrap();
        append_row(&file, 8, &results).unwrap();
        let runs = fs::read_to_string(&file).unwrap();
        assert_eq!(runs.matches("| date").count(), 1, "{runs}");
        assert_eq!(runs.matches("| 1 pass; fail: power; skipped: disk |").count(), 2, "{runs}");
    }
}
