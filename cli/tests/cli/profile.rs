//! Drives a device's profile on a test cluster through the command line.

use crate::program::{BackgroundCommand, Dev, Run, holdfast, on_terminal};
use serde_json::Value;
use std::fs;

/// A device's profile and its cluster.
pub(crate) struct Device<'a> {
    pub(crate) dev: &'a Dev,
    pub(crate) profile: String,
}

impl<'a> Device<'a> {
    /// A profile without a wallet.
    pub(crate) fn new(dev: &'a Dev, name: &str) -> Device<'a> {
        Device { dev, profile: dev.path(name) }
    }

    /// Creates a wallet on a device of this name. Returns the file with its recovery code, too.
    pub(crate) fn create(dev: &'a Dev, name: &str) -> (Device<'a>, String) {
        let device = Device::new(dev, name);
        let created = device.first(&["create", "--no-passphrase", "--name", name]).done();
        let code = created.first_json()["recovery_code"].as_str().unwrap().to_owned();
        let file = dev.file(&format!("{name} code"), code);
        (device, file)
    }

    /// Adds a device to the wallet of a recovery code.
    pub(crate) fn add(dev: &'a Dev, name: &str, code: &str) -> Device<'a> {
        let device = Device::new(dev, name);
        let add = ["add-device", "--no-passphrase", "--name", name, "--code-file", code];
        device.first(&add).done();
        device
    }

    /// Runs a command with the cluster's endpoints and CA.
    pub(crate) fn first(&self, args: &[&str]) -> Run {
        self.run(&[&self.dev.reach().each_ref().map(String::as_str), args].concat())
    }

    /// As [`Device::first`], and does not wait for its end.
    pub(crate) fn start_first(&self, args: &[&str]) -> BackgroundCommand {
        self.start(&[&self.dev.reach().each_ref().map(String::as_str), args].concat())
    }

    /// Runs a command with the settings stored in the profile.
    pub(crate) fn run(&self, args: &[&str]) -> Run {
        holdfast([&["--json", "wallet", "--profile", &self.profile], args].concat())
    }

    /// As [`Device::run`], with text output.
    pub(crate) fn text(&self, args: &[&str]) -> Run {
        holdfast([&["wallet", "--profile", &self.profile], args].concat())
    }

    /// Runs a command on a terminal and answers with `typed`.
    pub(crate) fn on_terminal(&self, args: &str, typed: &str) -> Option<Run> {
        on_terminal(&format!("wallet --profile '{}' {args}", self.profile), typed)
    }

    /// Starts a command and does not wait for its end.
    pub(crate) fn start(&self, args: &[&str]) -> BackgroundCommand {
        BackgroundCommand::start(
            &[&["--json", "wallet", "--profile", &self.profile], args].concat(),
        )
    }

    /// Stores a text under this name.
    pub(crate) fn put(&self, name: &str, text: &str) -> Run {
        let file = format!("{} put {}", self.profile, name.replace('/', "_"));
        fs::write(&file, text).unwrap();
        self.run(&["put", name, &file])
    }

    /// Stores a text under this name, and pushes it. Returns the report of the push.
    pub(crate) fn push(&self, name: &str, text: &str) -> Value {
        self.put(name, text).done();
        self.run(&["push"]).done().json()
    }

    /// Reads a record through a file.
    pub(crate) fn content(&self, name: &str) -> Vec<u8> {
        let out = self.dev.path("content");
        let _ = fs::remove_file(&out);
        self.run(&["get", name, "--out", &out]).done();
        fs::read(out).unwrap()
    }

    /// Names of all records.
    pub(crate) fn names(&self) -> Vec<String> {
        let listed = self.run(&["list"]).done().json();
        names(&listed["records"], |_| true)
    }

    /// Names of the active devices, after a pull.
    pub(crate) fn members(&self) -> Vec<String> {
        self.run(&["pull"]).done();
        let listed = self.run(&["devices"]).done().json();
        names(&listed["devices"], |device| device["active"] == true && device["kind"] == "device")
    }
}

fn names(list: &Value, filter: impl Fn(&Value) -> bool) -> Vec<String> {
    let chosen = list.as_array().unwrap().iter().filter(|entry| filter(entry));
    chosen.map(|entry| entry["name"].as_str().unwrap_or_default().to_owned()).collect()
}

/// Path of a credential of the demo. `pid.sd-jwt` is bound to `holder-key.jwk`, `mdl.mdoc` to a device key.
pub(crate) fn credential(name: &str) -> String {
    format!("{}/src/demo/credentials/{name}", env!("CARGO_MANIFEST_DIR"))
}
