//! `receive`, and received credentials in `list` and `get`.

use super::Device;
use crate::lifecycle::support::{ERIKA, World, http, log_in};
use issuer::{Flow, Format, OfferOptions};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_phone_presents_both_formats_at_once() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    let offer = world.issuer.offer(OfferOptions {
        formats: vec![Format::SdJwt, Format::Mdoc],
        transaction_code: Some("4711".into()),
        ..OfferOptions::default()
    });

    phone.run(&["receive", &offer]).await.failed(2, "--transaction-code");
    let mut receive = phone.start(&["receive", "-", "--transaction-code", "4711"]);
    receive.answer(&offer).await;
    assert_eq!(receive.json(&["offer"]).await["offer"]["issuer"], world.issuer.url());
    let received = receive.json(&["received"]).await;
    assert_eq!(receive.exit_code().await, Some(0));
    let (new_phone, recovered) = Device::by_code(&world, "recover", "new phone").await;

    assert!(!recovered.err.contains("--again"), "{recovered:?}");
    for (at, format) in [Format::SdJwt, Format::Mdoc].into_iter().enumerate() {
        let one = &received["received"][at];
        let facts = ["copies", "deferred", "device_bound", "renewable", "pushed"];
        assert_eq!(json!(facts.map(|name| &one[name])), json!([10, false, false, true, true]));
        let (shown, result) = new_phone.present(&world, format, "given_name").await;
        assert_eq!((&shown["name"], &shown["copy"]), (&one["name"], &json!("unused")));
        let (shown, result) = (shown.to_string(), result.to_string());
        assert!(shown.contains("Erika") && !shown.contains("Mustermann"), "{shown}");
        assert!(result.contains("Erika") && !result.contains("Mustermann"), "{result}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_phone_gets_a_device_bound_credential_with_one_command() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    let offer = world.issuer.offer(OfferOptions { flow: Flow::Login, ..OfferOptions::default() });
    let app = ["--redirect-uri", "wallet-app://done", "--client-id", "app"];
    let mut receive =
        phone.start(&[&["receive", &offer, "--name", "pid", "--device-keys"], &app[..]].concat());
    let login = receive.json(&["\"login\""]).await;
    phone.text(&["put", "note", "-"]).await;
    receive.answer(&log_in(login["login"].as_str().unwrap()).await).await;
    assert_eq!(receive.json(&["received"]).await["received"][0]["device_bound"], true);

    let (new_phone, recovered) = Device::by_code(&world, "recover", "new phone").await;
    assert!(recovered.err.contains("`receive --again`"), "{recovered:?}");
    assert!(new_phone.text(&["list"]).await.contains("`receive --again`"));
    new_phone.run(&["get", "pid"]).await.failed(1, "`receive --again`");
    let mut as_before = new_phone.start(&["receive", "--again"]);
    assert_eq!(as_before.json(&["\"login\""]).await["redirect_uri"], app[1]);
    drop(as_before);
    let mut again = new_phone.start(&["receive", "--again", "--client-id", "terminal"]);
    let login = again.json(&["\"login\""]).await;
    let redirect = log_in(login["login"].as_str().unwrap()).await;
    assert!(redirect.starts_with(login["redirect_uri"].as_str().unwrap()), "{redirect}");
    // The command may end before its page is written.
    let _ = http().get(redirect).send().await;

    let received = again.json(&["received"]).await["received"][0].take();
    assert_eq!((&received["name"], &received["device_bound"]), (&json!("pid"), &json!(true)));
    new_phone.present(&world, Format::SdJwt, "given_name").await;
    assert_eq!(new_phone.json(&["receive", "--again"]).await, json!({ "received": [] }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deferred_credential_is_collected_and_shown_without_its_secrets() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    let offer = world.issuer.offer(OfferOptions { deferred: true, ..OfferOptions::default() });

    assert_eq!(phone.receive(&offer).await["deferred"], true);
    assert!(phone.text(&["list"]).await.contains("deferred"));
    phone.run(&["get", "pid"]).await.failed(1, "no copy yet");
    assert_eq!(phone.json(&["renew", "pid"]).await["updates"][0]["update"], "deferred");
    world.issuer.deliver(ERIKA).unwrap();
    assert_eq!(phone.json(&["renew", "pid"]).await["updates"][0]["update"], "renewed");

    let listed = phone.listed().await;
    assert_eq!((&listed["batch"]["unused"], &listed["here"]), (&json!(10), &json!(true)));
    let body = phone.text(&["get", "pid", "--with-secrets"]).await;
    let copy = phone.text(&["get", "pid"]).await;
    assert!(body.contains("\"private\"") && !listed.to_string().contains("private"));
    assert!(copy.starts_with("ey") && copy.ends_with('~') && body.contains(&copy), "{copy}");
    let status = phone.text(&["status"]).await;
    assert!(status.contains("valid, checked") && status.contains("10 of 10 copies"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_attests_the_keys_and_signs_with_them() {
    let world = World::start().await;
    let (phone, path) = (Device::create(&world).await, world.cluster.scratch().join("attester"));
    let (signer, program) =
        (world.authority.certify("Provider", "wallet.example").unwrap(), tests::text(&path));
    let keys = [crypto::jwk::encode(signer.key.public())];
    let claims =
        serde_json::json!({ "attested_keys": keys, "nonce": "NONCE", "iat": 1, "exp": u32::MAX });
    let jwt = signer.jwt("key-attestation+jwt", &claims).unwrap();
    for (end, content) in [
        ("key", signer.key_pem.expose()),
        ("claims", claims.to_string().as_bytes()),
        ("jwt", jwt.as_bytes()),
    ] {
        std::fs::write(path.with_extension(end), content).unwrap();
    }
    let offer = world.issuer.offer(OfferOptions { attested_keys: true, ..OfferOptions::default() });
    phone.run(&["receive", &offer, "--attester", program]).await.failed(3, "keeps the tokens");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lifecycle/commands/attester.sh");
    std::os::unix::fs::symlink(script, &path).unwrap();

    phone.json(&["renew", "--attester", program]).await;

    let asked =
        world.verifier.ask(&crate::lifecycle::support::query(Format::SdJwt, &["given_name"])).await;
    phone
        .json(&["present", &asked.link, "--yes", "--allow-untrusted", "--attester", program])
        .await;
    assert_eq!(world.verifier.result(&asked).await["result"], "valid");
}
