//! Slots move between groups while devices use their wallets.

use client::Wallet;
use ops::cluster::group_of;
use proto::admin::{MoveSlotRequest, SlotsRequest};
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, eventually, push_record, spawn_watch, until,
};
use types::Slot;

pub(crate) async fn add_photos(wallet: &mut Wallet, count: usize) {
    for photo in 0..count {
        push_record(wallet, &format!("photo {photo}"), vec![7; 200_000]).await;
    }
}

async fn await_end_of_move(cluster: &TestCluster, asked: usize) {
    until("a slot has moved", async || {
        let moves =
            cluster.admin(asked).await.slots(SlotsRequest {}).await.ok()?.into_inner().moves?;
        (moves.begun > 0 && moves.running.is_none()).then_some(())
    })
    .await;
}

/// With six nodes, source and target end up with no node in common.
#[tokio::test(flavor = "multi_thread")]
async fn pushes_watches_and_recoveries_go_on_while_their_slots_move() {
    let cluster =
        ClusterPlan::in_dcs(&["a", "b", "c", "a", "b", "c"]).fixed_groups(2).start().await;
    crate::cluster::scale::await_share(&cluster, 0..6, 1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let (_watch, mut heads) = spawn_watch(cluster.add_device(&code, "tablet").await);
    let writers = Writers::start(&cluster, 2, 100).await;
    writers.slow_down();

    for round in 0..3 {
        for wallet in &writers.wallets {
            cluster.move_wallet(*wallet).await;
            writers.await_pushes(5).await;
        }
        tokio::join!(cluster.move_wallet(phone.id()), cluster.add_device(&code, "another"));
        let seq = push_record(&mut phone, "ticket", format!("round {round}")).await;
        while heads.recv().await.unwrap() < seq {}
    }

    writers.stop_and_verify(&cluster).await;
    cluster.run_admin(&["move-slots", "7", "--to", "1"]).await.failed(1, "no wallet group 1");
    cluster.run_admin(&["move-slots", "7", "--to", "4"]).await.failed(1, "no group 4");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_ends_by_itself_after_all_nodes_were_killed() {
    let mut cluster = ClusterPlan::of(3).wallet_groups(2).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    add_photos(&mut phone, 100).await;
    let (slot, to) = (Slot::of(&phone.id()).get().into(), group_of(&phone.id(), 2) ^ 1);
    let applied = async || cluster.status(0).await.unwrap().groups[to as usize].applied;
    let (before, mut admin) = (applied().await, cluster.admin(0).await);

    tokio::spawn(async move { admin.move_slot(MoveSlotRequest { slot, to }).await });
    eventually("the target has some rows", async || applied().await >= before + 4).await;
    cluster.kill_all();
    assert!(
        (0..3).all(|node| !cluster.log(node).contains("slot moved")),
        "the move was over before the kill"
    );
    for node in 0..3 {
        cluster.start_node(node).await;
    }
    phone.delete("photo 0").unwrap();
    push_record(&mut phone, "ticket", "after the kill").await;
    await_end_of_move(&cluster, 0).await;

    assert_eq!(cluster.owner(phone.id()).await, to);
    let tablet = cluster.add_device(&code, "tablet").await;
    assert!(tablet.list().unwrap() == phone.list().unwrap(), "the records differ");
    cluster.await_equal_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_too_large_gives_slots_to_the_smallest() {
    let mut cluster =
        ClusterPlan::of(1).wallet_groups(2).setting("raft.group_mib", 2).start().await;
    let mut wallets = Vec::new();
    while wallets.len() < 4 {
        let (mut wallet, code) = cluster.create_wallet("phone").await;
        if group_of(&wallet.id(), 2) == GROUP {
            add_photos(&mut wallet, 3).await;
            wallets.push((wallet.id(), code));
        }
    }
    // Sizes count files only, which a stop writes.
    cluster.stop_node(0).await;
    cluster.start_node(0).await;

    await_end_of_move(&cluster, 0).await;

    let mut moved = 0;
    for (wallet, code) in wallets {
        moved += cluster.owner(wallet).await - GROUP;
        assert_eq!(cluster.add_device(&code, "tablet").await.list().unwrap().len(), 3);
    }
    assert!((1..4).contains(&moved), "{moved} of 4 wallets");
}
