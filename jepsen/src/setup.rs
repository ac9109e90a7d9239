//! Sizes, equipment and settings of the nodes under chaos. The README explains each setting.

use ops::cluster::{ClusterError, NodePlan, Options, plan::Overrides};
use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    thread,
};

/// With more nodes than this, each wallet group is on some of them only.
pub const VOTERS_MAX: usize = 5;
/// With few runtime threads, races between them would be rare.
const THREADS_MIN: usize = 4;

/// The means to inject faults that each node gets.
#[derive(Clone, Copy, Debug)]
pub struct Equipment {
    /// A disk of its own, which can be full or lose power.
    pub disks: bool,
    /// A disk of its own, whose size can change.
    pub small_disks: bool,
    /// A wall clock of its own.
    pub clocks: bool,
    /// A disk that reads as slowly as a network disk, and can hang.
    pub stalls: bool,
}

/// Options of a cluster of 1, 3, 5 or 6 nodes.
pub(crate) fn cluster_options(
    size: usize,
    wallet_groups: u32,
    program: PathBuf,
    dir: PathBuf,
) -> Result<Options, ClusterError> {
    let mut options =
        Options { wallet_groups, ..Options::dev(size.min(VOTERS_MAX), program, dir)? };
    if size > VOTERS_MAX {
        options.nodes.push(NodePlan::new("n6", "dc3", "127.0.0.1")?);
    }
    // The clients share one address, add devices by recovery, and keep using revoked ones.
    options.overrides = settings(&[
        ("limits.refusals_per_second", 100_000),
        ("limits.recoveries_per_second", 10_000),
        ("limits.recoveries_per_code", 100_000),
    ]);
    if size >= VOTERS_MAX {
        // With a sixth node the cluster would move all wallets, whose groups the checkers must know.
        options.overrides.extend(settings(&[("raft.group_mib", 0)]));
    }
    Ok(options)
}

pub(crate) fn settings(numbers: &[(&str, i64)]) -> Overrides {
    numbers.iter().map(|(key, value)| ((*key).to_owned(), (*value).into())).collect()
}

/// Writes a script that runs `program` with enough runtime threads.
pub(crate) fn write_launcher(script: &Path, program: &Path) -> io::Result<()> {
    let threads = thread::available_parallelism().map_or(0, usize::from).max(THREADS_MIN);
    let program = program.display().to_string().replace('\'', r"'\''");
    fs::write(
        script,
        format!("#!/bin/sh\nTOKIO_WORKER_THREADS={threads} exec '{program}' \"$@\"\n"),
    )?;
    fs::set_permissions(script, Permissions::from_mode(0o755))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_node_gets_at_least_four_runtime_threads() {
        let directory = tempfile::tempdir().unwrap();
        let script = directory.path().join("holdfast");
        write_launcher(&script, Path::new("printenv")).unwrap();

        let output = Command::new("sh").arg(script).arg("TOKIO_WORKER_THREADS").output().unwrap();

        assert!(String::from_utf8_lossy(&output.stdout).trim().parse::<usize>().unwrap() >= 4);
    }
}
