//! Backups and journals of clusters whose slots move.

use crate::{bodies, create_large_wallet};
use client::{ClientError, Refusal};
use tests::{ClusterPlan, TestCluster};

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_each_wallet_once_while_slots_move() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let (phone, code) = create_large_wallet(&cluster, 12).await;

    for _ in 0..3 {
        let (taken, ()) = tokio::join!(cluster.back_up(), cluster.move_wallet(phone.id()));
        assert_eq!(taken["contents"]["wallets"], 1);

        let target = TestCluster::start_for_restore(&cluster, 2).await;
        target.restore(&cluster, "--without-journal").await.succeeded();
        let tablet = target.add_device(&code, "tablet").await;
        assert!(bodies(&tablet) == bodies(&phone), "the records differ");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_stays_in_force_although_the_wallet_moved_after_the_backup() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut tablet = cluster.add_device(&code, "tablet").await;
    cluster.move_wallet(phone.id()).await;
    cluster.back_up().await;
    phone.pull().await.unwrap();
    phone.revoke(tablet.device()).await.unwrap();
    cluster.move_wallet(phone.id()).await;
    cluster.write_journal().await;

    let target = TestCluster::start_for_restore(&cluster, 2).await;
    target.restore_with_journal(&cluster, "").await.succeeded();

    assert_ne!(target.owner(phone.id()).await, cluster.owner(phone.id()).await);
    tablet.reconnect(target.settings()).unwrap();
    let refused = tablet.pull().await.unwrap_err();
    assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(_))), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_uses_the_region_and_the_slots_of_its_backup() {
    let mut plan = ClusterPlan::of(1).wallet_groups(2);
    plan.options.region = 5;
    let cluster = plan.start().await;
    cluster.run_admin(&["move-slots", "0-2,9", "--to", "3"]).await.succeeded();
    cluster.back_up().await;

    cluster.drill().await.succeeded();
}
