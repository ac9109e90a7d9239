//! Restores that several programs share.

use std::path::PathBuf;

use client::{ClientError, Refusal, Wallet};
use proto::admin::restore_request::Step;
use proto::admin::{RestoreBegin, RestoreRequest};
use tests::{ClusterPlan, GROUP, TestCluster, push_record, text};

use crate::backups::bodies;

/// A cluster with a wallet in each of its three groups, and the options that restore a part of its backup.
async fn backed_up() -> (TestCluster, Vec<(Wallet, crypto::RecoveryCode)>, impl Fn(&str) -> String)
{
    let cluster = ClusterPlan::of(1).wallet_groups(3).start().await;
    let mut wallets = Vec::new();
    for group in GROUP..GROUP + 3 {
        let (mut phone, code) = cluster.create_wallet(&format!("phone {group}")).await;
        push_record(&mut phone, "licence", vec![group as u8; 20_000 * group as usize]).await;
        if cluster.owner(phone.id()).await != group {
            cluster.move_wallet_to(phone.id(), group).await;
        }
        wallets.push((phone, code));
    }
    let name = cluster.back_up().await["backup"].as_str().unwrap().to_owned();
    (cluster, wallets, move |part: &str| format!("--backup {name} --part {part}"))
}

/// Copies the journal, and then revokes a device of this wallet. Returns the copy and the device.
async fn revoke_after_a_copy(
    lost: &TestCluster,
    (phone, code): &mut (Wallet, crypto::RecoveryCode),
) -> (PathBuf, Wallet) {
    let stolen = lost.add_device(code, "stolen").await;
    lost.write_journal().await;
    let earlier = lost.scratch().join("earlier");
    testkit::copy_directory(&lost.archive(), &earlier);

    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    lost.write_journal().await;
    (earlier, stolen)
}

fn has_warning(stderr: &str, words: &str) -> bool {
    stderr.lines().any(|line| line.contains("warning") && line.contains(words))
}

