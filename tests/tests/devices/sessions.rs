//! A recovery goes on after its session has ended early.

use client::{Client, Keep, Storage};
use tests::{TestCluster, push_record, recover_options};

use crate::devices::{end_sessions, names};

#[tokio::test(flavor = "multi_thread")]
async fn a_planned_recovery_replaces_a_session_whose_key_epoch_was_destroyed() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (mut lost, code) = cluster.create_wallet("lost").await;
    // Too much for the plan to download.
    for number in 0..8 {
        push_record(&mut lost, &format!("photo {number}"), vec![7; 50_000]).await;
    }
    let client = Client::from_settings(&cluster.settings()).unwrap();
    let recovery = client.recovery(Storage::Memory, &code);
    let options = recover_options("new", Keep::None);
    recovery.plan_briefly(&options).await.unwrap();

    end_sessions(&cluster, 1).await;
    let (phone, report) = recovery.run(options).await.unwrap();

    assert_eq!(names(&phone), names(&lost));
    assert_eq!(report.revoked, [lost.device()]);
}
