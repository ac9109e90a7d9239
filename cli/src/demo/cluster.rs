//! State of the demo and its first steps: cluster, credentials, wallet and first push.

use super::{
    credentials::FILES,
    stage::{Kept, Shown},
};
use crate::{
    command::wallet::{portability_text, recovery_code},
    failure::Failure,
    trial::Trial,
};
use anyhow::Context;
use client::{
    Client, CreateOptions, Protection, RecoveryCode, Secret, Settings, SharedWallet, Storage,
    credential::{Credential, Filing, Prospect, Thumbprint},
};
use ops::cluster::{
    Cluster, Options, Scratch,
    files::{make_dir, write_secret},
};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

/// State of the demo.
pub(super) struct Demo {
    pub(super) cluster: Cluster,
    pub(super) settings: Settings,
    pub(super) trial: Trial,
    scratch: Scratch,
    keep: bool,
    /// Expected content of every record, by name.
    pub(super) expected: BTreeMap<String, Vec<u8>>,
}

impl Demo {
    /// Starts a cluster of three node processes, labelled as three data centres.
    pub(super) async fn start(keep: bool) -> Result<Shown<Demo>, Failure> {
        let scratch = Scratch::new("holdfast-demo")?;
        let mut options =
            Options::dev(3, std::env::current_exe()?, scratch.path().join("cluster"))?;
        options.detached = keep;
        let cluster = Cluster::start(&options).await?;
        let ca_pem = std::fs::read_to_string(cluster.ca())?;
        let settings = Settings { endpoints: cluster.endpoints(), ca_pem };
        let lines = cluster.nodes().iter().map(|node| {
            let pid = node.pid().unwrap_or_default();
            format!("{} in {}: {} (pid {pid})", node.plan.name, node.plan.dc, node.endpoint)
        });
        let (lines, facts) = (lines.collect(), json!({ "nodes": cluster.description().nodes }));
        let text = "three node processes in three data centres form a cluster, over mutual TLS";
        let trial = Trial::start(&scratch.path().join("issuer")).await?;
        let demo = Demo { cluster, settings, trial, scratch, keep, expected: BTreeMap::new() };
        Ok(Shown::new(demo, text, facts).with(lines))
    }

    /// Writes the credentials to files, for users who want to import them with `--keep`.
    pub(super) async fn write_credentials(&self) -> Result<Shown<()>, Failure> {
        let dir = self.credentials();
        make_dir(&dir)?;
        let (mut lines, mut facts) = (Vec::new(), Vec::new());
        for (name, title, bytes) in FILES {
            write_secret(&dir.join(name), bytes)?;
            lines.push(format!("{name} ({} bytes): {title}", bytes.len()));
            facts.push(json!({ "file": name, "what": title, "bytes": bytes.len() }));
        }
        let text = format!("a test issuer signed {} files for the holder", FILES.len());
        Ok(Shown::new((), text, json!({ "files": facts })).with(lines))
    }

    fn credentials(&self) -> PathBuf {
        self.scratch.path().join("credentials")
    }

    pub(super) fn issuer_files(&self) -> PathBuf {
        self.scratch.path().join("issuer")
    }

    /// Creates a wallet with a recovery code on a new device.
    pub(super) async fn create(
        &self,
        device: &str,
    ) -> Result<(SharedWallet, RecoveryCode), Failure> {
        let options = CreateOptions::new(format!("device {device}"), passphrase());
        let new =
            Client::from_settings(&self.settings)?.new_wallet(self.device(device), options).await?;
        let code = recovery_code(&new)?;
        Ok((new.create().await?, code))
    }

    pub(super) async fn create_wallet(
        &self,
    ) -> Result<Shown<(SharedWallet, RecoveryCode)>, Failure> {
        let (wallet, code) = self.create("one").await?;
        let (id, device) = (wallet.id().to_string(), wallet.device().to_string());
        let text = format!("device one made wallet {}…", &id[..16]);
        Ok(Shown::new((wallet, code), text, json!({ "wallet": id, "device": device })))
    }

