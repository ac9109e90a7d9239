//! `admin status` reports the present state of the cluster, and warns of coming problems.

use ops::cluster::Signal;
use proto::admin::{Group, StatusReply};
use serde_json::Value;
use std::process::Command;
use tests::{TestCluster, admin, binary, is_healthy, run, two_operators, until};

/// The reason why the cluster does not heal itself; empty if it does.
fn weakness(status: &StatusReply) -> &str {
    let healing = status.self_healing.as_ref().unwrap();
    if healing.held { "" } else { &healing.reason }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_reports_dead_nodes_missing_leaders_and_missing_voters() {
    let mut cluster = TestCluster::start(3).await;
    cluster.await_status(0, "a healthy cluster", is_healthy).await;

    cluster.kill(2);
    cluster
        .await_status(0, "a dead node, and the effect of the next loss", |status| {
            weakness(status).contains("node n3") && weakness(status).contains("stops writes")
        })
        .await;
    cluster.await_leaders().await;

    cluster.kill(1);
    cluster
        .await_status(0, "no leader, two dead nodes, and no promise", |status| {
            let reason = weakness(status);
            let is_led = |group: &Group| !group.leader.is_empty();
            let reachable = status.nodes.iter().map(|node| node.reachable);
            reason.contains("no leader")
                && reason.contains("n2, n3")
                && !status.groups.iter().any(is_led)
                && reachable.eq([true, false, false])
                && status.zero_loss.as_ref().unwrap().unknown
        })
        .await;
    for list in ["nodes", "groups"] {
        let shown = admin(&cluster, list).await;
        assert!(shown.code == 0 && shown.err.contains("the view of node n1"), "{shown:?}");
    }

    for node in [1, 2] {
        cluster.start_node(node).await;
    }
    cluster.await_status(0, "a healthy cluster", is_healthy).await;

    let removed = cluster.run_admin(&["remove", "n3"]).await;
    assert_eq!((removed.code, removed.out.as_str()), (0, "{\"removed\":\"n3\"}\n"), "{removed:?}");
    let warning: Value = serde_json::from_str(&removed.err).unwrap();
    for part in ["without n3", "2 voters", "stops writes", "holdfast admin join"] {
        assert!(warning["warning"].as_str().unwrap().contains(part), "no {part:?} in {warning}");
    }
    let what = "too few voters";
    cluster.await_status(0, what, |status| weakness(status).contains("2 voters")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_warns_until_an_expiring_certificate_is_renewed() {
    let mut cluster = TestCluster::start(3).await;
    let dir = cluster.dir().to_str().unwrap().to_owned();
    let status = async |options: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["admin", "status", "--dev", &dir]).args(options);
        run(command).await
    };
    let warnings = async || status(&["--json"]).await.succeeded()["warnings"].take();
    assert_eq!(warnings().await, Value::Array(Vec::new()));

    cluster.certify_node(1, 20).write(&cluster.nodes()[1].dir, "node");
    cluster.signal(1, Signal::HUP);
    cluster.await_log(1, "`holdfast cluster renew --dir DIR --node n2`").await;
    // Another node than n2 reports it.
    let warning =
        until("status warns", async || warnings().await[0].as_str().map(str::to_owned)).await;
    let command = format!("holdfast cluster renew --dir {dir} --node n2");
    assert!(warning.contains(&format!("`{command}`")), "{warning}");
    let text = status(&[]).await.out;
    assert!(text.contains("warning       the certificate of node n2 expires on 20"), "{text}");

    // The suggested command works.
    let mut renew = Command::new(binary());
    renew.args(command.split(' ').skip(1));
    assert_eq!(run(renew).await.code, 0);
    cluster.signal(1, Signal::HUP);
    until("status warns no more", async || warnings().await.as_array()?.is_empty().then_some(()))
        .await;
}

/// The text of `admin status`, from these nodes.
async fn text_from(cluster: &TestCluster, nodes: &[usize]) -> String {
    let endpoints = Vec::from_iter(nodes.iter().map(|node| cluster.endpoints()[*node].clone()));
    let mut command = Command::new(binary());
    command
        .args(["admin", "status", "--endpoints", &endpoints.join(","), "--dev"])
        .arg(cluster.dir());
    run(command).await.out
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_power_loss_neither_the_last_disk_nor_an_empty_one_denies_the_cluster() {
    let mut cluster = TestCluster::start(3).await;
    cluster.create_wallet("phone").await;
    admin(&cluster, "keys rotate").await.succeeded();
    cluster.await_rewrap().await;
    two_operators(&cluster, "keys destroy 1").await.succeeded();
    cluster.back_up().await;

    cluster.kill_all();
    std::fs::remove_dir_all(cluster.data(0)).unwrap();
    cluster.start_node(0).await;
    let alone = text_from(&cluster, &[0]).await;
    cluster.start_node(1).await;
    let (empty, intact) = (text_from(&cluster, &[0]).await, text_from(&cluster, &[0, 1, 2]).await);

    assert!(alone.contains("unknown whether a cluster exists"), "{alone}");
    assert!(empty.contains("has a cluster"), "{empty}");
    for part in [
        "asked         n2",
        "zero_loss     unknown",
        "recoverable   unknown",
        "backup        unknown",
    ] {
        assert!(intact.contains(part), "no {part:?} in {intact}");
    }
    for text in [alone, empty, intact] {
        assert!(text.starts_with("OUTAGE"), "{text}");
        for untrue in ["bootstrap", "never", "no cluster yet", "not committed", "true"] {
            assert!(!text.contains(untrue), "{untrue:?} in {text}");
        }
    }
    cluster.start_node(2).await;
    admin(&cluster, "status --wait self_healing,repaired").await.succeeded();
    assert!((0..3).all(|node| !cluster.log(node).contains("seal failed")));
}
