//! Runs the binary under test.

use ops::cluster::Scratch;
use serde_json::Value;
use std::{
    ffi::OsStr,
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
};

/// Reason for which a test on a terminal is skipped.
pub(crate) const NO_TERMINAL: &str = "`script` is missing (Debian: bsdutils)";

/// Path of the binary under test.
pub(crate) fn binary() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_holdfast"))
}

/// Compares an output with its recorded text, or records it with `HOLDFAST_BLESS`. `file` is below `cli/tests`.
pub(crate) fn compare_with_recorded(file: &str, text: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(file);
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        fs::write(&file, text).unwrap();
    }
    let recorded = fs::read_to_string(&file).unwrap_or_default();
    assert_eq!(text, recorded, "{file:?}: run with HOLDFAST_BLESS=1, then read the diff");
}

/// Exit code and output of a run.
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Run {
    /// Parses the last line of the output as JSON.
    pub(crate) fn json(&self) -> Value {
        let line = self.out.lines().last().unwrap_or_default();
        serde_json::from_str(line).unwrap_or_else(|_| panic!("no JSON: {}{}", self.out, self.err))
    }

    /// Parses the first line of the output as JSON.
    pub(crate) fn first_json(&self) -> Value {
        serde_json::from_str(self.out.lines().next().unwrap()).unwrap()
    }

    /// Asserts that the run succeeded.
    pub(crate) fn done(self) -> Run {
        assert_eq!(self.code, 0, "{}{}", self.out, self.err);
        self
    }

    /// Asserts that the output contains all parts.
    pub(crate) fn shows(self, parts: &[&str]) -> Run {
        for part in parts {
            assert!(self.out.contains(part), "{part:?} is not in: {}", self.out);
        }
        self
    }

    /// Asserts that the run failed with this exit code, and that its error contains all parts.
    pub(crate) fn fails(self, code: i32, parts: &[&str]) -> Run {
        assert_eq!(self.code, code, "{}{}", self.out, self.err);
        for part in parts {
            assert!(self.err.contains(part), "{part:?} is not in: {}", self.err);
        }
        self
    }
}

/// Runs the program to its end, without a terminal and without environment variables that could change its behaviour.
pub(crate) fn holdfast<Arg: AsRef<OsStr>>(args: impl IntoIterator<Item = Arg>) -> Run {
    holdfast_with(&[], args)
}

