//! A reader decrypts its wallet, and changes nothing.

use client::{Class, KeyValueEvent, Protection, Record, SharedWallet, Storage};
use futures::StreamExt;
use tests::{ClusterPlan, TestCluster};

use crate::embedding::{connect, create, data_key, read, write};

async fn add_reader(cluster: &TestCluster, owner: &SharedWallet) -> SharedWallet {
    cluster.await_newest_level().await;
    let state = owner.add_reader("reports").await.unwrap();
    connect(cluster).load(&state, &Protection::FileMode).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_follows_each_new_key_until_it_is_revoked() {
    let cluster = TestCluster::start(1).await;
    let (owner, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    write(&owner, "db", "before").await;
    let reader = add_reader(&cluster, &owner).await;
    let mut watch = reader.key_value().watch("");
    while !matches!(watch.next().await.unwrap().unwrap(), KeyValueEvent::Online) {}
    assert_eq!(read(&reader, "db").await, "before");

    let lost = cluster.add_device(&code, "lost").await;
    owner.pull().await.unwrap();
    owner.revoke(lost.device()).await.unwrap();
    write(&owner, "db", "after").await;

    let event = watch.next().await.unwrap().unwrap();
    assert!(matches!(event, KeyValueEvent::Put(entry) if entry.value[..] == *b"after"));
    assert_eq!(owner.readers().unwrap(), [reader.device()]);
    let added = format!("add reader {}", reader.device());
    assert!(owner.history().await.unwrap().iter().any(|it| it.action.contains(&added)));

    owner.revoke(reader.device()).await.unwrap();
    assert_eq!(reader.key_value().get("db").await.unwrap_err().code(), "member_inactive");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_changes_no_record_no_member_and_no_key() {
    let cluster = TestCluster::start(1).await;
    let (owner, code) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    write(&owner, "db", "value").await;
    let reader = add_reader(&cluster, &owner).await;
    let head = owner.summary().unwrap().head;

    let failures = [
        reader.put(Record::new("opaque", "db", "other")).await.err(),
        reader.delete("db").await.err(),
        reader.name_this_device("owner").await.err(),
        reader.revoke(owner.device()).await.err(),
        reader.add_reader("further").await.err(),
        reader.erase(&code).await.err(),
    ];
    for (number, failure) in failures.into_iter().enumerate() {
        let error = failure.unwrap_or_else(|| panic!("call {number} has succeeded"));
        assert!(
            error.class() == Class::Usage && error.to_string().contains("is a reader"),
            "{error}"
        );
    }
    let store = reader.key_value();
    assert!(store.put("db", "other").await.unwrap_err().to_string().contains("is a reader"));
    let invitation = crypto::pairing::PairingSecret::generate(&mut sync::random::rng()).reveal();
    let paired = reader.pairing_request(invitation.as_str()).await;
    assert_eq!(paired.err().unwrap().code(), "not_authorised");

    assert_eq!(read(&reader, "db").await, "value");
    owner.pull().await.unwrap();
    assert_eq!(owner.summary().unwrap().head, head);
    reader.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_from_before_and_after_a_backup_read_once_the_owner_has_healed() {
    let lost = TestCluster::start(1).await;
    let (owner, _) = create(&connect(&lost), Storage::Memory, data_key()).await;
    let old = add_reader(&lost, &owner).await;
    lost.back_up().await;
    write(&owner, "db", "after the backup").await;
    let young = add_reader(&lost, &owner).await;
    lost.write_journal().await;
    let target = ClusterPlan::of(1).start_with_key_of(&lost).await;
    target.restore_with_journal(&lost, "").await.succeeded();

    young.reconnect(target.settings()).unwrap();
    young.heal_automatically("");
    assert_eq!(young.pull().await.unwrap_err().code(), "rollback");
    owner.reconnect(target.settings()).unwrap();
    owner.heal("", false).await.unwrap();

    old.reconnect(target.settings()).unwrap();
    for reader in [old, young] {
        assert_eq!(read(&reader, "db").await, "after the backup");
    }
}
