//! A drill stays within the room that its disk has.

use crate::{admin, create_large_wallet, text};
use jepsen::inject::disk::SmallDisk;
use ops::cluster::Scratch;
use tests::{ClusterPlan, run};

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_takes_groups_in_turns_and_refuses_one_that_does_not_fit() {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let Some(disk) = testkit::available(SmallDisk::mount(mounts.path(), 116)) else { return };
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let mut wallets = Vec::new();
    for _ in 0..2 {
        wallets.push(create_large_wallet(&cluster, 24).await.0.id());
    }
    if cluster.owner(wallets[0]).await == cluster.owner(wallets[1]).await {
        cluster.move_wallet(wallets[0]).await;
    }
    let archive = cluster.archive();
    cluster.back_up().await;
    let drill = async || {
        let mut command = cluster.operator_command(&["backup", "verify", "--from", text(&archive)]);
        command.env("TMPDIR", disk.path());
        run(command).await
    };

    let drilled = drill().await;
    assert!(drilled.err.contains("takes 2 turns"), "{drilled:?}");
    assert_eq!(drilled.succeeded()["wallets"], 2);

    disk.ballast().fill(20).unwrap();
    drill().await.failed(1, "or set TMPDIR");
    assert!(!admin(&cluster, "status").await.out.contains("failed its drill"));
}
