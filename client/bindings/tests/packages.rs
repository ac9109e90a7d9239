//! Each package is built, installed as its users do, and syncs a wallet with a Rust device through a real cluster.

#![allow(clippy::unwrap_used, reason = "tests")]

use client::Wallet;
use std::path::PathBuf;
use tests::{TestCluster, push_record};
use tokio::process::Command;

struct Scene {
    cluster: TestCluster,
    rust: Wallet,
    package: PathBuf,
}

impl Scene {
    async fn new(language: &str) -> Self {
        let build = tests::binary().parent().unwrap().to_owned();
        let package = build.join("packages").join(language);
        let _ = std::fs::remove_dir_all(&package);
        assert!(
            Command::new("bash")
                .args(["build.sh", language])
                .args([&build, &package])
                .status()
                .await
                .unwrap()
                .success()
        );
        let cluster = TestCluster::start(3).await;
        let (mut rust, code) = cluster.create_wallet("Rust").await;
        push_record(&mut rust, "licence", "B").await;
        std::fs::write(cluster.scratch().join("code"), code.reveal().as_str()).unwrap();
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

    async fn check_example(&mut self, name: &str, commands: &str) {
        let greeting = format!("hello from {name}");
        assert_eq!(self.run(commands).await, format!("greeting {}\nlicence 1\n", greeting.len()));
        assert_eq!(*self.rust.get("greeting").unwrap().body, greeting.as_bytes());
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn python_syncs_with_a_rust_device() {
    let mut scene = Scene::new("python").await;
    let install = "python3 -m pip install -q --no-index --target . $PACKAGE/*.whl; cp $PACKAGE/example.py $TESTS/devices.py .";
    scene.check_example("Python", &format!("{install}; python3 example.py")).await;
    scene.check_script("python3 devices.py").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn node_syncs_with_a_rust_device() {
    let mut scene = Scene::new("typescript").await;
    let install = "npm install --silent --offline --prefix . $PACKAGE/*.tgz; cp $PACKAGE/example.mjs $TESTS/devices.mjs .";
    scene
        .check_example("Node.js", &format!("{install}; NODE_EXTRA_CA_CERTS=$CA node example.mjs"))
        .await;
    scene.check_script("NODE_EXTRA_CA_CERTS=$CA node devices.mjs").await;

    // The journal has a further device of one wallet, and all that is known of another.
    let lost = TestCluster::start(1).await;
    let [archive, ca] =
        [lost.scratch().join("archive"), lost.ca()].map(|path| path.display().to_string());
    let (_, old) = lost.create_wallet("old").await;
    lost.run_admin(&["backup", "--to", &archive]).await.succeeded();
    lost.add_device(&old, "later").await;
    let (_, young) = lost.create_wallet("young").await;
    lost.run_admin(&["journal", "--to", &archive]).await.succeeded();
    let target = TestCluster::start_for_restore(&lost, 1).await;
    let restore = ["restore", "--from", &archive, "--journal", &archive, "--backup-ca", &ca];
    target.run_admin(&restore).await.succeeded();
    for code in [old, young] {
        std::fs::write(scene.cluster.scratch().join("code"), code.reveal().as_str()).unwrap();
        let (ca, endpoint) = (target.ca(), &target.endpoints()[0]);
        let example = format!("NODE_EXTRA_CA_CERTS={} node example.mjs {endpoint}", ca.display());
        assert!(scene.run(&example).await.starts_with("greeting "));
    }
}

/// Debian 12 and conda-forge have no compiler for Swift.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn kotlin_and_swift_are_generated_and_sync_where_they_compile() {
    for (name, source, program, command) in [
        (
            "Kotlin",
            "uniffi/holdfast/holdfast.kt",
            "holdfast.jar",
            "java -Djna.library.path=$PACKAGE -cp \"$PACKAGE/*\" ExampleKt",
        ),
        ("Swift", "holdfast.swift", "example", "$PACKAGE/example"),
    ] {
        let mut scene = Scene::new(&name.to_lowercase()).await;
        assert!(
            std::fs::read_to_string(scene.package.join(source)).unwrap().contains("class Wallet")
        );
        if scene.package.join(program).exists() {
            scene.check_example(name, command).await;
        } else if name == "Kotlin" {
            testkit::skip("the compiler of Kotlin is missing");
        }
    }
}
