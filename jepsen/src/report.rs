//! Reports for people: an HTML page about each run, a Markdown summary of a campaign, and its row in `RUNS.md`.

use crate::{
    faults::Fault,
    history::{History, Leader, State},
    options::Options,
    result::RunResult,
    verdict::Verdict,
};
use std::{
    collections::BTreeSet,
    fmt::Write,
    fs::{self, OpenOptions},
    io::{self, Read, Write as _},
    path::Path,
};

/// Width of the timeline, and of its labels.
const WIDTH: f64 = 1_000.0;
const LABELS: f64 = 110.0;

/// Writes the page of a run: a table of its verdicts, and a timeline of its faults and leaders.
///
/// # Errors
/// The file cannot be written.
pub fn run(options: &Options, result: &RunResult, history: &History) -> io::Result<()> {
    fs::write(options.out.join("index.html"), page(result, history))
}

fn page(result: &RunResult, history: &History) -> String {
    let mut rows = String::new();
    for (checker, verdict) in &result.checkers {
        let reasons = escaped(&verdict.reasons().join("\n")).replace('\n', "<br>");
        let (checker, word) = (escaped(checker), verdict.word());
        rows += &format!("<tr><td>{checker}<td class={word}>{word}<td>{reasons}</tr>\n");
    }
    let title = format!("{}, seed {}: {}", escaped(&result.nemesis), result.seed, result.word());
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title>\n\
         <style>:root{{color-scheme:light dark}}body{{font:15px system-ui;margin:2em}}\
         td{{padding:.2em 1em .2em 0;vertical-align:top}}.fail{{color:#d33}}.unknown{{color:#c80}}\
         svg{{width:100%}}text{{font:10px system-ui;fill:currentColor}}.bar{{fill:#d667}}\
         .leader{{fill:#69d7}}</style>\n\
         <h1>{title}</h1>\n<p>Again: <code>{}</code></p>\n<table>\n{rows}</table>\n{}</html>\n",
        escaped(&result.repeat),
        timeline(&result.faults, history)
    )
}

/// One row for each kind of fault and for each group.
fn timeline(faults: &[Fault], history: &History) -> String {
    let end_ns = history.end_ns().max(1);
    let faults = faults.iter().filter(|fault| fault.state != State::Skipped).map(|fault| {
        let text = fault.targets.join(" ");
        (fault.name.clone(), "bar", fault.start_ns, fault.stop_ns, text)
    });
    let leaders: Vec<(u64, Leader)> = history.of_harness("leader").collect();
    let leaders = leaders.iter().enumerate().filter_map(|(place, (start_ns, leader))| {
        let mut later = leaders[place + 1..].iter();
        let next = later.find(|(_, next)| next.group == leader.group);
        let label = format!("leader of group {}", leader.group);
        let stop_ns = next.map_or(end_ns, |(time, _)| *time);
        Some((label, "leader", *start_ns, stop_ns, leader.node.clone()?))
    });
    let mut labels: Vec<String> = Vec::new();
    let mut svg = String::new();
    for (label, class, start_ns, stop_ns, text) in faults.chain(leaders) {
        let row = labels.iter().position(|known| *known == label).unwrap_or(labels.len());
        let y = row * 18;
        if row == labels.len() {
            svg += &format!("<text x=0 y={}>{}</text>\n", y + 12, escaped(&label));
            labels.push(label);
        }
        let x = |ns: u64| LABELS + (WIDTH - LABELS) * ns as f64 / end_ns as f64;
        let (start, stop) = (x(start_ns), x(stop_ns));
        // Writing to a string cannot fail.
        let _ = writeln!(
            svg,
            "<g><title>{text}: {:.1} to {:.1} s</title>\
             <rect class={class} x={start:.1} y={y} width={:.1} height=16></rect></g>",
            start_ns as f64 / 1e9,
            stop_ns as f64 / 1e9,
            (stop - start).max(1.0),
            text = escaped(&text),
        );
    }
    format!("<svg viewBox=\"0 0 {WIDTH} {}\">\n{svg}</svg>\n", labels.len() * 18)
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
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
        let page = page(&results[1], &History::default());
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
