//! The wallet's commands as processes, with a cluster, an issuer and a verifier.

mod joining;
mod presenting;
mod receiving;
mod updating;

use crate::lifecycle::support::{World, query};
use issuer::Format;
use ops::cluster::files::write_secret;
use serde_json::Value;
use std::{
    path::PathBuf,
    process::{Command, Stdio},
};
use tests::{Finished, PATIENCE, binary, text};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout},
    time::timeout,
};

/// The profile of a device.
struct Device(PathBuf);

impl Device {
    /// Creates a wallet, and writes its recovery code to a file.
    async fn create(world: &World) -> Device {
        let (device, created) = Device::first(world, "phone", &["create"]).await;
        let codes = lines(&created).remove(0);
        let code = codes["recovery_code"].as_str().unwrap();
        write_secret(&world.cluster.scratch().join("code"), code.as_bytes()).unwrap();
        device
    }

    /// Runs `add-device` or `recover` on a new device.
    async fn by_code(world: &World, command: &str, name: &str) -> (Device, Finished) {
        let code = world.cluster.scratch().join("code");
        Device::first(world, name, &[command, "--code-file", text(&code)]).await
    }

    async fn add(world: &World, name: &str) -> Device {
        Device::by_code(world, "add-device", name).await.0
    }

    async fn first(world: &World, name: &str, args: &[&str]) -> (Device, Finished) {
        let device = Device(world.cluster.scratch().join(name));
        let (endpoints, ca) = (world.cluster.endpoints().join(","), world.cluster.ca());
        let new = ["--no-passphrase", "--name", name, "--endpoints", &endpoints, "--ca", text(&ca)];
        let finished = device.run(&[args, &new].concat()).await;
        assert_eq!(finished.code, 0, "{finished:?}");
        (device, finished)
    }

    /// A command without a terminal, whose results are text.
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("setsid");
        command.arg(binary()).args(["wallet", "--profile", text(&self.0)]).args(args);
        for name in ["ATTESTER", "EDGE", "TRANSACTION_CODE", "REGIONS"] {
            command.env_remove(format!("HOLDFAST_{name}"));
        }
        command.stdin(Stdio::null());
        command
    }

    async fn run(&self, args: &[&str]) -> Finished {
        tests::run(self.command(&[&["--json"], args].concat())).await
    }

    /// The last line of a command that succeeds.
    async fn json(&self, args: &[&str]) -> Value {
        self.run(args).await.succeeded()
    }

    /// The text of a command that succeeds.
    async fn text(&self, args: &[&str]) -> String {
        let finished = tests::run(self.command(args)).await;
        assert_eq!(finished.code, 0, "{finished:?}");
        finished.out
    }

    fn start(&self, args: &[&str]) -> Running {
        Running::start(self.command(&[&["--json"], args].concat()))
    }

    /// Receives an offer under the name `pid`.
    async fn receive(&self, offer: &str) -> Value {
        self.json(&["receive", offer, "--name", "pid"]).await["received"][0].take()
    }

    /// The entry of `list` for the name `pid`.
    async fn listed(&self) -> Value {
        let listed = self.json(&["list"]).await;
        let mut records = listed["records"].as_array().unwrap().iter();
        records.find(|record| record["name"] == "pid").unwrap().clone()
    }

    /// Presents one claim, and returns what the command has shown of the credential, and the verifier's result.
    async fn present(&self, world: &World, format: Format, claim: &str) -> (Value, Value) {
        let verification = world.verifier.ask(&query(format, &[claim])).await;
        let anchors = world.anchor_file();
        let args = ["present", &verification.link, "--yes", "--verifier-anchors", text(&anchors)];
        let finished = self.run(&args).await;
        let shown = lines(&finished);
        assert_eq!(finished.succeeded()["outcome"], "sent");
        let result = world.verifier.result(&verification).await;
        assert_eq!(result["result"], "valid", "{result}");
        (shown[0]["credentials"][0].clone(), result)
    }
}

fn lines(finished: &Finished) -> Vec<Value> {
    finished.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// A process that is killed on drop.
struct Running {
    child: Child,
    out: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn start(command: Command) -> Running {
        let mut command = tokio::process::Command::from(command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        Running { out: BufReader::new(child.stdout.take().unwrap()).lines(), child }
    }

    /// Returns the next line that contains all these parts.
    async fn line(&mut self, parts: &[&str]) -> String {
        let mut seen = Vec::new();
        loop {
            let line = timeout(PATIENCE, self.out.next_line()).await.ok().and_then(Result::unwrap);
            let line = line.unwrap_or_else(|| panic!("no line has {parts:?}: {seen:#?}"));
            if parts.iter().all(|part| line.contains(part)) {
                return line;
            }
            seen.push(line);
        }
    }

    async fn json(&mut self, parts: &[&str]) -> Value {
        serde_json::from_str(&self.line(parts).await).unwrap()
    }

    /// Writes a line, and closes the input.
    async fn answer(&mut self, line: &str) {
        let mut input = self.child.stdin.take().unwrap();
        input.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    async fn exit_code(mut self) -> Option<i32> {
        timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().code()
    }
}
