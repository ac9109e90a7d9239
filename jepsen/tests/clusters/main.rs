//! The commands of `jepsen` that work with outside clusters or outside clients.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod against;
mod deployment;
mod serve;

use rustix::process::{Pid, Signal, kill_process};
use std::{
    path::PathBuf,
    process::{Child, Command},
    time::{Duration, Instant},
};

/// Time limit for an expected state, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// The `holdfast` of this build.
fn program() -> PathBuf {
    std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("holdfast")
}

fn jepsen(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_jepsen"));
    command.args(arguments.split(' '));
    command
}

/// A process that is killed if its test fails.
struct Running(Child);

impl Running {
    /// Sends a signal, and returns the exit code.
    async fn stop(&mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
        eventually("jepsen ends", || self.0.try_wait().unwrap().is_some()).await;
        self.0.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < PATIENCE, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
