//! Renewals and presentations where they meet other features: failover, restore, revocation, export and edits.

use std::time::Duration;

use client::credential::Item;
use client::credential::status::Status;
use client::{
    Access, CopyUse, Holder, HolderOptions, LogEntry, ReceiveOptions, Record, RecoveryCode,
    SharedWallet, Update, Updates, Wallet,
};
use futures::{StreamExt, future::join_all};
use issuer::{Content, Format, OfferOptions, Settings};
use serde_json::{Value, json};
use tests::{ClusterPlan, PATIENCE, eventually};

use crate::lifecycle::support::{ERIKA, World, query};

mod copies;
mod log;
mod policies;
mod replicas;
mod undo;

struct Device {
    wallet: SharedWallet,
    holder: Holder,
}

impl Device {
    fn new(world: &World, wallet: Wallet) -> Device {
        let wallet = wallet.into_shared();
        let (edge, delay) = (Some(world.verifier.url.clone()), Duration::from_millis(100));
        Device {
            holder: wallet
                .holder(HolderOptions { edge, delay, ..HolderOptions::default() })
                .unwrap(),
            wallet,
        }
    }

    /// A new wallet with the offer's credentials under the names `pid` and `pid (2)`.
    async fn with(world: &World, offer: OfferOptions) -> (Device, RecoveryCode) {
        let (wallet, code) = world.cluster.create_wallet("phone").await;
        let device = Device::new(world, wallet);
        device.receive(world, offer).await;
        (device, code)
    }

    async fn receive(&self, world: &World, offer: OfferOptions) {
        let offer = self.holder.offer(&world.issuer.offer(offer)).await.unwrap();
        let options = ReceiveOptions { name: Some("pid".into()), ..ReceiveOptions::default() };
        self.holder
            .receive(&offer, Access::PreAuthorized { transaction_code: None }, &options)
            .await
            .unwrap();
    }

    async fn add(world: &World, code: &RecoveryCode) -> Device {
        Device::new(world, world.cluster.add_device(code, "tablet").await)
    }

    async fn move_to_new_wallet(&self, world: &World) -> Device {
        let (file, password) = self.wallet.export_wallet().await.unwrap();
        let (mut wallet, _) = world.cluster.create_wallet("new").await;
        let password = password.text();
        wallet.transfer_mut().import(&file, str::from_utf8(password.expose()).unwrap()).unwrap();
        Device::new(world, wallet)
    }

    async fn present(&self, world: &World) -> (CopyUse, Value) {
        let verification = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        let presentation = self.holder.request(&verification.link).await.unwrap();
        let copy_use = presentation.credentials[0].copy;
        self.holder.present(presentation).await.unwrap();
        let mut result = world.verifier.result(&verification).await;
        assert_eq!(result["result"], "valid", "{result}");
        (copy_use, result["credentials"][0]["claims"]["family_name"].take())
    }

    async fn refusal(&self, world: &World) -> String {
        let verification = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        self.holder.request(&verification.link).await.unwrap_err().to_string()
    }

    async fn has_no_copy(&self, world: &World) {
        let verification = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        let borrowed = self.holder.request(&verification.link).await.unwrap();
        assert_eq!(self.holder.present(borrowed).await.unwrap_err().code(), "share_used");
    }

    async fn renews(&self, name: &str) {
        let update = self.holder.renew(name).await.unwrap();
        assert!(matches!(update, Update::Renewed { .. }), "{update:?}");
    }
}

async fn next(updates: &mut Updates) -> Update {
    tokio::time::timeout(PATIENCE, updates.next()).await.unwrap().unwrap().unwrap()
}

