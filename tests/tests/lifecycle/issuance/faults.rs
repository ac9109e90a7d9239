//! An issuer that fails, refuses or answers oddly at each step of an issuance.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use client::{HolderOptions, Update};
use issuer::{Format, OfferOptions, Settings};
use serde_json::json;

use super::scene::Scene;
use super::{assert_fails, assert_presents, assert_renewed, new_wallet, receive};
use crate::lifecycle::support::{ERIKA, PASSING_FAULTS, World, answer, query, refusal};

const NAME: &str = "Specimen PID";

/// There is no refresh token that could make up for a lost transaction.
#[tokio::test(flavor = "multi_thread")]
async fn after_a_passing_fault_at_any_step_the_offer_is_unused_or_its_record_gets_the_copies() {
    let world = World::with(1, Settings { refresh_tokens: false, ..Settings::default() }).await;
    for (status, body) in PASSING_FAULTS {
        let wallet = new_wallet(&world.cluster).await;
        let scene = Scene::new(world.issuer.clone(), &wallet);
        for step in 0.. {
            let left = Arc::new(AtomicI32::new(step));
            let counted = left.clone();
            scene.filter(move |_| {
                (counted.fetch_sub(1, Ordering::SeqCst) == 0).then(|| answer(status, body))
            });
            let link =
                world.issuer.offer(OfferOptions { deferred: true, ..OfferOptions::default() });

            if receive(&scene.holder, &link).await.is_err() && wallet.get(NAME).is_err() {
                receive(&scene.holder, &link).await.unwrap();
            }
            world.issuer.deliver(ERIKA).unwrap();
            if !matches!(scene.holder.renew(NAME).await, Ok(Update::Renewed { .. })) {
                assert_renewed(scene.holder.renew(NAME).await);
            }

            assert_eq!(wallet.list().unwrap().len(), 1, "{status} {body} at step {step}");
            wallet.delete(NAME).await.unwrap();
            if left.load(Ordering::SeqCst) >= 0 {
                assert!(step > 8);
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_final_refusal_keeps_the_copies_and_asks_for_a_login() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let scene = Scene::new(world.issuer.clone(), &wallet);
    scene.receive().await.unwrap();
    let refuse =
        |code| scene.filter(move |it| (it.uri().path() == "/credential").then(|| refusal(code)));

    refuse("unheard_of");
    assert_fails(scene.holder.renew(NAME).await, "unheard_of", "no stored copy is lost");
    assert_eq!(scene.holder.update().await.unwrap(), []);
    refuse("credential_request_denied");
    assert!(matches!(scene.holder.renew(NAME).await, Ok(Update::NeedsLogin { .. })));
    assert_fails(scene.receive().await, "credential_request_denied", "that is final");

    assert_eq!(wallet.list().unwrap().len(), 1);
    assert_presents(&world, &wallet.holder(HolderOptions::default()).unwrap(), Format::SdJwt).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_above_the_size_of_a_record_keeps_the_copies_that_fit() {
    let world = World::start().await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    let claims = Some(json!({ "picture": "a".repeat(3_000_000) }));
    let link = world.issuer.offer(OfferOptions { claims, ..OfferOptions::default() });

    let received = receive(&scene.holder, &link).await.unwrap().remove(0);

    assert_eq!((received.copies, received.is_deferred, received.is_pushed), (1, false, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn valid_copies_give_way_neither_to_expired_ones_nor_to_those_of_a_later_date() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let scene = Scene::new(world.issuer.clone(), &wallet);
    scene.receive().await.unwrap();
    let date = |claim: &'static str, time_s: u64| {
        let issuer = world.issuer.clone();
        scene.edit("/credential", move |body| {
            let (jwt, disclosures) =
                body["credentials"][0]["credential"].as_str().unwrap().split_once('~').unwrap();
            let mut claims =
                crypto::jws::json(jwt.split('.').nth(1).unwrap().as_bytes()).unwrap().unwrap();
            claims[claim] = time_s.into();
            let jwt = issuer.signer().jwt("dc+sd-jwt", &claims).unwrap();
            body["credentials"] = json!([{ "credential": format!("{jwt}~{disclosures}") }]);
        });
    };

    date("exp", 1);
    assert_fails(scene.holder.renew(NAME).await, "invalid_message", "expired already");
    date("nbf", 4_000_000_000);
    assert!(matches!(scene.holder.renew(NAME).await, Ok(Update::Deferred { .. })));

    assert_presents(&world, &wallet.holder(HolderOptions::default()).unwrap(), Format::SdJwt).await;
    let mut record = wallet.get(NAME).unwrap();
    *record.body = str::from_utf8(&record.body).unwrap().replace(":4000000000", ":1").into();
    wallet.put(record.clone()).await.unwrap();
    assert_eq!(wallet.inspect(|it| it.batch_info(&record)).unwrap().unwrap().copies, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deferred_credential_arrives_although_its_token_seems_expired_and_its_configuration_is_gone()
 {
    let world = World::with(1, Settings { refresh_tokens: false, ..Settings::default() }).await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    scene.set("/token", "/expires_in", json!(0));
    let link = world.issuer.offer(OfferOptions { deferred: true, ..OfferOptions::default() });
    receive(&scene.holder, &link).await.unwrap();

    scene.set(super::scene::ISSUER, "/credential_configurations_supported", json!({}));
    world.issuer.deliver(ERIKA).unwrap();

    assert_renewed(scene.holder.renew(NAME).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_the_renewal_that_waits_for_the_cluster() {
    let (world, port) = (World::start().await, tests::free_port());
    let nowhere = world.cluster.settings_for(&[format!("https://{}", port.address())]);
    let wallet = new_wallet(&world.cluster).await;
    let (scene, cut_off) = (Scene::new(world.issuer.clone(), &wallet), wallet.clone());
    scene.receive().await.unwrap();
    scene.edit("/token", move |_| {
        cut_off.reconnect(nowhere.clone()).unwrap();
        let overall = std::time::Duration::from_secs(2);
        cut_off.set_deadlines(client::Deadlines { overall, ..Default::default() }).unwrap();
    });
    scene.holder.renew(NAME).await.unwrap_err();

    let (file, password) = wallet.export_wallet().await.unwrap();

    let moved = new_wallet(&world.cluster).await;
    moved.import_available(&file, password.reveal().as_str()).await.unwrap();
    assert_renewed(Scene::new(world.issuer.clone(), &moved).holder.renew(NAME).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn receive_fails_after_a_server_error_and_a_renewal_collects_the_copies() {
    let world = World::start().await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    scene.filter(|it| (it.uri().path() == "/credential").then(|| answer(500, "")));

    assert_fails(scene.receive().await, "unreachable", "keeps the tokens");

    scene.filter(|_| None);
    assert_renewed(scene.holder.renew(NAME).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_failure_after_the_claims_have_left_says_so() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let holder = wallet.holder(HolderOptions::default()).unwrap();
    receive(&holder, &world.offer()).await.unwrap();
    let scene = Scene::new(world.issuer.clone(), &wallet);
    for (status, code, text) in [
        (400, "http_400", "has the claims"),
        (302, "http_302", "has the claims"),
        (500, "unreachable", "may have the claims"),
    ] {
        let asked = world.verifier.ask(&query(Format::SdJwt, &["given_name"])).await;
        let agreed = holder.request(&asked.link).await.unwrap();
        scene.filter(move |_| Some(answer(status, "")));

        assert_fails(scene.holder.present(agreed).await, code, text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_date_of_cached_metadata_does_not_date_a_proof() {
    let world = World::start().await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    scene.rule(|path, response| {
        if path.contains(".well-known") {
            response.headers_mut().insert("date", "Sun, 06 Nov 1994 08:49:37 GMT".parse().unwrap());
        }
    });

    scene.receive().await.unwrap();

    assert_renewed(scene.holder.renew(NAME).await);
}
