//! Starts, monitors and stops one `holdfast node` process.
//!
//! A pipe as standard input ends the node with its parent, even after SIGKILL. `PR_SET_PDEATHSIG` would end it with the
//! parent's *thread*, which on a thread pool may be long before. A killed parent leaves its temporary directory.

use rustix::process::{Pid, Signal, kill_process};
use std::{
    fmt::Display,
    fs::OpenOptions,
    io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

/// A path that starts the running program again, also after an upgrade has replaced its file.
pub fn this_program() -> PathBuf {
    let file = std::env::current_exe().ok().filter(|file| file.exists());
    file.unwrap_or_else(|| "/proc/self/exe".into())
}

/// Polling interval while a process ends.
const POLL: Duration = Duration::from_millis(5);

/// Errors of a node process.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The process did not end in time and was killed.
    #[error("{0}")]
    Stuck(String),
    /// The process cannot be started or signalled, or ended unexpectedly.
    #[error("{0}")]
    Failed(String),
}

/// A running node. Dropping it kills the process, unless it is detached.
pub struct NodeProcess {
    name: String,
    child: Child,
    log: PathBuf,
    detached: bool,
}

impl NodeProcess {
    /// Starts `program node --config FILE` and appends its output to `log`. The node ends with this process, even if that
    /// is killed, unless it is `detached`.
    ///
    /// # Errors
    /// The program cannot be started, or the log file cannot be opened.
    pub fn start(
        program: &Path,
        name: &str,
        config: &Path,
        log: &Path,
        detached: bool,
    ) -> Result<NodeProcess, ProcessError> {
        let failed = |file: &Path, error: &dyn Display| {
            ProcessError::Failed(format!(
                "node {name} cannot be started: {}: {error}",
                file.display()
            ))
        };
        let out = OpenOptions::new().create(true).append(true).open(log);
        let out = out.and_then(|out| Ok((out.try_clone()?, out)));
        let (out, err) = out.map_err(|error| failed(log, &error))?;
        let mut command = Command::new(program);
        command.arg("node").arg("--config").arg(config).stdout(out).stderr(err);
        // A separate process group: Ctrl-C on the terminal reaches only the parent, which then stops its nodes.
        command.process_group(0);
        if detached {
            command.stdin(Stdio::null());
        } else {
            // Nothing is written to this pipe. Its end-of-file tells the node that the parent has ended.
            command.arg("--with-parent").stdin(Stdio::piped());
        }
        let child = command.spawn().map_err(|error| failed(program, &error))?;
        Ok(NodeProcess { name: name.to_owned(), child, log: log.to_path_buf(), detached })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Fails with the last log lines if the process has ended.
    ///
    /// # Errors
    /// The process has ended.
    pub fn check_running(&mut self) -> Result<(), ProcessError> {
        let Some(status) = self.exited()? else { return Ok(()) };
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(5)..].join(" | ");
        let (name, log) = (&self.name, self.log.display());
        Err(ProcessError::Failed(format!("node {name} ended ({status}); {log} ends with: {last}")))
    }

    /// Returns the exit status if the process has ended.
    ///
    /// # Errors
    /// The status cannot be read.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>, ProcessError> {
        self.child.try_wait().map_err(|error| self.failed(&error))
    }

    /// Kills the process with SIGKILL and waits until it is gone.
    ///
    /// # Errors
    /// The process cannot be signalled or waited for.
    pub fn kill(&mut self) -> Result<(), ProcessError> {
        let killed = self.child.kill().and_then(|()| self.child.wait());
        killed.map(drop).map_err(|error| self.failed(&error))
    }

    /// Sends SIGKILL without waiting, to kill several processes at once.
    ///
    /// # Errors
    /// The process cannot be signalled.
    pub fn send_kill(&mut self) -> Result<(), ProcessError> {
        self.child.kill().map_err(|error| self.failed(&error))
    }

    /// Sends a signal, for example to pause and resume the process.
    ///
    /// # Errors
    /// The process has ended or cannot be signalled.
    pub fn signal(&self, signal: Signal) -> Result<(), ProcessError> {
        let sent = kill_process(Pid::from_child(&self.child), signal);
        sent.map_err(|error| self.failed(&error.into()))
    }

    /// Stops the node with SIGTERM and waits until it has drained and ended.
    ///
    /// # Errors
    /// The node did not end in time and was killed.
    pub async fn stop(&mut self, within: Duration) -> Result<ExitStatus, ProcessError> {
        if let Some(status) = self.exited()? {
            return Ok(status);
        }
        self.signal(Signal::TERM)?;
        let since = Instant::now();
        loop {
            if let Some(status) = self.exited()? {
                return Ok(status);
            }
            if since.elapsed() > within {
                self.kill()?;
                let (name, waited_s) = (&self.name, within.as_secs());
                let text = format!("node {name} did not end within {waited_s} s and was killed");
                return Err(ProcessError::Stuck(text));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    fn failed(&self, error: &io::Error) -> ProcessError {
        let (name, pid) = (&self.name, self.child.id());
        ProcessError::Failed(format!("node {name} (pid {pid}) cannot be signalled: {error}"))
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if !self.detached {
            // Errors are ignored: the process may be gone already.
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// CPU time of a process, from `/proc/PID/stat` (proc(5): fields 14 and 15, in clock ticks).
///
/// # Errors
/// There is no such process, or this system has no `/proc`.
pub fn cpu_of(pid: u32) -> io::Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is the program's name in parentheses and may contain any character.
    let ticks = stat.rsplit_once(')').and_then(|(_, rest)| {
        let mut fields = rest.split_ascii_whitespace().skip(11);
        Some(fields.next()?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?)
    });
    let ticks = ticks.ok_or_else(|| io::Error::other("/proc/PID/stat has an unknown format"))?;
    Ok(Duration::from_millis(ticks * 1_000 / rustix::param::clock_ticks_per_second()))
}
