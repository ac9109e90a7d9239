//! Issuers whose answers are hostile or unusual.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use client::{HolderOptions, ReceiveOptions, Update};
use http::Response;
use issuer::{Authority, Flow, Format, Issuer, OfferOptions, Settings};
use serde_json::{Value, json};
use tests::TestCluster;

use super::scene::{ISSUER, SERVER, Scene, URL};
use super::{assert_fails, assert_presents, assert_renewed, new_wallet};
use crate::lifecycle::support::World;

const PID: &str = "/credential_configurations_supported/pid-sd-jwt";
const LOOPBACK: &str = "http://127.0.0.1:9/x";

#[tokio::test(flavor = "multi_thread")]
async fn hostile_and_unsupported_offers_and_answers_are_refused_by_name() {
    let (cluster, authority) = (TestCluster::start(1).await, Authority::new("Hostile").unwrap());
    let issuer = Issuer::new(URL, &authority, Settings::default()).unwrap();
    let scene = Scene::new(issuer, &new_wallet(&cluster).await);
    let of_pid = |member: &str| format!("{PID}/{member}");
    let required = json!({ "encryption_required": true });
    let eddsa = json!({ "jwt": { "proof_signing_alg_values_supported": ["EdDSA"] } });
    for (part, pointer, value, text) in [
        (
            ISSUER,
            "/credential_issuer".into(),
            json!("https://other.example"),
            "another credential_issuer",
        ),
        (SERVER, "/issuer".into(), json!("https://other.example"), "another issuer"),
        (ISSUER, "/authorization_servers".into(), json!([LOOPBACK]), "uses https"),
        (SERVER, "/token_endpoint".into(), json!(LOOPBACK), "uses https"),
        (ISSUER, "/credential_endpoint".into(), json!("http://issuer.example/c"), "neither https"),
        (
            ISSUER,
            "/credential_response_encryption".into(),
            required.clone(),
            "credential_response_encryption",
        ),
        (
            ISSUER,
            "/credential_request_encryption".into(),
            required,
            "credential_request_encryption",
        ),
        (ISSUER, of_pid("format"), json!("ldp_vc\u{1b}"), "format ldp_vc ;"),
        (ISSUER, of_pid("proof_types_supported"), json!({ "di_vp": {} }), "proof type di_vp"),
        (ISSUER, of_pid("proof_types_supported"), eddsa, "proof algorithm EdDSA"),
        (ISSUER, of_pid("cryptographic_binding_methods_supported"), json!(["did:web"]), "did:web"),
    ] {
        scene.set(part, &pointer, value);
        assert_fails(scene.receive().await, "invalid_message", text);
        assert!(scene.sent("/token").is_empty(), "{pointer}");
    }
    for (part, pointer, value, text) in [
        ("/token", "/token_type".into(), json!("mac"), "no access token"),
        ("/token", "/access_token".into(), json!("a\r\nb: c"), "header"),
        ("/nonce", "/c_nonce".into(), json!(1), "no c_nonce"),
        (ISSUER, of_pid("vct"), json!("urn:example:other"), "another type"),
        ("/credential", "/credentials".into(), json!([]), "neither credentials"),
        ("/credential", "/credentials".into(), Value::Null, "neither credentials"),
        (
            "/credential",
            "/credentials".into(),
            json!([{ "credential": "e30.e30.AA~" }]),
            "unusable",
        ),
    ] {
        scene.set(part, &pointer, value);
        assert_fails(scene.receive().await, "invalid_message", text);
    }
    scene.edit("/credential", |body| body["credentials"][1] = body["credentials"][0].clone());
    assert_eq!(scene.receive().await.unwrap().copies, 2);
    let first = std::sync::OnceLock::new();
    scene.edit("/credential", move |body| *body = first.get_or_init(|| body.clone()).clone());
    scene.receive().await.unwrap();
    assert_fails(scene.receive().await, "invalid_message", "key of its own");

    scene.rule(|path, response| {
        if path.contains("/offers/") {
            *response.body_mut() = response.body().escape_ascii().to_string().into();
        }
    });
    assert_fails(scene.receive().await, "invalid_message", "no JSON object");
    scene.rule(|_, response| {
        *response.body_mut() = json!({ "credential_issuer": LOOPBACK }).to_string().into()
    });
    assert_fails(scene.receive().await, "invalid_message", "uses https");
    scene.rule(|_, response| {
        *response = Response::builder()
            .status(302)
            .header("location", LOOPBACK)
            .body(Bytes::new())
            .unwrap();
    });
    assert_fails(scene.receive().await, "invalid_message", "uses https");
    assert_eq!(scene.sent("").len(), 1);
    for (link, text) in [
        ("openid4vp://?client_id=x", "no offer"),
        ("x://?credential_offer={}&credential_offer_uri=x", "no offer"),
        ("x://?credential_offer=[]", "no JSON object"),
        ("x://?credential_offer_uri=file:///offer", "neither https"),
        (
            r#"x://?credential_offer={"credential_issuer":"https://issuer.example","credentials":[]}"#,
            "drafts",
        ),
        (&"x".repeat(200_000), "bytes"),
    ] {
        assert_fails(scene.holder.offer(link).await, "invalid_message", text);
    }
    assert_eq!(scene.sent("").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn other_choices_of_an_issuer_work_and_no_token_is_sent_twice() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let scene = Scene::new(world.issuer.clone(), &wallet);

    // The order of the credentials says nothing about their keys.
    scene.edit("/credential", |body| body["credentials"].as_array_mut().unwrap().rotate_left(1));
    let name = scene.receive().await.unwrap().name;
    assert_presents(&world, &wallet.holder(HolderOptions::default()).unwrap(), Format::SdJwt).await;

    // An odd refresh response gives no batch, but its refresh token is kept.
    scene.set("/token", "/token_type", json!(["odd"]));
    assert!(!matches!(scene.holder.renew(&name).await, Ok(Update::Renewed { .. })));
    scene.rule(|_, _| {});
    assert_renewed(scene.holder.renew(&name).await);
    assert_eq!((scene.issuer.counters().refreshes, scene.issuer.counters().reuses), (2, 0));

    // The first request only learns the DPoP nonce. The answer to the second is lost.
    scene.rule(|path, response| {
        if path.ends_with("/token") && response.status().is_success() {
            *response.status_mut() = http::StatusCode::BAD_GATEWAY;
        }
    });
    assert_fails(scene.receive().await, "unreachable", "502");
    assert_eq!(scene.sent("/token").len(), 2);

    let is_first = AtomicBool::new(true);
    scene.edit("/nonce", move |body| {
        if is_first.swap(false, Ordering::Relaxed) {
            body["c_nonce"] = "stale".into();
        }
    });
    assert_eq!(scene.receive().await.unwrap().copies, 3);
    scene.set("/nonce", "/c_nonce", json!("stale"));
    assert_fails(scene.receive().await, "invalid_nonce", "refused");
    assert_eq!(scene.sent("/credential").len(), 2);

    let policy = json!({ "options": [{ "details": ["once_only"], "batch_size": 2, "reissue_trigger_unused": 1 }] });
    scene.set(ISSUER, &format!("{PID}/credential_metadata/credential_reuse_policy"), policy);
    assert_eq!(scene.receive().await.unwrap().copies, 2);

    // This issuer refuses what follows, so only the requests are checked.
    scene.set(SERVER, "/dpop_signing_alg_values_supported", Value::Null);
    assert!(scene.receive().await.is_err());
    assert!(!scene.sent("/token")[0].headers().contains_key("dpop"));
    scene.set("/token", "/token_type", json!("bearer"));
    assert_fails(scene.receive().await, "invalid_token", "refused");
    let headers = scene.sent("/credential").remove(0).into_parts().0.headers;
    assert!(
        headers["authorization"].as_bytes().starts_with(b"Bearer ")
            && !headers.contains_key("dpop")
    );

    let link = scene.issuer.offer(OfferOptions { flow: Flow::Login, ..OfferOptions::default() });
    let authorize = async || {
        let offer = scene.holder.offer(&link).await.unwrap();
        scene.holder.authorize(&offer, &ReceiveOptions::default()).await
    };
    scene.set(ISSUER, &format!("{PID}/scope"), Value::Null);
    authorize().await.unwrap();
    assert!(
        scene.sent("/par")[0].body().escape_ascii().to_string().contains("authorization_details=")
    );
    scene.set(SERVER, "/pushed_authorization_request_endpoint", Value::Null);
    let url = authorize().await.unwrap().url;
    assert!(
        ["code_challenge=", "dpop_jkt=", "issuer_state="].iter().all(|it| url.contains(it)),
        "{url}"
    );
    scene.set(SERVER, "/code_challenge_methods_supported", json!(["plain"]));
    assert_fails(authorize().await, "invalid_message", "S256");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_throttled_renewal_ends_its_lease_and_one_in_doubt_keeps_it() {
    let cluster = TestCluster::start(1).await;
    let authority = Authority::new("Busy").unwrap();
    for (status, keeps_lease) in [(429, false), (503, true)] {
        let wallet = new_wallet(&cluster).await;
        let scene = Scene::new(Issuer::new(URL, &authority, Settings::default()).unwrap(), &wallet);
        let name = scene.receive().await.unwrap().name;
        scene.rule(move |path, response| {
            if path.ends_with("/token") {
                *response.status_mut() = http::StatusCode::from_u16(status).unwrap();
            }
        });

        assert_fails(scene.holder.renew(&name).await, "unreachable", &status.to_string());

        let batch: Value = serde_json::from_slice(&wallet.get(&name).unwrap().body).unwrap();
        let lease =
            wallet.get(&format!("holdfast/leases/{}", batch["access"]["id"].as_str().unwrap()));
        assert_eq!(lease.is_ok(), keeps_lease, "after {status}");
        let batch = lease.map_or(batch, |lease| serde_json::from_slice(&lease.body).unwrap());
        assert_eq!(batch["access"]["lease"].is_object(), keeps_lease, "after {status}");
    }
}
