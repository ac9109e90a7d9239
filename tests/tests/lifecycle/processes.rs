//! `holdfast wallet` and the counterparts' scripts, as processes.

use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tests::{Finished, TestCluster, binary, run, text};

/// Writes a file that only its owner can read.
pub(crate) fn private_file(dir: &Path, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
    let file = dir.join(name);
    fs::write(&file, content).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    file
}

/// The directory of a device.
pub(crate) struct Profile(pub(crate) PathBuf);

impl Profile {
    /// Creates a wallet. Returns its device, and the file with its recovery code.
    pub(crate) async fn create(cluster: &TestCluster, name: &str) -> (Self, PathBuf) {
        let (profile, created) = Self::enter(cluster, name, &["create"]).await;
        (profile, private_file(cluster.scratch(), &format!("{name}.code"), created))
    }

    /// Adds a device to the wallet of a recovery code.
    pub(crate) async fn add(cluster: &TestCluster, name: &str, code: &Path) -> Self {
        Self::enter(cluster, name, &["add-device", "--code-file", text(code)]).await.0
    }

    async fn enter(cluster: &TestCluster, name: &str, args: &[&str]) -> (Self, String) {
        let profile = Self(cluster.scratch().join(name));
        let mut command = profile.command(args);
        command.args(["--no-passphrase", "--name", name, "--ca"]).arg(cluster.ca());
        command.args(["--endpoints", &cluster.endpoints().join(",")]);
        let finished = run(command).await;
        assert_eq!(finished.code, 0, "{finished:?}");
        (profile, finished.out)
    }

    /// `holdfast wallet` with text as its output.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(["wallet", "--profile", text(&self.0)]).args(args);
        command.env_remove("HOLDFAST_REGIONS").stdin(Stdio::null());
        command
    }

    /// Runs `holdfast wallet` with JSON as its output.
    pub(crate) async fn run(&self, args: &[&str]) -> Finished {
        run(self.command(&[&["--json"], args].concat())).await
    }
}

/// A process that writes lines of JSON. Dropping it ends the process.
pub(crate) struct Background(Child);

impl Background {
    /// Starts a process whose standard input stays open as long as this program runs.
    pub(crate) fn start(mut command: Command) -> Self {
        Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    /// Waits for the next line of JSON that has this member.
    pub(crate) fn line_with(&mut self, member: &str) -> Value {
        // A larger buffer would swallow later lines.
        let lines = BufReader::with_capacity(1, self.0.stdout.as_mut().unwrap()).lines();
        let mut values = lines.filter_map(|line| serde_json::from_str(&line.unwrap()).ok());
        let found = tokio::task::block_in_place(|| {
            values.find(|value: &Value| value.get(member).is_some())
        });
        found.unwrap_or_else(|| panic!("the process has ended without a line with {member:?}"))
    }

    /// Waits until the process has ended.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        tokio::task::block_in_place(|| self.0.wait()).unwrap().code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A running script of `tests/interop` with controls.
pub(crate) struct Counterpart {
    /// Its first line.
    pub(crate) ready: Value,
    _process: Background,
}

impl Counterpart {
    /// `None` if its packages are missing, and the test may be skipped.
    pub(crate) fn start(script: &str, files: &[&Path]) -> Option<Self> {
        let mut command = tests::tools::interop(script)?;
        command.args(files);
        let mut process = Background::start(command);
        Some(Self { ready: process.line_with("url"), _process: process })
    }

    /// Calls one of its controls.
    pub(crate) async fn call(&self, name: &str, arguments: Value) -> Value {
        let url = format!("{}/control/{name}", self.ready["url"].as_str().unwrap());
        let request =
            crate::lifecycle::support::http().post(url).header("content-type", "application/json");
        let answer = request.body(arguments.to_string()).send().await.unwrap();
        let answer = answer.text().await.unwrap();
        serde_json::from_str(&answer).unwrap_or_else(|_| panic!("{name} has failed: {answer}"))
    }
}
