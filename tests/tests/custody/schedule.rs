//! Who decides on the schedule of key epochs, and what keeps an erasure from being final.

use crate::custody::erasure::certified;
use crate::custody::{admin, await_epochs, restart, set_table, two_operators};
use proto::admin::StatusReply;
use std::fs;
use tests::{ClusterPlan, TestCluster, until};
use types::WalletId;

fn warns(status: &StatusReply, text: &str) -> bool {
    status.warnings.iter().any(|warning| warning.contains(text))
}

/// Waits until the schedule has begun so many epochs, and returns the state of the first.
async fn state_of_first(cluster: &TestCluster, epochs: usize) -> String {
    until("the schedule rotates", async || {
        let keys = cluster.status(0).await?.keys?;
        (keys.epochs.len() >= epochs).then(|| keys.epochs[0].state.clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_chooses_the_schedule_and_the_slowest_node_decides() {
    let mut cluster = TestCluster::start(3).await;
    let (mut leaver, code) = cluster.create_wallet("leaver").await;
    assert_eq!(cluster.status(0).await.unwrap().warnings, [""; 0]);

    leaver.ownership().erase(&code).await.unwrap();
    cluster.await_status(0, "a warning", |status| warns(status, "erasures wait")).await;
    let status = admin(&cluster, "status").await.succeeded();
    assert_eq!(status["keys"]["every_s"], 0);
    assert!(status["warnings"][0].as_str().unwrap().contains("rotation.every_s"), "{status}");

    // Two nodes would destroy at once, and one after a day.
    set_table(&cluster, "rotation", "every_s = 1\nkeep_s = 0".parse().ok());
    let file = cluster.nodes()[2].dir.join("config.toml");
    let patient = fs::read_to_string(&file).unwrap().replace("keep_s = 0", "keep_s = 86400");
    fs::write(&file, patient).unwrap();
    restart(&mut cluster).await;
    admin(&cluster, "transfer --group 1 --to n1").await.succeeded();

    assert_eq!(state_of_first(&cluster, 3).await, "unused");
    let status = cluster.status(0).await.unwrap();
    assert_eq!(status.keys.unwrap().keep_s, 86_400);
    let [warning] = &status.warnings[..] else { panic!("{:?}", status.warnings) };
    assert!(warning.starts_with("rotation.keep_s must be equal"), "{warning}");
    assert!(warning.contains("on n1, n2 and another on n3"), "{warning}");
    assert!(!warning.contains("86400"), "{warning}");

    // Its absence does not help the others.
    cluster.kill(2);
    let begun = cluster.status(0).await.unwrap().keys.unwrap().epochs.len();
    assert_eq!(state_of_first(&cluster, begun + 2).await, "unused");
}

/// The restored cluster does not know the machines that the lost one has removed.
async fn assert_a_restore_finishes_no_destruction(lost: &TestCluster, erased: WalletId) {
    lost.back_up().await;
    let mut cluster = TestCluster::start_for_restore(lost, 1).await;
    cluster.restore(lost, "--without-journal").await.succeeded();
    set_table(&cluster, "rotation", "every_s = 1".parse().ok());
    restart(&mut cluster).await;

    assert_eq!(state_of_first(&cluster, 3).await, "destroying");
    assert_eq!(certified(&cluster, erased).await["final"], "not yet");
    two_operators(&cluster, "keys destroy 1").await.succeeded();
    assert_ne!(certified(&cluster, erased).await["final"], "not yet");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_machine_keeps_an_erasure_from_being_final_until_two_people_attest_its_wipe() {
    let mut cluster = TestCluster::start(3).await;
    let (mut leaver, code) = cluster.create_wallet("leaver").await;
    cluster.remove("n2").await;
    cluster.kill(1);
    leaver.ownership().erase(&code).await.unwrap();
    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;

    two_operators(&cluster, "keys destroy 1").await.failed(1, "node n2 is removed");
    let keys = await_epochs(&cluster, &["destroying", "current"]).await;
    assert!(keys["epochs"][0]["waiting"].as_str().unwrap().contains("--wiped n2"), "{keys}");
    assert_eq!(certified(&cluster, leaver.id()).await["final"], "not yet");
    assert_a_restore_finishes_no_destruction(&cluster, leaver.id()).await;
    two_operators(&cluster, "keys destroy --wiped n3").await.failed(1, "in service");
    two_operators(&cluster, "keys destroy --wiped n9").await.failed(1, "n9");

    two_operators(&cluster, "keys destroy --wiped n2").await.succeeded();
    await_epochs(&cluster, &["destroyed", "current"]).await;
    assert_ne!(certified(&cluster, leaver.id()).await["final"], "not yet");
    assert!(cluster.events(0, 1).await.unwrap().iter().any(|event| event.ends_with("NodeWiped")));

    // The attestation holds for later epochs.
    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["destroyed", "unused", "current"]).await;
    cluster.back_up().await;
    two_operators(&cluster, "keys destroy 2").await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_further_node_gets_every_setting_that_nodes_compare() {
    let plan = ClusterPlan::of(1);
    let archive = plan.scratch().join("backups").display().to_string();
    let plan = plan.setting("backup.to", archive.as_str()).setting("backup.journal_to", archive);
    // A choice, although it equals the default.
    let plan = plan.setting("rotation.every_s", 21 * 86_400).setting("repair.scrub_s", 5);
    let cluster = plan.setting("oidc.ca", "ca.pem").create();

    let further = ops::cluster::NodePlan::new("n2", "south", "127.0.0.1").unwrap();
    let added = ops::cluster::add(cluster.dir(), &[further]).unwrap();

    let [old, new] = [&cluster.nodes()[0].dir, &added[0].dir]
        .map(|dir| node::config::Config::load(&dir.join("config.toml")).unwrap());
    assert_eq!(new.settings.backup, old.settings.backup);
    assert_eq!(new.settings.repair, old.settings.repair);
    assert!(new.shared.keys().eq(old.shared.keys()) && new.shared.contains_key("rotation.every_s"));
    assert!(new.settings.oidc.ca.starts_with(&added[0].dir));
}
