//! Console and status page, by plain HTTP. The pages have no scripts, so a browser is needed only for accessibility.

use proto::admin::StatusReply;
use std::fs;
use tests::{ClusterPlan, TestCluster, Writers, http, run, tools, until, voters};

/// With `HOLDFAST_BLESS=1`, checks a page for accessibility in a state that the manual's screenshots do not show.
async fn check_accessibility(cluster: &TestCluster, page: &str) {
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        tools::take_screenshot(cluster, page, cluster.scratch()).await;
    }
}

/// Opens a page of the console as the operator, or sends it a form, and checks that the answer has these texts.
async fn assert_page(cluster: &TestCluster, path: &str, form: Option<&str>, texts: &[&str]) {
    let origin = format!("origin: {}", cluster.endpoints()[0]);
    let mut options = vec!["--header", &origin];
    options.extend(form.into_iter().flat_map(|form| ["--data", form]));
    let page = curl(cluster, "operator", &format!("/console{path}"), &options).await;
    assert!(texts.iter().all(|text| page.contains(text)), "{texts:?}: {page}");
}

/// The status of a request, with the credential of this stem.
async fn code(cluster: &TestCluster, stem: &str, path: &str, more: &[&str]) -> String {
    let options = [&["--output", "/dev/null", "--write-out", "%{http_code}"], more].concat();
    curl(cluster, stem, path, &options).await
}

async fn curl(cluster: &TestCluster, stem: &str, path: &str, options: &[&str]) -> String {
    let mut curl = std::process::Command::new("curl");
    curl.current_dir(cluster.dir()).args(["--silent", "--cacert", "ca.pem"]).args(options);
    curl.args(["--cert", &format!("{stem}.pem"), "--key", &format!("{stem}.key")]);
    curl.arg(format!("{}{path}", cluster.endpoints()[0]));
    run(curl).await.out
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn an_operator_transfers_joins_drains_and_backs_up_and_sees_a_lost_quorum() {
    let mut cluster = ClusterPlan::of(3).node("dc3").wallet_groups(2).with_archive().create();
    cluster.form(&[0, 1, 2], 2).await;
    cluster.start_node(3).await;
    let writers = Writers::start_with(&cluster, 1, 100, 1).await;
    writers.slow_down();
    let has_pushes = |status: &StatusReply| status.minutes.iter().any(|minute| minute.p99_us > 0);
    cluster.await_status(0, "pushes are counted", has_pushes).await;
    let written = writers.stop().await;

    let join = format!("node={}", cluster.nodes()[3].peer);
    for (path, form, texts) in [
        ("", None, &["Zero loss", "1 of 1 up", "/console/drain?node=n3"][..]),
        ("/transfer", Some("group=2&node=n2"), &["n2 leads group 2"]),
        ("/drain?node=n3", None, &["each group has 2 voters", "holdfast admin drain n3"]),
        ("/join", Some(&join), &["n4 is node 4"]),
        ("/drain", Some("node=n3"), &["n3 is drained"]),
        ("/backup", Some("node="), &["A backup is requested"]),
        ("/join", Some("node=n5"), &["Refused"]),
    ] {
        assert_page(&cluster, path, form, texts).await;
    }

    cluster.await_voters(&["n1", "n2", "n4"]).await;
    let is_taken = |status: &StatusReply| status.backup_taken.is_some() && !status.backup_requested;
    cluster.await_status(0, "the backup is taken", is_taken).await;
    let log = cluster.log(0);
    assert!(log.contains("operator=\"admin\""), "the commands are those of the operator");
    written[0].verify(&cluster, &cluster.endpoints()[..2]).await;
    [1, 3].into_iter().for_each(|node| cluster.kill(node));
    cluster
        .await_status(0, "n1 is alone", |status| {
            status.groups[0].leader.is_empty() && !status.nodes[1].reachable
        })
        .await;
    assert_page(&cluster, "", None, &["does not hold", "has no leader", "0 of 1 up"]).await;
    check_accessibility(&cluster, "console").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn only_an_operator_on_a_page_of_the_console_changes_anything() {
    let cluster = TestCluster::start(3).await;
    let own = format!("origin: {}", cluster.endpoints()[0]);

    for (stem, origin) in [
        ("operator", "origin: https://attacker.example"),
        ("operator", "origin: null"),
        ("operator", "origin:"),
        ("n2/node", &own),
    ] {
        let form = ["--header", origin, "--data", "node=n3"];
        assert_eq!(code(&cluster, stem, "/console/drain", &form).await, "403", "{stem} {origin}");
    }
    for path in [
        "/console",
        "/console/drain?node=n3",
        "/support/log.txt",
        "/support/config.toml",
        "/support/machine.json",
    ] {
        assert_eq!(http::send(&cluster, http::get(path)).await.statuses(), [403], "{path}");
        assert_eq!(code(&cluster, "n2/node", path, &[]).await, "403", "{path}");
        assert_eq!(code(&cluster, "operator", path, &[]).await, "200", "{path}");
    }

    let status = cluster.status(0).await.unwrap();
    assert!(status.nodes.iter().all(|node| node.state == "active"));
    assert_eq!(voters(&status.groups[0]).len(), 3);
    let form = ["--header", &own, "--data", "node=<b>"];
    assert_eq!(code(&cluster, "operator", "/console/join", &form).await, "400");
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
    let id = hex::encode(status.cluster);
    for secret in ["n1", "n2", "dc1", "127.0.0.1", "leader", "group", &status.version, &id] {
        assert!(!outage.contains(secret), "{secret} in {outage}");
    }
    assert!(fs::exists(cluster.data(0).join("uptime.json")).unwrap());
    let page = await_page(&cluster, "Resolved after").await;
    assert!(page.contains("content-security-policy: default-src 'none'; style-src 'self';"));
    check_accessibility(&cluster, "status").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_probes_keep_one_wallet_through_kills_and_restarts_and_add_no_device() {
    let plan = ClusterPlan::of(1).with_metrics().setting("status_page.probe_s", 1);
    let mut cluster = plan.start().await;
    let await_probes = async |cluster: &TestCluster| {
        let page = async || http::send(cluster, http::get("/status")).await.text;
        tests::eventually("the probes succeed", async || page().await.contains("Everything works"))
            .await;
    };
    cluster.create_wallet("the first user").await;
    let keys = cluster.data(0).join("probe.wallet");
    let first = until("the creation has begun", async || fs::read(&keys).ok()).await;

    for _ in 0..2 {
        cluster.kill(0);
        cluster.start_node(0).await;
        await_probes(&cluster).await;
    }
    cluster.stop_node(0).await;
    cluster.start_node(0).await;
    await_probes(&cluster).await;

    assert!(fs::read(&keys).unwrap() == first);
    let wallets = async || cluster.metric(0, "holdfast_wallets").await;
    tests::eventually("two wallets are counted", async || wallets().await == 2.0).await;
    let code = String::from_utf8_lossy(&first);
    let code = client::RecoveryCode::parse(code.lines().next().unwrap()).unwrap();
    let members = cluster.add_device(&code, "test").await.members().list().unwrap();
    assert_eq!(members.len(), 3, "the probe, its code and this device");
}