    /// Imports and pushes every credential.
    pub(super) async fn push_credentials(
        &mut self,
        one: &SharedWallet,
    ) -> Result<Shown<()>, Failure> {
        let mut credentials = Vec::new();
        let mut keys = BTreeSet::new();
        for (name, _, bytes) in FILES {
            let read = Credential::read(bytes).with_context(|| format!("reading {name}"));
            let credential = read.map_err(Failure::integrity)?;
            if let Credential::HolderKey(key) = &credential {
                keys.insert(key.thumbprint().to_string());
            }
            credentials.push((name, bytes, credential));
        }
        let (mut lines, mut facts) = (Vec::new(), Vec::new());
        for (name, bytes, credential) in credentials {
            let holds = |key: &Thumbprint| keys.contains(&key.to_string());
            let filing = Filing::new(name, bytes, &credential, holds);
            let record = &filing.record;
            // These lines are shown after the push.
            let prospect =
                if filing.kept_here.is_some() { Prospect::Reissue } else { Prospect::Restored };
            lines.push(format!("{}: {}, {}", record.name, record.kind, portability_text(prospect)));
            facts.push(json!({
                "name": record.name, "kind": record.kind, "policy": record.policy,
                "fields": record.fields,
            }));
            self.expected.insert(record.name.clone(), record.body.to_vec());
            one.put_file(filing).await?;
        }
        let report = one.push().await?;
        let text = format!(
            "{} records encrypted on device one and acknowledged by a majority",
            report.written
        );
        Ok(Shown::new((), text, json!({ "records": facts, "seq": report.seq })).with(lines))
    }

    /// Compares every record of a wallet with its expected content and returns the number of bytes.
    pub(super) fn compare(&self, wallet: &SharedWallet) -> Result<usize, Failure> {
        let differs = |text: String| Err(Failure::integrity(text));
        let mut found = BTreeMap::new();
        for info in wallet.list()? {
            let Some(record) = info.record else {
                return differs(format!("record {} cannot be read", info.id));
            };
            if !record.conflicts.is_empty() {
                return differs(format!("record {:?} has values set aside", record.name));
            }
            found.insert(record.name, record.body.to_vec());
        }
        let mut names = self.expected.keys().chain(found.keys());
        match names.find(|name| self.expected.get(*name) != found.get(*name)) {
            Some(name) => differs(format!("record {name:?} is not what was stored")),
            None => Ok(found.values().map(Vec::len).sum()),
        }
    }

    pub(super) fn device(&self, name: &str) -> Storage {
        Storage::Directory(self.scratch.path().join(format!("device-{name}")))
    }

    /// Ends the demo: removes everything, or leaves the cluster running with `--keep`.
    pub(super) fn close(self) -> Result<Option<Kept>, Failure> {
        if !self.keep {
            return Ok(None);
        }
        self.cluster.write_description()?;
        let description = self.cluster.description();
        let credentials = self.credentials();
        let dir = self.cluster.keep();
        let home = self.scratch.keep();
        let pids = description.nodes.iter().filter_map(|node| Some(node.pid?.to_string()));
        let hints = format!(
            "\n\nthe cluster keeps running in {dir}\n  look at it:  holdfast admin status --dev {dir}\n  \
             a wallet:    holdfast wallet create --profile ./phone --endpoints {} --ca {}\n  \
             credentials: holdfast wallet import --profile ./phone {}/*\n  end it:      kill {}; rm -r {}",
            description.endpoints.join(","),
            description.ca.display(),
            credentials.display(),
            pids.collect::<Vec<_>>().join(" "),
            home.display(),
            dir = dir.display(),
        );
        let facts = serde_json::to_value(&description).map_err(Failure::unavailable)?;
        Ok(Some(Kept { hints, facts }))
    }
}

/// A random passphrase. It need not be stored, because the demo opens each profile only once.
pub(super) fn passphrase() -> Protection {
    let bytes: [u8; 16] = rand::random();
    Protection::Passphrase(Secret::new(hex::encode(bytes).into_bytes()))
}
