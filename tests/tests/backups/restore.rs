//! Restores on new clusters, with and without the journal.

use crate::backups::{bodies, create_clock, create_large_wallet, text};
use client::Class;
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use proto::admin::StatusRequest;
use std::{net::TcpListener, process::Stdio};
use tests::{ClusterPlan, GROUP, TestCluster, Writers, eventually, push_record};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_backup_under_load_is_restored_although_the_restore_was_killed() {
    let cluster = ClusterPlan::of(3).wallet_groups(2).start().await;
    let archive = cluster.archive();
    let (mut phone, code) = create_large_wallet(&cluster, 64).await;
    let writers = Writers::start(&cluster, 4, 900).await;
    writers.await_pushes(100).await;
    let first = cluster.back_up().await;
    assert_eq!(first["contents"]["wallets"], 5, "{first}");
    writers.await_pushes(20).await;
    let written = writers.stop().await;

    // Backups share unchanged data, so a small change writes little.
    cluster.back_up().await;
    push_record(&mut phone, "last", "before the cluster is lost").await;
    let last = cluster.back_up().await;
    let bytes = |field: &str| last[field].as_u64().unwrap();
    assert!(bytes("written_bytes") * 3 < bytes("shared_bytes"), "{last}");
    let list = ["backup", "list", "--from", text(&archive)];
    let listed = cluster.run_admin(&list).await.succeeded();
    assert_eq!(listed["backups"].as_array().unwrap().len(), 3, "{listed}");

    // The cluster is lost. A restore of its last backup is killed in the middle, and started again.
    let target = TestCluster::start_for_restore(&cluster, 2).await;
    let ca = cluster.ca();
    let restore =
        ["restore", "--from", text(&archive), "--backup-ca", text(&ca), "--without-journal"];
    let applied = async || -> u64 {
        target.status(0).await.unwrap().groups.iter().map(|group| group.applied).sum()
    };
    let before = applied().await;
    let mut killed = target.operator_command(&restore);
    let mut killed = killed.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    eventually("some rows are restored", async || applied().await >= before + 6).await;
    killed.kill().unwrap();
    assert_eq!(killed.wait().unwrap().code(), None, "the restore was over before it was killed");
    let restored = target.run_admin(&restore).await.succeeded();
    assert_eq!(restored["wallets"], 5, "{restored}");
    assert_eq!(target.run_admin(&restore).await.succeeded(), restored, "a repetition is harmless");

    assert_eq!(bodies(&target.add_device(&code, "tablet").await), bodies(&phone));
    for client in &written {
        let mut found = bodies(&target.add_device(&client.code, "another").await);
        found.retain(|name, _| client.records.contains_key(name));
        assert_eq!(found, client.records);
    }
    // A device from before the loss goes on.
    phone.reconnect(target.settings()).unwrap();
    push_record(&mut phone, "after", "on the new cluster").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_outlasts_the_death_of_its_leader() {
    let cluster = ClusterPlan::of(1).wallet_groups(1).start().await;
    let (phone, code) = create_large_wallet(&cluster, 96).await;
    cluster.back_up().await;
    let mut target = ClusterPlan::of(3).wallet_groups(1).start_with_key_of(&cluster).await;
    target.await_newest_level().await;
    let (leader, archive, ca) = (target.leader().await, cluster.archive(), cluster.ca());
    let restore =
        ["restore", "--from", text(&archive), "--backup-ca", text(&ca), "--without-journal"];
    let applied = async || target.status(leader).await.unwrap().groups[GROUP as usize].applied;
    let before = applied().await;
    let mut running = target.operator_command(&restore).stdout(Stdio::null()).spawn().unwrap();
    eventually("some rows are restored", async || applied().await >= before + 5).await;

    target.kill(leader);

    assert!(running.try_wait().unwrap().is_none(), "the restore was over before the kill");
    assert!(running.wait().unwrap().success());
    target.start_node(leader).await;
    target.await_equal_state().await;
    assert_eq!(bodies(&target.add_device(&code, "tablet").await), bodies(&phone));
}

/// An attempt can take seconds, and a restore makes a request for each megabyte.
#[tokio::test(flavor = "multi_thread")]
async fn requests_do_not_begin_with_an_endpoint_that_was_unreachable() {
    let cluster = ClusterPlan::of(1).start().await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut endpoints = cluster.endpoints();
    endpoints.insert(0, format!("https://{}", silent.local_addr().unwrap()));
    let nodes = Nodes::new(endpoints, operator_tls(&cluster.operator()).unwrap());

    for _ in 0..3 {
        let request = StatusRequest { local: true };
        nodes.ask(request, async |mut node, request| node.status(request).await).await.unwrap();
    }

    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_revoked_after_the_backup_stay_revoked_by_the_journal() {
    let cluster = TestCluster::start(1).await;
    let journal = cluster.scratch().join("journal");
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "of both devices").await;
    let mut tablet = cluster.add_device(&code, "tablet").await;
    let (mut other, _) = cluster.create_wallet("of another user").await;
    let write_journal = ["journal", "--to", text(&journal)];
    cluster.run_admin(&write_journal).await.succeeded();
    cluster.create_wallet("after the journal").await;
    cluster.back_up().await;
    // Refused: no journal option, a journal from before the backup, and an archive without a journal.
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    let with_journal = format!("--journal {}", text(&journal));
    let reason = "devices that were revoked since would be let in again";
    target.restore(&cluster, "").await.failed(1, reason);
    target.restore(&cluster, &with_journal).await.failed(1, "before the backup");
    target.restore_with_journal(&cluster, "").await.failed(1, "no stream of this cluster");

    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    let written = cluster.run_admin(&write_journal).await.succeeded();
    assert!(written["facts"].as_u64().unwrap() >= 1, "{written}");

    let restored = target.restore(&cluster, &with_journal).await.succeeded();
    assert!(restored["journal"]["facts"].as_u64().unwrap() >= 1, "{restored}");
    tablet.reconnect(target.settings()).unwrap();
    tablet.pull().await.expect_err("the tablet was revoked");
    // A device that has seen more than the backup holds reports an integrity error.
    phone.reconnect(target.settings()).unwrap();
    let refused = phone.pull().await.expect_err("the backup is older than the phone");
    assert_eq!(refused.class(), Class::Integrity, "{refused}");
    // A device that has seen no more than the backup goes on.
    other.reconnect(target.settings()).unwrap();
    push_record(&mut other, "after", "on the new cluster").await;

    // A forced restore without the journal makes the tablet a member again. The refusals above prevent this.
    let forced = TestCluster::start_for_restore(&cluster, 1).await;
    forced.restore(&cluster, "--without-journal").await.succeeded();
    tablet.reconnect(forced.settings()).unwrap();
    tablet.pull().await.unwrap();
    forced.restore(&cluster, &with_journal).await.failed(1, "restore into a fresh cluster");
    let repeated = target.restore(&cluster, &with_journal).await;
    assert!(repeated.err.contains("this run has not changed them"), "{repeated:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_cluster_has_no_backup() {
    let mut cluster = ClusterPlan::of(1).create();
    cluster.start_node(0).await;
    let archive = cluster.archive();
    let backup = ["backup", "--to", text(&archive)];
    cluster.run_admin(&backup).await.failed(1, "admin bootstrap");
    assert!(testkit::files_below(&archive).unwrap().is_empty());
    let list = ["backup", "list", "--from", text(&archive)];
    cluster.run_admin(&list).await.failed(1, "holds no backup");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn the_backup_of_a_restored_cluster_is_newer_than_one_with_a_wrong_date() {
    let lost = TestCluster::start(1).await;
    let Some(clock) = create_clock(lost.scratch()) else {
        return;
    };
    let archive = lost.archive();
    let backup = ["backup", "--to", text(&archive)];
    clock.turn(40 * 86_400_000).unwrap();
    let mut ahead = lost.operator_command(&backup);
    let variables = clock.environment();
    ahead.envs(variables.split_whitespace().filter_map(|variable| variable.split_once('=')));
    tests::run(ahead).await.succeeded();

    let cluster = TestCluster::start_for_restore(&lost, 1).await;
    let taken = cluster.run_admin(&backup).await.succeeded();

    let verified = cluster.run_admin(&["backup", "verify", "--from", text(&archive)]).await;
    assert_eq!(verified.succeeded()["verified"], taken["backup"]);
}