async fn assert_revoked(mut device: Wallet, target: &TestCluster) {
    device.reconnect(target.settings()).unwrap();
    let refused = device.pull().await.unwrap_err();
    assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(_))), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_journal_than_that_of_the_first_part_is_refused() {
    let (lost, mut wallets, part) = backed_up().await;
    let (earlier, stolen) = revoke_after_a_copy(&lost, &mut wallets[0]).await;
    let target = TestCluster::start_for_restore(&lost, 3).await;
    target.restore_with_journal(&lost, &part("1/2")).await.succeeded();

    for options in [part("2/2"), String::new()] {
        let refused =
            target.restore(&lost, &format!("--journal {} {options}", text(&earlier))).await;
        refused.failed(1, "name the journal that the first part has read");
    }

    target.restore_with_journal(&lost, &part("2/2")).await.succeeded();
    assert_revoked(stolen, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_has_grown_continues_a_restore_but_begins_no_further_part() {
    let (lost, mut wallets, part) = backed_up().await;
    let (earlier, stolen) = revoke_after_a_copy(&lost, &mut wallets[0]).await;
    let target = TestCluster::start_for_restore(&lost, 3).await;
    target
        .restore(&lost, &format!("--journal {} {}", text(&earlier), part("1/2")))
        .await
        .succeeded();

    let further = target.restore_with_journal(&lost, &part("2/2")).await;
    let repeated = target.restore_with_journal(&lost, &part("1/2")).await;
    let whole = target.restore_with_journal(&lost, "").await;

    further.failed(1, "restore all parts into a fresh cluster");
    assert!(repeated.err.contains("has restored 1 group,"), "{repeated:?}");
    for continued in [repeated, whole] {
        assert!(has_warning(&continued.err, "may lack revocations"), "{continued:?}");
        continued.succeeded();
    }
    assert_revoked(stolen, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_continue_a_restore_that_only_the_hash_of_its_backup_names() {
    let (lost, mut wallets, _) = backed_up().await;
    let backup = lost.back_up().await;
    let name = backup["backup"].as_str().unwrap();
    let hash = hex::decode(backup["hash"].as_str().unwrap()).unwrap();
    let (_, stolen) = revoke_after_a_copy(&lost, &mut wallets[0]).await;
    let target = TestCluster::start_for_restore(&lost, 3).await;
    // Released programs begin with this request, and so does a restore without parts.
    let step = Some(Step::Begin(RestoreBegin {}));
    let begin = RestoreRequest { group: 1, request_id: vec![7; 32], backup: hash, step };
    target.admin(0).await.restore(begin).await.unwrap();

    for part in ["1/2", "2/2"] {
        let options = format!("--backup {name} --part {part}");

        let continued = target.restore_with_journal(&lost, &options).await;

        assert!(has_warning(&continued.err, "cannot compare the journals"), "{continued:?}");
        continued.succeeded();
    }
    assert_revoked(stolen, &target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_all_closed_groups() {
    let (lost, _, part) = backed_up().await;
    let target = TestCluster::start_for_restore(&lost, 3).await;

    target.restore(&lost, &format!("--without-journal {}", part("1/2"))).await.succeeded();

    let outage = target.status(0).await.unwrap().outage;
    assert!(outage.contains("groups 2, 3 are closed"), "{outage}");
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_that_run_at_once_restore_every_wallet_with_its_journal() {
    let (lost, mut wallets, part) = backed_up().await;
    let (phone, code) = &mut wallets[0];
    let stolen = lost.add_device(code, "stolen").await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(stolen.device()).await.unwrap();
    lost.write_journal().await;
    // It has fewer groups, so each part tries to add the others.
    let target = TestCluster::start_for_restore(&lost, 1).await;

    let options = ["1/3", "2/3", "3/3"].map(part);
    let parts = options.iter().map(|options| target.restore_with_journal(&lost, options));
    for finished in futures::future::join_all(parts).await {
        assert_eq!(finished.succeeded()["wallets"], 1);
    }

    assert_revoked(stolen, &target).await;
    for (number, (phone, code)) in wallets.iter().enumerate().skip(1) {
        let tablet = target.add_device(code, &format!("tablet {number}")).await;
        assert!(bodies(&tablet) == bodies(phone), "the records differ");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_of_skipped_groups_only_if_they_are_its_own() {
    let (lost, _, part) = backed_up().await;
    lost.write_journal().await;
    let target = TestCluster::start_for_restore(&lost, 3).await;
    target.restore_with_journal(&lost, &part("1/2")).await.succeeded();

    let second = target.restore_with_journal(&lost, &part("2/2")).await;
    let repeated = target.restore_with_journal(&lost, "").await;

    assert!(!second.err.contains("another run"), "{second:?}");
    second.succeeded();
    assert!(repeated.err.contains("another run has restored 4 groups"), "{repeated:?}");
    assert!(repeated.err.contains("a later journal needs a fresh cluster"), "{repeated:?}");
    repeated.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_groups_of_a_missing_part_stay_closed_until_any_restore_sends_them() {
    let (lost, mut wallets, part) = backed_up().await;
    lost.write_journal().await;
    let target = TestCluster::start_for_restore(&lost, 4).await;
    let restore =
        async |options: &str| target.restore(&lost, &format!("--without-journal {options}")).await;
    restore(&part("1/4")).await.failed(1, "this backup has 3; use at most that many parts");

    assert_eq!(restore(&part("2/2")).await.succeeded()["wallets"], 2);

    target
        .restore_with_journal(&lost, &part("1/2"))
        .await
        .failed(1, "the same choice of --journal");
    let outage = target.status(0).await.unwrap().outage;
    assert!(outage.contains("restore"), "{outage}");
    let open = &mut wallets[0].0;
    open.reconnect(target.settings()).unwrap();
    push_record(open, "ticket", "new").await;
    let (mut lacking, code) = wallets.pop().unwrap();
    lacking.reconnect(target.settings()).unwrap();
    let endpoints = target.endpoints();
    let (pulled, recovered) =
        tokio::join!(lacking.pull(), target.try_add_device(&code, "new phone", &endpoints));
    for refused in [pulled.unwrap_err(), recovered.unwrap_err()] {
        assert!(refused.to_string().contains("restor"), "{refused}");
    }
    assert_eq!(restore("").await.succeeded()["wallets"], 3);
    lacking.pull().await.unwrap();
    for (number, (phone, code)) in wallets.iter().enumerate() {
        let tablet = target.add_device(code, &format!("tablet {number}")).await;
        assert!(bodies(&tablet) == bodies(phone), "the records differ");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_sends_no_keys_of_an_epoch_that_an_earlier_part_did_not_know() {
    let (lost, wallets, part) = backed_up().await;
    lost.run_admin(&["keys", "rotate"]).await.succeeded();
    lost.await_rewrap().await;
    lost.write_journal().await;
    let earlier = lost.scratch().join("earlier");
    testkit::copy_directory(&lost.archive(), &earlier);
    let target = TestCluster::start_for_restore(&lost, 3).await;
    target.restore_with_journal(&lost, &part("2/2")).await.succeeded();
    lost.run_admin(&["keys", "rotate"]).await.succeeded();
    lost.await_status(0, "the second rewrap", |status| {
        status
            .keys
            .iter()
            .flat_map(|keys| &keys.epochs)
            .filter(|epoch| epoch.state == "unused")
            .count()
            == 2
    })
    .await;
    lost.write_journal().await;

    let refused = target.restore_with_journal(&lost, &part("1/2")).await;
    let whole = target.restore_with_journal(&lost, "").await;

    refused.failed(1, "has begun with another state of the journal");
    whole.failed(1, "whose key epochs do not open these wallets");
    target
        .restore(&lost, &format!("--journal {} {}", text(&earlier), part("1/2")))
        .await
        .succeeded();
    for (number, (phone, code)) in wallets.iter().enumerate() {
        let tablet = target.add_device(code, &format!("tablet {number}")).await;
        assert!(bodies(&tablet) == bodies(phone), "the records differ");
    }
}
