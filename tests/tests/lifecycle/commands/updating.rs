//! `renew`, and the updates of `watch` and `lost`.

use super::{Device, lines};
use crate::lifecycle::support::{ERIKA, World, query};
use issuer::{Format, Issuer, OfferOptions, Settings};
use serde_json::json;

/// A phone and a tablet with one received credential.
async fn two_devices(world: &World, offer: &str) -> [Device; 2] {
    let phone = Device::create(world).await;
    phone.receive(offer).await;
    [phone, Device::add(world, "tablet").await]
}

async fn watching_devices_get_an_update_and_a_revocation(world: &World, watch: &[&str]) {
    let phone = Device::create(world).await;
    let tablet = Device::add(world, "tablet").await;
    // The tablet's watch is older than the credential.
    let early = tablet.start(watch);
    phone.receive(&world.offer()).await;
    let mut watches = [early, phone.start(watch)];
    watches[0].line(&[r#""changed":["pid"]"#, r#""seq""#]).await;

    world.issuer.update(ERIKA, json!({ "family_name": "Gabler" })).await.unwrap();
    for watch in &mut watches {
        let renewed = watch.json(&[r#""renewed""#, "family_name"]).await;
        let expected =
            json!({ "update": "renewed", "name": "pid", "changed_claims": ["family_name"] });
        assert_eq!(renewed, expected);
    }
    let (_, result) = tablet.present(world, Format::SdJwt, "family_name").await;
    assert!(result.to_string().contains("Gabler"), "{result}");

    world.issuer.revoke(ERIKA).await.unwrap();
    for (watch, device) in watches.iter_mut().zip([&tablet, &phone]) {
        watch.line(&[r#""status":"revoked""#]).await;
        let asked = world.verifier.ask(&query(Format::SdJwt, &["family_name"])).await;
        let present = ["present", &asked.link, "--yes", "--allow-untrusted"];
        device.run(&present).await.failed(1, "revoked");
    }
    assert_eq!(world.issuer.counters().reuses, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn watching_devices_get_changes_through_the_edge() {
    // No poll is due within the test.
    let world = World::with(1, Settings { ttl_s: 3600, ..Settings::default() }).await;
    let watch = ["watch", "--edge", &world.verifier.url];
    watching_devices_get_an_update_and_a_revocation(&world, &watch).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watching_devices_get_changes_by_polling() {
    let world = World::with(1, Settings { ttl_s: 1, ..Settings::default() }).await;
    watching_devices_get_an_update_and_a_revocation(&world, &["watch", "--delay", "0s"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn simultaneous_renewals_use_each_token_once_and_a_refused_one_keeps_the_credential() {
    let world = World::start().await;
    let [phone, tablet] = two_devices(&world, &world.offer()).await;

    for _ in 0..3 {
        let renew = ["renew", "pid"];
        let (one, other) = tokio::join!(phone.run(&renew), tablet.run(&renew));
        assert!(matches!((one.code, other.code), (0, 0 | 3) | (3, 0)), "{one:?} {other:?}");
    }
    let uses = world.issuer.counters().refresh_uses;
    assert!(uses.values().all(|count| *count <= 1) && uses.values().sum::<u32>() >= 3, "{uses:?}");

    // Otherwise the phone may take the tablet's last renewal for its own.
    phone.json(&["pull"]).await;
    world.issuer.end_grants(ERIKA).unwrap();
    let refused = phone.run(&["renew", "pid"]).await;
    assert_eq!(lines(&refused)[0]["updates"][0]["update"], "needs_login");
    refused.failed(1, "`receive --again`");
    tablet.json(&["pull"]).await;
    assert!(tablet.text(&["list"]).await.contains("NEEDS A LOGIN"));
    tablet.present(&world, Format::SdJwt, "given_name").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_renews_at_once_and_a_failing_issuer_ends_neither_lost_nor_watch() {
    let world = World::start().await;
    let (issuer, server) = Issuer::start(0, &world.authority, Settings::default()).await.unwrap();
    let [_, tablet] = two_devices(&world, &issuer.offer(OfferOptions::default())).await;
    let laptop = Device::add(&world, "laptop").await;
    let before = tablet.text(&["get", "pid"]).await;

    let lost = lines(&tablet.run(&["lost", "phone", "--reencrypt"]).await);
    assert!(lost[0]["revoked"].is_string() && lost[2]["resealed"].is_number(), "{lost:?}");
    assert!(lost[1]["updates"].to_string().contains("renewed"), "{lost:?}");
    assert_eq!(issuer.counters().refreshes, 1);
    assert!(!tablet.text(&["get", "pid", "--with-secrets"]).await.contains(&before));

    drop(server);
    let lost = tablet.run(&["lost", "laptop"]).await;
    assert!(lost.code == 0 && lost.err.contains("the device is revoked, but"), "{lost:?}");
    laptop.run(&["pull"]).await.failed(1, "");
    let mut watch = tablet.start(&["watch", "--delay", "0s"]);
    watch.line(&[r#""update":"failed""#]).await;
    tablet.text(&["put", "note", "-"]).await;
    tablet.json(&["push"]).await;
    watch.line(&[r#""seq""#, r#""note""#]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_revokes_the_token_of_the_only_credential_after_its_deletion() {
    let world = World::start().await;
    let [phone, tablet] = two_devices(&world, &world.offer()).await;
    phone.json(&["delete", "pid", "--force"]).await;
    phone.json(&["push"]).await;

    tablet.text(&["lost", "phone"]).await;

    assert_eq!(world.issuer.counters().revocations, 1);
}
