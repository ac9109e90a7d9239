//! Devices of released versions share a wallet with a new one. The tests build the old clients from the git history.

mod calls;

use crate::custody::retention::{await_expiry, overwrite, set_retention};
use crate::embedding::{connect, create, data_key};
use calls::{Device, READS, WRITES, only};
use client::{Protection, Record, RecoveryCode, Settings, Storage};
use jepsen::net::link::{LinkShape, ShapedLink};
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tests::{PATIENCE, TestCluster, run, tools::repository};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdout},
    time::timeout,
};

/// In neither normal form of Unicode, which the two versions index differently.
const NAME: &str = "fü/a\u{308}";

/// Builds `released/program.rs` as an example of the released client.
async fn build_released(release: &str) -> PathBuf {
    let sources = Path::new(env!("CARGO_TARGET_TMPDIR")).join(release);
    let example = sources.join("client/examples/device");
    fs::create_dir_all(&example).unwrap();
    fs::write(example.join("main.rs"), include_str!("released/program.rs")).unwrap();
    fs::write(example.join("calls.rs"), include_str!("released/calls.rs")).unwrap();
    // Only rustup's `cargo` keeps one toolchain for a dependency that names another.
    let [mut git, mut tar, mut cargo] = ["git", "tar", "cargo"].map(Command::new);
    git.current_dir(repository("")).args(["archive", release, "-o"]).arg(sources.join("all.tar"));
    tar.current_dir(&sources).args(["-xf", "all.tar"]);
    cargo.current_dir(&sources).args(["build", "--locked", "--target-dir=target"]);
    cargo.args(["--package=holdfast-client", "--example=device"]);
    cargo.args(["--config", r#"profile.dev.package."*".opt-level=0"#]);
    for command in [git, tar, cargo] {
        run(command).await.succeeded();
    }
    sources.join("target/debug/examples/device")
}

struct OldDevice {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl OldDevice {
    fn add(
        program: &Path,
        cluster: &TestCluster,
        endpoint: &str,
        profile: &str,
        code: &RecoveryCode,
    ) -> OldDevice {
        let mut command = tokio::process::Command::new(program);
        command.arg(endpoint).arg(cluster.ca()).arg(cluster.scratch().join(profile));
        command.arg(code.reveal().as_str());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().unwrap();
        OldDevice { answers: BufReader::new(process.stdout.take().unwrap()).lines(), process }
    }

    async fn begin(&mut self, call: &str, value: Option<&str>) {
        let line = format!("{}\n", json!([call, NAME, value]));
        self.process.stdin.as_mut().unwrap().write_all(line.as_bytes()).await.unwrap();
    }

    async fn call(&mut self, call: &str, value: Option<&str>) -> Option<String> {
        self.begin(call, value).await;
        let answer = timeout(PATIENCE, self.answers.next_line()).await.unwrap().unwrap();
        serde_json::from_str(&answer.expect("the old device runs")).unwrap()
    }
}

async fn write_new(device: &Device, call: &str, value: Option<&str>) {
    let records = device.wallet.key_value();
    let version = async || records.get(NAME).await.unwrap().map(|entry| entry.version);
    let written = match (call, value) {
        ("kv", Some(value)) => records.put(NAME, value).await.map(drop),
        ("kv", None) => records.delete(NAME).await.map(|existed| assert!(existed)),
        ("kv.if", Some(value)) => records.put_if(NAME, value, version().await).await.map(drop),
        ("kv.if", None) => records.delete_if(NAME, version().await.unwrap()).await,
        _ => return device.write(call, NAME, value).await,
    };
    written.unwrap();
}

async fn read_new(device: &Device, call: &str) -> Option<String> {
    let records = device.wallet.key_value();
    let entry = match call {
        "kv.get" => records.get(NAME).await.unwrap(),
        "kv.list" => only(records.list("", None, 2).await.unwrap().entries),
        _ => return timeout(PATIENCE, device.read(call, NAME)).await.unwrap(),
    };
    entry.map(|entry| String::from_utf8(entry.value.to_vec()).unwrap())
}

mod platforms {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn a_released_device_shares_a_wallet_and_its_stuck_commit_gets_free() {
        for release in ["510913a", "0eb9ab1"] {
            let program = build_released(release).await;
            Box::pin(share_through_every_call(&program)).await;
            Box::pin(free_a_stuck_commit(&program)).await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn a_device_of_the_last_release_shares_a_wallet() {
        Box::pin(share_through_every_call(&build_released("ad2117e").await)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-platforms"]
    async fn a_released_device_syncs_and_recovers_a_wallet_whose_history_has_expired() {
        let (program, cluster) = (build_released("0eb9ab1").await, TestCluster::start(1).await);
        let (mut phone, code) = cluster.create_wallet("phone").await;
        let add = |name| OldDevice::add(&program, &cluster, &cluster.endpoints()[0], name, &code);
        let mut absent = add("absent");
        absent.call("push", Some("old")).await;
        phone.pull().await.unwrap();
        phone.delete(NAME).unwrap();
        let last = overwrite(&mut phone, 300).await;

        set_retention(&cluster, "1s").await;
        await_expiry(&mut phone, last - 1).await;

        assert_eq!(absent.call("get", None).await, None);
        absent.call("push", Some("new")).await;
        assert_eq!(add("recovered").call("get", None).await.as_deref(), Some("new"));
    }

    async fn free_a_stuck_commit(program: &Path) {
        let cluster = TestCluster::start(1).await;
        cluster.await_newest_level().await;
        let (creator, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
        let mut link = ShapedLink::new(LinkShape { kbit_per_s: 200, ..LinkShape::default() });
        let ca_pem = fs::read_to_string(cluster.ca()).unwrap();
        let slow = link.route(Settings { endpoints: cluster.endpoints(), ca_pem }).await.unwrap();
        let mut old = OldDevice::add(program, &cluster, &slow.endpoints[0], "old", &code);
        let (large, records) = ("x".repeat(300_000), creator.key_value());
        old.call("push", Some("first")).await;
        old.begin("push", Some(&large)).await;
        drop(old.process.stdin.take());
        assert!(!old.process.wait().await.unwrap().success());
        assert_eq!(*records.get(NAME).await.unwrap().unwrap().value, b"first");

        let client = client::Client::from_settings(&slow).unwrap();
        let profile = Storage::Directory(cluster.scratch().join("old"));
        let updated = client.open(profile, &Protection::FileMode).await.unwrap();
        updated.put(Record::new("opaque", "later", "small")).await.unwrap();
        updated.push().await.unwrap();

        assert_eq!(*records.get("later").await.unwrap().unwrap().value, b"small");
        assert!(*records.get(NAME).await.unwrap().unwrap().value == large.as_bytes());
    }

    async fn share_through_every_call(program: &Path) {
        let cluster = TestCluster::start(1).await;
        cluster.await_newest_level().await;
        let (creator, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
        let profile = Storage::Directory(cluster.scratch().join("new"));
        let new = Device::add(connect(&cluster), profile, &code).await;
        let add_old =
            |profile| OldDevice::add(program, &cluster, &cluster.endpoints()[0], profile, &code);
        let mut old = add_old("old");

        // Each read is the first call that meets the change. Each writer also takes over a record of the other device.
        let values = [Some("changed"), None, Some("created")];
        old.call("push", Some("first")).await;
        for read in READS {
            for write in WRITES.into_iter().chain(["kv", "kv.if"]) {
                for value in values {
                    write_new(&new, write, value).await;
                    assert_eq!(old.call(read, None).await.as_deref(), value, "{write}, {read}");
                }
                old.call("transact", Some("by the old device")).await;
            }
        }
        for read in READS.into_iter().chain(["kv.get", "kv.list"]) {
            for write in WRITES {
                let stale = new.wallet.key_value().put(NAME, "by the new device").await.unwrap();
                for value in values {
                    old.call(write, value).await;
                    assert_eq!(read_new(&new, read).await.as_deref(), value, "{write}, {read}");
                    let refused = new.wallet.key_value().delete_if(NAME, stale).await;
                    assert_eq!(refused.unwrap_err().code(), "version_mismatch");
                }
            }
        }

        // Both versions follow a revocation, and recover the wallet with its mixed history.
        new.wallet.revoke(creator.device()).await.unwrap();
        new.wallet.reencrypt().await.unwrap();
        let recovered = Device::add(connect(&cluster), Storage::Memory, &code).await;
        for old in [&mut add_old("recovered"), &mut old] {
            assert_eq!(old.call("list", None).await.unwrap(), "created");
        }
        assert_eq!(read_new(&recovered, "kv.list").await.unwrap(), "created");

        // A stale edit of the old device is kept under another name.
        write_new(&new, "kv", None).await;
        old.call("stale", Some("stale")).await;
        assert_eq!(read_new(&new, "kv.get").await, None);
        assert_eq!(read_new(&new, "kv.list").await.unwrap(), "stale");
    }
}
