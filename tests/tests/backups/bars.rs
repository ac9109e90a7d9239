//! The bars of staff survive the loss of their cluster.

use crate::backups::rescue::rescue;
use ops::cluster::operator;
use tests::{TestCluster, admin, text};

async fn assert_barred(cluster: &TestCluster, name: &str) {
    let files = operator(cluster.dir(), name).unwrap();
    cluster.run_as(&files, "roles mine").await.failed(1, "is barred");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_the_bars_of_backup_and_journal_except_that_of_its_operator() {
    let lost = TestCluster::start(1).await;
    lost.await_newest_level().await;
    lost.create_wallet("phone").await;
    let (ben, archive) = (operator(lost.dir(), "ben").unwrap(), lost.archive());
    let archive = text(&archive);
    for command in [
        "bar admin early".to_owned(),
        format!("backup --to {archive}"),
        format!("backup verify --from {archive}"),
        "bar late".to_owned(),
        format!("journal --to {archive}"),
    ] {
        lost.run_as(&ben, &command).await.succeeded();
    }
    let target = TestCluster::start_for_restore(&lost, 1).await;
    admin(&target, "bar own").await.succeeded();

    let restored = target.restore_with_journal(&lost, "").await;

    assert!(restored.err.contains("the backup bars your own name"), "{restored:?}");
    restored.succeeded();
    target.await_event(0, "operator admin: Unbar", 1).await;
    for name in ["early", "late", "own"] {
        assert_barred(&target, name).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bar_survives_a_rotation_a_kill_and_a_rescue() {
    let mut lost = TestCluster::start(1).await;
    lost.await_newest_level().await;
    lost.create_wallet("phone").await;
    admin(&lost, "bar leaver").await.succeeded();
    admin(&lost, "keys rotate").await.succeeded();
    lost.await_rewrap().await;
    lost.kill(0);

    rescue(&lost, &[lost.data(0)], &[]).await.succeeded();
    let target = TestCluster::start_for_restore(&lost, 1).await;
    target.restore_with_journal(&lost, "").await.succeeded();

    assert_barred(&target, "leaver").await;
}
