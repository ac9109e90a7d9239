//! Secret files after a restore whose journal has more members than its backup.

use client::{KeyValue, Protection, SavedState, SecretFile, Storage};
use std::path::PathBuf;
use std::process::Command;
use tests::{ClusterPlan, Finished, TestCluster, binary, run};

use crate::embedding::{connect, create, write};

async fn restore_with_journal(lost: &TestCluster) -> TestCluster {
    lost.write_journal().await;
    let target = ClusterPlan::of(1).start_with_key_of(lost).await;
    target.restore_with_journal(lost, "").await.succeeded();
    target
}

fn write_secret_file(cluster: &TestCluster, state: &SavedState) -> PathBuf {
    let path = cluster.scratch().join(state.device().to_string());
    std::fs::write(&path, SecretFile::new(cluster.settings(), state).encode().expose()).unwrap();
    path
}

async fn holdfast(cluster: &TestCluster, state: &SavedState, arguments: &str) -> Finished {
    let mut command = Command::new(binary());
    command.args(arguments.split(' ')).arg("--secret-file").arg(write_secret_file(cluster, state));
    run(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_has_replaced_a_leaked_one_since_the_backup_opens_the_restored_wallet() {
    let lost = TestCluster::start(1).await;
    let (leaked, code) = create(&connect(&lost), Storage::Memory, Protection::FileMode).await;
    write(&leaked, "db", "in the backup").await;
    lost.back_up().await;
    let new = lost.add_device(&code, "shop").await.into_shared();
    new.revoke(leaked.device()).await.unwrap();
    let state = new.save().unwrap();
    let target = restore_with_journal(&lost).await;

    let with_head = connect(&target).load(&state, &Protection::FileMode).await;
    let file = write_secret_file(&target, &state);
    let instances = futures::future::join_all([&file; 3].map(KeyValue::open)).await;

    assert_eq!(with_head.unwrap_err().code(), "rollback");
    for instance in instances {
        let store = instance.unwrap();
        assert_eq!(store.get("db").await.unwrap().unwrap().value[..], *b"in the backup");
        store.put("later", "works").await.unwrap();
    }
    holdfast(&target, &leaked.save().unwrap(), "kv get db").await.failed(1, "revoked");
    let mistaken = holdfast(&target, &state, "wallet revoke other").await;
    assert!(!mistaken.err.contains("has no name"), "it warns of itself: {mistaken:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_by_a_name_that_the_restore_has_lost_shows_the_id() {
    let lost = TestCluster::start(1).await;
    let (owner, _) = create(&connect(&lost), Storage::Memory, Protection::FileMode).await;
    lost.await_newest_level().await;
    lost.back_up().await;
    let reader = owner.add_reader("reports").await.unwrap();
    let target = restore_with_journal(&lost).await;

    let revoked = holdfast(&target, &owner.save().unwrap(), "wallet revoke reports").await;

    revoked.failed(1, &format!("{} has no name here, and stays active", reader.device()));
}
