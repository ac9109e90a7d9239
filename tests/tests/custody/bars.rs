//! One command ends the access of a member of staff.

use crate::custody::provider::code;
use ops::cluster::admin::{connect, operator_tls};
use ops::cluster::{nodes::Nodes, operator};
use proto::admin::{BarRequest, IdentityRequest, JournalRequest, StatusRequest};
use serde_json::json;
use tests::{ClusterPlan, TestCluster, admin, eventually, text, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_barred_certificate_loses_commands_pages_and_approvals() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let leaver = operator(cluster.dir(), "leaver").unwrap();
    let endpoint = &cluster.endpoints()[0];
    let mut pages = Vec::new();
    for path in ["/console", "/metrics", "/support/log.txt", "/v1/admin/status"] {
        let open = Nodes::new(cluster.endpoints(), operator_tls(&leaver).unwrap());
        open.get(endpoint, path).await.unwrap();
        pages.push((path, open));
    }
    cluster.run_as(&leaver, "limits --records 50").await.failed(1, "a second person");

    let barred = admin(&cluster, "bar leaver Leaver").await.succeeded();

    assert_eq!(barred["changed"], true);
    assert_eq!(barred["unknown_names"], json!(["Leaver"]));
    let backup = format!("backup --to {}", text(&cluster.archive()));
    for command in ["roles grant friend support", backup.as_str(), "unbar leaver", "bar admin"] {
        cluster.run_as(&leaver, command).await.failed(1, "is barred");
    }
    for (path, open) in pages {
        let refusal = open.get(endpoint, path).await.unwrap_err().to_string();
        assert!(refusal.contains("is barred"), "{path}: {refusal}");
    }
    admin(&cluster, "limits --records 50").await.failed(1, "a second person");
    admin(&cluster, "bar admin").await.failed(1, "cannot bar yourself");
    assert_eq!(admin(&cluster, "bars").await.succeeded()["bars"][0]["by"], "admin");

    admin(&cluster, "unbar leaver").await.succeeded();
    cluster.run_as(&leaver, "limits --records 51").await.failed(1, "a second person");
    for (command, changed) in [("bar", true), ("bar", false), ("unbar", true), ("unbar", false)] {
        let reply = admin(&cluster, &format!("{command} leaver")).await.succeeded();
        assert_eq!(reply["changed"], changed, "{command}");
    }
    admin(&cluster, "limits --records 51").await.failed(1, "a second person");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bar_says_that_only_a_subject_stops_a_login() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    cluster.run_as(&operator(cluster.dir(), "ben").unwrap(), "roles").await.succeeded();

    let unknown = admin(&cluster, "bar ben@example.org").await;
    let certified = admin(&cluster, "bar ben").await;
    let narrowed = admin(&cluster, "bar ben --only certificate").await;

    assert!(unknown.err.contains("may still have access"), "{unknown:?}");
    assert!(unknown.err.contains("`sub`") && certified.err.contains("`sub`"), "{certified:?}");
    assert!(!narrowed.err.contains("`sub`"), "{narrowed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_of_a_role_says_whether_it_has_changed_anything() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let role = "auditor --issuer https://id.example";
    admin(&cluster, &format!("roles grant alice {role}")).await.succeeded();

    for (name, changed) in [("Alice", false), ("alice", true), ("alice", false)] {
        let reply = admin(&cluster, &format!("roles revoke {name} {role}")).await.succeeded();
        assert_eq!(reply["changed"], changed, "{name}");
        assert_eq!(reply["roles"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_missed_a_bar_gives_no_data_and_still_shows_its_status() {
    let mut cluster = TestCluster::start(3).await;
    cluster.await_newest_level().await;
    let leaver = operator_tls(&operator(cluster.dir(), "leaver").unwrap()).unwrap();
    cluster.stop_node(2).await;
    let barred = admin(&cluster, "bar leaver").await.succeeded();
    assert_eq!(barred["unconfirmed_nodes"], json!(["n3"]));
    cluster.kill_all();

    cluster.start_node(2).await;
    let mut open = connect(&cluster.endpoints()[2], leaver.clone()).await.unwrap();
    let journal = JournalRequest { group: 2, ..JournalRequest::default() };
    let refusal = open.journal(journal).await.unwrap_err();
    assert!(refusal.message().contains("cannot confirm the caller's access"), "{refusal}");
    assert!(cluster.status(2).await.unwrap().stale);
    let endpoints = Vec::from_iter(cluster.endpoints().into_iter().rev());
    let nodes = ops::cluster::nodes::Nodes::new(endpoints, leaver);
    let refusal = nodes.ask(journal, async |mut node, request| node.journal(request).await).await;
    assert!(
        refusal.unwrap_err().to_string().contains("no majority"),
        "a dead node hides the reason"
    );

    cluster.start_node(0).await;
    let answer = until("the node has a majority", async || {
        Some(code(&open.journal(journal).await.map(drop))).filter(|code| code != "unavailable")
    });
    assert_eq!(answer.await, "forbidden");
    cluster.kill(0);
    assert_eq!(code(&open.status(StatusRequest { local: true }).await.map(drop)), "forbidden");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_only_operators_without_a_bar_force_a_quorum() {
    let mut cluster = ClusterPlan::in_dcs(&["a", "a", "b", "b"]).start().await;
    cluster.await_newest_level().await;
    let [ben, leaver] = ["ben", "leaver"].map(|name| operator(cluster.dir(), name).unwrap());
    admin(&cluster, "bar leaver").await.succeeded();
    cluster.kill(2);
    cluster.kill(3);
    let shown = until("there is a plan", async || {
        Some(admin(&cluster, "force-quorum --surviving a").await).filter(|shown| shown.code == 0)
    });
    let plan = shown.await.succeeded();
    let approve =
        format!("force-quorum --surviving a --approve {}", plan["plan"].as_str().unwrap());

    cluster.run_as(&leaver, &approve).await.failed(1, "is barred");

    assert_eq!(admin(&cluster, &approve).await.succeeded()["begun"], false);
    assert_eq!(cluster.run_as(&ben, &approve).await.succeeded()["begun"], true);
}

/// As in etcd-io/etcd#13883, #14355 and #14571, where cached permissions missed a snapshot or a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_learns_the_bars_from_a_snapshot_and_knows_them_after_a_restart_alone() {
    let plan = ClusterPlan::of(1).node("west").setting("raft.snapshot_entries", 100);
    let mut cluster = plan.with_metrics().create();
    cluster.form(&[0], 1).await;
    cluster.await_newest_level().await;
    let leaver = operator_tls(&operator(cluster.dir(), "leaver").unwrap()).unwrap();
    let mut first = cluster.admin(0).await;
    // Each repetition is an entry in the log of group 1.
    for _ in 0..250 {
        first
            .bar(BarRequest { names: vec!["leaver".into()], ..BarRequest::default() })
            .await
            .unwrap();
    }

    cluster.join(1).await;
    eventually("the new node admits an operator", async || {
        cluster.admin(1).await.identity(IdentityRequest {}).await.is_ok()
    })
    .await;
    assert!(cluster.metric(1, "holdfast_raft_snapshots_installed_total").await > 0.0);

    for is_alone in [false, true] {
        if is_alone {
            cluster.kill_all();
            cluster.start_node(1).await;
        }
        let nodes = Nodes::new(cluster.endpoints(), leaver.clone());
        for path in ["/metrics", "/v1/admin/status"] {
            let refusal = nodes.get(&cluster.endpoints()[1], path).await.unwrap_err().to_string();
            assert!(refusal.contains("is barred"), "{path}, {is_alone}: {refusal}");
        }
    }
}
