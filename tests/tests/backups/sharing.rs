//! Two clusters with one archive: a rehearsal of a restore writes beside the original.

use crate::backups::{admin, text};
use std::fs;
use tests::{ClusterPlan, TestCluster};

#[tokio::test(flavor = "multi_thread")]
async fn a_second_writer_shows_in_the_status_and_a_restore_does_not_choose() {
    let original = ClusterPlan::of(1).with_archive().start().await;
    original.await_newest_level().await;
    let archive = original.archive();
    original.create_wallet("phone").await;
    original.back_up_now(0).await;
    let copy = ClusterPlan::of(1).setting("backup.to", text(&archive));
    let copy = copy.start_with_key_of(&original).await;
    copy.await_newest_level().await;
    copy.restore(&original, "--scheduled --without-journal").await.succeeded();

    copy.back_up_now(0).await;

    let copy_id = hex::encode(copy.status(0).await.unwrap().cluster);
    original.back_up_now(0).await;
    original
        .await_status(0, "the other writer", |status| {
            status.archive_problems.concat().contains(&copy_id)
        })
        .await;

    let both = original.scratch().join("both.pem");
    fs::write(&both, [original.ca(), copy.ca()].map(|ca| fs::read(ca).unwrap()).concat()).unwrap();
    let from = format!("--from {} --scheduled --backup-ca {}", text(&archive), text(&both));
    let listed = admin(&original, &format!("backup list {from}")).await.succeeded();
    let newest = listed["backups"][2]["backup"].as_str().unwrap();
    let of_copy = listed["backups"][1]["backup"].as_str().unwrap();
    let verified = admin(&original, &format!("backup verify {from} --backup {of_copy}")).await;
    assert!(verified.err.contains("a backup of another cluster"), "{verified:?}");
    assert_eq!(original.status(0).await.unwrap().backup_verified, None);
    let target = TestCluster::start_for_restore(&original, 1).await;
    let restore = format!("restore {from} --without-journal");
    let refused = admin(&target, &restore).await;
    assert!(refused.err.contains(newest) && refused.err.contains(&copy_id), "{refused:?}");
    refused.failed(1, "several clusters");
    admin(&target, &format!("{restore} --backup {newest}")).await.succeeded();
}
