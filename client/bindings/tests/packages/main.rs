//! Each package is built, installed as its users do, and syncs a wallet with a Rust device through a real cluster.

#![allow(clippy::unwrap_used, reason = "tests")]

mod parity;
mod platforms;
mod system;

use client::{RecordId, Wallet};
use jepsen::workload::sign_unreadable_records;
use std::{path::PathBuf, process::Stdio};
use tests::{TestCluster, push_record};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

struct Scene {
    cluster: TestCluster,
    rust: Wallet,
    package: PathBuf,
}

impl Scene {
    async fn new(language: &str) -> Self {
        Self::with_arguments(language, &[]).await
    }

    /// Passes further arguments to build.sh.
    async fn with_arguments(language: &str, arguments: &[&str]) -> Self {
        let build = testkit::server().parent().unwrap().to_owned();
        let package = build.join("packages").join(language);
        let _ = std::fs::remove_dir_all(&package);
        assert!(
            Command::new("bash")
                .args(["build.sh", language])
                .args([&build, &package])
                .args(arguments)
                .status()
                .await
                .unwrap()
                .success()
        );
        parity::check_package(language, &package);
        let cluster = TestCluster::start(3).await;
        let (mut rust, code) = cluster.create_wallet("Rust").await;
        push_record(&mut rust, "licence", "B").await;
        std::fs::write(cluster.scratch().join("code"), code.reveal().as_str()).unwrap();
        let mut create = Command::new(testkit::server());
        create.args([
            "kv",
            "create",
            "--secret-file",
            "secret.json",
            "--endpoints",
            &cluster.endpoints().join(","),
        ]);
        assert!(
            create
                .arg("--ca")
                .arg(cluster.ca())
                .current_dir(cluster.scratch())
                .output()
                .await
                .unwrap()
                .status
                .success()
        );
        Self { cluster, rust, package }
    }

    /// Runs shell commands. The last one gets endpoints and authority as arguments, and the recovery code as input.
    async fn run(&mut self, commands: &str) -> String {
        let (mut shell, ca) = (Command::new("bash"), self.cluster.ca());
        shell.arg("-ec").arg(format!(
            "{commands} {} {} < code",
            self.cluster.endpoints().join(","),
            ca.display()
        ));
        shell
            .env("PACKAGE", &self.package)
            .env("TESTS", concat!(env!("CARGO_MANIFEST_DIR"), "/tests"));
        let output =
            shell.current_dir(self.cluster.scratch()).env("CA", ca).output().await.unwrap();
        assert!(output.status.success(), "{commands}: {}", String::from_utf8_lossy(&output.stderr));
        self.rust.pull().await.unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    /// Creates a wallet with an unreadable record. The file `unreadable` gets its recovery code and the signer.
    async fn prepare_unreadable(&self) {
        let (_, code) = self.cluster.create_wallet("owner").await;
        let records = [RecordId::from_bytes([7; RecordId::LEN])];
        let signer =
            sign_unreadable_records(self.cluster.settings(), &code, &records).await.unwrap();
        let lines = format!("{}\n{signer}", code.reveal().as_str());
        std::fs::write(self.cluster.scratch().join("unreadable"), lines).unwrap();
    }

    async fn check_example(&mut self, name: &str, commands: &str) {
        let greeting = format!("hello from {name}");
        assert_eq!(self.run(commands).await, format!("greeting {}\nlicence 1\n", greeting.len()));
        assert_eq!(*self.rust.get("greeting").unwrap().body, greeting.as_bytes());
    }

    /// Runs a script that gets the output of `holdfast dev --issuer` in the file `parties.json`.
    async fn check_holder(&mut self, command: &str) {
        // An earlier call's directory names ports that its node may still hold.
        let mut directories = (1..).map(|n| self.cluster.scratch().join(format!("dev-{n}")));
        let directory = directories.find(|directory| !directory.exists()).unwrap();
        let mut dev = Command::new(testkit::server());
        dev.args(["--json", "dev", "--issuer", "--nodes", "1", "--dir"]);
        dev.arg(directory).stdout(Stdio::piped()).kill_on_drop(true);
        let mut dev = dev.spawn().unwrap();
        let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines();
        let parties = lines.next_line().await.unwrap().unwrap();
        std::fs::write(self.cluster.scratch().join("parties.json"), parties).unwrap();
        self.run(command).await;
    }

    /// The script has edited one record on two devices, with a node down, and has deleted the greeting.
    async fn check_script(&mut self, command: &str) {
        self.cluster.kill(0);
        self.run(command).await;
        assert_eq!(
            Vec::from_iter(self.rust.get("licence").unwrap().fields.into_values()),
            ["red", "car"]
        );
        assert!(self.rust.get("greeting").is_err());
    }
}
