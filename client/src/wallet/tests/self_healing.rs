//! A wallet that may heal itself continues after a restore.

use futures::StreamExt;

use super::rogue::patient;
use super::{body, push, record, two_devices};
use crate::fake::Fake;
use crate::{Event, SharedWallet, Wallet};

/// A phone whose last push the cluster has lost, and a device from before that push.
async fn restored() -> (Fake, SharedWallet, Wallet) {
    let (fake, mut phone, behind) = two_devices().await;
    phone.set_deadlines(patient(&fake).deadlines).unwrap();
    let backup = fake.wallets();
    push(&mut phone, "licence", "lost").await;
    fake.replace(backup);
    let phone = phone.into_shared();
    assert_eq!(phone.pull().await.unwrap_err().code(), "rollback");
    phone.heal_automatically("");
    (fake, phone, behind)
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_call_heals_the_wallet_once_and_continues() {
    for call in ["pull", "push", "transaction", "watch", "all"] {
        let (_fake, phone, mut behind) = restored().await;
        let mut events = phone.watch();
        let transaction = phone.update(|tx| tx.put(record("other", "")));
        let put_and_push = async { phone.put(record("new", "")).await.and(phone.push().await) };

        match call {
            "pull" => drop(phone.pull().await.unwrap()),
            "push" => drop(put_and_push.await.unwrap()),
            "transaction" => transaction.await.unwrap(),
            "all" => drop(tokio::try_join!(phone.pull(), put_and_push).unwrap()),
            _ => {}
        }

        while events.next().await.unwrap().unwrap() != Event::Healed {}
        behind.pull().await.unwrap();
        assert_eq!((body(&behind, "licence").as_str(), phone.healings()), ("lost", 1), "{call}");
        assert_eq!(behind.get("new").is_ok(), ["push", "all"].contains(&call));
    }
}

#[tokio::test(start_paused = true)]
async fn a_fork_is_left_to_the_app() {
    let (fake, phone, mut behind) = restored().await;
    push(&mut behind, "other", "").await;

    assert_eq!(phone.pull().await.unwrap_err().code(), "fork");

    assert_eq!((fake.calls("Healing/Heal"), phone.healings()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_loses_each_healing_fails_the_call() {
    let (fake, phone, _) = restored().await;
    let (cluster, backup) = (fake.clone(), fake.wallets());
    fake.before_pulls(move || cluster.replace(backup.clone()));

    assert_eq!(phone.pull().await.unwrap_err().code(), "rollback");

    assert_eq!((fake.calls("Healing/Heal"), phone.healings()), (1, 0));
}
