//! Instances that share a table. tests/tests/embedding/system/backend.rs has real processes and PostgreSQL.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures::future::try_join_all;
use proptest::prelude::*;
use tokio::time::{sleep, timeout};
use tracing::subscriber::NoSubscriber;
use tracing_subscriber::util::SubscriberInitExt;

use super::*;
use crate::testing::Cluster;

const MS: Duration = Duration::from_millis(1);

/// Each request takes effect in the middle of two milliseconds.
#[derive(Default)]
struct Table(Mutex<HashMap<String, Vec<u8>>>);

impl UserStore for Table {
    fn read<'a>(&'a self, user: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, StoreError>> {
        Box::pin(request(|| self.0.lock().get(user).cloned()))
    }

    fn swap<'a>(
        &'a self,
        user: &'a str,
        old: Option<&'a [u8]>,
        new: &'a [u8],
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(request(move || {
            let mut rows = self.0.lock();
            let is_same = rows.get(user).map(Vec::as_slice) == old;
            rows.extend(is_same.then(|| (user.to_owned(), new.to_vec())));
            is_same
        }))
    }
}

async fn request<T>(effect: impl FnOnce() -> T) -> Result<T, StoreError> {
    sleep(MS).await;
    let result = effect();
    sleep(MS).await;
    Ok(result)
}

#[derive(Default)]
struct Service {
    cluster: Cluster,
    table: Arc<Table>,
}

impl Service {
    fn instance(&self, keys: &[u8]) -> Users {
        let mut keys = keys.iter().map(|key| Secret32::new(&[*key; 32]));
        let mut options = UsersOptions::new(keys.next().unwrap());
        (options.other_keys, options.open_wallets) = (keys.collect(), NonZeroUsize::MIN);
        Users::new(&self.cluster.client(), self.table.clone(), options)
    }

