//! Two operators get one wallet out of a backup, and only its present members can read it.

use crate::backups::{admin, bodies, create_large_wallet, rotate, text, two_operators};
use crate::custody::retention::{await_expiry, overwrite, set_retention};
use client::{Keep, SharedWallet, Storage, Wallet};
use crypto::extract::Part;
use std::fs;
use tests::{ClusterPlan, TestCluster, push_record, recover_options};
use types::{MemberId, layout::Reader, limits::BODY_MAX};

/// For each part of an extract, whether this member has its key.
fn grants(file: &[u8], member: MemberId) -> Vec<bool> {
    let mut reader = Reader::new("extract", file);
    std::iter::from_fn(|| Some(Part::read(&mut reader, member).ok()?.grant.is_some())).collect()
}

async fn restore_all(wallet: &SharedWallet, file: &[u8]) -> Vec<String> {
    let listing = wallet.list_extract(file).await.unwrap();
    let names = [listing.deleted, listing.overwritten].concat();
    let restored = wallet.restore_extract(file, &names).await.unwrap();
    wallet.push().await.unwrap();
    restored
}

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn one_wallet_returns_on_a_new_phone_after_a_rotation_and_the_others_stay_unchanged() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    cluster.await_newest_level().await;
    let (mut stolen, code) = create_large_wallet(&cluster, 8).await;
    let (mut other, _) = create_large_wallet(&cluster, 8).await;
    cluster.move_wallet(stolen.id()).await;
    push_record(&mut stolen, "card", "in the base").await;
    cluster.back_up().await;
    stolen.delete("photo 0").unwrap();
    push_record(&mut stolen, "card", "in the layer").await;
    cluster.back_up().await;
    let mut expected = bodies(&stolen);
    stolen.delete("photo 1").unwrap();
    push_record(&mut stolen, "card", "newer").await;
    // The expiry packs the backup's head.
    let last = overwrite(&mut stolen, 40).await;
    expected.insert("count".into(), b"last".into());
    set_retention(&cluster, "1s").await;
    await_expiry(&mut stolen, last - 1).await;
    set_retention(&cluster, "forever").await;
    push_record(&mut other, "card", "after the backup").await;
    let before = (other.summary().unwrap(), other.audit().history().await.unwrap().len());
    let options = recover_options("new phone", Keep::None);
    let recovered = Wallet::recover(Storage::Memory, cluster.settings(), &code, options).await;
    let phone = recovered.unwrap().0.into_shared();
    cluster.move_wallet(phone.id()).await;
    rotate(&cluster).await;
    admin(&cluster, &format!("backup --to {}/after", text(cluster.scratch()))).await.succeeded();
    cluster.write_journal().await;
    two_operators(&cluster, "keys destroy 1").await.succeeded();

    let file = cluster.extract(&cluster, phone.id()).await;

    assert_eq!(grants(&file, stolen.device()), [false]);
    assert!(!file.windows(5).any(|bytes| bytes == b"HFev\x01"), "old keys open a plain envelope");
    assert_eq!(restore_all(&phone, &file).await, ["card (restored)", "photo 1"]);
    let earlier = expected.insert("card".into(), b"newer".into()).unwrap();
    expected.insert("card (restored)".into(), earlier);
    assert_eq!(bodies(&cluster.add_device(&code, "tablet").await), expected);
    other.pull().await.unwrap();
    assert_eq!((other.summary().unwrap(), other.audit().history().await.unwrap().len()), before);
    let refused = other.into_shared().list_extract(&file).await.unwrap_err();
    assert!(refused.to_string().contains("another wallet"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_wallet_needs_one_approval_and_leaves_one_entry_in_its_history() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (mut phone, _) = create_large_wallet(&cluster, 222).await;
    push_record(&mut phone, "largest", vec![7; BODY_MAX]).await;
    cluster.back_up().await;
    let phone = phone.into_shared();
    phone.update(|tx| tx.delete("largest")).await.unwrap();

    let file = cluster.extract(&cluster, phone.id()).await;

    assert!(file.len() > 63 << 20 && grants(&file, phone.device()).len() > 10);
    assert_eq!(restore_all(&phone, &file).await, ["largest"]);
    let history = phone.history().await.unwrap();
    let noted = history.iter().filter(|it| it.action.ends_with("from a backup (ticket-7)"));
    assert_eq!(noted.count(), 1, "{history:?}");
    let events = cluster.events(0, 0).await.unwrap();
    assert_eq!(events.iter().filter(|event| event.ends_with("ExtractWallet")).count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_holds_for_one_wallet_on_every_node_and_an_erased_wallet_gets_nothing() {
    let cluster = TestCluster::start(3).await;
    cluster.await_newest_level().await;
    let (phone, code) = cluster.create_wallet("phone").await;
    let (other, _) = cluster.create_wallet("other").await;
    cluster.back_up().await;
    let (later, _) = cluster.create_wallet("later").await;
    let [own, other, later] =
        [&phone, &other, &later].map(|wallet| cluster.extract_arguments(wallet.id()));
    let second = ops::cluster::operator(cluster.dir(), "second").unwrap();
    let phone = phone.into_shared();

    for endpoint in cluster.endpoints() {
        admin(&cluster, &own).await.failed(1, "a second person");
        admin(&cluster, &own).await.failed(1, "a second person");
        cluster.run_as(&second, &other).await.failed(1, "a second person");
        cluster.run_as(&second, &format!("{own} --endpoints {endpoint}")).await.succeeded();
        phone.list_extract(&fs::read(cluster.extract_file()).unwrap()).await.unwrap();
        admin(&cluster, &own).await.failed(2, "exists");
        fs::remove_file(cluster.extract_file()).unwrap();
    }

    admin(&cluster, &later).await.failed(1, "lacks this wallet");
    phone.erase(&code).await.unwrap();
    two_operators(&cluster, &own).await.failed(1, "erased");
    assert!(!cluster.extract_file().exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_revocations_and_erasures_of_the_journal_hold_in_a_restored_cluster() {
    let lost = TestCluster::start(1).await;
    lost.await_newest_level().await;
    let (stolen, code) = lost.create_wallet("stolen").await;
    let (leaver, leaver_code) = lost.create_wallet("leaver").await;
    lost.back_up().await;
    let (phone, leaver) =
        (lost.add_device(&code, "phone").await.into_shared(), leaver.into_shared());
    phone.revoke(stolen.device()).await.unwrap();
    leaver.erase(&leaver_code).await.unwrap();
    lost.write_journal().await;
    let cluster = TestCluster::start_for_restore(&lost, 0).await;
    cluster.restore_with_journal(&lost, "").await.succeeded();

    let file = cluster.extract(&lost, phone.id()).await;

    assert_eq!([stolen.device(), phone.device()].map(|id| grants(&file, id)), [[false], [true]]);
    two_operators(&cluster, &lost.extract_arguments(leaver.id())).await.failed(1, "erased");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healed_wallet_with_a_new_data_key_reads_a_backup_of_the_lost_cluster() {
    let lost = TestCluster::start(1).await;
    lost.await_newest_level().await;
    lost.create_wallet("earlier").await;
    lost.back_up().await;
    let cluster = TestCluster::start_for_restore(&lost, 0).await;
    cluster.restore(&lost, "--without-journal").await.succeeded();
    let (mut phone, _) = lost.create_wallet("phone").await;
    push_record(&mut phone, "card", "good").await;
    lost.back_up().await;
    push_record(&mut phone, "card", "junk").await;
    phone.reconnect(cluster.settings()).unwrap();
    let phone = phone.into_shared();
    phone.heal("", false).await.unwrap();

    let file = cluster.extract(&lost, phone.id()).await;

    assert_eq!(restore_all(&phone, &file).await, ["card (restored)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_outside_the_present_history_is_refused_until_the_wallet_is_healed() {
    let lost = TestCluster::start(1).await;
    lost.await_newest_level().await;
    let (mut phone, _) = lost.create_wallet("phone").await;
    lost.back_up().await;
    let cluster = TestCluster::start_for_restore(&lost, 0).await;
    cluster.restore(&lost, "--without-journal").await.succeeded();
    push_record(&mut phone, "card", "only in the lost cluster").await;
    lost.back_up().await;

    let refused = two_operators(&cluster, &lost.extract_arguments(phone.id())).await;

    assert!(!format!("{refused:?}").contains("malformed"), "{refused:?}");
    refused.failed(1, "holdfast wallet heal");
    phone.reconnect(cluster.settings()).unwrap();
    let phone = phone.into_shared();
    phone.heal("", false).await.unwrap();
    cluster.extract(&lost, phone.id()).await;
}
