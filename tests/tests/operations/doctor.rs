//! `holdfast doctor` finds each fault, names a remedy, and finds nothing in a healthy cluster.

use crate::operations::{give_clock, restart_behind};
use jepsen::inject::{
    calls::{Injected, SYNCS},
    disk::SmallDisk,
};
use ops::cluster::{Scratch, Signal};
use serde_json::Value;
use std::{collections::BTreeSet, ffi::OsStr, fs, process::Command};
use tests::{ClusterPlan, TestCluster, binary, eventually, run};

/// Subject and check of each problem. Leaves out those that depend on the machine of the test, unless `of` has them.
async fn problems(arguments: [&OsStr; 2], of: &[&str]) -> BTreeSet<String> {
    let mut doctor = Command::new(binary());
    doctor.args(["--json", "doctor"]).args(arguments);
    let done = run(doctor).await;
    let findings = done.out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let describe = |finding: Value| {
        finding["remedy"].as_str().filter(|remedy| !remedy.is_empty())?;
        let [subject, check] = ["subject", "check"].map(|field| finding[field].as_str().unwrap());
        Some(format!("{subject} {check}"))
    };
    let mut problems: BTreeSet<_> = findings.filter_map(describe).collect();
    assert_eq!(done.code, i32::from(!problems.is_empty()), "{done:?}");
    let varies = |problem: &str| {
        ["fdatasync", "disk", "open_files"].iter().any(|check| problem.ends_with(check))
    };
    problems.retain(|problem| !varies(problem) || of.contains(&problem.as_str()));
    problems
}

async fn await_problems(cluster: &TestCluster, expected: &[&str]) {
    let wanted: BTreeSet<_> = expected.iter().map(|problem| (*problem).to_owned()).collect();
    eventually(&format!("the problems are {expected:?}"), async || {
        problems(["--dev".as_ref(), cluster.dir().as_ref()], expected).await == wanted
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn the_faults_of_a_cluster_are_found_also_without_a_quorum() {
    let mut cluster = ClusterPlan::of(3).start().await;
    await_problems(&cluster, &["cluster backup", "cluster drill", "cluster recoverable"]).await;
    cluster.back_up().await;
    cluster.drill().await.succeeded();
    cluster.write_journal().await;
    await_problems(&cluster, &[]).await;

    let Some(clock) = give_clock(&mut cluster, 2).await else { return };
    clock.turn(5_000).unwrap();
    restart_behind(&mut cluster, 1, "ulimit -n 900; exec").await;
    cluster.certify_node(0, 10).write(&cluster.nodes()[0].dir, "node");
    cluster.signal(0, Signal::HUP);
    cluster.run_admin(&["backup", "now"]).await.succeeded();
    await_problems(&cluster, &["n1 certificate", "n2 open_files", "n3 clock", "cluster schedule"])
        .await;

    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    let injected = Injected::into(cluster.nodes()[0].pid().unwrap(), SYNCS, "delay_enter=80000");
    let Some(_slow) = testkit::available(injected) else { return };
    await_problems(
        &cluster,
        &[
            "n1 certificate",
            "cluster recoverable",
            "n1 fdatasync",
            "n1 port",
            "cluster node",
            "cluster outage",
            "cluster zero_loss",
            "cluster self_healing",
            "cluster schedule",
        ],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_machine_is_checked_while_its_node_is_down() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 32)) else { return };
    disk.ballast().fill(30).unwrap();
    let stranger = TestCluster::start(1).await;
    // No resolver is asked for a name with an empty label.
    let seeds = vec![stranger.nodes()[0].peer.clone(), "no..name:7601".into()];
    let data = disk.path().join("data");
    let cluster = ClusterPlan::of(1)
        .setting("seeds", seeds)
        .setting("data_dir", data.to_str().unwrap())
        .create();

    let found =
        problems(["--config".as_ref(), cluster.nodes()[0].config.as_ref()], &["n1 disk"]).await;

    assert_eq!(Vec::from_iter(found), ["n1 clock", "n1 disk", "n1 name", "n1 port", "n1 tls"]);
    assert_eq!(fs::read_dir(disk.path()).unwrap().count(), 1, "it leaves nothing behind");
}
