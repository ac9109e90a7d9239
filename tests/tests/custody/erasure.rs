//! Erasure: its certificate, when it is final, and restores.

use crate::custody::{
    admin, assert_refused, await_epochs, lines, log_key, secret_file, text, two_operators,
    verify_text, wallet,
};
use client::erasure_certificate;
use serde_json::Value;
use std::ops::ControlFlow;
use store::{
    Column, EngineView,
    engine::{Direction, rocks::RocksEngine},
    keys::Key,
};
use tests::{ClusterPlan, TestCluster, push_record, set_passphrase, until};
use types::WalletId;

/// The verified statements of a wallet's certificate.
pub(crate) async fn certified(cluster: &TestCluster, wallet: WalletId) -> Value {
    let certificate = erasure_certificate(&cluster.settings(), wallet).await.unwrap();
    let verified = verify_text(cluster, &certificate, &log_key(cluster).await).await.succeeded();
    assert_eq!(verified["kind"], "erasure certificate");
    assert_eq!(verified["facts"]["wallet"], wallet.to_string());
    verified["facts"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schedule_makes_an_erasure_final() {
    let cluster = ClusterPlan::of(3)
        .setting("rotation.every_s", 5)
        .setting("rotation.keep_s", 1)
        .start()
        .await;
    cluster.await_newest_level().await;
    let (mut kept, _) = cluster.create_wallet("kept").await;
    let created = lines(wallet(&cluster, "create --no-passphrase").await);
    secret_file(cluster.scratch(), "code", created[0]["recovery_code"].as_str().unwrap());
    wallet(&cluster, "erase --code-file code --yes").await.succeeded();
    wallet(&cluster, "pull").await.failed(1, "");
    wallet(&cluster, "certificate").await.succeeded();
    let id = created[1]["wallet"].as_str().unwrap().parse().unwrap();
    let facts = until("it is final", async || {
        Some(certified(&cluster, id).await).filter(|facts| facts["final"] != "not yet")
    })
    .await;
    assert!(facts["event"].as_str().unwrap().contains("EpochDestroyed"), "{facts}");
    push_record(&mut kept, "after", "the rotation").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_survives_the_restore_of_an_older_backup() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let ((mut erased, code), (_, kept)) =
        (cluster.create_wallet("erased").await, cluster.create_wallet("kept").await);
    let (dir, id) = (text(cluster.scratch()), erased.id());
    let restore = async |from: &str| {
        let target = TestCluster::start_for_restore(&cluster, 1).await;
        let command = format!("restore --backup-ca {} --from {dir}/{from}", text(&cluster.ca()));
        (admin(&target, &command).await, target)
    };
    admin(&cluster, &format!("backup --to {dir}/old")).await.succeeded();
    erased.ownership().erase(&code).await.unwrap();
    assert_eq!(certified(&cluster, id).await["final"], "not yet");
    admin(&cluster, &format!("journal --to {dir}/journal")).await.succeeded();

    // Until it is final, the journal carries it into a restore.
    let (restored, target) = restore(&format!("old --journal {dir}/journal")).await;
    restored.succeeded();
    assert_refused(target.try_add_device(&code, "thief", &target.endpoints()).await, "Refused");
    target.add_device(&kept, "tablet").await;
    certified(&target, id).await;

    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;
    two_operators(&cluster, "keys destroy 1").await.failed(1, "take a backup");
    admin(&cluster, &format!("backup --to {dir}/new")).await.succeeded();
    two_operators(&cluster, "keys destroy 1").await.succeeded();
    admin(&cluster, &format!("backup verify --from {dir}/new")).await.succeeded();
    assert_ne!(certified(&cluster, id).await["final"], "not yet");

    // Now no key opens the old backup, even without the journal.
    restore("old --without-journal").await.0.failed(1, "2 of 2 sample wallets do not open");
    let (restored, target) = restore("new --without-journal").await;
    restored.succeeded();
    target.add_device(&kept, "tablet").await;
    assert_refused(target.try_add_device(&code, "thief", &target.endpoints()).await, "Refused");
}

/// The rows of a stopped node.
pub(crate) fn stored_rows(cluster: &TestCluster) -> Vec<(Key, Vec<u8>)> {
    let engine = RocksEngine::open(&cluster.database(0), Default::default()).unwrap();
    let mut rows = Vec::new();
    let mut collect = |key: &[u8], value: &[u8]| {
        rows.push((Key::decode(key).unwrap().1, [key, value].concat()));
        ControlFlow::Continue(())
    };
    engine.scan(Column::State, &[], &[0xff], Direction::Forward, &mut collect).unwrap();
    rows
}

#[tokio::test(flavor = "multi_thread")]
async fn a_final_erasure_leaves_only_its_refusal_its_proof_and_its_receipt() {
    let mut cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let (mut tablet, id) = (cluster.add_device(&code, "tablet").await, phone.id());
    set_passphrase(&mut phone, &code, client::propose_passphrase().as_str()).await;
    cluster.move_wallet(id).await;
    phone.ownership().erase(&code).await.unwrap();

    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;
    two_operators(&cluster, "keys destroy 1").await.succeeded();

    assert_ne!(certified(&cluster, id).await["final"], "not yet");
    tablet.reconnect(cluster.settings()).unwrap();
    assert_refused(tablet.pull().await, "Erased");
    assert_refused(tablet.heal("", true).await, "Erased");
    cluster.stop().await;
    let mut rows = stored_rows(&cluster);
    rows.retain(|(key, _)| !matches!(key, Key::Journal(_)));
    let kinds_with = |part: &[u8]| {
        let rows = rows.iter().filter(|(_, bytes)| memchr::memmem::find(bytes, part).is_some());
        Vec::from_iter(rows.map(|(key, _)| key.kind()))
    };
    assert_eq!(kinds_with(id.as_bytes()), ["a membership", "a head hash", "an erasure"]);
    assert_eq!(kinds_with(phone.device().as_bytes()), [""; 0]);
    let registers = rows.iter().filter(|(key, _)| matches!(key, Key::Register(_)));
    assert_eq!(registers.count(), 1, "only the list of epochs");
}
