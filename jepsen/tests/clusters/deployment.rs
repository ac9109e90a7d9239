//! `jepsen run --endpoints`: workloads on a cluster that needs a registration token, without its operator's keys.

use crate::{PATIENCE, Running, jepsen};
use client::{Settings, erasure_certificate};
use jepsen::history::History;
use ops::cluster::{Cluster, Options, Scratch, Signal};
use std::{
    collections::BTreeSet,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use testkit::wait::within;

struct Deployment {
    cluster: Cluster,
    scratch: Scratch,
}

impl Deployment {
    async fn start(nodes: usize) -> Deployment {
        let scratch = Scratch::new("holdfast-test").unwrap();
        let file = |name| scratch.path().join(name);
        for name in ["token", "wrong-token"] {
            fs::write(file(name), format!("the-{name}\n")).unwrap();
            fs::set_permissions(file(name), Permissions::from_mode(0o600)).unwrap();
        }
        let mut options = Options::dev(nodes, testkit::server(), file("cluster")).unwrap();
        options.wallet_groups = 4;
        options.overrides.extend([
            ("registration.mode".into(), "token".into()),
            ("registration.token_file".into(), file("token").to_str().unwrap().into()),
            // The default makes the run wait.
            ("limits.recoveries_per_code".into(), 1_000.into()),
        ]);
        Deployment { cluster: Cluster::start(&options).await.unwrap(), scratch }
    }

    fn out(&self) -> PathBuf {
        self.scratch.path().join("out")
    }

    fn run(&self, token: &str, arguments: &str) -> Command {
        let mut command = jepsen(&format!("run {arguments}"));
        command.arg("--endpoints").arg(self.cluster.endpoints().join(","));
        command.arg("--ca").arg(self.cluster.ca()).arg("--out").arg(self.out());
        command.arg("--registration-token-file").arg(self.scratch.path().join(token));
        command
    }

    fn history(&self) -> String {
        fs::read_to_string(self.out().join("history.jsonl")).unwrap_or_default()
    }

    /// Asserts that the cluster certifies the erasure of each wallet of the history, and of the first, unused one.
    async fn assert_erased(&self) {
        let history = History::read(&self.out().join("history.jsonl")).unwrap();
        let used: BTreeSet<_> = history.operations().map(|it| &it.invoke.key).collect();
        let erased = fs::read_to_string(self.out().join("erased.txt")).unwrap();
        assert!(!used.is_empty() && erased.lines().count() > used.len(), "{used:?}\n{erased}");
        let ca_pem = fs::read_to_string(self.cluster.ca()).unwrap();
        let settings = Settings { endpoints: self.cluster.endpoints(), ca_pem };
        for wallet in erased.lines() {
            erasure_certificate(&settings, wallet.parse().unwrap()).await.unwrap();
        }
    }

    /// Replaces a directory with a copy of another while the only node is down.
    async fn copy_offline(&mut self, from: &Path, to: &Path) {
        self.cluster.kill(0).unwrap();
        let _ = fs::remove_dir_all(to);
        testkit::copy_directory(from, to);
        self.cluster.start_node(0).unwrap();
        self.cluster.wait_answering(0, PATIENCE).await.unwrap();
    }
}

#[tokio::test]
async fn a_deployment_passes_with_its_token_and_keeps_no_wallet() {
    let deployment = Deployment::start(3).await;

    let refused = deployment.run("wrong-token", "--seconds 600").output().unwrap();
    let passed = deployment.run("token", "--workload register,once --seconds 5").output().unwrap();

    let [why, said] = [&refused, &passed].map(|it| String::from_utf8_lossy(&it.stdout));
    assert!(refused.status.code() == Some(2) && why.contains("registration token"), "{why}");
    assert_eq!(passed.status.code(), Some(0), "{said}");
    for checker in ["register", "once", "erasure"] {
        assert!(said.contains(&format!("{checker:<10} pass")), "{said}");
    }
    deployment.assert_erased().await;
}

#[tokio::test]
async fn wallets_are_erased_after_a_failed_check_and_an_interrupt() {
    let mut deployment = Deployment::start(1).await;
    let data = deployment.cluster.nodes()[0].dir.join("data");
    let copy = deployment.scratch.path().join("copy");
    let mut command = deployment.run("token", "--workload register --seconds 600");
    let mut run = Running(command.stdout(Stdio::null()).spawn().unwrap());
    let writes = |deployment: &Deployment, key: &str| {
        let acknowledged = format!(r#""type":"ok","workload":"register","op":"cas","key":"{key}"#);
        deployment.history().matches(&acknowledged).count()
    };

    // The node loses acknowledged writes.
    let has_begun = |key| writes(&deployment, key) > 0;
    within(PATIENCE, "writes", async || has_begun("register-0") && has_begun("register-1")).await;
    deployment.copy_offline(&data, &copy).await;
    // More than the harness may have buffered.
    let before = writes(&deployment, "");
    within(PATIENCE, "more writes", async || writes(&deployment, "") > before + 30).await;
    deployment.copy_offline(&copy, &data).await;
    within(PATIENCE, "a client notices", async || {
        deployment.history().contains(r#""broken":true"#)
    })
    .await;
    let code = run.stop(Signal::INT).await;

    let verdict = fs::read_to_string(deployment.out().join("verdict.json")).unwrap();
    assert!(code == Some(1) && verdict.contains("interrupted"), "{code:?}: {verdict}");
    deployment.assert_erased().await;
}
