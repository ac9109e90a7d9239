//! The record of a recovery passphrase goes with its member or wallet.

use crate::restore;
use client::{AccessError, Client, Handle};
use tests::{ClusterPlan, TestCluster, eventually, set_passphrase};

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
