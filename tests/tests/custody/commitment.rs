//! A node with another key neither serves nor leads.

use crate::custody::{admin, await_epochs, restart};
use ops::cluster::files::write_secret;
use proto::admin::StatusReply;
use std::fs;
use tests::{ClusterPlan, TestCluster, create_wallet, eventually, is_healthy, push_record};

fn give_another_key(cluster: &TestCluster, node: usize) {
    fs::remove_file(cluster.key_file(node)).unwrap();
    write_secret(&cluster.key_file(node), node::epoch_key::generate(None).expose()).unwrap();
}

/// Waits until the node is locked and leads nothing, and another node names it.
async fn await_excluded(cluster: &TestCluster, node: usize, asked: usize) {
    let name = &format!("n{}", node + 1);
    cluster.await_status(node, "it is locked", |status| status.locked).await;
    cluster
        .await_status(asked, "it is named, and leads nothing", |status| {
            let promise = status.self_healing.as_ref().unwrap();
            !promise.held
                && promise.reason.contains(&format!("node {name} has another key"))
                && status.groups.iter().all(|group| !["", name].contains(&group.leader.as_str()))
        })
        .await;
    // A node that has returned under a new id is a learner at first, and a transfer is then refused for that reason.
    cluster
        .await_status(asked, "it votes", |status| {
            let id = status.nodes.iter().filter(|it| it.name == *name).map(|it| it.id).max();
            status.groups[2].replicas.iter().any(|it| Some(it.node) == id && it.kind == "voter")
        })
        .await;
    admin(cluster, &format!("transfer --group 2 --to {name}")).await.failed(1, "another key");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_another_key_is_excluded_from_the_bootstrap_on() {
    let mut cluster = ClusterPlan::of(3).create();
    // The node that takes the bootstrap is the wrong one.
    give_another_key(&cluster, 0);
    cluster.form(&[0, 1, 2], 1).await;

    await_excluded(&cluster, 0, 1).await;
    let has_epoch = |status: &StatusReply| status.keys.as_ref().unwrap().epochs.len() == 1;
    cluster.await_status(1, "the key is committed", has_epoch).await;
    let (mut phone, kept) = create_wallet(cluster.settings(), "kept").await;
    phone.reconnect(cluster.settings_at(0)).unwrap();
    let overall = std::time::Duration::from_secs(4);
    phone.set_deadlines(client::Deadlines { overall, ..Default::default() }).unwrap();
    let refused = phone.pull().await.unwrap_err().to_string();
    assert_eq!(refused.matches("Last answer").count(), 1, "{refused}");
    let (mut leaver, code) = create_wallet(cluster.settings(), "leaver").await;
    leaver.ownership().erase(&code).await.unwrap();

    fs::copy(cluster.key_file(1), cluster.key_file(0)).unwrap();
    restart(&mut cluster).await;
    cluster.await_status(0, "all nodes have the key", is_healthy).await;
    cluster.add_device_at(0, &kept, "tablet").await;

    // A machine is set up again, with an empty directory and the wrong file.
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).unwrap();
    give_another_key(&cluster, 2);
    cluster.start_node(2).await;
    await_excluded(&cluster, 2, 0).await;
    cluster.add_device(&kept, "laptop").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_wallets_commits_to_its_key_when_all_nodes_agree() {
    // Two nodes of three are locked, so the bootstrap commits nothing.
    let mut cluster = ClusterPlan::of(3).create();
    let passphrase = types::Secret::new(b"correct horse".to_vec());
    let settings =
        |cluster: &TestCluster, node: usize| cluster.nodes()[node].dir.join("config.toml");
    let plain = [1, 2].map(|node| fs::read_to_string(settings(&cluster, node)).unwrap());
    for (node, plain) in [1, 2].into_iter().zip(&plain) {
        fs::write(cluster.key_file(node), node::epoch_key::generate(Some(&passphrase)).expose())
            .unwrap();
        let encrypted = plain.replace("[epoch_key]", "[epoch_key]\nsource = 'passphrase'");
        fs::write(settings(&cluster, node), encrypted).unwrap();
    }
    cluster.form(&[0, 1, 2], 1).await;
    let (_, code) = cluster.create_wallet("phone").await;

    // The stored wallet decides, also against a majority.
    give_another_key(&cluster, 1);
    fs::copy(cluster.key_file(1), cluster.key_file(2)).unwrap();
    cluster.await_equal_state().await;
    for (node, plain) in [1, 2].into_iter().zip(&plain) {
        fs::write(settings(&cluster, node), plain).unwrap();
    }
    restart(&mut cluster).await;
    await_excluded(&cluster, 1, 0).await;
    cluster.add_device(&code, "tablet").await;

    for node in [1, 2] {
        eventually("the key is not committed", async || {
            admin(&cluster, "keys rotate").await.err.contains("have not agreed")
        })
        .await;
        fs::copy(cluster.key_file(0), cluster.key_file(node)).unwrap();
        cluster.restart_node(node).await;
    }
    assert_eq!(await_epochs(&cluster, &["current"]).await["every_s"], 0);
    cluster.add_device_at(2, &code, "laptop").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_another_key_is_a_candidate_only_if_no_other_node_has_its_entries() {
    const HAS_LED: &str = "handing over";
    let mut cluster = ClusterPlan::of(3).wallet_groups(6).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    cluster.await_equal_state().await;
    cluster.kill(2);
    give_another_key(&cluster, 2);
    // A node abstains only once it has checked its key, and could win an open election before.
    cluster
        .await_status(0, "the other nodes lead all groups", |status| {
            status.groups.iter().all(|group| ["n1", "n2"].contains(&group.leader.as_str()))
        })
        .await;
    cluster.start_node(2).await;
    await_excluded(&cluster, 2, 0).await;

    // Its log is as long as the other survivor's, and its id wins a tie.
    for (lost, other) in [(0, 1), (1, 0)] {
        cluster.await_equal_state().await;
        cluster.kill(lost);
        await_leader_of_all(&cluster, other).await;
        cluster.start_node(lost).await;
    }
    assert!(!cluster.log(2).contains(HAS_LED));

    cluster.await_equal_state().await;
    cluster.kill(1);
    push_record(&mut phone, "ticket", vec![7]).await;
    cluster.kill(0);
    cluster.start_node(1).await;
    await_leader_of_all(&cluster, 1).await;
    cluster.await_log(2, HAS_LED).await;
    let tablet = cluster.add_device_at(1, &code, "tablet").await;
    assert_eq!(tablet.get("ticket").unwrap().body[..], [7]);
}

async fn await_leader_of_all(cluster: &TestCluster, node: usize) {
    let name = format!("n{}", node + 1);
    let leads = |status: &StatusReply| status.groups.iter().all(|group| group.leader == name);
    cluster.await_status(node, "it leads all groups", leads).await;
}
