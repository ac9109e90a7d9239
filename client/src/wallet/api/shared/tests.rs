use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use futures::{FutureExt, StreamExt};

use super::*;
use crate::fake::{Fake, Fault};
use crate::place::waiting::when_free;
use crate::store::{MemoryStore, RowChange, Store, StoreError};
use crate::wallet::tests::{assert_error, create, create_at, create_on_disk, open, record};
use crate::{Client, Protection, Refusal, Storage, runtime};

mod calls;
mod concurrency;

/// Two replicas of one device. The wallet has the record "licence" with the value "one".
async fn replicas() -> (Fake, SharedWallet, SharedWallet) {
    let (fake, wallet, _) = create().await;
    let first = wallet.into_shared();
    write(&first, "one").await.unwrap();
    let second = fake.client().load(&first.save().unwrap(), &Protection::FileMode).await.unwrap();
    (fake, first, second)
}

async fn write(wallet: &SharedWallet, body: &str) -> Result<(), TransactionError> {
    wallet.transact(|tx| tx.put(record("licence", body))).await
}

async fn read(wallet: &SharedWallet) -> String {
    let found = wallet.transact(|tx| tx.get("licence")).await.unwrap().unwrap();
    String::from_utf8(found.body.to_vec()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_fails_writes_nothing_then_or_later() {
    let (fake, wallet, other) = replicas().await;
    let aborted = wallet.transact(|tx| {
        tx.put(record("licence", "aborted"))?;
        tx.put(record("holdfast/reserved", ""))
    });
    assert_error!(aborted.await, TransactionError::Aborted(_));
    fake.set_faults([Fault::Refuse("quota_full")]);
    assert_error!(write(&wallet, "refused").await, TransactionError::Failed(_));
    fake.fail_always(&Fault::NotLeader(1));
    assert_error!(write(&wallet, "not done").await, TransactionError::Failed(_));
    fake.set_faults([]);
    let large =
        wallet.transact(|tx| (0..1025).try_for_each(|n| tx.put(record(&n.to_string(), ""))));
    assert_error!(large.await, TransactionError::Failed(ClientError::Usage(_)));

    assert_eq!(*wallet.get("licence").unwrap().body, b"one");
    assert_eq!(wallet.push().await.unwrap().commits, 0);
    assert_eq!(read(&other).await, "one");
}

#[tokio::test(start_paused = true)]
async fn any_replica_resolves_an_unknown_outcome() {
    let (fake, wallet, other) = replicas().await;
    let refused_later = vec![Fault::LoseResponse, Fault::Refuse("quota_full")];
    for (faults, has_effect) in [
        (vec![Fault::LoseRequest; 1000], false),
        (vec![Fault::LoseResponse; 1000], true),
        (refused_later, true),
    ] {
        let (before, new) = (read(&other).await, format!("{} faults, {has_effect}", faults.len()));
        let seq = other.save().unwrap().seq();
        fake.set_faults(faults);
        let Err(TransactionError::Unknown(doubt)) = write(&wallet, &new).await else {
            panic!("known")
        };
        fake.set_faults([]);

        assert_eq!(wallet.push().await.unwrap().commits, 0, "no later call sends it");
        assert_eq!(other.resolve(&doubt.to_string().parse().unwrap()).await.unwrap(), has_effect);
        assert_eq!(other.save().unwrap().seq(), seq + 1, "a late commit finds its place taken");
        assert_eq!(wallet.resolve(&doubt).await.unwrap(), has_effect);
        assert_eq!(read(&wallet).await, if has_effect { new } else { before });
    }
}

/// Both commits would be the same bytes, because a deletion encrypts nothing.
#[tokio::test(start_paused = true)]
async fn only_one_of_two_replicas_deletes_a_record() {
    let (_, wallet, other) = replicas().await;
    let runs = AtomicU32::new(0);
    let was_deleted = wallet.transact_async(|tx| {
        let (is_first, other) = (runs.fetch_add(1, Ordering::Relaxed) == 0, other.clone());
        async move {
            if is_first {
                assert!(other.transact(|tx| tx.delete("licence")).await.unwrap());
            }
            tx.delete("licence")
        }
    });
    assert!(!was_deleted.await.unwrap());
    assert_eq!(runs.into_inner(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_leaves_unpushed_changes_for_the_next_push() {
    let (_, wallet, other) = replicas().await;
    wallet.put(record("draft", "waits")).await.unwrap();
    let kept = wallet.transact(|tx| tx.put(record("licence", "two")).map(|()| tx.clone()));
    assert_error!(kept.await.unwrap().list(), ClientError::Usage(_));
    assert_eq!(wallet.transact(Transaction::list).await.unwrap().len(), 1);
    wallet.push().await.unwrap();
    assert_eq!(other.transact(Transaction::list).await.unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn changes_during_a_push_do_not_wait_and_are_not_lost() {
    let (fake, wallet, other) = replicas().await;
    wallet.put(record("licence", "two")).await.unwrap();
    wallet.put(record("mistake", "")).await.unwrap();
    fake.set_faults([Fault::Hang]);
    let mut push = Box::pin(wallet.push());
    assert!(push.as_mut().now_or_never().is_none());

    assert_eq!(*wallet.get("licence").unwrap().body, b"two");
    wallet.put(record("licence", "three")).now_or_never().unwrap().unwrap();
    wallet.delete("mistake").now_or_never().unwrap().unwrap();
    assert_eq!(push.await.unwrap().commits, 2);

    assert_eq!(read(&other).await, "three");
    assert_error!(other.get("mistake"), ClientError::Refused(Refusal::NoSuchRecord(_)));
}

#[tokio::test]
async fn an_idle_wallet_leaves_its_directory_to_others_and_sees_their_changes() {
    let (fake, _home, dir, wallet) = create_on_disk().await;
    let wallet = wallet.into_shared();
    let _watch = wallet.watch();
    let mut other = when_free(|| open(&fake, &dir)).await.unwrap();
    crate::wallet::tests::push(&mut other, "licence", "other").await;
    drop(other);

    assert_eq!(wallet.save().unwrap().seq(), 2);
    write(&wallet, "own").await.unwrap();
    wallet.close().await.unwrap();
    assert_error!(wallet.get("licence"), ClientError::Usage(_));
    assert_eq!(*open(&fake, &dir).unwrap().get("licence").unwrap().body, b"own");
}

#[tokio::test(start_paused = true)]
async fn a_watch_polls_without_streams_and_ends_with_its_wallet() {
    let (fake, wallet, other) = replicas().await;
    fake.end_streams();
    let mut watch = wallet.watch();
    assert_eq!(watch.next().await.unwrap().unwrap(), Event::Online);
    write(&other, "two").await.unwrap();
    let event = runtime::timeout(Duration::from_secs(60), watch.next()).await.unwrap();
    let changed = vec!["licence".to_owned()];
    assert_eq!(event.unwrap().unwrap(), Event::Changed { seq: 3, changed, deleted: Vec::new() });
    wallet.close().await.unwrap();
    assert!(watch.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_of_two_wallets_can_read_each_other() {
    let (first, second) = (replicas().await.1, replicas().await.1);
    let both_inside = Arc::new(std::sync::Barrier::new(2));
    let tasks = [(first.clone(), second.clone()), (second, first)].map(|(own, other)| {
        let (both_inside, (read, result)) = (both_inside.clone(), std::sync::mpsc::channel());
        let runtime = tokio::runtime::Handle::current();
        std::thread::spawn(move || {
            let inside = own.transact(|_| {
                both_inside.wait();
                other.get("licence")
            });
            read.send(runtime.block_on(inside).is_ok())
        });
        result
    });
    assert!(tasks.iter().all(|result| result.recv_timeout(Duration::from_secs(60)).unwrap()));
}

#[tokio::test]
async fn an_idle_handle_leaves_a_new_wallet_at_its_path_alone() {
    let (fake, _home, dir, old) = create_on_disk().await;
    let old = old.into_shared();
    drop(when_free(|| open(&fake, &dir)).await.unwrap());
    std::fs::remove_dir_all(&dir).unwrap();
    drop(create_at(&fake, Storage::Directory(dir.clone())).await);

    assert_eq!(old.put(record("licence", "old")).await.unwrap_err().code(), "no_wallet");
    assert!(open(&fake, &dir).unwrap().list().unwrap().is_empty());
}

#[tokio::test]
async fn handles_of_one_directory_save_the_same_protection() {
    let (fake, _home, dir, first) = create_on_disk().await;
    let (first, key) = (first.into_shared(), Protection::Key(crate::Secret32::new(&[1; 32])));
    let second = fake.client().open(Storage::Directory(dir), &Protection::FileMode).await.unwrap();
    first.set_protection(&key).await.unwrap();
    fake.client().load(&second.save().unwrap(), &key).await.unwrap();
}

/// Fails so many flushes, counts the records that are read, and may fail all writes.
#[derive(Default)]
struct Flaky(MemoryStore, AtomicU32, AtomicU32, AtomicBool);

impl Store for Flaky {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.2.fetch_add((table == "base").into(), Ordering::Relaxed);
        self.0.get(table, key)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        self.0.scan(table, prefix, visit)
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        if self.3.load(Ordering::Relaxed) {
            return Err("the disk is full".into());
        }
        self.0.write(changes, is_durable)
    }

    fn flush(&self) -> futures::future::BoxFuture<'_, Result<(), StoreError>> {
        let left = self.1.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1));
        Box::pin(async move { left.map_or(Ok(()), |_| Err("the disk is full".into())) })
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_outlasts_a_failed_flush_and_close_fails_until_one_succeeds() {
    let (fake, store) = (Fake::default(), Arc::new(Flaky::default()));
    let wallet = create_at(&fake, Storage::Custom(store.clone())).await.0.into_shared();
    let other = fake.client().load(&wallet.save().unwrap(), &Protection::FileMode).await.unwrap();
    store.1.store(1, Ordering::Relaxed);
    write(&other, "one").await.unwrap();
    let mut watch = wallet.watch();
    while watch.next().await.unwrap().unwrap() != Event::Online {}

    store.1.store(2, Ordering::Relaxed);
    let closed = [wallet.close().await, wallet.close().await, wallet.close().await];
    assert_eq!(closed.map(|closed| closed.is_ok()), [false, false, true]);
}
