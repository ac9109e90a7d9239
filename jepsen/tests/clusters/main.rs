//! The commands of `jepsen` that work with outside clusters or outside clients.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod against;
mod deployment;
mod serve;
mod witness;

use rustix::process::{Pid, Signal, kill_process};
use std::{
    process::{Child, Command},
    time::Duration,
};
use testkit::wait::within;

/// Time limit for an expected state, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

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
        within(PATIENCE, "jepsen ends", async || self.0.try_wait().unwrap().is_some()).await;
        self.0.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}