/// As [`holdfast`], with these environment variables.
pub(crate) fn holdfast_with<Arg: AsRef<OsStr>>(
    environment: &[(&str, &str)],
    args: impl IntoIterator<Item = Arg>,
) -> Run {
    let mut command = Command::new(binary());
    for name in ["PROFILE", "SECRET_FILE", "ENDPOINTS", "CA", "CERT", "KEY"] {
        command.env_remove(format!("HOLDFAST_{name}"));
    }
    command.args(args).stdin(Stdio::null()).envs(environment.iter().copied()).env("COLUMNS", "100");
    let output = command.output().unwrap();
    Run {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs the program on its own terminal with `typed` as input; `None` without the program `script` (util-linux). Arguments
/// are words of a shell.
pub(crate) fn on_terminal(args: &str, typed: &str) -> Option<Run> {
    let command = format!("'{}' {args}", binary().display());
    let mut terminal = Command::new("script")
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .env_remove("HOLDFAST_PROFILE")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .ok()?;
    terminal.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let ended = terminal.wait_with_output().unwrap();
    let out = String::from_utf8(ended.stdout).unwrap();
    Some(Run { code: ended.status.code().unwrap_or(-1), out, err: String::new() })
}

/// A `holdfast dev` cluster. Dropping this ends it, because its nodes detect the end of their parent.
pub(crate) struct Dev {
    process: BackgroundCommand,
    /// The first line of its output.
    pub(crate) described: Value,
    /// Its directory.
    pub(crate) dir: PathBuf,
    /// Directory for the files of the test.
    scratch: Scratch,
}

impl Dev {
    /// Starts a cluster of one node in a temporary directory.
    pub(crate) fn start() -> Dev {
        Dev::with_nodes(1)
    }

    pub(crate) fn with_nodes(nodes: usize) -> Dev {
        let scratch = Scratch::new("holdfast-cli").unwrap();
        Dev::spawn(nodes, &scratch.path().join("cluster"), scratch)
    }

    /// Starts or restarts a cluster of one node in this directory.
    pub(crate) fn start_in(dir: &Path) -> Dev {
        Dev::spawn(1, dir, Scratch::new("holdfast-cli").unwrap())
    }

    /// Waits for the first line of output, which appears when the cluster is ready.
    fn spawn(nodes: usize, dir: &Path, scratch: Scratch) -> Dev {
        let args = ["dev", "--json", "--nodes", &nodes.to_string(), "--dir", dir.to_str().unwrap()];
        let mut process = BackgroundCommand::spawn(&args, Stdio::inherit());
        Dev { described: process.next(), process, dir: dir.to_path_buf(), scratch }
    }

    /// Runs an admin command as the cluster's operator. Spaces separate the arguments.
    pub(crate) fn admin(&self, args: &str) -> Run {
        let cluster = ["--json", "admin", "--dev", self.dir.to_str().unwrap()];
        holdfast(cluster.into_iter().chain(args.split(' ')))
    }

    /// Process id of the first node.
    pub(crate) fn pid(&self) -> u32 {
        self.described["nodes"][0]["pid"].as_u64().unwrap().try_into().unwrap()
    }

    /// Path of a file of the test.
    pub(crate) fn path(&self, name: &str) -> String {
        self.scratch.path().join(name).to_str().unwrap().to_owned()
    }

    /// Writes a file of the test with mode 0600 and returns its path.
    pub(crate) fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        let path = self.path(name);
        write_secret(Path::new(&path), bytes.as_ref());
        path
    }

    /// Arguments with which wallet commands reach the cluster.
    pub(crate) fn reach(&self) -> [String; 4] {
        let endpoints = self.described["endpoints"].as_array().unwrap();
        let endpoints: Vec<&str> = endpoints.iter().map(|url| url.as_str().unwrap()).collect();
        let ca = self.described["ca"].as_str().unwrap();
        ["--endpoints".into(), endpoints.join(","), "--ca".into(), ca.into()]
    }

    /// Stops the cluster with SIGTERM and asserts that it ends cleanly.
    pub(crate) fn stop(mut self) {
        signal("TERM", self.process.pid());
        let mut rest = String::new();
        self.process.out.read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "", "nothing follows the description");
        assert!(self.process.child.wait().unwrap().success());
    }
}

/// A command that runs beside the test. Dropping this kills it.
pub(crate) struct BackgroundCommand {
    child: Child,
    out: BufReader<ChildStdout>,
}

impl BackgroundCommand {
    pub(crate) fn start(args: &[&str]) -> BackgroundCommand {
        BackgroundCommand::spawn(args, Stdio::piped())
    }

    fn spawn(args: &[&str], stderr: Stdio) -> BackgroundCommand {
        let mut command = Command::new(binary());
        command.args(args).env_remove("HOLDFAST_PROFILE");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr);
        let mut child = command.spawn().unwrap();
        BackgroundCommand { out: BufReader::new(child.stdout.take().unwrap()), child }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Reads the next line of its output as JSON.
    pub(crate) fn next(&mut self) -> Value {
        let mut line = String::new();
        self.out.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("no JSON: {line:?}"))
    }

    pub(crate) fn answer(&mut self, answer: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{answer}").unwrap();
    }

    /// Waits until it says that it waits for another party. It handles signals by then.
    pub(crate) fn await_waiting(&mut self) {
        let mut notes = BufReader::new(self.child.stderr.as_mut().unwrap()).lines();
        assert!(notes.any(|note| note.unwrap().contains("\"waiting\"")), "it has ended");
    }

    /// Waits for its end with the input still open. Asserts the exit code, and that its error contains all parts.
    pub(crate) fn ends(mut self, code: i32, parts: &[&str]) {
        let err = std::io::read_to_string(self.child.stderr.take().unwrap()).unwrap();
        let status = self.child.wait().unwrap();
        Run { code: status.code().unwrap_or(-1), out: String::new(), err }.fails(code, parts);
    }

    /// Sends SIGINT and asserts that this ends the command successfully.
    pub(crate) fn interrupt(self) {
        signal("INT", self.pid());
        self.ends(0, &[]);
    }
}

impl Drop for BackgroundCommand {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a signal, such as `TERM`.
pub(crate) fn signal(name: &str, pid: u32) {
    let sent = Command::new("sh").args(["-c", &format!("kill -{name} {pid}")]).status().unwrap();
    assert!(sent.success(), "kill -{name} {pid}");
}

/// Writes a file with mode 0600.
pub(crate) fn write_secret(file: &Path, bytes: &[u8]) {
    fs::write(file, bytes).unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).unwrap();
}
