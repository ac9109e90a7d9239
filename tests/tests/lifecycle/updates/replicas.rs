//! Credentials on replicas, which have no disk and share one device.

use std::sync::Arc;

use client::external::{BoxFuture, bytes::Bytes};
use client::{Client, Deadlines, Protection, Sharing, SyncPolicy};

use super::*;

const ACCESS: Access = Access::PreAuthorized { transaction_code: None };

impl Device {
    async fn empty(world: &World) -> Device {
        Device::new(world, world.cluster.create_wallet("service").await.0)
    }

    async fn replica(&self, world: &World) -> Device {
        let client = Client::from_settings(&world.cluster.settings()).unwrap();
        let wallet =
            client.load(&self.wallet.save().unwrap(), &Protection::FileMode).await.unwrap();
        Device { holder: wallet.holder(HolderOptions::default()).unwrap(), wallet }
    }
}

#[track_caller]
fn assert_would_lose<T>(result: Result<T, impl std::fmt::Display>) {
    let error = result.err().expect("the call is refused").to_string();
    assert!(error.contains("would lose"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_refuses_content_that_would_stay_in_its_memory_and_spends_no_offer() {
    let world = World::start().await;
    let saved = Device::empty(&world).await;
    let loaded = saved.replica(&world).await;
    let bound = ReceiveOptions { device_keys: true, ..ReceiveOptions::default() };
    let offer = saved.holder.offer(&world.offer()).await.unwrap();
    let attested = OfferOptions { attested_keys: true, ..OfferOptions::default() };
    let attested = saved.holder.offer(&world.issuer.offer(attested)).await.unwrap();

    for Device { holder, .. } in [&saved, &loaded] {
        assert_would_lose(holder.authorize(&offer, &bound).await);
        assert_would_lose(holder.receive(&offer, ACCESS, &bound).await);
        assert_would_lose(holder.receive(&attested, ACCESS, &ReceiveOptions::default()).await);
    }

    let phone = Device::empty(&world).await;
    let received = phone.holder.receive(&offer, ACCESS, &bound).await.expect("the offer is unused");
    assert_would_lose(phone.wallet.save());
    let file = phone.wallet.kept_here(&received[0].name).unwrap().unwrap();
    let filing = Item::read_all("pid", file.expose()).unwrap()[0].filing(|_| false);
    assert_would_lose(loaded.wallet.add_file(filing).await);
    let (export, password) = phone.wallet.export_wallet().await.unwrap();
    let password = password.text();
    let password = str::from_utf8(password.expose()).unwrap();
    assert_would_lose(loaded.wallet.import_wallet(&export, password).await);
    assert!(loaded.wallet.list().unwrap().is_empty());

    loaded.wallet.put(Record::new("opaque", "note", [])).await.unwrap();
    let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
    assert_would_lose(loaded.wallet.share("note", private).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_does_not_replace_the_device_bound_credential_of_a_phone() {
    let world = World::start().await;
    let (wallet, code) = world.cluster.create_wallet("service").await;
    let replica = Device::new(&world, wallet).replica(&world).await;
    let phone = Device::add(&world, &code).await;
    let offer = phone.holder.offer(&world.offer()).await.unwrap();
    let bound =
        ReceiveOptions { name: Some("pid".into()), device_keys: true, ..ReceiveOptions::default() };
    phone.holder.receive(&offer, ACCESS, &bound).await.unwrap();

    replica.receive(&world, OfferOptions::default()).await;

    let next = replica.replica(&world).await;
    assert_eq!(next.wallet.list().unwrap().len(), 2);
    assert_eq!(next.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_present_at_once_claim_different_copies_without_a_push() {
    let world = World::start().await;
    let (first, _) = Device::with(&world, OfferOptions::default()).await;
    // This entry still waits for a push when the wallet is saved.
    first.present(&world).await;
    let second = first.replica(&world).await;
    first.present(&world).await;

    let (one, other) = tokio::join!(first.present(&world), second.present(&world));

    assert_eq!([one.0, other.0], [CopyUse::Unused; 2]);
    let Device { wallet, .. } = second.replica(&world).await;
    let batch = wallet.batch_info(&wallet.get("pid").unwrap()).unwrap().unwrap();
    assert_eq!(batch.copies - batch.unused, 4);
    let outcomes = wallet.transactions().unwrap().into_iter().map(|entry| entry.outcome);
    assert_eq!(Vec::from_iter(outcomes), [client::Outcome::Sent; 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_cluster_a_replica_spends_neither_an_offer_nor_a_copy() {
    let mut world = World::start().await;
    let (first, _) = Device::with(&world, OfferOptions::default()).await;
    let Device { wallet, holder } = first.replica(&world).await;
    let (offer, options) = (holder.offer(&world.offer()).await.unwrap(), ReceiveOptions::default());
    let verification = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
    let agreed = holder.request(&verification.link).await.unwrap();
    let overall = Duration::from_millis(200);
    wallet.set_deadlines(Deadlines { overall, ..Deadlines::default() }).unwrap();
    world.cluster.kill(0);

    let received = holder.receive(&offer, ACCESS, &options).await;
    let presented = holder.present(agreed).await;

    assert_eq!(received.unwrap_err().class(), client::Class::Unavailable);
    assert_eq!(presented.unwrap_err().class(), client::Class::Unavailable);
    assert_eq!(wallet.transactions().unwrap(), []);
    world.cluster.start_node(0).await;
    assert!(first.holder.receive(&offer, ACCESS, &options).await.unwrap()[0].is_pushed);
}

/// An issuer with which each request cuts a client off from its cluster.
struct Outage {
    issuer: crate::lifecycle::support::InMemory,
    client: Client,
    nowhere: client::Settings,
}

impl client::Http for Outage {
    fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<http::Response<Bytes>, String>> {
        self.client.set_settings(&self.nowhere).unwrap();
        self.issuer.send(request, limit)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_replica_stores_a_credential_once_the_cluster_is_back() {
    let (world, port) = (World::start().await, tests::free_port());
    let first = Device::empty(&world).await;
    let offer = first.holder.offer(&world.offer()).await.unwrap();
    let client = Client::from_settings(&world.cluster.settings()).unwrap();
    let wallet = client.load(&first.wallet.save().unwrap(), &Protection::FileMode).await.unwrap();
    let overall = Duration::from_secs(2);
    wallet.set_deadlines(Deadlines { overall, ..Deadlines::default() }).unwrap();
    let outage = Arc::new(Outage {
        issuer: crate::lifecycle::support::InMemory(world.issuer.router()),
        client: client.clone(),
        nowhere: world.cluster.settings_for(&[format!("https://{}", port.address())]),
    });
    let holder =
        wallet.holder(HolderOptions { http: Some(outage), ..HolderOptions::default() }).unwrap();
    let received = holder.receive(&offer, ACCESS, &ReceiveOptions::default()).await.unwrap();
    assert!(!received[0].is_pushed);

    drop((wallet, holder));
    client.set_settings(&world.cluster.settings()).unwrap();

    tests::eventually("the credential arrives", async || {
        first.wallet.pull().await.unwrap();
        first.wallet.get(&received[0].name).is_ok()
    })
    .await;
}
