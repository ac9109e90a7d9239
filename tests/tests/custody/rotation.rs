//! Rotation under load, and two seals.

use crate::custody::token::{MODULE, Token};
use crate::custody::{admin, await_epochs, log_key, restart, set_table, two_operators};
use futures::future::join_all;
use proto::admin::StatusReply;
use std::{fs, path::Path};
use tests::{ClusterPlan, Writers, eventually, until};

/// Attack 57.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_rotation_under_load_survives_killed_nodes() {
    let mut cluster = ClusterPlan::of(3).wallet_groups(2).start().await;
    cluster.await_newest_level().await;
    let (key_file, key) = (cluster.key_file(0), log_key(&cluster).await);
    let old_key = fs::read(&key_file).unwrap();
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let writers = Writers::start(&cluster, 6, 100).await;
    writers.await_pushes(20).await;
    admin(&cluster, "keys rotate").await.succeeded();
    let leader = cluster.leader().await;
    cluster.kill(leader);
    writers.await_pushes(20).await;
    await_epochs(&cluster, &["unused", "current"]).await;

    // The node that is down still has the old key, so the epoch is not called destroyed.
    two_operators(&cluster, "keys destroy 1").await.failed(1, "still has its key");
    await_epochs(&cluster, &["destroying", "current"]).await;
    cluster.start_node(leader).await;
    await_epochs(&cluster, &["destroyed", "current"]).await;
    assert_eq!(admin(&cluster, "status").await.succeeded()["keys"]["pending"], 0);
    two_operators(&cluster, "keys destroy 2").await.failed(1, "only the oldest");
    let written = writers.stop().await;
    assert!(
        cluster.nodes().iter().all(|node| fs::read(node.dir.join("epoch.key")).unwrap() != old_key)
    );

    restart(&mut cluster).await;
    tests::verify(&cluster, &written).await;
    phone.pull().await.unwrap();
    cluster.add_device(&code, "tablet").await;
    assert_eq!(log_key(&cluster).await, key);
    let events = cluster.events(0, 1).await.unwrap();
    let steps = Vec::from_iter(events.iter().map(|event| event.split_once(": ").unwrap().1));
    assert_eq!(steps, ["EpochBegun", "EpochUnused", "EpochDestroying", "EpochDestroyed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_reports_no_pending_keys_after_a_finished_rotation() {
    let cluster = ClusterPlan::of(3).start().await;
    cluster.await_newest_level().await;
    cluster.create_wallet("phone").await;
    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;
    let is_finished = |status: &StatusReply| {
        status.keys.as_ref().is_some_and(|keys| keys.epochs[0].state == "unused")
    };
    for node in 0..3 {
        cluster.await_status(node, "the node knows that the rotation is done", is_finished).await;
    }

    for node in cluster.nodes() {
        admin(&cluster, &format!("transfer --group 2 --to {}", node.plan.name)).await.succeeded();
        assert_eq!(cluster.status(0).await.unwrap().keys.unwrap().pending, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_issues_no_token_before_it_knows_the_current_epoch() {
    let mut cluster = ClusterPlan::in_dcs(&["a", "b", "c", "a"]).create();
    cluster.form(&[0, 1, 2], 1).await;
    let (_, code) = cluster.create_wallet("phone").await;
    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;
    let mut devices = Vec::new();
    for number in 0..8 {
        let mut device = cluster.add_device(&code, &format!("device {number}")).await;
        device.reconnect(cluster.settings_at(3)).unwrap();
        devices.push(device);
    }
    let first_sessions = devices
        .iter_mut()
        .map(|device| until("the new node opens a session", async || device.session().await.ok()));

    let (sessions, _) = tokio::join!(join_all(first_sessions), cluster.join(3));

    for session in sessions {
        assert_eq!(crypto::Session::claimed_epoch(&session.token), Some(2));
    }
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn either_seal_alone_opens_the_cluster() {
        let Some((token, plan)) = Token::create(ClusterPlan::of(3)).await else { return };
        let mut cluster = plan.start().await;
        cluster.await_newest_level().await;
        let (_, early) = cluster.create_wallet("before the second seal").await;
        admin(&cluster, "keys drill").await.failed(1, "one seal");

        set_table(&cluster, "second_key", Some(token.settings(Path::new(MODULE))));
        restart(&mut cluster).await;
        await_epochs(&cluster, &["unused", "current"]).await;
        let (_, late) = cluster.create_wallet("with both seals").await;
        let drill = admin(&cluster, "keys drill").await.succeeded();
        assert_eq!((&drill["nodes"], &drill["keys"]), (&3.into(), &2.into()), "{drill}");

        // The HSM is lost.
        fs::rename(token.dir.join("tokens"), token.dir.join("away")).unwrap();
        restart(&mut cluster).await;
        for code in [&early, &late] {
            cluster.add_device(code, "by the file").await;
        }
        let (_, meanwhile) = cluster.create_wallet("with one seal").await;
        admin(&cluster, "keys drill").await.failed(1, "the drill failed");
        let waits =
            |status: &StatusReply| status.keys.as_ref().is_some_and(|keys| keys.pending > 0);
        cluster.await_status(0, "a key waits for its rewrap", waits).await;
        fs::rename(token.dir.join("away"), token.dir.join("tokens")).unwrap();
        eventually("the new key has both seals", async || {
            admin(&cluster, "keys drill").await.code == 0
        })
        .await;

        // The key files are lost.
        cluster.kill_all();
        cluster
            .nodes()
            .iter()
            .for_each(|node| fs::remove_file(node.dir.join("epoch.key")).unwrap());
        set_table(&cluster, "second_key", None);
        set_table(&cluster, "epoch_key", Some(token.settings(Path::new(MODULE))));
        restart(&mut cluster).await;
        for code in [&early, &late, &meanwhile] {
            cluster.add_device(code, "by the HSM").await;
        }
    }
}
