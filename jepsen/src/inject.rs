//! Faults of single nodes: disks, system calls, file contents, clocks, and machine resources. Each returns the
//! reason if this machine cannot inject it.

pub mod bytes;
pub mod calls;
pub mod clock;
pub mod disk;
pub mod limits;

use std::{io, process::Command};

/// Why a fault cannot be injected here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Skipped(pub String);

/// Runs a program of the system to its end, and returns its output.
fn run(command: &mut Command) -> Result<String, Skipped> {
    let name = command.get_program().to_string_lossy().into_owned();
    let done = command.output().map_err(|error| cannot_start(&name, &error))?;
    if done.status.success() {
        return Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned());
    }
    Err(Skipped(format!("{name}: {}", String::from_utf8_lossy(&done.stderr).trim())))
}

fn cannot_start(name: &str, error: &io::Error) -> Skipped {
    Skipped(format!("{name} cannot be started: {error}"))
}
