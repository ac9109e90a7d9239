//! Options of a run, and the command that repeats it.

use crate::{existing::Existing, layout::Layout, nemesis::Nemesis, workload::Workload};
use clap::ValueEnum;
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// Options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// Workloads to run.
    pub workloads: Vec<Workload>,
    /// Faults to inject.
    pub nemesis: Nemesis,
    /// How long clients work.
    pub length: Duration,
    /// Seed of the plan and the workloads.
    pub seed: u64,
    /// Number of nodes: 3, 5 or 6.
    pub nodes: usize,
    /// Their roles and distances.
    pub layout: Layout,
    /// Let all nodes share loopback, even if network namespaces are available.
    pub loopback: bool,
    /// Move the slots of every second wallet all the time.
    pub move_slots: bool,
    /// The `holdfast` binary.
    pub program: PathBuf,
    /// An existing cluster to use instead of a new one.
    pub against: Option<Existing>,
    /// Do not require faults that this machine cannot inject.
    pub allow_skipped: bool,
    /// A new directory for all files of the run.
    pub out: PathBuf,
}

impl Options {
    /// Number of wallet groups of a new cluster: three in every second run of a campaign, and otherwise as few as the
    /// workloads allow.
    pub fn wallet_groups(&self) -> u32 {
        if self.seed.is_multiple_of(2) != self.nodes.is_multiple_of(2) {
            3
        } else if self.workloads.contains(&Workload::Lifecycle) {
            2
        } else {
            1
        }
    }

    /// The command that repeats the run.
    pub fn repeat(&self) -> String {
        let workloads: Vec<String> =
            self.workloads.iter().map(|workload| workload.name()).collect();
        let is_all = workloads.len() == Workload::value_variants().len();
        let workloads = if is_all { "all".to_owned() } else { workloads.join(",") };
        let mut command = format!(
            "cargo run --release -p holdfast-jepsen -- run --workload {workloads} --seconds {} --seed {}",
            self.length.as_secs(),
            self.seed
        );
        if let Some(existing) = &self.against {
            command += &existing.arguments();
        } else {
            command += &format!(" --nemesis {} --nodes {}", self.nemesis.name(), self.nodes);
            command += &self.layout.arguments();
            if self.loopback {
                command += " --network loopback";
            }
            if find_program(None).ok().as_ref() != Some(&self.program) {
                command += &format!(" --program {}", self.program.display());
            }
        }
        if self.move_slots {
            command += " --move-slots";
        }
        command + " --out again"
    }
}

/// The binary is missing.
#[derive(Debug, thiserror::Error)]
#[error("{} is missing; build it first: cargo build --workspace", .0.display())]
pub struct MissingProgram(PathBuf);

/// Finds the `holdfast` binary: the given one, or else the one next to this program, of any build.
///
/// # Errors
/// There is no such file.
pub fn find_program(named: Option<&Path>) -> Result<PathBuf, MissingProgram> {
    let this = std::env::current_exe().unwrap_or_default();
    let beside = this.with_file_name("holdfast");
    if let Some(named) = named {
        let file = std::path::absolute(named).unwrap_or_else(|_| named.to_owned());
        return if file.is_file() { Ok(file) } else { Err(MissingProgram(file)) };
    }
    let target = this.parent().and_then(Path::parent).unwrap_or(Path::new("."));
    let builds = ["release", "debug"].map(|build| target.join(build).join("holdfast"));
    let mut found = [beside.clone()].into_iter().chain(builds);
    found.find(|file| file.is_file()).ok_or(MissingProgram(beside))
}

/// The commit of the sources, with a `+` if anything but text files was changed since.
pub fn commit() -> String {
    let git = |args: &[&str]| {
        let output = Command::new("git").args(args).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let Some(commit) = git(&["rev-parse", "--short=12", "HEAD"]) else {
        return "unknown".to_owned();
    };
    let is_same = git(&["diff", "--quiet", "HEAD", "--", ":/", ":(top,exclude)*.md"]).is_some();
    if is_same { commit } else { commit + "+" }
}
