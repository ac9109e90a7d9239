//! A node is ready exactly while it can serve a wallet request.

use std::time::Duration;

use ops::cluster::{Signal, group_of};
use tests::{ClusterPlan, GROUP, TestCluster, eventually, http, push_record, voters};

/// Time for several searches that wait for a lost group.
const SEARCHES: Duration = Duration::from_secs(4);

async fn get(cluster: &TestCluster, node: usize, path: &str) -> String {
    let stream = http::connect_tcp(None, cluster.metrics_address(node)).await.unwrap();
    let response = http::exchange(stream, format!("GET {path} HTTP/1.0\r\n\r\n")).await.text;
    response.lines().last().unwrap().to_owned()
}

pub(crate) async fn await_readyz(cluster: &TestCluster, node: usize, answer: &str) {
    eventually(answer, async || get(cluster, node, "/readyz").await == answer).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_leader_nor_a_follower_is_ready_without_its_majority() {
    let mut cluster = ClusterPlan::of(3).with_metrics().start().await;
    for distance in [0, 1] {
        let alone = (cluster.leader().await + distance) % 3;
        let others = [(alone + 1) % 3, (alone + 2) % 3];
        await_readyz(&cluster, alone, "ok").await;

        others.into_iter().for_each(|node| cluster.signal(node, Signal::STOP));

        await_readyz(&cluster, alone, "no majority").await;
        assert_eq!(get(&cluster, alone, "/livez").await, "ok");
        for (name, value) in
            [("ready", 0.0), ("raft_leader", 0.0), ("self_healing", 0.0), ("zero_loss", -1.0)]
        {
            let name = format!("holdfast_{name}");
            eventually(&name, async || cluster.metric(alone, &name).await == value).await;
        }
        others.into_iter().for_each(|node| cluster.signal(node, Signal::CONT));
        await_readyz(&cluster, alone, "ok").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_witness_votes_but_is_not_ready_for_clients() {
    let cluster =
        ClusterPlan::of(3).node_setting(2, "role", "witness").with_metrics().start().await;

    eventually("it votes", async || get(&cluster, 2, "/readyz?voting").await == "ok").await;

    assert_eq!(get(&cluster, 2, "/readyz").await, "witness");
}

/// With six nodes, two wallet groups have no node in common, and one has three of the five voters of group 0.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_stay_ready_and_recover_wallets_while_one_wallet_group_has_a_majority() {
    let plan = ClusterPlan::in_dcs(&["a", "b", "c", "a", "b", "c"]).fixed_groups(2).with_metrics();
    let mut cluster = plan.setting("status_page.probe_s", 5).start().await;
    crate::cluster::scale::await_share(&cluster, 0..6, 1).await;
    let groups = cluster.status(0).await.unwrap().groups;
    let nodes = |group: u32| {
        Vec::from_iter(
            voters(&groups[group as usize]).iter().map(|name| cluster.find(name).unwrap()),
        )
    };
    let lost = GROUP + u32::from(!nodes(GROUP).iter().all(|node| nodes(0).contains(node)));
    let (victims, survivors) = (nodes(lost), nodes(lost ^ 1));
    let create_in = async |group| loop {
        let (phone, code) = cluster.create_wallet("phone").await;
        if group_of(&phone.id(), 2) == group {
            break (phone, code);
        }
    };
    let (mut phone, code) = create_in(lost ^ 1).await;
    let (_, code_in_lost_group) = create_in(lost).await;

    let endpoints = cluster.endpoints();

    victims.into_iter().for_each(|node| cluster.kill(node));

    for node in survivors {
        cluster
            .await_status(node, "the outage", |status| status.unavailable_groups == [0, 1, lost])
            .await;
        assert_eq!(get(&cluster, node, "/readyz").await, "ok");
        eventually("the status page shows it", async || {
            let (to, tls) =
                (http::address(&cluster.endpoints()[node]), http::tls(&cluster, &["http/1.1"]));
            let stream = http::connect_from(None, to, tls).await.unwrap();
            http::exchange(stream, http::get("/status")).await.text.matches(">fails<").count() == 3
        })
        .await;
    }
    push_record(&mut phone, "ticket", "in the group that is left").await;
    phone.pull().await.unwrap();
    cluster.add_device(&code, "tablet").await.get("ticket").unwrap();
    let search = cluster.try_add_device(&code_in_lost_group, "tablet", &endpoints);
    let outcome = tokio::time::timeout(SEARCHES, search).await;
    assert!(outcome.is_err(), "an incomplete search is repeated, and denies no wallet");
}
