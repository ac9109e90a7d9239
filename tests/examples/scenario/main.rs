//! Scenarios that take too long for the gate, or need another build of `holdfast`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::print_stdout, reason = "tests")]

mod archive;
mod failover;
mod growth;
mod screenshots;
mod upgrade;

use clap::Parser;
use std::{num::NonZeroUsize, path::PathBuf};

/// Runs a scenario on a cluster of PROGRAM, which is a build of `holdfast`.
#[derive(Parser)]
enum Scenario {
    /// Write an archive for tests/released.
    Archive { program: PathBuf, file: String },
    /// Measure the time without writes after each fault of a leader. Needs root, and a minute for each sample.
    Failover {
        program: PathBuf,
        #[arg(default_value = "5")]
        samples: NonZeroUsize,
    },
    /// Grow a cluster to nine nodes and 64 wallet groups, under load and kills.
    Growth { program: PathBuf },
    /// Take the screenshots of the manual after so many minutes of writes. Needs the tools of `make test-system`.
    Screenshots {
        program: PathBuf,
        #[arg(default_value = "60")]
        minutes: u64,
    },
    /// Upgrade a cluster under load, from PROGRAM to the present sources.
    Upgrade { program: PathBuf },
}

fn main() {
    let find = |program: PathBuf| program.canonicalize().expect("PROGRAM is a file");
    match Scenario::parse() {
        Scenario::Archive { program, file } => archive::run(find(program), file),
        Scenario::Failover { program, samples } => failover::run(find(program), samples.get()),
        Scenario::Growth { program } => growth::run(find(program)),
        Scenario::Screenshots { program, minutes } => screenshots::run(find(program), minutes),
        Scenario::Upgrade { program } => upgrade::run(find(program)),
    }
}
