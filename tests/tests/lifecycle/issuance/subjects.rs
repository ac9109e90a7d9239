//! Credentials about different people stay apart, whatever their names.

use std::sync::atomic::{AtomicUsize, Ordering};

use client::{
    Access, HolderOptions, ReceiveOptions, Received, SharedWallet, Sharing, SyncPolicy, Update,
};
use issuer::{Format, OfferOptions, Settings};
use serde_json::{Value, json};

use super::scene::Scene;
use super::{assert_presents, assert_renewed, new_wallet, receive};
use crate::lifecycle::support::{ERIKA, World, answer};

fn about(name: &str) -> OfferOptions {
    OfferOptions { claims: Some(json!({ "given_name": name })), ..OfferOptions::default() }
}

async fn receive_card(
    world: &World,
    wallet: &SharedWallet,
    offer: OfferOptions,
    device_keys: bool,
) -> Received {
    let holder = wallet.holder(HolderOptions::default()).unwrap();
    let offer = holder.offer(&world.issuer.offer(offer)).await.unwrap();
    let options =
        ReceiveOptions { name: Some("card".into()), device_keys, ..ReceiveOptions::default() };
    let access = Access::PreAuthorized { transaction_code: None };
    holder.receive(&offer, access, &options).await.unwrap().remove(0)
}

