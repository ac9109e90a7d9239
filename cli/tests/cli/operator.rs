//! Operator commands on a local cluster, and how the cluster stops and restarts.

use crate::program::{Dev, holdfast, holdfast_with, signal};
use ops::cluster::Scratch;
use std::fs;
use testkit::wait::block_until;

#[test]
fn an_operator_sees_the_cluster_and_moves_leaderships() {
    let dev = Dev::with_nodes(3);

    let status = dev.admin("status").done().json();
    assert_eq!(status["zero_loss"]["held"], true, "{status}");
    assert_eq!(status["self_healing"]["held"], true, "{status}");
    assert_eq!(status["nodes"].as_array().unwrap().len(), 3);
    let groups = dev.admin("groups").done().json();
    let groups = groups["groups"].as_array().unwrap();
    assert_eq!(groups.len(), 3, "system, public and one wallet group, as in production");
    for group in groups {
        assert_eq!(group["replicas"].as_array().unwrap().len(), 3, "{group}");
        assert!(!group["leader"].as_str().unwrap().is_empty(), "{group}");
    }
    for node in dev.admin("nodes").done().json()["nodes"].as_array().unwrap() {
        assert_eq!(node["state"], "active", "{node}");
        assert_eq!(node["reachable"], true, "{node}");
    }

    // `--dev` takes precedence over the environment.
    let other = [("HOLDFAST_CA", "/nowhere"), ("HOLDFAST_ENDPOINTS", "https://192.0.2.1:1")];
    let named = ["--json", "admin", "--dev", dev.dir.to_str().unwrap(), "nodes"];
    assert_eq!(holdfast_with(&other, named).done().json()["nodes"].as_array().unwrap().len(), 3);
    // Without `--dev`, the environment names the cluster.
    let text = |field: &str| dev.described[field].as_str().unwrap();
    let this = [
        ("HOLDFAST_ENDPOINTS", dev.described["endpoints"][0].as_str().unwrap()),
        ("HOLDFAST_CA", text("ca")),
        ("HOLDFAST_CERT", text("operator_cert")),
        ("HOLDFAST_KEY", text("operator_key")),
    ];
    holdfast_with(&this, ["--json", "admin", "nodes"]).done();

    // A leadership moves to the requested node.
    let leader = groups[2]["leader"].as_str().unwrap();
    let other = if leader == "n1" { "n2" } else { "n1" };
    let id = groups[2]["id"].to_string();
    dev.admin(&format!("transfer --group {id} --to {other}")).done();
    let moved = dev.admin("groups").done().json();
    assert_eq!(moved["groups"][2]["leader"], other);

    // Impossible requests are refused with a reason.
    dev.admin(&format!("transfer --group {id} --to nobody")).fails(1, &[]);
    let passphrase = dev.file("passphrase", "a passphrase that no key has");
    dev.admin(&format!("unlock --passphrase-file {passphrase}")).fails(1, &[]);

    // If no node answers, the exit code tells that a retry may succeed.
    dev.admin("status --endpoints https://127.0.0.1:1").fails(3, &[]);
    dev.stop();
}

#[test]
fn a_cluster_ends_with_its_parent_and_restarts_from_its_directory() {
    let scratch = Scratch::new("holdfast-cli").unwrap();
    let dir = scratch.path().join("cluster");
    let dev = Dev::start_in(&dir);
    let endpoints = dev.described["endpoints"].clone();
    let profile = scratch.path().join("wallet").to_str().unwrap().to_owned();
    let reach = dev.reach();
    let create = ["wallet", "create", "--no-passphrase", "--profile", &profile];
    holdfast(create.into_iter().chain(reach.iter().map(String::as_str))).done();

    // A second cluster in the same directory is refused while the first one runs.
    holdfast(["dev", "--dir", dir.to_str().unwrap()]).fails(3, &["still running"]);

    // Killing the parent process ends its nodes.
    let pid = dev.pid();
    assert!(runs(pid));
    drop(dev);
    block_until(|| !runs(pid), || "the node outlives its parent".into());

    let dev = Dev::start_in(&dir);
    assert_eq!(dev.described["endpoints"], endpoints, "the same ports as before");
    holdfast(["wallet", "pull", "--profile", &profile]).done();

    // SIGTERM to the node itself: it drains and logs that.
    signal("TERM", dev.pid());
    let log = || fs::read_to_string(dir.join("n1/node.log")).unwrap();
    block_until(|| log().contains("ended node"), log);
    dev.stop();
}

/// Whether a process runs; zombies do not count. Checks all threads, because files stay open until the last
/// thread has ended, which need not be the first one.
fn runs(pid: u32) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut states = threads.map(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next())
    });
    states.any(|state| state.is_some_and(|state| state != 'Z'))
}
