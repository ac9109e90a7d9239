//! Received credentials that a device keeps to itself, replaces, or does not store.

use client::{Sharing, SyncPolicy};

use super::*;

impl Device {
    async fn set_policy(&self, name: &str, policy: SyncPolicy) {
        self.wallet.share(name, Sharing { policy, ..Sharing::default() }).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_that_becomes_device_only_keeps_its_token_and_is_renewed_after_a_loss() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let tablet = Device::add(&world, &code).await;
    phone.set_policy("pid", SyncPolicy::DeviceOnly).await;

    phone.renews("pid").await;

    assert_eq!(tablet.holder.renew("pid").await.unwrap_err().code(), "no_credential");
    let lost = tablet.wallet.device();
    phone.wallet.revoke(lost).await.unwrap();
    assert_eq!(phone.holder.update().await.unwrap(), [renewed()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_does_not_use_a_token_that_it_cannot_replace_in_every_record() {
    let world = World::start().await;
    let both =
        OfferOptions { formats: vec![Format::SdJwt, Format::Mdoc], ..OfferOptions::default() };
    let (phone, code) = Device::with(&world, both).await;
    let tablet = Device::add(&world, &code).await;
    phone.set_policy("pid (2)", SyncPolicy::BackupOnly).await;
    phone.wallet.push().await.unwrap();

    let refused = tablet.holder.renew("pid").await;

    assert_eq!(world.issuer.counters().refreshes, 0, "{refused:?}");
    assert!(refused.unwrap_err().to_string().contains("does not store"));
    phone.renews("pid").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_issuance_replaces_the_old_one_also_on_a_device_that_is_behind_or_offline() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let tablet = Device::add(&world, &code).await;
    let port = tests::free_port();
    let nowhere = world.cluster.settings_for(&[format!("https://{}", port.address())]);
    for (name, settings) in [("Behind", world.cluster.settings()), ("Offline", nowhere)] {
        tablet.wallet.pull().await.unwrap();
        tablet.renews("pid").await;
        phone.wallet.reconnect(settings).unwrap();
        let mut claims = issuer::specimen();
        claims["issuance_date"] = name.into();

        phone
            .receive(&world, OfferOptions { claims: Some(claims), ..OfferOptions::default() })
            .await;

        phone.wallet.reconnect(world.cluster.settings()).unwrap();
        phone.wallet.push().await.unwrap();
        tablet.wallet.pull().await.unwrap();
        for _ in 0..2 {
            let asked = world.verifier.ask(&query(Format::SdJwt, &["issuance_date"])).await;
            let shown = tablet.holder.request(&asked.link).await.unwrap().credentials.remove(0);
            assert!(shown.claims[0].1.contains(name) && tablet.wallet.list().unwrap().len() == 1);
            tablet.wallet.settle("pid", None).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_that_the_issuer_has_changed_is_not_presented_until_it_is_renewed() {
    let world = World::start().await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;

    world.issuer.update(ERIKA, json!({ "family_name": "Gabler" })).await.unwrap();

    assert!(phone.refusal(&world).await.contains("was changed by its issuer, and needs a renewal"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deferred_copies_whose_keys_a_lost_device_had_are_renewed_when_they_arrive() {
    let world = World::start().await;
    let (phone, code) =
        Device::with(&world, OfferOptions { deferred: true, ..OfferOptions::default() }).await;
    let lost = Device::add(&world, &code).await.wallet.device();
    phone.wallet.revoke(lost).await.unwrap();
    world.issuer.deliver(ERIKA).unwrap();

    let mut updates = phone.holder.updates();

    assert_eq!([next(&mut updates).await, next(&mut updates).await], [renewed(), renewed()]);
    assert_eq!(world.issuer.counters().refreshes, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offer_of_two_formats_replaces_both() {
    let world = World::start().await;
    let both =
        OfferOptions { formats: vec![Format::SdJwt, Format::Mdoc], ..OfferOptions::default() };
    let (phone, _) = Device::with(&world, both.clone()).await;
    world.issuer.revoke(ERIKA).await.unwrap();

    phone.receive(&world, both).await;

    assert_eq!(
        (phone.wallet.list().unwrap().len(), phone.holder.update().await.unwrap()),
        (2, Vec::new())
    );
}
