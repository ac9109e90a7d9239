//! Wallet groups are added and merged while devices use their wallets. The example `growth` runs whole resizes.

use client::Record;
use ops::audit::{Source, verify};
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, admin, push_record, text, two_operators, until,
};

#[tokio::test(flavor = "multi_thread")]
async fn groups_are_added_and_merged_although_a_node_is_away_and_all_are_killed() {
    let mut cluster = TestCluster::start(3).await;
    cluster.await_newest_level().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut stale = cluster.add_device(&code, "stale").await;
    let writers = Writers::start(&cluster, 2, 100).await;
    writers.slow_down();

    cluster.kill(2);
    admin(&cluster, "resize-groups 3").await.succeeded();
    cluster.await_log(0, "new groups started").await;
    (0..2).for_each(|node| cluster.kill(node));
    (0..2).for_each(|node| cluster.spawn_node(node));
    cluster.await_slots(GROUP + 2, 3).await;
    admin(&cluster, "resize-groups 1 --wait").await.succeeded();
    for wallet in writers.wallets.iter().chain([&phone.id()]) {
        cluster.move_wallet_to(*wallet, GROUP + 2).await;
    }
    // Every write now needs the node that has missed the new groups.
    cluster.start_node(2).await;
    cluster.kill(1);
    push_record(&mut phone, "ticket", "in a new group").await;
    cluster.add_device_at(2, &code, "tablet").await.get("ticket").unwrap();
    writers.await_pushes(10).await;
    cluster.start_node(1).await;
    admin(&cluster, "resize-groups 1 --wait").await.succeeded();

    assert_eq!(cluster.owner(phone.id()).await, GROUP);
    stale.pull().await.unwrap();
    assert_eq!(*stale.get("ticket").unwrap().body, b"in a new group");
    writers.stop_and_verify(&cluster).await;
    assert_eq!(cluster.await_equal_state().await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_default_cluster_has_one_group_until_a_sixth_node_joins() {
    let mut cluster = crate::cluster::scale::plan(6, 0).setting("raft.group_mib", 16_384).create();
    cluster.form(&[0, 1, 2, 3, 4], 0).await;
    let writers = Writers::start(&cluster, 1, 100).await;
    writers.slow_down();
    assert_eq!(cluster.status(0).await.unwrap().groups.len(), 3);

    cluster.join(5).await;

    cluster.await_slots(GROUP + 5, 3).await;
    crate::cluster::scale::await_share(&cluster, 0..6, 3).await;
    admin(&cluster, "resize-groups 2").await.failed(1, "needs 6 wallet groups");
    tests::verify(&cluster, &writers.stop().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_adds_a_group_when_its_data_outgrows_the_others() {
    let mut cluster = ClusterPlan::of(1).setting("raft.group_mib", 1).start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    crate::cluster::slots::add_photos(&mut phone, 6).await;

    // Sizes count files only, which a stop writes.
    cluster.stop_node(0).await;
    cluster.start_node(0).await;

    cluster.await_slots(GROUP + 1, 1).await;
    assert_eq!(admin(&cluster, "slots").await.succeeded()["resizing_to"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_has_the_limits_and_takes_part_in_rotations_and_the_audit_export() {
    let plan = ClusterPlan::of(1);
    let export = plan.scratch().join("export");
    let cluster =
        plan.setting("audit.export_to", text(&export)).setting("audit.export_s", 1).start().await;
    let exported = async |logs: u32| {
        let source = Source::open(text(&export), None).ok()?;
        let index = source.index(None).await.ok().filter(|index| index.logs == logs)?;
        Some(verify(&source, &index, &[], &[]).await.unwrap())
    };
    let (mut phone, code) = cluster.create_wallet("phone").await;
    two_operators(&cluster, "limits --records 50").await.succeeded();
    until("the first index is exported", async || exported(3).await).await;

    cluster.add_empty_groups(1, 2).await;
    cluster.move_wallet(phone.id()).await;
    admin(&cluster, "keys rotate").await.succeeded();
    cluster.await_rewrap().await;
    two_operators(&cluster, "keys destroy 1").await.succeeded();

    cluster.add_device(&code, "tablet").await;
    for number in 0..51 {
        phone.put(Record::new("opaque", format!("record {number}"), [1])).unwrap();
    }
    let refused = phone.push().await.unwrap_err().to_string();
    assert!(refused.contains("50"), "{refused}");
    let verified = until("the new log is exported", async || exported(4).await).await;
    assert!(verified.findings.is_empty(), "{:?}", verified.findings);
}
