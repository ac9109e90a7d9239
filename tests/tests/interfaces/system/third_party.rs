//! Third-party clients use a cluster by its documentation alone: Python's grpcio, `@grpc/grpc-js` and curl.
//! Schemathesis finds no difference between the HTTP interface and its description.

use client::{CreateOptions, Protection, Storage, Wallet};
use std::process::Stdio;
use tests::{ClusterPlan, PATIENCE, TestCluster, push_record, tools};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::timeout,
};

/// A device opens a session, pulls, watches, and sees the next push.
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn check_client(cluster: &TestCluster, name: &str, mut command: Command) {
    let profile = cluster.scratch().join(name);
    let options = CreateOptions::new(name, Protection::FileMode);
    let storage = Storage::Directory(profile.clone());
    let mut wallet = Wallet::create(storage, cluster.settings(), options, |_| {}).await.unwrap();
    let seq = push_record(&mut wallet, "first", "one").await;

    command.arg(&cluster.endpoints()[0]).arg(cluster.ca()).arg(profile.join("device.keys"));
    command.args([wallet.id().to_string(), wallet.device().to_string()]);
    let mut client = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(client.stdout.take().unwrap()).lines();
    let mut expect = async |expected: String| {
        let line = timeout(PATIENCE, lines.next_line()).await.expect(&expected).unwrap();
        assert_eq!(line.map(|line| line.replace(' ', "")), Some(expected), "{name}");
    };
    expect(format!(r#"{{"pulled":{seq},"envelopes":2}}"#)).await;
    expect(format!(r#"{{"watched":{seq}}}"#)).await;
    let next = push_record(&mut wallet, "second", "two").await;
    expect(format!(r#"{{"watched":{next}}}"#)).await;
    let ended = timeout(PATIENCE, client.wait()).await.expect("it ends").unwrap();
    assert!(ended.success(), "{name}: {ended}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn third_party_clients_open_a_session_pull_and_watch() {
    let cluster = TestCluster::start(3).await;
    for name in ["grpcio.py", "curl.py", "grpc-js.js"] {
        let Some(command) = tools::interop(name) else { return };
        check_client(&cluster, name, command.into()).await;
    }
}

/// Operations whose request names an address. A node could resolve or dial a generated one, so none is sent.
const WITH_ADDRESSES: [&str; 3] =
    ["POST /v1/admin/bootstrap", "POST /v1/admin/nodes", "POST /v1/status-lists"];

/// Generates valid and invalid requests from the description, each for the caller that may send it. The gate refuses a
/// stranger's request for staff whatever it contains, so one of each is enough.
/// `positive_data_acceptance` cannot hold: no schema says which signatures or cluster states are accepted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn schemathesis_finds_nothing() {
    let Some(schemathesis) = tools::tool("schemathesis") else { return };
    // Thousands of requests from one address are to be refused.
    let plan = ClusterPlan::of(1).setting("limits.refusals_per_second", 1_000_000);
    let cluster = plan.start().await;
    let endpoint = &cluster.endpoints()[0];
    let check = async |as_operator: bool, filter: &str, count: u32, effort: &str| {
        let mut run = Command::new(schemathesis.get_program());
        let work = tempfile::tempdir().unwrap();
        run.current_dir(&work).arg("run").arg(format!("{endpoint}/openapi.json"));
        run.args(["--url", endpoint]).arg("--tls-verify").arg(cluster.ca());
        // The certificate authenticates the operator, whatever token is sent beside it.
        let excluded =
            format!("positive_data_acceptance{}", if as_operator { ",ignored_auth" } else { "" });
        run.args(["--checks", "all", "--exclude-checks", &excluded]);
        run.args([filter, "^/v1/admin/"]).args(effort.split(' '));
        run.args(WITH_ADDRESSES.iter().flat_map(|name| ["--exclude-name", *name]));
        run.args(["--generation-deterministic", "--seed", "7", "--no-color"]);
        if as_operator {
            let files = cluster.operator();
            run.arg("--request-cert").arg(&files.cert).arg("--request-cert-key").arg(&files.key);
        }
        let output = timeout(PATIENCE * 3, run.stdin(Stdio::null()).output()).await;
        let output = output.expect("schemathesis ends").unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{text}");
        for part in [format!("Selected: {count}/70"), format!("Tested: {count}")] {
            assert!(text.contains(&part), "{text}");
        }
    };
    let thorough = "--phases examples,coverage,fuzzing --max-examples 3";
    tokio::join!(
        check(false, "--exclude-path-regex", 27, thorough),
        check(true, "--include-path-regex", 40, thorough),
        check(false, "--include-path-regex", 40, "--phases fuzzing --max-examples 1"),
    );
}