    fn row(&self, user: &str) -> UserRow {
        UserRow::parse(&self.table.0.lock()[user]).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_first_requests_get_one_wallet_and_store_its_latest_head() {
    let service = Service::default();
    let instances = [(); 3].map(|()| service.instance(&[1]));
    assert_eq!(instances[0].open_existing("ada").await.unwrap_err().code(), "no_such_user");

    let stores = try_join_all(instances.iter().cycle().take(12).map(|users| users.open("ada")))
        .await
        .unwrap();
    try_join_all(stores.iter().map(|store| store.put("k", ""))).await.unwrap();

    assert_eq!(HashSet::<_>::from_iter(stores.iter().map(|store| store.wallet().id())).len(), 1);
    assert_eq!(service.cluster.state().wallets.len(), 1);
    assert_eq!(
        service.row("ada").saved_state().unwrap().seq(),
        stores[0].wallet().pull().await.unwrap().seq
    );
}

#[tokio::test(start_paused = true)]
async fn a_creation_that_ends_at_any_moment_leaves_a_wallet_with_its_code() {
    for lifetime in 0..10 {
        let service = Service::default();
        let users = service.instance(&[1]);

        let first = timeout(lifetime * MS, users.open("ada")).await;

        let store = users.open("ada").await.unwrap();
        assert!(first.into_iter().all(|first| first.unwrap().wallet().id() == store.wallet().id()));
        store.wallet().erase(&users.recovery_code("ada").await.unwrap().unwrap()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn every_instance_notices_a_rollback_until_it_is_accepted() {
    let service = Service::default();
    let [writer, stale, new] = [(); 3].map(|()| service.instance(&[1]));
    stale.open("ada").await.unwrap();
    let backup = service.cluster.state().wallets.clone();
    writer.open("ada").await.unwrap().put("k", "").await.unwrap();

    service.cluster.state().wallets = backup;

    for users in [&stale, &new] {
        assert_eq!(users.open("ada").await.unwrap_err().code(), "rollback");
    }
    assert_eq!(
        new.accept_restore("ada").await.unwrap(),
        Some(LostHeads { stored: 2, accepted: 1 })
    );
    assert_eq!(writer.open("ada").await.unwrap().get("k").await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn an_instance_heals_although_it_is_behind_the_row() {
    let service = Service::default();
    let users = service.instance(&[1]);
    let store = users.open("ada").await.unwrap();
    let backup = service.cluster.state().wallets.clone();
    store.put("kept", "").await.unwrap();
    service.instance(&[1]).open("ada").await.unwrap().put("lost", "").await.unwrap();
    service.cluster.state().wallets = backup;

    assert!(!users.heal("eve", false).await.unwrap() && users.heal("ada", false).await.unwrap());

    users.accept_restore("ada").await.unwrap();
    assert!(users.open("ada").await.unwrap().get("kept").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_row_that_does_not_open_is_explained_and_never_replaced() {
    let service = Service::default();
    let users = service.instance(&[1, 2]);
    users.open("eve").await.unwrap();
    users.open("ada").await.unwrap();
    let own = service.row("eve");

    for (row, code) in [
        (service.row("ada").encode(), "foreign_state"),
        (own.encode()[1..].to_vec(), "damaged_state"),
        (UserRow { state: own.state[1..].to_vec(), ..own.clone() }.encode(), "damaged_state"),
        (UserRow { key_id: users.0.keys[1].id.clone(), ..own.clone() }.encode(), "wrong_key"),
        (UserRow { key_id: "gone".into(), is_created: false, ..own.clone() }.encode(), "wrong_key"),
        (UserRow { key_id: "gone".into(), ..own }.encode(), "wrong_key"),
    ] {
        service.table.0.lock().insert("eve".into(), row.clone());

        assert_eq!(users.open("eve").await.unwrap_err().code(), code);
        assert!(
            [code, "no_such_user"].contains(&users.erase("eve", None).await.unwrap_err().code())
        );
        assert_eq!(service.table.0.lock()["eve"], row);
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_handle_undoes_neither_a_rotation_nor_a_forgotten_code() {
    let service = Service::default();
    let [old, both, new] = [&[1][..], &[2, 1], &[2]].map(|keys| service.instance(keys));
    let store = old.open("ada").await.unwrap();
    let code = old.recovery_code("ada").await.unwrap().unwrap();

    both.rotate_key("ada").await.unwrap();
    assert_eq!(
        new.recovery_code("ada").await.unwrap().unwrap().reveal().as_str(),
        code.reveal().as_str()
    );
    new.forget_recovery_code("ada").await.unwrap();
    store.put("k", "").await.unwrap();

    assert!(new.recovery_code("ada").await.unwrap().is_none());
    assert!(new.open("ada").await.unwrap().get("k").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_closed_wallet_opens_again_and_a_handle_outlasts_other_users() {
    let users = Service::default().instance(&[1]);
    users.open("ada").await.unwrap().wallet().close().await.unwrap();

    let store = users.open("ada").await.unwrap();
    users.open("eve").await.unwrap();
    let version = store.put("k", "").await.unwrap();

    users.open("ada").await.unwrap().delete_if("k", version).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_wallet_with_unpushed_changes_is_evicted_only_after_their_push() {
    let users = Service::default().instance(&[1]);
    let record = crate::Record::new("opaque", "licence", b"B".to_vec());
    users.open("ada").await.unwrap().wallet().put(record).await.unwrap();

    users.open("eve").await.unwrap();
    users.open("ada").await.unwrap().wallet().push().await.unwrap();
    users.open("eve").await.unwrap();

    assert!(users.cached_wallet("ada").await.is_none());
    assert!(users.open("ada").await.unwrap().get("licence").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_wallet_is_not_evicted_while_a_request_may_still_change_it() {
    let users = Service::default().instance(&[1]);
    let wallet = users.open("ada").await.unwrap().wallet().clone();
    users.open("eve").await.unwrap();

    wallet.put(crate::Record::new("opaque", "licence", b"B".to_vec())).await.unwrap();
    drop(wallet);
    users.open("ada").await.unwrap().wallet().push().await.unwrap();

    assert!(users.open("ada").await.unwrap().get("licence").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn concurrent_requests_of_more_users_than_fit_lose_no_local_change() {
    const NAMES: [&str; 3] = ["ada", "bob", "eve"];
    let users = Service::default().instance(&[1]);
    let request = async |number: usize| {
        sleep(MS * number as u32).await;
        let record = crate::Record::new("opaque", number.to_string(), b"B".to_vec());
        let wallet = users.open(NAMES[number % 3]).await?.wallet().clone();
        sleep(5 * MS).await;
        Ok::<_, UsersError>(wallet.put(record).await?)
    };

    try_join_all((0..30).map(request)).await.unwrap();

    for name in NAMES {
        let store = users.open(name).await.unwrap();
        assert_eq!(store.wallet().push().await.unwrap().written, 10, "{name}");
    }
    users.open("new").await.unwrap();
    assert_eq!(users.0.slots.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_the_row_loses_no_unpushed_change() {
    let service = Service::default();
    let (users, job) = (service.instance(&[1]), service.instance(&[1]));
    let record = crate::Record::new("opaque", "licence", b"B".to_vec());
    users.open("ada").await.unwrap().wallet().put(record).await.unwrap();

    job.forget_recovery_code("ada").await.unwrap();
    users.open("ada").await.unwrap().wallet().push().await.unwrap();

    assert!(job.open("ada").await.unwrap().get("licence").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_change_of_the_row_during_an_outage_loses_no_unpushed_change() {
    let service = Service::default();
    let (users, job) = (service.instance(&[1]), service.instance(&[1]));
    let record = crate::Record::new("opaque", "licence", b"B".to_vec());
    users.open("ada").await.unwrap().wallet().put(record).await.unwrap();

    service.cluster.set_reachable(false);
    job.forget_recovery_code("ada").await.unwrap();
    assert!(users.open("ada").await.is_err());
    service.cluster.set_reachable(true);
    users.open("ada").await.unwrap();

    assert!(job.open("ada").await.unwrap().get("licence").await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn unpushed_changes_do_not_keep_an_instance_from_an_accepted_restore() {
    let service = Service::default();
    let users = service.instance(&[1]);
    let store = users.open("ada").await.unwrap();
    let backup = service.cluster.state().wallets.clone();
    store.put("lost", "").await.unwrap();
    store.wallet().put(crate::Record::new("opaque", "unpushed", [])).await.unwrap();
    service.cluster.state().wallets = backup;

    service.instance(&[1]).accept_restore("ada").await.unwrap();

    assert_eq!(users.open("ada").await.unwrap().get("lost").await.unwrap(), None);
}

/// An operator who reads that the changes are dropped may restart the only instance that can heal the wallet.
#[tokio::test(start_paused = true)]
async fn the_log_reports_dropped_changes_only_when_they_are_gone() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let has_warned = || std::fs::read_to_string(&log).unwrap().contains("unpushed changes dropped");
    // With one subscriber only, `tracing` lets the threads of other tests turn events off for good.
    let _second = tracing::Dispatch::new(NoSubscriber::new());
    let _guard = tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).set_default();

    let service = Service::default();
    let users = service.instance(&[1]);
    let store = users.open("ada").await.unwrap();
    let backup = service.cluster.state().wallets.clone();
    store.put("lost", "").await.unwrap();
    store.wallet().put(crate::Record::new("opaque", "unpushed", [])).await.unwrap();
    users.forget_recovery_code("ada").await.unwrap();
    service.cluster.state().wallets = backup;

    assert!(users.open("ada").await.is_err());
    assert!(!has_warned());

    users.accept_restore("ada").await.unwrap();
    users.open("ada").await.unwrap();
    assert!(has_warned());
}

#[test]
fn the_row_is_frozen() {
    let row = UserRow {
        revision: 7,
        is_created: true,
        key_id: "id".into(),
        state: vec![5],
        code: Some(vec![6]),
    };
    assert_eq!(
        hex::encode(row.encode()),
        "484675730100000000000000070100026964000105000106517fd977"
    );
}

proptest! {
    #[test]
    fn only_an_intact_row_parses(
        revision: i64, is_created: bool, key_id: String, state: Vec<u8>, code: Option<[u8; 9]>, place: prop::sample::Index,
    ) {
        let row = UserRow { revision, is_created, key_id, state, code: code.map(Vec::from) };
        let mut bytes = row.encode();
        prop_assert!(UserRow::parse(&bytes).unwrap() == row);
        *place.get_mut(&mut bytes) ^= 1;
        prop_assert!(UserRow::parse(&bytes).is_err());
    }
}
