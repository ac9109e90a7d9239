//! A backup names the key epochs that it needs, and counts only if its data keys open.

use crate::backups::{admin, rotate, text, two_operators};
use ops::backup::{self, Archive, Phase, Progress, Signer, Trust};
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use serde_json::json;
use std::{collections::BTreeSet, fs};
use tests::{ClusterPlan, GROUP, TestCluster};
use tokio::{runtime::Handle, task::block_in_place};
use types::GroupId;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_across_a_rotation_keeps_its_epoch_and_is_refused_once_that_is_destroyed() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    cluster.await_newest_level().await;
    let (mut codes, mut groups) = (Vec::new(), BTreeSet::new());
    while groups.len() < 2 {
        let (wallet, code) = cluster.create_wallet("phone").await;
        groups.insert(cluster.owner(wallet.id()).await);
        codes.push(code);
    }
    let (dir, files) = (text(cluster.scratch()), cluster.operator());
    fs::copy(cluster.key_file(0), format!("{dir}/old.key")).unwrap();
    let trust = Trust::load(&files.ca).unwrap();
    let nodes = Nodes::new(cluster.endpoints(), operator_tls(&files).unwrap());
    let (archive, signer) =
        (Archive::create(&format!("{dir}/across")).unwrap(), Signer::load(&files, &trust).unwrap());
    let rotate_half_way = |progress| {
        if progress == Progress::Group(Phase::Export, GroupId(GROUP + 1)) {
            block_in_place(|| Handle::current().block_on(rotate(&cluster)));
        }
    };

    let taken = backup::take(&archive, &nodes, &signer, &trust, &rotate_half_way).await.unwrap();
    backup::record_backup(&nodes, &taken).await.unwrap();

    let listed = admin(&cluster, &format!("backup list --from {dir}/across")).await.succeeded();
    assert_eq!(listed["backups"][0]["contents"]["epochs"], json!({ "first": 1, "last": 2 }));
    two_operators(&cluster, "keys destroy 1").await.failed(1, "the newest backup needs it");
    let verify = format!("backup verify --from {dir}/across");
    assert!(admin(&cluster, &verify).await.succeeded()["keys"].as_u64().unwrap() >= 2);

    admin(&cluster, &format!("backup --to {dir}/after")).await.succeeded();
    admin(&cluster, &format!("journal --to {dir}/journal")).await.succeeded();
    two_operators(&cluster, "keys destroy 1").await.succeeded();
    admin(&cluster, &verify).await.failed(1, "sample wallets do not open");
    admin(&cluster, &format!("{verify} --epoch-key {dir}/old.key")).await.succeeded();

    let restore = format!("restore --from {dir}/across --backup-ca {}", text(&cluster.ca()));
    let target = TestCluster::start_for_restore(&cluster, 2).await;
    admin(&target, &format!("{restore} --without-journal"))
        .await
        .failed(1, "the rows are restored, but");
    // The journal has the new keys.
    let target = TestCluster::start_for_restore(&cluster, 2).await;
    admin(&target, &format!("{restore} --journal {dir}/journal")).await.succeeded();
    for code in &codes {
        target.add_device(code, "tablet").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_without_wallets_warns_that_it_has_not_tested_the_key_file() {
    let cluster = TestCluster::start(1).await;
    let key = cluster.key_file(0);
    let verify = format!("backup verify --from {}/archive", text(cluster.scratch()));
    let verify = format!("{verify} --epoch-key {}", text(&key));

    cluster.back_up().await;
    let without_wallets = admin(&cluster, &verify).await;
    cluster.create_wallet("phone").await;
    cluster.back_up().await;
    let with_wallet = admin(&cluster, &verify).await;

    assert!(without_wallets.err.contains("NOT tested"), "{without_wallets:?}");
    assert!(!with_wallet.err.contains("NOT tested"), "{with_wallet:?}");
    without_wallets.succeeded();
    with_wallet.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_with_another_key_is_refused_before_the_first_write() {
    let (cluster, foreign) = (TestCluster::start(1).await, TestCluster::start(1).await);
    cluster.create_wallet("phone").await;
    let (dir, ca) = (text(cluster.scratch()), cluster.ca());
    cluster.back_up().await;
    let source = format!("--from {dir}/archive --backup-ca {}", text(&ca));

    let refused = foreign.restore(&cluster, "--without-journal").await;
    refused.failed(1, "1 of 1 sample wallets do not open");

    foreign.create_wallet("in a cluster that is still open").await;
    let mut without_key = std::process::Command::new(tests::binary());
    without_key.args(["admin", "backup", "verify"]).args(source.split_whitespace());
    tests::run(without_key).await.failed(2, "--epoch-key");
}
