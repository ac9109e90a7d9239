//! Once-only copies where they meet new devices, discarded changes, imports and alternatives.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_finds_the_reserve_empty_gets_its_share_from_one_renewal() {
    let world = World::with(1, Settings { batch_size: 2, ..Settings::default() }).await;
    let (_phone, code) = Device::with(&world, OfferOptions::default()).await;
    assert_eq!(Device::add(&world, &code).await.holder.update().await.unwrap(), []);
    let late = Device::add(&world, &code).await;
    late.has_no_copy(&world).await;

    assert_eq!(late.holder.update().await.unwrap(), [renewed()]);

    assert_eq!(late.holder.update().await.unwrap(), []);
    assert_eq!(late.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_stays_used_when_the_local_changes_are_discarded() {
    let world = World::with(1, Settings { batch_size: 2, ..Settings::default() }).await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    phone.present(&world).await;
    phone.wallet.put(Record::new("opaque", "draft", [])).await.unwrap();

    phone.wallet.discard().await.unwrap();

    assert!(phone.wallet.get("draft").is_err());
    phone.has_no_copy(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_device_bound_credential_has_no_share_until_it_is_renewed() {
    let world = World::start().await;
    let phone = Device::new(&world, world.cluster.create_wallet("phone").await.0);
    let offer = phone.holder.offer(&world.offer()).await.unwrap();
    let options =
        ReceiveOptions { name: Some("pid".into()), device_keys: true, ..ReceiveOptions::default() };
    let access = Access::PreAuthorized { transaction_code: None };
    phone.holder.receive(&offer, access, &options).await.unwrap();
    assert_eq!(phone.present(&world).await.0, CopyUse::Unused);

    let moved = phone.move_to_new_wallet(&world).await;

    moved.has_no_copy(&world).await;
    assert!(moved.holder.update().await.unwrap().contains(&super::renewed()));
    assert_eq!(moved.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_formats_that_the_verifier_accepts_the_one_with_an_unused_copy_is_sent() {
    let world = World::with(1, Settings { batch_size: 1, ..Settings::default() }).await;
    let formats = [Format::SdJwt, Format::Mdoc];
    let both = OfferOptions { formats: formats.into(), ..OfferOptions::default() };
    let (phone, _) = Device::with(&world, both).await;
    phone.present(&world).await;
    let [sd_jwt, mut mdoc] =
        formats.map(|format| query(format, &["family_name"])["credentials"][0].take());
    mdoc["id"] = "mdoc".into();
    let either = json!([{ "options": [["pid"], ["mdoc"]] }]);
    let asked = json!({ "credentials": [sd_jwt, mdoc], "credential_sets": either });

    let request = phone.holder.request(&world.verifier.ask(&asked).await.link).await.unwrap();

    let chosen = &request.credentials[0];
    assert_eq!((chosen.name.as_str(), chosen.copy), ("pid (2)", CopyUse::Unused));
    phone.holder.present(request).await.unwrap();
}