/// The given name in each record with copies, in the order of the records' names.
fn people(wallet: &SharedWallet) -> Vec<String> {
    let records = wallet.list().unwrap().into_iter().filter_map(|info| info.record);
    let files = records.filter_map(|record| wallet.inspect(|it| it.content(&record)).unwrap());
    let items =
        files.flat_map(|file| client::credential::Item::read_all("", file.expose()).unwrap());
    let claims = items.flat_map(|it| it.details().map(|it| it.claims.clone()).unwrap_or_default());
    claims
        .filter(|it| it.name == "given_name")
        .map(|it| it.value.to_string().replace('"', ""))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_passes_only_to_delivered_copies_about_the_same_subject() {
    let world = World::start().await;
    for device_keys in [false, true] {
        let wallet = new_wallet(&world.cluster).await;
        let holder = wallet.holder(HolderOptions::default()).unwrap();
        receive_card(&world, &wallet, about("Lena"), device_keys).await;

        let parent = receive_card(&world, &wallet, about("Erika"), false).await;
        assert!(parent.name == "card (2)" && parent.notes[0].ends_with("given_name"), "{parent:?}");
        assert_eq!(receive_card(&world, &wallet, about("Lena"), false).await.name, "card");
        let deferred =
            receive_card(&world, &wallet, OfferOptions { deferred: true, ..about("Lena") }, false)
                .await;
        assert_renewed(holder.renew("card").await);
        world.issuer.deliver(ERIKA).unwrap();
        let update = holder.renew(&deferred.name).await.unwrap();

        assert!(matches!(&update, Update::Renewed { name, .. } if name == "card"), "{update:?}");
        assert_eq!(people(&wallet), ["Lena", "Erika"]);
        assert_eq!(wallet.list().unwrap().len(), 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_devices_that_choose_one_name_keep_both_credentials() {
    let (world, port) = (World::start().await, tests::free_port());
    let nowhere = world.cluster.settings_for(&[format!("https://{}", port.address())]);
    let clash = async |settled: Option<Option<usize>>, device_keys| {
        let (tablet, code) = world.cluster.create_wallet("tablet").await;
        let (tablet, phone) =
            (tablet.into_shared(), world.cluster.add_device(&code, "phone").await.into_shared());
        let of = |name: &str| OfferOptions { holder: name.into(), ..about(name) };
        receive_card(&world, &tablet, of("Erika"), false).await;
        phone.reconnect(nowhere.clone()).unwrap();
        receive_card(&world, &phone, of("Lena"), device_keys).await;
        phone.reconnect(world.cluster.settings()).unwrap();
        phone.push().await.unwrap();
        tablet.pull().await.unwrap();

        if let Some(take) = settled {
            phone.settle("card", take).await.unwrap();
        }
        for device in [&phone, &tablet] {
            device.holder(HolderOptions::default()).unwrap().update().await.unwrap();
            device.push().await.unwrap();
        }

        phone.pull().await.unwrap();
        let mut found = people(&phone);
        found.sort();
        found.dedup();
        assert_eq!(found, ["Erika", "Lena"], "{settled:?} {device_keys}");
    };
    tokio::join!(
        clash(None, false),
        clash(None, true),
        clash(Some(None), false),
        clash(Some(Some(1)), false)
    );
}

/// Each token response has the next list of people, under new identifiers. One without a town fails.
async fn grant_data_sets(
    people: &'static [&'static [&'static str]],
) -> (World, SharedWallet, Scene) {
    let world =
        World::with(1, Settings { credential_identifiers: true, ..Settings::default() }).await;
    let wallet = new_wallet(&world.cluster).await;
    let (scene, issuer, tokens) =
        (Scene::new(world.issuer.clone(), &wallet), world.issuer.clone(), AtomicUsize::new(0));
    scene.edit("/token", move |body| {
        let count = tokens.fetch_add(1, Ordering::SeqCst);
        body["expires_in"] = 0.into();
        body["authorization_details"][0]["credential_identifiers"] =
            people[count].iter().map(|person| format!("{person} {count}")).collect();
    });
    scene.filter(move |request| {
        let mut body: Value = serde_json::from_slice(request.body()).ok()?;
        let [name, town, _] =
            Vec::from_iter(body["credential_identifier"].as_str()?.split(' '))[..]
        else {
            return Some(answer(404, ""));
        };
        // An offer sets the claims of the holder.
        let claims = Some(json!({ "given_name": name, "town": town }));
        issuer.offer(OfferOptions { claims, ..OfferOptions::default() });
        body["credential_identifier"] = "pid-sd-jwt-1".into();
        *request.body_mut() = body.to_string().into();
        None
    });
    (world, wallet, scene)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_data_set_is_received_and_keeps_its_subject_when_identifiers_and_order_change() {
    let grants: &[&[_]] =
        &[&["Lena Ulm", "Paul Ulm"], &["Paul Kiel", "Lena Kiel"], &["Paul Ulm"], &["Paul Ulm"]];
    let (world, wallet, scene) = grant_data_sets(grants).await;

    let received = receive(&scene.holder, &world.offer()).await.unwrap();
    assert_renewed(scene.holder.renew(&received[0].name).await);
    assert!(matches!(scene.holder.renew(&received[0].name).await, Ok(Update::NeedsLogin { .. })));
    assert_renewed(scene.holder.renew(&received[1].name).await);

    assert_eq!(people(&wallet), ["Lena", "Paul"]);
    assert_presents(&world, &wallet.holder(HolderOptions::default()).unwrap(), Format::SdJwt).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_set_that_has_failed_does_not_get_the_copies_of_another() {
    let (world, wallet, scene) =
        grant_data_sets(&[&["Lena Ulm", "Paul"], &["Paul Ulm", "Lena Ulm"]]).await;
    let received = receive(&scene.holder, &world.offer()).await.unwrap();

    assert_renewed(scene.holder.renew(&received[1].name).await);

    assert_eq!(people(&wallet), ["Lena", "Paul"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_data_set_of_a_grant_follows_its_person_and_no_other() {
    let (_world, wallet, scene) =
        grant_data_sets(&[&["Lena Ulm"], &["Lena Kiel"], &["Paul Kiel"]]).await;
    let name = scene.receive().await.unwrap().name;

    assert_renewed(scene.holder.renew(&name).await);
    assert!(matches!(scene.holder.renew(&name).await, Ok(Update::NeedsLogin { .. })));

    assert_eq!(people(&wallet), ["Lena"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_replaced_credential_is_revoked_after_an_earlier_or_a_later_loss() {
    let world = World::start().await;
    for (is_lost_first, revocations) in [(true, 1), (false, 2)] {
        let (wallet, code) = world.cluster.create_wallet("tablet").await;
        let wallet = wallet.into_shared();
        let scene = Scene::new(world.issuer.clone(), &wallet);
        receive_card(&world, &wallet, about("Lena"), false).await;
        let batch: Value = serde_json::from_slice(&wallet.get("card").unwrap().body).unwrap();
        let token = batch["access"]["grant"]["refresh_token"].as_str().unwrap();
        let lost = world.cluster.add_device(&code, "lost").await.into_shared().device();

        for is_loss in [is_lost_first, !is_lost_first] {
            match is_loss {
                true => wallet.revoke(lost).await.unwrap(),
                false => drop(receive_card(&world, &wallet, about("Lena"), false).await),
            }
        }
        scene.holder.update().await.unwrap();

        let sent = scene.sent("/revoke");
        assert!(str::from_utf8(sent[0].body()).unwrap().contains(token));
        assert_eq!(sent.len(), revocations);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_device_only_record_gets_the_newest_token_before_the_shared_one_is_deleted() {
    let world = World::start().await;
    let (tablet, code) = world.cluster.create_wallet("tablet").await;
    let tablet = tablet.into_shared();
    receive_card(&world, &tablet, about("Lena"), false).await;
    let phone = world.cluster.add_device(&code, "phone").await.into_shared();
    assert_renewed(tablet.holder(HolderOptions::default()).unwrap().renew("card").await);
    let sharing = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
    phone.share("card", sharing).await.unwrap();
    phone.push().await.unwrap();

    phone.delete("card").await.unwrap();

    assert_renewed(
        phone.holder(HolderOptions::default()).unwrap().renew("card (this device)").await,
    );
}