fn renewed() -> Update {
    Update::Renewed { name: "pid".into(), changed_claims: Vec::new() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watching_device_renews_before_expiry_and_when_few_copies_are_left() {
    // Four copies are the phone's share.
    let world = World::with(1, Settings { batch_size: 6, ..Settings::default() }).await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    for _ in 0..2 {
        phone.present(&world).await;
    }
    assert_eq!(phone.holder.update().await.unwrap(), []);
    let mut updates = phone.holder.updates();
    phone.present(&world).await;
    assert_eq!(next(&mut updates).await, renewed());
    assert_eq!(world.issuer.counters().refreshes, 1);

    let (brief, _) =
        Device::with(&world, OfferOptions { lifetime_s: 5, ..OfferOptions::default() }).await;
    assert_eq!(next(&mut brief.holder.updates()).await, renewed());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_updates_of_a_revoked_device_end_with_its_refusal() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let lost = Device::add(&world, &code).await;
    let mut updates = lost.holder.updates();
    world.issuer.suspend(ERIKA).await.unwrap();
    next(&mut updates).await;
    // Only a running watch brings this record.
    tests::push_record(&mut world.cluster.add_device(&code, "laptop").await, "note", "new").await;
    tests::until("the note arrives", async || lost.wallet.get("note").ok()).await;

    let id = lost.wallet.device();
    phone.wallet.revoke(id).await.unwrap();

    let rest = tokio::time::timeout(PATIENCE, updates.collect::<Vec<_>>()).await.unwrap();
    assert!(rest.last().unwrap().as_ref().unwrap_err().to_string().contains("revoked"), "{rest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn withdrawn_and_expired_credentials_are_not_presented_also_after_consent() {
    let world = World::with(1, Settings { refresh_tokens: false, ..Settings::default() }).await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let verification = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
    let agreed = phone.holder.request(&verification.link).await.unwrap();

    world.issuer.suspend(ERIKA).await.unwrap();
    phone.holder.update().await.unwrap();

    assert_eq!(phone.holder.present(agreed).await.unwrap_err().code(), "no_credential");
    // The tablet has read no list.
    let tablet = Device::add(&world, &code).await;
    let status = tablet.wallet.inspect(|wallet| wallet.status(&wallet.get("pid")?));
    assert_eq!(status.unwrap().unwrap().status, Status::Suspended);
    world.issuer.revoke(ERIKA).await.unwrap();
    assert!(tablet.refusal(&world).await.contains("\"pid\" is revoked"));
    let (old, _) =
        Device::with(&world, OfferOptions { lifetime_s: 0, ..OfferOptions::default() }).await;
    assert!(old.refusal(&world).await.contains("\"pid\" is expired"));
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_that_renew_two_credentials_of_one_grant_use_each_token_once_while_the_leader_is_killed()
 {
    let mut world = World::with(3, Settings { batch_size: 2, ..Settings::default() }).await;
    let (phone, code) = Device::with(
        &world,
        OfferOptions { formats: vec![Format::SdJwt, Format::Mdoc], ..OfferOptions::default() },
    )
    .await;
    let devices = [Device::add(&world, &code).await, Device::add(&world, &code).await, phone];
    let issuer = world.issuer.clone();
    let renew = |(device, name): (&Device, &'static str)| {
        let (holder, issuer) = (device.holder.clone(), issuer.clone());
        tokio::spawn(async move {
            while issuer.counters().refreshes < 8 {
                holder.renew(name).await.unwrap();
            }
        })
    };
    let tasks = Vec::from_iter(devices.iter().zip(["pid", "pid (2)", "pid"]).map(renew));

    let leader = world.cluster.leader().await;
    tests::eventually("two renewals", async || issuer.counters().refreshes >= 2).await;
    world.cluster.kill(leader);

    tokio::time::timeout(PATIENCE, join_all(tasks))
        .await
        .unwrap()
        .into_iter()
        .for_each(Result::unwrap);
    assert!(issuer.counters().refresh_uses.values().all(|uses| *uses == 1));
    devices[0].renews("pid (2)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_revocation_elsewhere_a_watching_device_renews_and_revokes_a_token_that_does_not_rotate()
 {
    let world = World::with(1, Settings { rotates: false, ..Settings::default() }).await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let (lost, other) = (Device::add(&world, &code).await, Device::add(&world, &code).await);
    let mut updates = phone.holder.updates();

    let lost = lost.wallet.device();
    other.wallet.revoke(lost).await.unwrap();

    assert_eq!(next(&mut updates).await, renewed());
    let update = next(&mut updates).await;
    assert!(
        matches!(&update, Update::NeedsLogin { reason, .. } if reason.contains("has revoked its refresh token")),
        "{update:?}"
    );
    assert_eq!(world.issuer.counters().revocations, 1);
    phone.present(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healed_wallet_has_the_newest_token_after_a_restore() {
    let world = World::start().await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    world.cluster.back_up().await;
    phone.renews("pid").await;
    world.cluster.write_journal().await;
    let restored = ClusterPlan::of(1).start_with_key_of(&world.cluster).await;
    restored.restore_with_journal(&world.cluster, "").await.succeeded();
    phone.wallet.reconnect(restored.settings()).unwrap();

    assert_eq!(phone.holder.renew("pid").await.unwrap_err().code(), "rollback");
    phone.wallet.heal("", true).await.unwrap();

    phone.renews("pid").await;
    assert_eq!(world.issuer.counters().reuses, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_keep_the_edits_of_a_stale_device_and_push_no_other_record() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let tablet = Device::add(&world, &code).await;
    let mut edited = tablet.wallet.get("pid").unwrap();
    edited.fields.insert("colour".into(), "red".into());
    tablet.wallet.put(edited).await.unwrap();
    tablet.wallet.put(Record::new("opaque", "draft", *b"private")).await.unwrap();
    world.issuer.update(ERIKA, json!({ "family_name": "Gabler" })).await.unwrap();
    let changed =
        Update::Renewed { name: "pid".into(), changed_claims: vec!["family_name".into()] };
    assert_eq!(phone.holder.update().await.unwrap().last(), Some(&changed));

    assert_eq!(tablet.holder.update().await.unwrap(), [changed]);
    tablet.renews("pid").await;

    phone.wallet.pull().await.unwrap();
    let record = phone.wallet.get("pid").unwrap();
    assert_eq!((record.fields["colour"].as_str(), record.conflicts.len()), ("red", 0));
    assert!(phone.wallet.get("draft").is_err());
    assert_eq!(phone.present(&world).await.1, "Gabler");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_wallet_knows_its_used_copies_and_renews() {
    let world = World::with(1, Settings { batch_size: 2, ..Settings::default() }).await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    phone.present(&world).await;

    let moved = phone.move_to_new_wallet(&world).await;

    let batch = moved.wallet.inspect(|wallet| wallet.batch_info(&wallet.get("pid")?));
    assert_eq!(batch.unwrap().unwrap().unused, 1);
    moved.has_no_copy(&world).await;
    moved.renews("pid").await;
    assert_eq!(moved.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_from_a_file_is_presented_with_its_imported_key() {
    let world = World::start().await;
    let scalar = client::Secret32::new(&[7; 32]);
    let holder = *crypto::es256::SoftwareKey::from_bytes(scalar).unwrap().public();
    let mut jwk = crypto::jwk::encode(&holder);
    jwk["d"] = crypto::jws::encode([7; 32]).into();
    let content = Content {
        issuer: world.issuer.url().into(),
        credential_type: issuer::VCT.into(),
        claims: issuer::specimen(),
        holder,
        validity_s: 0..4_000_000_000,
        status: None,
    };
    let files =
        [("card", world.issuer.signer().sd_jwt(&content).unwrap()), ("key", jwk.to_string())];
    let (mut wallet, _) = world.cluster.create_wallet("phone").await;
    for (name, file) in files {
        wallet
            .credentials_mut()
            .add(Item::read_all(name, file.as_bytes()).unwrap()[0].filing(|_| true))
            .unwrap();
    }
    let phone = Device::new(&world, wallet);

    assert_eq!(
        [phone.present(&world).await.0, phone.present(&world).await.0],
        [CopyUse::Unused, CopyUse::Reused]
    );
}

/// The files are frozen: a new version of a format gets a new one.
#[tokio::test(flavor = "multi_thread")]
async fn all_formats_of_batches_and_of_the_log_open() {
    let world = World::start().await;
    let (mut wallet, _) = world.cluster.create_wallet("phone").await;
    for (name, file) in
        [("pid", &include_bytes!("batch-1.json")[..]), ("card", include_bytes!("batch-2.json"))]
    {
        wallet
            .credentials_mut()
            .add(Item::read_all(name, file).unwrap()[0].filing(|_| false))
            .unwrap();

        let record = wallet.get(name).unwrap();
        assert_eq!(*record.body, file);
        let batch = wallet.credentials().batch(&record).unwrap().unwrap();
        assert_eq!((batch.copies, batch.is_renewable, batch.is_deferred), (1, true, name == "pid"));
    }
    let entry = include_str!("log-1.json");
    assert_eq!(
        serde_json::to_string(&serde_json::from_str::<LogEntry>(entry).unwrap()).unwrap(),
        entry
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_a_cluster_does_not_know_still_presents() {
    let (world, other) = tokio::join!(World::start(), tests::TestCluster::start(1));
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    phone.wallet.reconnect(other.settings()).unwrap();

    assert_eq!(phone.wallet.pull().await.unwrap_err().code(), "member_inactive");

    assert_eq!(phone.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_knows_of_its_revocation_or_of_the_erasure_presents_nothing() {
    let world = World::start().await;
    for cause in ["member_inactive", "erased"] {
        let (phone, code) = Device::with(&world, OfferOptions::default()).await;
        let tablet = Device::add(&world, &code).await;
        let asked = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        let agreed = phone.holder.request(&asked.link).await.unwrap();
        match cause {
            "erased" => tablet.wallet.erase(&code).await.unwrap(),
            _ => tablet.wallet.revoke(phone.wallet.device()).await.map(drop).unwrap(),
        }

        phone.wallet.pull().await.unwrap_err();

        assert_eq!(phone.holder.present(agreed).await.unwrap_err().code(), cause);
        assert_eq!(phone.holder.request(&asked.link).await.unwrap_err().code(), cause);
        assert_eq!(phone.wallet.transactions().unwrap(), []);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_writes_the_credential_once_also_while_another_device_watches() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let mut updates = Device::add(&world, &code).await.holder.updates();
    let version = || phone.wallet.info("pid").unwrap().version;
    let before = version();

    world.issuer.update(ERIKA, json!({ "family_name": "Gabler" })).await.unwrap();
    while !matches!(next(&mut updates).await, Update::Renewed { .. }) {}
    // A device reports its new copies before it shares them, and has the lease until then.
    eventually("the phone has the renewed credential", async || {
        phone.wallet.pull().await.unwrap();
        version() > before
    })
    .await;
    phone.renews("pid").await;

    assert_eq!(version(), before + 2);
}
