//! The record of a recovery passphrase goes with its member or wallet.

use crate::devices::restore;
use client::{AccessError, Client, Handle, Wallet};
use tests::{ClusterPlan, TestCluster, eventually, push_record, set_passphrase};

const WORDS: &str = "orbit velvet canyon pepper ladder mimic";

fn plan() -> ClusterPlan {
    ClusterPlan::of(1).setting("limits.recoveries_per_code", 1000)
}

/// Whether the cluster can tell that the words are right.
async fn has_record(cluster: &TestCluster, handle: &Handle) -> bool {
    let client = Client::from_settings(&cluster.settings()).unwrap();
    match client.passphrase_access(handle, WORDS).await {
        Err(AccessError::WrongPassphrase) => false,
        opened => opened.map(|_| true).unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_goes_with_its_member_or_wallet_despite_a_kill_and_a_restore() {
    let mut cluster = plan().start().await;
    cluster.await_newest_level().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let old = set_passphrase(&mut phone, &code, WORDS).await;
    let new = set_passphrase(&mut phone, &code, WORDS).await;
    eventually("the replaced record is gone", async || !has_record(&cluster, &old).await).await;
    assert!(has_record(&cluster, &new).await);
    cluster.back_up().await;

    // The leader deletes records once a second, so the kill nearly always comes between the two groups.
    phone.into_shared().erase(&code).await.unwrap();
    cluster.kill(0);
    cluster.start_node(0).await;

    eventually("the erased record is gone", async || !has_record(&cluster, &new).await).await;
    assert!(!has_record(&restore(&cluster, plan(), true).await, &new).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healed_wallet_shows_a_passphrase_as_active_only_if_it_works() {
    let cluster = plan().start().await;
    let (mut early, early_code) = cluster.create_wallet("phone").await;
    let (mut late, late_code) = cluster.create_wallet("phone").await;
    let kept = set_passphrase(&mut early, &early_code, WORDS).await;
    cluster.back_up().await;
    push_record(&mut early, "licence", "B").await;
    let lost = set_passphrase(&mut late, &late_code, WORDS).await;
    let target = restore(&cluster, plan(), false).await;
    let is_active = |wallet: &Wallet| wallet.members().list().unwrap().pop().unwrap().active;

    for wallet in [&mut early, &mut late] {
        wallet.reconnect(target.settings()).unwrap();
        wallet.heal("", false).await.unwrap();
    }

    assert!(has_record(&target, &kept).await && is_active(&early));
    assert!(!has_record(&target, &lost).await && !is_active(&late));
    let again = set_passphrase(&mut late, &late_code, WORDS).await;
    assert!(has_record(&target, &again).await && is_active(&late));
}
