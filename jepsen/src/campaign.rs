//! A campaign runs one nemesis after the other, each on every size of cluster.
//!
//! A run that fails or cannot start does not end the campaign. The summary is written again after every run, so it
//! is complete whenever the campaign ends.

use crate::{nemesis::Nemesis, options::Options, report, result::RunResult, run, verdict::Verdict};
use clap::ValueEnum;
use std::{
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    time::Duration,
};
use tokio_util::sync::CancellationToken;

/// The number of nodes of a run, and how long its clients work.
pub type Size = (usize, Duration);

/// The directory of a campaign cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", file.display())]
pub struct CampaignError {
    file: PathBuf,
    source: io::Error,
}

impl CampaignError {
    fn at(file: &Path) -> impl Fn(io::Error) -> CampaignError {
        move |source| CampaignError { file: file.to_owned(), source }
    }
}

/// Runs a campaign in the directory `options.out`, and calls `notify` after each run. The place of a nemesis is added
/// to the seed. Do not call it on a thread of an async runtime.
///
/// # Errors
/// The directory is not empty, or a report cannot be written. A run that fails is not an error.
pub fn campaign(
    options: &Options,
    nemeses: &[Nemesis],
    sizes: &[Size],
    runs_file: Option<&Path>,
    stop: &CancellationToken,
    mut notify: impl FnMut(&Options, &RunResult),
) -> Result<Verdict, CampaignError> {
    let failed = CampaignError::at(&options.out);
    fs::create_dir_all(&options.out).map_err(&failed)?;
    if fs::read_dir(&options.out).map_err(&failed)?.next().is_some() {
        return Err(failed(io::Error::other("is not empty; name a new directory with --out")));
    }
    let workloads: Vec<String> = options.workloads.iter().map(|workload| workload.name()).collect();
    let (mut results, mut verdict) = (Vec::new(), Verdict::Pass);
    let runs = sizes.iter().flat_map(|size| nemeses.iter().map(move |nemesis| (nemesis, *size)));
    for (nemesis, size) in runs {
        if stop.is_cancelled() {
            verdict = verdict.and(Verdict::unknown(format!("not run: {}", nemesis.name())));
            continue;
        }
        let options = options_of(options, *nemesis, size);
        let result = one(&options, stop);
        notify(&options, &result);
        verdict = verdict.and(result.verdict());
        results.push(result);
        let summary = report::summary(&results, &verdict, &workloads) + &judged_table(&results);
        fs::write(options.out.with_file_name("summary.md"), summary).map_err(&failed)?;
    }
    if results.iter().all(|result| !result.skipped.is_empty()) {
        verdict = verdict.and(Verdict::unknown("this machine cannot inject any of the faults"));
    }
    if let Some(file) = runs_file {
        report::append_row(file, options.seed, &results).map_err(CampaignError::at(file))?;
    }
    Ok(verdict)
}

/// The section of the summary that says how much of each fault was judged.
fn judged_table(results: &[RunResult]) -> String {
    let mut table = "\n## Judged time\n\n| run | fault |\n|---|---|\n".to_owned();
    for RunResult { nemesis, nodes, seed, judged, .. } in results {
        for fault in judged {
            table += &format!("| {nemesis}-{nodes}-{seed} | {fault} |\n");
        }
    }
    table
}

/// Options of the run with this nemesis.
fn options_of(options: &Options, nemesis: Nemesis, (nodes, length): Size) -> Options {
    let place = Nemesis::value_variants().iter().take_while(|kind| **kind != nemesis).count();
    let seed = options.seed.wrapping_add(place as u64);
    let out = options.out.join(format!("{}-{nodes}-{seed}", nemesis.name()));
    // These need twice as long as the others to inject each kind of their faults.
    let is_long = matches!(nemesis, Nemesis::Partition | Nemesis::Mix | Nemesis::Firewall)
        && length.as_secs() >= 60;
    let length = if is_long { length * 2 } else { length };
    Options { nemesis, nodes, length, seed, out, ..options.clone() }
}

/// Runs once. An error or a panic becomes an unknown verdict.
fn one(options: &Options, stop: &CancellationToken) -> RunResult {
    // The run creates all its state itself, and drops it when it unwinds.
    let run = catch_unwind(AssertUnwindSafe(|| run::run(options, stop)));
    let error = match run {
        Ok(Ok(result)) => return result,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the harness panicked".to_owned(),
    };
    RunResult::new(options, "none").with("harness", Verdict::unknown(error))
}
