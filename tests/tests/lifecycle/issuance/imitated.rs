//! The defaults of common issuers and verifiers, imitated from their sources. docs/interoperability.md lists them.

use std::io::Read;
use std::sync::{Arc, Mutex};

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use client::credential::openid4vp::{RegisteredVerifier, link};
use client::{Access, ReceiveOptions, Update};
use crypto::ecdh_es::{self, Encryption, Recipient};
use crypto::es256::SoftwareKey;
use crypto::jws::{self, encode};
use flate2::read::{DeflateDecoder, DeflateEncoder};
use issuer::{Flow, Format, OfferOptions, Settings};
use serde_json::{Value, json};
use sync::random::rng;

use super::attested::Hardware;
use super::scene::{ISSUER, SERVER, Scene};
use super::{assert_fails, assert_presents, assert_renewed, new_wallet, receive};
use crate::lifecycle::support::{ERIKA, World, answer, log_in, query, refusal};

const SHOP: &str = "https://shop.example/answer";

fn read_all(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).unwrap();
    bytes
}

fn bodies(scene: &Scene, part: &str) -> Vec<String> {
    scene.sent(part).iter().map(|it| String::from_utf8_lossy(it.body()).into()).collect()
}

/// Like the EU's pid-issuer, it refuses `jwk` beside an attestation. Like the Python issuer, it encrypts deferred
/// credentials to the key of the first request. With `deflates`, it compresses both ways, like swiyu.
fn require_encryption(scene: &Scene, deflates: bool) {
    let key = SoftwareKey::generate(&mut rng());
    let mut jwk = crypto::jwk::encode(key.public());
    (jwk["kid"], jwk["alg"]) = ("issuer".into(), "ECDH-ES".into());
    let demand = json!({
        "encryption_required": true, "jwks": { "keys": [{ "kty": "RSA" }, jwk] }, "enc_values_supported": ["A128GCM"],
        "alg_values_supported": ["RSA-OAEP", "ECDH-ES"], "zip_values_supported": deflates.then_some(["DEF"]),
    });
    let is_encrypted = |path: &str| ["/credential", "/deferred"].contains(&path);
    let wallet = Arc::new(Mutex::new(None));
    let noted = wallet.clone();
    scene.filter(move |request| {
        is_encrypted(request.uri().path()).then_some(())?;
        let jwe = str::from_utf8(request.body()).unwrap();
        let (content, is_deflated) = ecdh_es::decrypt_any(&key, jwe).unwrap();
        assert_eq!((ecdh_es::key_id(jwe).as_deref(), is_deflated), (Some("issuer"), deflates));
        let content = if deflates {
            read_all(DeflateDecoder::new(content.expose()))
        } else {
            content.expose().into()
        };
        let body: Value = serde_json::from_slice(&content).unwrap();
        let wanted = &body["credential_response_encryption"];
        assert_eq!([&wanted["jwk"]["alg"], &wanted["enc"]], ["ECDH-ES", "A128GCM"]);
        if let Some(proof) = body["proofs"]["jwt"][0].as_str() {
            let header = jws::json(proof.split('.').next()?.as_bytes()).unwrap()?;
            if header["jwk"].is_object() || header["kid"] != "0" {
                return Some(refusal("invalid_proof"));
            }
            *noted.lock().unwrap() =
                Recipient::in_set(&json!({ "keys": [wanted["jwk"]] }), Encryption::A128Gcm);
        }
        *request.body_mut() = content.into();
        let kind =
            request.headers_mut().insert("content-type", "application/json".parse().unwrap());
        assert_eq!(kind.unwrap(), "application/jwt");
        None
    });
    scene.rule(move |path, response| {
        if path.ends_with(ISSUER) {
            let mut metadata: Value = serde_json::from_slice(response.body()).unwrap();
            metadata["credential_request_encryption"] = demand.clone();
            metadata["credential_response_encryption"] = demand.clone();
            *response.body_mut() = metadata.to_string().into();
        } else if is_encrypted(path) && response.status().is_success() {
            let (wallet, body) = (wallet.lock().unwrap().clone().unwrap(), &response.body()[..]);
            let deflated = read_all(DeflateEncoder::new(body, Default::default()));
            let jwe = match deflates {
                true => ecdh_es::encrypt_deflated(&mut rng(), &wallet, &deflated),
                false => ecdh_es::encrypt(&mut rng(), &wallet, &[], &[], body),
            };
            *response.body_mut() = jwe.unwrap().into();
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_that_demands_encryption_and_kid_issues_defers_and_renews() {
    let world = World::with(1, Settings { wallet_attestation: true, ..Settings::default() }).await;
    for deflates in [false, true] {
        let (wallet, hardware) =
            (new_wallet(&world.cluster).await, Hardware::new(&world.authority, false));
        let scene = Scene::with(world.issuer.clone(), &wallet, hardware.options());
        require_encryption(&scene, deflates);
        let offer = OfferOptions {
            flow: Flow::Login,
            attested_keys: true,
            deferred: true,
            ..OfferOptions::default()
        };

        let name = receive(&scene.holder, &world.issuer.offer(offer)).await.unwrap().remove(0).name;
        world.issuer.deliver(ERIKA).unwrap();
        assert_renewed(scene.holder.renew(&name).await);
        assert_renewed(scene.holder.renew(&name).await);

        assert_eq!(scene.sent("/nonce").len(), 3, "only the first request tries jwk");
        assert_presents(&world, &wallet.holder(hardware.options()).unwrap(), Format::SdJwt).await;
    }
}

/// walt.id forbids a client id, and Keycloak needs a registered one.
#[tokio::test(flavor = "multi_thread")]
async fn an_anonymous_offer_gets_no_client_id_and_a_new_login_gets_the_registered_one() {
    let world = World::start().await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    assert_renewed(scene.holder.renew(&scene.receive().await.unwrap().name).await);
    assert!(bodies(&scene, "/token").iter().all(|form| !form.contains("client_id")));

    let login = world.issuer.offer(OfferOptions { flow: Flow::Login, ..OfferOptions::default() });
    let offer = scene.holder.offer(&login).await.unwrap();
    let options = ReceiveOptions { client_id: "registered".into(), ..ReceiveOptions::default() };
    let authorization = &scene.holder.authorize(&offer, &options).await.unwrap();
    let access = Access::Login { authorization, redirect: &log_in(&authorization.url).await };
    let name = scene.holder.receive(&offer, access, &options).await.unwrap().remove(0).name;

    let again = scene.holder.offer_again(&name).await.unwrap();
    let login = scene.holder.authorize(&again, &ReceiveOptions::default()).await.unwrap();
    assert!(
        login.url.ends_with("client_id=registered")
            && again.redirect_uri == Some(options.redirect_uri)
    );
}

/// Keycloak sends a new refresh token, and keeps the old one valid.
#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_lost_device_is_revoked_or_named_whatever_the_issuer_answers() {
    let world = World::with(1, Settings { rotates: false, ..Settings::default() }).await;
    for (path, code, revocations, text) in [
        ("", "", 1, "confirmed the revocation"),
        ("/credential", "credential_request_denied", 1, "confirmed the revocation"),
        ("/credential", "unheard_of", 1, "confirmed the revocation"),
        ("/revoke", "unheard_of", 1, "not revoked yet"),
        ("/revoke", "unsupported_token_type", 0, "may still work"),
        (SERVER, "", 0, "may still work"),
    ] {
        let (wallet, recovery) = world.cluster.create_wallet("phone").await;
        let (wallet, before) = (wallet.into_shared(), world.issuer.counters().revocations);
        let scene = Scene::new(world.issuer.clone(), &wallet);
        let name = scene.receive().await.unwrap().name;
        let lost = world.cluster.add_device(&recovery, "lost").await.into_shared().device();
        match path {
            SERVER => scene.set(SERVER, "/revocation_endpoint", Value::Null),
            _ => scene.set("/token", "/refresh_token", json!("new")),
        }
        scene.filter(move |it| (it.uri().path() == path).then(|| refusal(code)));

        wallet.revoke(lost).await.unwrap();
        let updates = scene.holder.update().await.unwrap();

        let has_failed = updates.iter().any(|it| matches!(it, Update::Failed { .. }));
        let info = wallet.inspect(|it| it.batch_info(&it.get(&name)?)).unwrap().unwrap();
        assert!(info.exposure.as_ref().unwrap().contains(text), "{path} {code}: {info:?}");
        assert_eq!(has_failed, code == "unheard_of", "{updates:?}");
        assert_eq!(wallet.exposure(lost).unwrap().issuers[world.issuer.url()], [name]);
        scene.filter(|_| None);
        scene.holder.update().await.unwrap();
        assert_eq!(world.issuer.counters().revocations - before, revocations, "{path} {code}");
    }
}

fn request(client_id: &str, query: Value) -> Value {
    let key = crypto::jwk::encode(SoftwareKey::generate(&mut rng()).public());
    json!({
        "client_id": client_id, "response_type": "vp_token", "response_mode": "direct_post.jwt", "response_uri": SHOP,
        "nonce": "n", "state": "s", "dcql_query": query, "client_metadata": { "jwks": { "keys": [key] } },
    })
}

/// Serves a request object, and returns its link.
fn serve(scene: &Scene, client_id: &str, object: String, redirect: &'static str) -> String {
    scene.filter(move |request| match request.uri().path() {
        "/request" => Some(answer(200, &object)),
        "/answer" => Some(answer(200, json!({ "redirect_uri": redirect }))),
        _ => None,
    });
    link("haip-vp://", client_id, "https://shop.example/request", false)
}

/// The EU's verifier has no prefix, and signs with ES512 and no certificate.
#[tokio::test(flavor = "multi_thread")]
async fn a_pre_registered_verifier_is_trusted_only_with_its_own_key() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let scene = Scene::new(world.issuer.clone(), &wallet);
    scene.receive().await.unwrap();
    let [own, other] =
        [(); 2].map(|()| EcdsaKeyPair::generate(&ECDSA_P521_SHA512_FIXED_SIGNING).unwrap());
    let claims = request("Verifier", query(Format::SdJwt, &["given_name"]));
    let header = json!({ "alg": "ES512", "typ": "oauth-authz-req+jwt", "kid": "verifier" });
    let signed = [&header, &claims].map(|part| encode(part.to_string())).join(".");
    let by = |key: &EcdsaKeyPair| {
        let signature = key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes());
        format!("{signed}.{}", encode(signature.unwrap()))
    };
    let open = async |object| {
        scene.holder.request(&serve(&scene, "Verifier", object, "shop.app://done")).await
    };
    assert_fails(open(by(&own)).await, "invalid_message", "not pre-registered");
    let (x, y) = own.public_key().as_ref()[1..].split_at(66);
    let keys = json!({ "keys": [{ "kty": "EC", "crv": "P-521", "x": encode(x), "y": encode(y) }] });
    let registered = RegisteredVerifier::new("Verifier", keys.to_string().as_bytes()).unwrap();

    wallet.set_registered_verifiers(&[registered]).await.unwrap();

    for object in [by(&other), claims.to_string()] {
        assert_fails(open(object).await, "invalid_message", "no key that is registered");
    }
    let presentation = open(by(&own)).await.unwrap();
    assert!(presentation.verifier.is_trusted);
    assert_eq!(scene.holder.present(presentation).await.unwrap().unwrap(), "shop.app://done");
}

/// walt.id serves plain JSON, and EUDIPLO reads only plain refusals.
#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_needs_no_credential_and_an_optional_credential_needs_the_users_choice() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let (scene, client_id) =
        (Scene::new(world.issuer.clone(), &wallet), format!("redirect_uri:{SHOP}"));
    let asked = [
        ("a", Format::SdJwt, "given_name"),
        ("b", Format::Mdoc, "given_name"),
        ("c", Format::SdJwt, "birthdate"),
    ];
    let credentials = asked.map(|(id, format, claim)| {
        let mut one = query(format, &[claim])["credentials"][0].take();
        one["id"] = id.into();
        one
    });
    let sets = asked.map(|(id, ..)| json!({ "options": [[id]], "required": id == "a" }));
    let object =
        request(&client_id, json!({ "credentials": credentials, "credential_sets": sets }));
    let link = |redirect| serve(&scene, &client_id, object.to_string(), redirect);
    for (redirect, is_safe) in
        [("https://shop.example/", true), ("JavaScript:x", false), ("http://127.0.0.1/", false)]
    {
        let presentation = scene.holder.request_to_decline(&link(redirect)).await.unwrap();
        let next = scene.holder.decline_with_redirect(presentation).await.unwrap();
        assert_eq!(next.as_deref(), is_safe.then_some(redirect));
    }
    assert_eq!(bodies(&scene, "/answer")[0], "error=access_denied&state=s");

    world.issuer.configure(|settings| settings.batch_size = 10);
    let both =
        OfferOptions { formats: vec![Format::SdJwt, Format::Mdoc], ..OfferOptions::default() };
    let received = receive(&scene.holder, &world.issuer.offer(both)).await.unwrap();
    let names = Vec::from_iter(received.into_iter().map(|it| it.name));
    for (preferred, sent) in [(&names[..0], 1), (&names[..1], 1), (&names[1..], 2), (&names[..], 2)]
    {
        let presentation = scene.holder.request_with(&link(""), preferred).await.unwrap();
        assert_eq!(presentation.optional, names[sent..]);
        scene.holder.present(presentation).await.unwrap();
        assert_eq!(wallet.transactions().unwrap().pop().unwrap().credentials.len(), sent);
    }
}

/// EUDIPLO nests its errors, and sends a deferred credential without the list.
#[tokio::test(flavor = "multi_thread")]
async fn nested_errors_count_and_a_single_deferred_credential_is_stored() {
    let world = World::start().await;
    let scene = Scene::new(world.issuer.clone(), &new_wallet(&world.cluster).await);
    let link = world.issuer.offer(OfferOptions { deferred: true, ..OfferOptions::default() });
    let name = receive(&scene.holder, &link).await.unwrap().remove(0).name;
    world.issuer.deliver(ERIKA).unwrap();

    scene.edit("/deferred", |body| *body = body["credentials"][0].take());
    assert_renewed(scene.holder.renew(&name).await);
    let denial = r#"{"statusCode":400,"message":{"error":"credential_request_denied"}}"#;
    scene.filter(move |it| (it.uri().path() == "/credential").then(|| answer(400, denial)));

    assert!(matches!(scene.holder.renew(&name).await, Ok(Update::NeedsLogin { .. })));
}
