//! One suite for the cluster in memory and for real nodes: key-value calls, and all else that the former promises.

use crate::embedding::{create, data_key};
use client::{
    AccessError, Client, ClientError, Event, JoinOptions, Keep, KeyValue, KeyValueEvent, Page,
    Record, RecoveryCode, Scope, SharedWallet, Storage, WriteError, testing::Cluster,
};
use futures::{StreamExt, future::try_join_all};
use tests::{TestCluster, recover_options};

/// Runs each case in memory, and all cases on one cluster of real nodes.
macro_rules! suite {
    ($($case:ident,)*) => {
        mod in_memory {
            $(#[tokio::test]
            async fn $case() {
                super::$case(super::User::new(super::Cluster::new().client()).await).await;
            })*
        }

        #[tokio::test(flavor = "multi_thread")]
        async fn real_nodes_pass_the_same_cases() {
            let cluster = TestCluster::start(3).await;
            cluster.await_newest_level().await;
            $(Box::pin($case(Box::pin(User::new(crate::embedding::connect(&cluster))).await)).await;)*
        }
    };
}

suite! {
    a_write_is_visible_to_all_replicas_when_it_returns,
    a_version_fits_only_the_write_that_it_names,
    one_of_concurrent_creations_and_deletions_wins,
    concurrent_increments_are_exact,
    pages_show_each_lasting_entry_once_and_in_order,
    a_transaction_has_the_versions_and_prefixes_of_the_handle,
    a_watch_gives_the_present_entries_and_then_their_changes,
    invalid_arguments_write_nothing,
    a_stale_edit_does_not_replace_an_entry_that_was_created_again,
    a_full_wallet_refuses_only_growth,
    a_paired_device_watches_until_it_is_revoked,
    an_erased_wallet_refuses_every_call,
}

/// A new wallet on two replicas.
struct User {
    client: Client,
    wallet: SharedWallet,
    code: RecoveryCode,
    a: KeyValue,
    b: KeyValue,
}

impl User {
    async fn new(client: Client) -> User {
        let (wallet, code) = create(&client, Storage::Memory, data_key()).await;
        let b = client.load(&wallet.save().unwrap(), &data_key()).await.unwrap().key_value();
        User { a: wallet.key_value(), b, client, wallet, code }
    }

    async fn add_phone(&self) -> Result<SharedWallet, AccessError> {
        let recovery = self.client.recovery(Storage::Memory, &self.code);
        Ok(recovery.open(recover_options("phone", Keep::All)).await?.0)
    }
}

async fn text(records: &KeyValue, name: &str) -> Option<String> {
    records.get(name).await.unwrap().map(|entry| String::from_utf8(entry.value.to_vec()).unwrap())
}

fn names(page: &Page) -> Vec<&str> {
    page.entries.iter().map(|entry| entry.name.as_str()).collect()
}

async fn a_write_is_visible_to_all_replicas_when_it_returns(User { wallet, a, b, .. }: User) {
    wallet.put(Record::new("opaque", "not pushed", "")).await.unwrap();
    assert_eq!(text(&b, "ä").await, None);
    for value in ["one", ""] {
        let version = a.put("ä", value).await.unwrap();
        let entry = b.get("a\u{308}").await.unwrap().unwrap();
        assert_eq!((&*entry.name, entry.version), ("ä", version));
        assert_eq!(*entry.value, value.as_bytes());
    }
    assert_eq!([b.delete("ä").await.unwrap(), a.delete("ä").await.unwrap()], [true, false]);
    assert_eq!([text(&a, "ä").await, text(&a, "not pushed").await], [None, None]);
}

async fn a_version_fits_only_the_write_that_it_names(User { a, b, .. }: User) {
    let first = a.put_if("k", "same", None).await.unwrap();
    let of_other_name = a.put("other", "same").await.unwrap();
    let second = b.put_if("k", "same", Some(first)).await.unwrap();
    a.delete_if("k", second).await.unwrap();
    assert!(matches!(b.delete_if("k", second).await, Err(WriteError::Mismatch { found: None })));
    let current = b.put_if("k", "same", None).await.unwrap();

    for stale in [None, Some(first), Some(second), Some(of_other_name)] {
        let error = a.put_if("k", "stale", stale).await.unwrap_err();
        assert!(matches!(error, WriteError::Mismatch { found } if found == Some(current)));
        assert_eq!(ClientError::from(error).code(), "version_mismatch");
    }
    assert_eq!(text(&b, "k").await.unwrap(), "same");
}

