//! Keys and storage that the caller supplies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use client::store::{MemoryStore, Store};
use client::{
    AsyncKeys, CreateOptions, CryptoError, Deadlines, Healed, JoinOptions, Keep, Member,
    MemberKeys, Protection, PublicKey, Record, RecoverOptions, Scope, Secret, Secret32, Storage,
    TransactionError,
};
use crypto::SoftwareMember;
use futures::future::{BoxFuture, pending};
use sync::random::rng;
use tests::{ClusterPlan, TestCluster, push_record};

use crate::embedding::{connect, create, data_key, read, write};

/// Keys behind asynchronous calls, which can stop answering.
struct Remote {
    keys: SoftwareMember,
    hangs: AtomicBool,
    agreements: AtomicU32,
}

impl Remote {
    async fn new() -> (Arc<Self>, Protection) {
        let keys = SoftwareMember::generate_device(&mut rng());
        let remote = Arc::new(Self { keys, hangs: false.into(), agreements: 0.into() });
        (remote.clone(), Protection::outside_async(remote).await.unwrap())
    }

    async fn answer<T>(&self, answer: T) -> T {
        tokio::task::yield_now().await;
        if self.hangs.load(Relaxed) { pending().await } else { answer }
    }
}

impl AsyncKeys for Remote {
    fn member(&self) -> Member {
        *self.keys.member()
    }

    fn sign<'a>(&'a self, message: &'a [u8]) -> BoxFuture<'a, Result<Vec<u8>, CryptoError>> {
        Box::pin(self.answer(self.keys.sign(&mut rng(), message).map(Vec::from)))
    }

    fn agree<'a>(&'a self, peer: &'a PublicKey) -> BoxFuture<'a, Result<Secret32, CryptoError>> {
        self.agreements.fetch_add(1, Relaxed);
        Box::pin(self.answer(self.keys.agree(peer)))
    }
}

fn store(rows: &MemoryStore) -> Storage {
    Storage::Custom(Arc::new(rows.clone()))
}

#[tokio::test(flavor = "multi_thread")]
async fn outside_keys_that_stop_answering_lose_no_change() {
    let cluster = TestCluster::start(1).await;
    let (client, rows, (remote, keys)) =
        (connect(&cluster), MemoryStore::default(), Remote::new().await);
    let (wallet, code) = create(&client, store(&rows), keys.clone()).await;
    write(&wallet, "planted name", "planted body").await;
    write(&wallet, "licence", "one").await;
    assert_eq!(remote.agreements.load(Relaxed), 2, "for the local copy, and for the wallet key");

    let short = Deadlines { overall: Duration::from_secs(1), ..Deadlines::default() };
    wallet.set_deadlines(short).unwrap();
    wallet.put(Record::new("opaque", "licence", "two")).await.unwrap();
    remote.hangs.store(true, Relaxed);
    assert_eq!(wallet.push().await.unwrap_err().code(), "keys_unavailable");
    let failed = wallet.transact(|tx| tx.delete("planted name")).await;
    assert!(matches!(failed, Err(TransactionError::Failed(_))));
    wallet.close().await.unwrap();
    remote.hangs.store(false, Relaxed);

    let other = client.open(store(&rows), &Remote::new().await.1).await;
    assert_eq!(other.unwrap_err().code(), "usage");
    client.open(store(&rows), &keys).await.unwrap().push().await.unwrap();
    let phone = cluster.add_device(&code, "phone").await;
    assert_eq!(
        (phone.list().unwrap().len(), &phone.get("licence").unwrap().body[..]),
        (2, &b"two"[..])
    );
    let stored = rows.rows().into_iter().flat_map(|row| [row.key, row.value.unwrap()].concat());
    assert!(!stored.collect::<Vec<_>>().windows(7).any(|bytes| bytes == b"planted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn outside_keys_recover_pair_revoke_and_heal() {
    let lost = TestCluster::start(1).await;
    let (client, (mut first, code)) = (connect(&lost), lost.create_wallet("first").await);
    push_record(&mut first, "licence", "one").await;
    let protection = Remote::new().await.1;
    let recover = async || {
        let (device_name, protection) = ("phone".to_owned(), protection.clone());
        let options = RecoverOptions { device_name, protection, keep: Keep::None, wallet: None };
        client.recovery(Storage::Memory, &code).run(options).await
    };
    let mut phone = recover().await.unwrap().0;
    assert_eq!(recover().await.unwrap_err().code(), "usage", "the keys are a device already");

    let (device_name, protection) = ("tablet".to_owned(), Remote::new().await.1);
    let options = JoinOptions { device_name, protection, scope: Scope::Synced, by_digits: false };
    let mut joining = client.join(Storage::Memory, options).unwrap();
    let invitation = joining.invitation().to_owned();
    let on_phone = async {
        let request = phone.members_mut().pairing_request(&invitation).await?;
        phone.members_mut().pair(request).await
    };
    let on_tablet = async {
        joining.connect().await?;
        joining.finish().await
    };
    let (_, mut tablet) = tokio::try_join!(on_phone, on_tablet).unwrap();
    lost.back_up().await;
    tablet.members_mut().revoke(phone.device()).await.unwrap();
    assert_eq!(tablet.members_mut().reencrypt().await.unwrap(), 4);
    push_record(&mut tablet, "licence", "two").await;

    let target = ClusterPlan::of(1).start_with_key_of(&lost).await;
    target.restore(&lost, "--without-journal").await.succeeded();
    tablet.reconnect(target.settings()).unwrap();
    assert!(matches!(tablet.heal("", false).await.unwrap(), Healed::Returned(_)));
    assert_eq!(*target.add_device(&code, "new").await.get("licence").unwrap().body, b"two");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_protection_of_a_profile_changes_and_the_old_one_stops_working() {
    let cluster = TestCluster::start(1).await;
    let (client, storage) =
        (connect(&cluster), Storage::Directory(cluster.scratch().join("profile")));
    let (mut wallet, _) = create(&client, storage.clone(), Protection::FileMode).await;
    write(&wallet, "licence", "one").await;
    let mut old = Protection::FileMode;
    for new in
        [Protection::Passphrase(Secret::new(b"words".to_vec())), data_key(), Protection::FileMode]
    {
        wallet.set_protection(&new).await.unwrap();
        wallet.close().await.unwrap();
        assert!(client.open(storage.clone(), &old).await.is_err(), "{old:?} after {new:?}");
        wallet = client.open(storage.clone(), &new).await.unwrap();
        assert_eq!(read(&wallet, "licence").await, "one");
        old = new;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_creation_in_a_store_continues_with_the_same_codes() {
    let cluster = TestCluster::start(1).await;
    let (client, rows) = (connect(&cluster), MemoryStore::default());
    let begin = async |region| {
        let options = CreateOptions { region, ..CreateOptions::new("phone", data_key()) };
        let new = client.new_wallet(store(&rows), options).await.unwrap();
        let code = new.codes().unwrap().recovery.as_ref().unwrap().reveal().as_str().to_owned();
        (new, code)
    };
    let (abandoned, first) = (begin(1).await.1, begin(0).await.1);

    let (new, again) = begin(0).await;
    let wallet = new.create().await.unwrap();

    assert!(again == first && first != abandoned);
    assert_eq!(rows.get("profile", b"codes").unwrap(), None);
    assert_eq!(client.open(store(&rows), &data_key()).await.unwrap().id(), wallet.id());
}
