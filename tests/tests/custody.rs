//! G4, G6, G7: who may do what, where the keys are, and the audit log. Every other party is a real program.

mod accounts;
mod bars;
mod commitment;
mod erasure;
mod expiry;
mod export;
mod hsm;
mod log;
mod provider;
pub(crate) mod retention;
mod roles;
mod rotation;
mod schedule;
mod secrets;
mod system;
mod token;
mod validity;

use client::ClientError;
use ops::cluster::files::write_secret;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{Finished, TestCluster, admin, binary, run, text, two_operators, until};

/// Serves routes on a free port of loopback, until the test ends. Returns the origin.
async fn serve(routes: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    origin
}

/// Writes a file with mode 0600.
fn secret_file(dir: &Path, name: &str, content: &str) -> PathBuf {
    let _ = fs::remove_file(dir.join(name));
    write_secret(&dir.join(name), content.as_bytes()).unwrap();
    dir.join(name)
}

/// `holdfast --json` in the test's directory. The arguments are separated by blanks.
fn holdfast(cluster: &TestCluster, arguments: &str) -> Command {
    let mut command = Command::new(binary());
    command
        .current_dir(cluster.scratch())
        .env("HOME", cluster.scratch())
        .arg("--json")
        .args(arguments.split_whitespace());
    command
}

/// The arguments that name the cluster.
fn target(cluster: &TestCluster) -> String {
    format!("--endpoints {} --ca {}", cluster.endpoints().join(","), text(&cluster.ca()))
}

/// Runs [`holdfast`].
async fn cli(cluster: &TestCluster, arguments: &str) -> Finished {
    run(holdfast(cluster, arguments)).await
}

async fn wallet(cluster: &TestCluster, arguments: &str) -> Finished {
    cli(cluster, &format!("wallet {} {arguments}", target(cluster))).await
}

/// Runs `holdfast audit` on the log of the last node, as an operator.
async fn audit(cluster: &TestCluster, arguments: &str) -> Finished {
    let (files, node) = (cluster.operator(), cluster.endpoints().pop().unwrap());
    let credentials =
        format!("--ca {} --cert {} --key {}", text(&files.ca), text(&files.cert), text(&files.key));
    cli(cluster, &format!("audit {arguments} --from {node}/audit {credentials}")).await
}

fn lines(finished: Finished) -> Vec<Value> {
    assert_eq!(finished.code, 0, "{finished:?}");
    finished.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

async fn log_key(cluster: &TestCluster) -> String {
    audit(cluster, "key").await.succeeded()["log_key"].as_str().unwrap().to_owned()
}

/// Verifies a receipt, certificate or proof with the command line.
async fn verify_text(cluster: &TestCluster, content: &str, key: &str) -> Finished {
    fs::write(cluster.scratch().join("evidence"), content).unwrap();
    cli(cluster, &format!("audit verify-receipt evidence --log-key {key}")).await
}

/// Waits until the epochs have these states, and returns the status of the keys.
async fn await_epochs(cluster: &TestCluster, states: &[&str]) -> Value {
    until(&format!("the epochs are {states:?}"), async || {
        let keys: Value = serde_json::from_str(&admin(cluster, "keys status").await.out).ok()?;
        let is_open = keys["seals"].as_array()?.iter().all(|seal| seal["error"] == "");
        (is_open && keys["epochs"].as_array()?.iter().map(|epoch| &epoch["state"]).eq(states))
            .then_some(keys)
    })
    .await
}

/// Replaces a table in the configuration of every node, or removes it.
fn set_table(cluster: &TestCluster, name: &str, table: Option<toml::Table>) {
    for node in cluster.nodes() {
        let file = node.dir.join("config.toml");
        let mut settings: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
        settings.remove(name);
        settings.extend(table.clone().map(|table| (name.to_owned(), table.into())));
        fs::write(file, settings.to_string()).unwrap();
    }
}

async fn restart(cluster: &mut TestCluster) {
    cluster.kill_all();
    for node in 0..cluster.nodes().len() {
        cluster.start_node(node).await;
    }
    cluster.await_leaders().await;
}

#[track_caller]
fn assert_refused<T>(result: Result<T, ClientError>, reason: &str) {
    let error = format!("{:?}", result.map(drop).unwrap_err());
    assert!(error.contains(reason), "{reason}: {error}");
}