async fn one_of_concurrent_creations_and_deletions_wins(User { a, b, .. }: User) {
    let (by_a, by_b) = tokio::join!(a.put_if("k", "same", None), b.put_if("k", "same", None));
    assert_ne!(by_a.is_ok(), by_b.is_ok());
    assert_eq!(by_a.and(by_b).unwrap_err().code(), "version_mismatch");

    let (by_a, by_b) = tokio::join!(a.delete("k"), b.delete("k"));
    assert_ne!(by_a.unwrap(), by_b.unwrap());
}

async fn concurrent_increments_are_exact(User { a, b, .. }: User) {
    async fn increment(records: KeyValue) {
        loop {
            let entry = records.get("n").await.unwrap().unwrap();
            match records.put_if("n", [entry.value[0] + 1], Some(entry.version)).await {
                Ok(_) => return,
                Err(error) => assert_eq!(error.code(), "version_mismatch"),
            }
        }
    }
    a.put("n", [0]).await.unwrap();

    let tasks = [&a, &b].repeat(4).into_iter().map(|it| tokio::spawn(increment(it.clone())));
    try_join_all(tasks).await.unwrap();

    assert_eq!(*b.get("n").await.unwrap().unwrap().value, [8]);
}

async fn pages_show_each_lasting_entry_once_and_in_order(user: User) {
    let User { wallet, a, b, .. } = &user;
    let (decomposed, last) = ("p/e\u{301}", "p/\u{10FFFF}x");
    for name in ["p0", last, "p/z", "p/2", decomposed, "p", "p/3", "p/1", "a"] {
        a.put(name, name).await.unwrap();
    }

    let first = a.list("p/", None, 3).await.unwrap();
    a.delete("p/3").await.unwrap();
    a.put("p/0", "").await.unwrap();
    wallet.revoke(user.add_phone().await.unwrap().device()).await.unwrap();
    wallet.reencrypt().await.unwrap();
    let second = b.list("p/", first.next.as_deref(), 3).await.unwrap();

    assert_eq!(names(&first), ["p/1", "p/2", "p/3"]);
    assert_eq!(names(&second), ["p/z", decomposed, last]);
    assert_eq!(second.next, None);
    assert_eq!(second.entries[0], a.get("p/z").await.unwrap().unwrap());
    for (prefix, after, expected) in [
        ("", None, vec!["a", "p"]),
        ("p/é", None, vec![decomposed]),
        ("p/", Some(decomposed), vec![last]),
        ("p/", Some("a"), vec!["p/0", "p/1"]),
        ("p/", Some("q"), vec![]),
        ("holdfast/", None, vec![]),
    ] {
        assert_eq!(names(&b.list(prefix, after, 2).await.unwrap()), expected, "{prefix} {after:?}");
    }
}

async fn a_transaction_has_the_versions_and_prefixes_of_the_handle(
    User { wallet, a, b, .. }: User,
) {
    let (old, _, _) =
        tokio::try_join!(b.put("p/1", ""), b.put("p/3", ""), b.put("p/4", "")).unwrap();
    let rename = |tx: &client::Transaction| {
        let entries = tx.key_value();
        let new = entries.put("p/2", "moved")?;
        entries.delete_if("p/1", old)?;
        Ok((new, entries.list("p/", None, 2)?))
    };

    let (new, page) = wallet.update(rename).await.unwrap();

    assert_eq!(wallet.update(rename).await.unwrap_err().code(), "version_mismatch");
    assert_eq!((names(&page), page.entries[0].version), (vec!["p/2", "p/3"], new));
    assert_eq!(page, a.list("p/", None, 2).await.unwrap());
}

async fn a_watch_gives_the_present_entries_and_then_their_changes(User { a, b, .. }: User) {
    tokio::try_join!(a.put("p/k", "one"), a.put("q", "")).unwrap();
    let mut watch = b.watch("p/");
    let mut next = async || watch.next().await.unwrap().unwrap();
    let present = async || KeyValueEvent::Put(a.get("p/k").await.unwrap().unwrap());

    assert_eq!([next().await, next().await], [present().await, KeyValueEvent::Online]);
    a.put("p/k", "two").await.unwrap();
    assert_eq!(next().await, present().await);
    b.delete("p/k").await.unwrap();
    assert_eq!(next().await, KeyValueEvent::Deleted("p/k".into()));
}

