//! Console and status page, in Chromium (`tests/deploy/browser.js`) and by plain HTTP.

use std::fs;
use tests::{ClusterPlan, TestCluster, Writers, http, run, tools, until, voters};

/// Runs a scene at the first node. With `HOLDFAST_BLESS=1`, its screenshot goes into the docs.
async fn browse(cluster: &TestCluster, scene: &str, argument: &str) {
    let Some(mut node) = tools::tool("chromium").and(tools::tool("node")) else { return };
    let is_blessed = std::env::var_os("HOLDFAST_BLESS").is_some();
    let screenshots = if is_blessed {
        tools::repository("docs/operating/screenshots")
    } else {
        cluster.scratch().into()
    };
    node.arg(tools::repository("tests/deploy/browser.js")).args([scene, &cluster.endpoints()[0]]);
    node.args([cluster.dir(), &screenshots]).arg(argument);
    let done = run(node).await;
    assert!(done.code == 0, "{}", done.err);
}

/// The status of a request by curl, with the credential of this stem.
async fn code(cluster: &TestCluster, stem: &str, path: &str, more: &[&str]) -> String {
    let mut curl = std::process::Command::new("curl");
    curl.current_dir(cluster.dir()).args([
        "--silent",
        "--output",
        "/dev/null",
        "--write-out",
        "%{http_code}",
        "--cacert",
        "ca.pem",
    ]);
    curl.args([
        "--cert",
        &format!("{stem}.pem"),
        "--key",
        &format!("{stem}.key"),
        &format!("{}{path}", cluster.endpoints()[0]),
    ])
    .args(more);
    run(curl).await.out
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_transfers_joins_drains_and_backs_up_and_sees_a_lost_quorum() {
    let plan = ClusterPlan::of(3).node("dc3").wallet_groups(2);
    let archive = plan.scratch().join("archive").display().to_string();
    let mut cluster = plan.setting("backup.to", archive).create();
    cluster.form(&[0, 1, 2], 2).await;
    cluster.start_node(3).await;
    let writers = Writers::start_with(&cluster, 1, 100, 1).await;
    cluster
        .await_status(0, "pushes are counted", |status| {
            status.minutes.iter().any(|minute| minute.p99_us > 0)
        })
        .await;
    let written = writers.stop().await;

    browse(&cluster, "commands", &cluster.nodes()[3].peer).await;

    cluster.await_voters(&["n1", "n2", "n4"]).await;
    cluster
        .await_status(0, "the backup is taken", |status| {
            status.backup_taken.is_some() && !status.backup_requested
        })
        .await;
    assert!(
        cluster.log(0).contains("operator=\"admin\""),
        "the commands are those of the operator"
    );
    written[0].verify(&cluster, &cluster.endpoints()[..2]).await;
    [1, 3].into_iter().for_each(|node| cluster.kill(node));
    cluster
        .await_status(0, "n1 is alone", |status| {
            status.groups[0].leader.is_empty() && !status.nodes[1].reachable
        })
        .await;
    browse(&cluster, "noQuorum", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_on_a_page_of_the_console_changes_anything() {
    let cluster = TestCluster::start(3).await;
    let own = format!("origin: {}", cluster.endpoints()[0]);

    for (stem, origin) in [
        ("operator", "origin: https://attacker.example"),
        ("operator", "origin: null"),
        ("operator", "origin:"),
        ("n2/node", &own),
    ] {
        assert_eq!(
            code(&cluster, stem, "/console/drain", &["--header", origin, "--data", "node=n3"])
                .await,
            "403",
            "{stem} {origin}"
        );
    }
    for path in [
        "/console",
        "/console/drain?node=n3",
        "/support/log.txt",
        "/support/config.toml",
        "/support/machine.json",
    ] {
        assert_eq!(http::send(&cluster, http::get(path)).await.statuses(), [403], "{path}");
        assert_eq!(
            [
                code(&cluster, "n2/node", path, &[]).await,
                code(&cluster, "operator", path, &[]).await
            ],
            ["403", "200"],
            "{path}"
        );
    }

    let status = cluster.status(0).await.unwrap();
    assert!(
        status.nodes.iter().all(|node| node.state == "active")
            && voters(&status.groups[0]).len() == 3
    );
    assert_eq!(
        code(&cluster, "operator", "/console/join", &["--header", &own, "--data", "node=<b>"])
            .await,
        "400"
    );
    assert!(http::send(&cluster, http::get("/status")).await.text.contains("not being measured"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_page_shows_an_outage_keeps_it_and_reveals_nothing_else() {
    let plan = ClusterPlan::of(3)
        .setting("status_page.probe_s", 1)
        .setting("limits.recoveries_per_code", 1000);
    let mut cluster = plan.start().await;
    let await_page = async |cluster: &TestCluster, text: &str| {
        until(text, async || {
            Some(http::send(cluster, http::get("/status")).await.text)
                .filter(|page| page.contains(text))
        })
        .await
    };
    cluster.create_wallet("the first user").await;
    await_page(&cluster, "Everything works").await;

    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    let outage = await_page(&cluster, "Disrupted: reading, writing, recovery. Ongoing").await;
    cluster.kill(0);
    (0..3).for_each(|node| cluster.spawn_node(node));
    cluster.await_answer(0).await;
    await_page(&cluster, "Everything works").await;

    assert_eq!(outage.matches(">fails<").count(), 3, "{outage}");
    let status = cluster.status(0).await.unwrap();
    for secret in [
        "n1",
        "n2",
        "dc1",
        "127.0.0.1",
        "leader",
        "group",
        &status.version,
        &hex::encode(status.cluster),
    ] {
        assert!(!outage.contains(secret), "{secret} in {outage}");
    }
    assert!(fs::exists(cluster.data(0).join("uptime.json")).unwrap());
    browse(&cluster, "visitor", "").await;
}