async fn invalid_arguments_write_nothing(User { wallet, a, .. }: User) {
    let (long, reserved) = ("n".repeat(1025), format!("holdfast/device/{}", wallet.device()));
    for name in ["", "a\nb", &long, &reserved] {
        assert_eq!(a.get(name).await.unwrap_err().code(), "usage");
        assert_eq!(a.put(name, "").await.unwrap_err().code(), "usage");
        assert_eq!(a.delete(name).await.unwrap_err().code(), "usage");
    }
    for (prefix, limit) in [("", 0), ("", KeyValue::PAGE_MAX + 1), (long.as_str(), 1)] {
        assert_eq!(a.list(prefix, None, limit).await.unwrap_err().code(), "usage");
    }
    assert_eq!(a.put("k", vec![0; (8 << 20) + 1]).await.unwrap_err().code(), "usage");
    assert_eq!(wallet.pull().await.unwrap().seq, 1);
}

async fn a_stale_edit_does_not_replace_an_entry_that_was_created_again(user: User) {
    user.a.put("k", "first").await.unwrap();
    let phone = user.add_phone().await.unwrap();
    user.a.delete("k").await.unwrap();
    user.b.put_if("k", "second", None).await.unwrap();

    phone.put(Record::new("opaque", "k", "edit of the first")).await.unwrap();
    phone.push().await.unwrap();

    assert_eq!(text(&user.a, "k").await.unwrap(), "second");
}

async fn a_full_wallet_refuses_only_growth(User { wallet, a, .. }: User) {
    // One deadline covers all commits of the push.
    let overall = std::time::Duration::from_secs(300);
    wallet.set_deadlines(client::Deadlines { overall, ..Default::default() }).unwrap();
    // The name of the device is a record too.
    for number in 1..types::limits::WALLET_RECORDS {
        wallet.put(Record::new("opaque", number.to_string(), "")).await.unwrap();
    }
    wallet.push().await.unwrap();

    let (before, more, after) =
        tokio::join!(a.put("1", "changed"), a.put("more", ""), a.put("3", "changed"));

    assert_eq!(more.unwrap_err().code(), "quota_full");
    assert!(before.is_ok() && after.is_ok());
    assert!(a.delete("2").await.unwrap());
    a.put_if("more", "", None).await.unwrap();
}

async fn a_paired_device_watches_until_it_is_revoked(User { client, wallet, b, .. }: User) {
    let (device_name, protection) = ("phone".to_owned(), data_key());
    let options = JoinOptions { device_name, protection, scope: Scope::All, by_digits: false };
    let mut joining = client.join(Storage::Memory, options).unwrap();
    let invitation = joining.invitation().to_owned();
    let (_, request) =
        tokio::try_join!(joining.connect(), wallet.pairing_request(&invitation)).unwrap();
    let (phone, id) = tokio::try_join!(joining.open(), wallet.pair(request)).unwrap();
    let mut watch = phone.watch();
    assert_eq!(watch.next().await.unwrap().unwrap(), Event::Online);

    b.put("k", "one").await.unwrap();
    let event = watch.next().await.unwrap().unwrap();
    assert!(matches!(event, Event::Changed { changed, .. } if changed == ["k"]));

    wallet.revoke(id).await.unwrap();
    assert_eq!(watch.next().await.unwrap().unwrap_err().code(), "member_inactive");
    assert_refused(&phone, "member_inactive").await;
    b.put("k", "under the new key").await.unwrap();
}

async fn an_erased_wallet_refuses_every_call(user: User) {
    let (phone, saved) = (user.add_phone().await.unwrap(), user.wallet.save().unwrap());

    user.wallet.erase(&user.code).await.unwrap();

    assert_refused(&phone, "erased").await;
    assert_eq!(user.client.load(&saved, &data_key()).await.unwrap_err().code(), "erased");
    assert_eq!(user.add_phone().await.unwrap_err().code(), "no_wallet_for_code");
}

async fn assert_refused(wallet: &SharedWallet, code: &str) {
    wallet.put(Record::new("opaque", "k", "")).await.unwrap();
    assert_eq!(wallet.push().await.unwrap_err().code(), code);
    assert_eq!(wallet.key_value().get("k").await.unwrap_err().code(), code);
    assert_eq!(wallet.key_value().put("k", "").await.unwrap_err().code(), code);
}

#[tokio::test]
async fn the_cluster_in_memory_refuses_the_calls_that_it_lacks() {
    let User { wallet, a, .. } = User::new(Cluster::new().client()).await;
    assert_eq!(wallet.history().await.err().unwrap().code(), "unimplemented");
    wallet.request_receipts().unwrap();
    assert_eq!(a.put("k", "").await.unwrap_err().code(), "unimplemented");
}
