//! The issuer for trials: what it refuses, its controls, and `holdfast dev --issuer`.

use crate::lifecycle::support::{ERIKA, http};
use axum::body::{Body, to_bytes};
use credentials::{Item, status::TrustAnchors};
use crypto::{dpop, es256::SoftwareKey, jwk, jws};
use issuer::{Authority, Format, Issuer, OfferOptions, Settings};
use net::outbound;
use reqwest::Url;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{fs, path::Path, process::Stdio, time::SystemTime};
use tokio::io::{AsyncBufReadExt, BufReader};
use tower::ServiceExt;

const URL: &str = "https://issuer.example/tenant";
const PRE_AUTHORIZED: &str = "urn:ietf:params:oauth:grant-type:pre-authorized_code";

fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

fn new_key() -> SoftwareKey {
    SoftwareKey::generate(&mut rand::rng())
}

fn sign(key: &SoftwareKey, header: &Value, claims: &Value) -> String {
    jws::sign(&mut rand::rng(), key, header, claims).unwrap()
}

fn parameter(url: &str, name: &str) -> String {
    Url::parse(url).unwrap().query_pairs().find(|pair| pair.0 == name).unwrap().1.into()
}

/// A wallet that builds each request by hand, for an issuer in memory.
struct Caller {
    issuer: Issuer,
    key: SoftwareKey,
    nonce: Option<String>,
    /// The access token for the next requests, or the empty text.
    token: String,
    headers: Vec<(&'static str, String)>,
}

impl Caller {
    async fn new(settings: Settings) -> Caller {
        let issuer = Issuer::new(URL, &Authority::new("Test").unwrap(), settings).unwrap();
        let (token, headers) = Default::default();
        let mut caller = Caller { issuer, key: new_key(), nonce: None, token, headers };
        caller.json("/nonce", json!({})).await;
        caller
    }

    async fn send(&mut self, request: http::Request<String>) -> http::Response<Vec<u8>> {
        let Ok(response) = self.issuer.router().oneshot(request.map(Body::from)).await;
        let (head, body) = response.into_parts();
        self.nonce = head.headers.get("dpop-nonce").map(|nonce| nonce.to_str().unwrap().into());
        http::Response::from_parts(head, to_bytes(body, usize::MAX).await.unwrap().into())
    }

    async fn get(&mut self, path: &str) -> http::Response<Vec<u8>> {
        self.send(http::Request::get(format!("{URL}{path}")).body(String::new()).unwrap()).await
    }

    async fn post(&mut self, path: &str, media_type: &str, token: &str, body: String) -> Value {
        let (uri, nonce) = (format!("{URL}{path}"), self.nonce.as_deref());
        let target = dpop::Request { method: "POST", uri: &uri, token };
        let proof = dpop::build_with_nonce(&mut rand::rng(), &self.key, &target, nonce, now_s());
        let mut request = http::Request::post(&uri).header("content-type", media_type);
        request = request.header("dpop", proof.unwrap());
        request = request.header("authorization", format!("DPoP {token}"));
        for (name, value) in self.headers.drain(..) {
            request = request.header(name, value);
        }
        let response = self.send(request.body(body).unwrap()).await;
        serde_json::from_slice(response.body()).unwrap_or_default()
    }

    async fn json(&mut self, path: &str, body: Value) -> Value {
        self.post(path, "application/json", &self.token.clone(), body.to_string()).await
    }

    async fn form(&mut self, path: &str, pairs: &[(&str, &str)]) -> Value {
        let body = Url::parse_with_params(URL, pairs).unwrap().query().unwrap().to_owned();
        let reply = self.post(path, "application/x-www-form-urlencoded", "", body).await;
        reply["access_token"].as_str().inspect(|token| self.token = (*token).into());
        reply
    }

    async fn redeem(&mut self, offer: &str, transaction_code: &str) -> Value {
        let offer: Value = parameter(offer, "credential_offer").parse().unwrap();
        let code = offer["grants"][PRE_AUTHORIZED]["pre-authorized_code"].as_str().unwrap();
        let grant = ("grant_type", PRE_AUTHORIZED);
        self.form("/token", &[grant, ("pre-authorized_code", code), ("tx_code", transaction_code)])
            .await
    }

    async fn accept(&mut self, options: OfferOptions) -> Value {
        self.redeem(&self.issuer.offer(options), "").await
    }

    async fn refresh(&mut self, tokens: &Value) -> Value {
        let token = tokens["refresh_token"].as_str().unwrap();
        self.form("/token", &[("grant_type", "refresh_token"), ("refresh_token", token)]).await
    }

    /// Asks for one copy. `change` gets the header and the claims of a correct proof.
    async fn request(
        &mut self,
        id: &str,
        key: &SoftwareKey,
        change: impl FnOnce(&mut Value, &mut Value),
    ) -> Value {
        let nonce = self.json("/nonce", json!({})).await["c_nonce"].clone();
        let mut header = json!({ "typ": "openid4vci-proof+jwt", "jwk": jwk::encode(key.public()) });
        let mut claims = json!({ "aud": URL, "iat": now_s(), "nonce": nonce });
        change(&mut header, &mut claims);
        let proofs = json!({ "jwt": [sign(key, &header, &claims)] });
        self.json("/credential", json!({ "credential_configuration_id": id, "proofs": proofs }))
            .await
    }

    /// The status of the first copy in a response, as the readers of a wallet see it.
    async fn status(&mut self, reply: &Value) -> String {
        let copy = reply["credentials"][0]["credential"].as_str().unwrap();
        let item = Item::read_each("copy", copy.as_bytes()).unwrap().remove(0).unwrap();
        let list = self.get("/status/1").await;
        let check = item.look_up(list.body(), &TrustAnchors::default(), now_s()).unwrap();
        if check.is_outdated { "changed".into() } else { check.status.to_string() }
    }
}

#[tokio::test]
async fn a_code_needs_a_dpop_nonce_and_its_transaction_code_and_works_once() {
    let mut caller = Caller::new(Settings::default()).await;
    let options = OfferOptions { transaction_code: Some("1234".into()), ..Default::default() };
    let offer = caller.issuer.offer(options);

    caller.nonce = None;
    assert_eq!(caller.redeem(&offer, "1234").await["error"], "use_dpop_nonce");
    assert_eq!(caller.redeem(&offer, "").await["error"], "invalid_request");
    assert_eq!(caller.redeem(&offer, "4321").await["error"], "invalid_grant");
    assert_eq!(caller.redeem(&offer, "1234").await["token_type"], "DPoP");
    assert_eq!(caller.redeem(&offer, "1234").await["error"], "invalid_grant");
}

#[tokio::test]
async fn a_login_is_bound_to_its_challenge_client_and_redirect() {
    let mut caller = Caller::new(Settings::default()).await;
    let (verifier, other) = ("v".repeat(43), "w".repeat(43));
    let challenge = jws::encode(types::hash::sha256([verifier.as_bytes()]));
    let mut request = vec![
        ("client_id", "app"),
        ("redirect_uri", "app:/back"),
        ("response_type", "code"),
        ("scope", "pid-mdoc"),
        ("state", "a b"),
        ("code_challenge_method", "S256"),
    ];
    assert_eq!(caller.form("/par", &request).await["error"], "invalid_request");
    request.push(("code_challenge", &challenge));
    let pushed = caller.form("/par", &request).await;

    let login =
        format!("/authorize?client_id=app&request_uri={}", pushed["request_uri"].as_str().unwrap());
    let redirect = caller.get(&login).await.headers()["location"].to_str().unwrap().to_owned();

    assert_eq!(["state", "iss"].map(|name| parameter(&redirect, name)), ["a b", URL]);
    assert_eq!(caller.get(&login).await.status(), 400);
    let code = parameter(&redirect, "code");
    let right = [
        request[0],
        request[1],
        ("code_verifier", &verifier),
        ("code", &code),
        ("grant_type", "authorization_code"),
    ];
    for index in 0..4 {
        let mut wrong = right;
        wrong[index].1 = &other;
        assert_eq!(caller.form("/token", &wrong).await["error"], "invalid_grant", "{wrong:?}");
    }
    assert_eq!(caller.form("/token", &right).await["token_type"], "DPoP");
    let reply = caller.request("pid-sd-jwt", &new_key(), |_, _| ()).await;
    assert_eq!(reply["error"], "unknown_credential_configuration");
}

#[tokio::test]
async fn a_refresh_needs_the_same_key_and_a_second_use_ends_the_grant() {
    let mut caller = Caller::new(Settings::default()).await;
    let first = caller.accept(OfferOptions::default()).await;
    let key = std::mem::replace(&mut caller.key, new_key());
    assert_eq!(caller.refresh(&first).await["error"], "invalid_grant");
    assert_eq!(caller.request("pid-sd-jwt", &key, |_, _| ()).await["error"], "invalid_token");
    caller.key = key;

    let second = caller.refresh(&first).await;
    assert_eq!(caller.refresh(&first).await["error"], "invalid_grant");

    assert_eq!(caller.refresh(&second).await["error"], "invalid_grant");
    let counters = caller.issuer.counters();
    assert_eq!((counters.refreshes, counters.reuses), (1, 1));
    assert_eq!(counters.refresh_uses[first["refresh_token"].as_str().unwrap()], 3);
}

#[tokio::test]
async fn without_rotation_a_refresh_token_works_until_it_is_revoked() {
    let mut caller = Caller::new(Settings { rotates: false, ..Default::default() }).await;
    let tokens = caller.accept(OfferOptions::default()).await;
    for _ in 0..2 {
        let reply = caller.refresh(&tokens).await;
        assert!(reply["access_token"].is_string() && reply["refresh_token"].is_null());
    }

    caller.form("/revoke", &[("token", tokens["refresh_token"].as_str().unwrap())]).await;

    assert_eq!(caller.refresh(&tokens).await["error"], "invalid_grant");
}

#[tokio::test]
async fn wrong_proofs_and_used_keys_and_nonces_are_refused() {
    let mut caller = Caller::new(Settings::default()).await;
    caller.accept(OfferOptions::default()).await;
    let (key, mut nonce) = (new_key(), Value::Null);
    for (name, value) in [
        ("typ", json!("JWT")),
        ("jwk", jwk::encode(new_key().public())),
        ("aud", json!("https://issuer.example")),
        ("iat", json!(now_s() - 3600)),
        ("iss", json!("app")),
        ("nonce", Value::Null),
    ] {
        let reply = caller.request("pid-sd-jwt", &key, |header, claims| {
            (if header.get(name).is_some() { header } else { claims })[name] = value;
        });
        assert_eq!(reply.await["error"], "invalid_proof", "{name}");
    }

    let reply =
        caller.request("pid-sd-jwt", &key, |_, claims| nonce = claims["nonce"].clone()).await;

    assert_eq!(caller.status(&reply).await, "valid");
    assert_eq!(caller.request("pid-sd-jwt", &key, |_, _| ()).await["error"], "invalid_proof");
    let reply = caller.request("pid-sd-jwt", &new_key(), |_, claims| claims["nonce"] = nonce).await;
    assert_eq!(reply["error"], "invalid_nonce");
}

#[tokio::test]
async fn attestations_need_the_possession_of_their_keys() {
    let mut caller = Caller::new(Settings { wallet_attestation: true, ..Default::default() }).await;
    let offer = caller.issuer.offer(OfferOptions { attested_keys: true, ..Default::default() });
    let (provider, wallet, end_s) = (new_key(), new_key(), now_s() + 600);
    assert_eq!(caller.redeem(&offer, "").await["error"], "invalid_client");
    for (signer, error) in [(&provider, json!("invalid_client")), (&wallet, Value::Null)] {
        let attestation =
            json!({ "sub": "app", "exp": end_s, "cnf": { "jwk": jwk::encode(wallet.public()) } });
        let proof = json!({ "iss": "app", "aud": URL, "iat": now_s(), "jti": "1" });
        for (name, key, claims) in [
            ("oauth-client-attestation", &provider, attestation),
            ("oauth-client-attestation-pop", signer, proof),
        ] {
            caller
                .headers
                .push((name, sign(key, &json!({ "typ": format!("{name}+jwt") }), &claims)));
        }
        assert_eq!(caller.redeem(&offer, "").await["error"], error);
    }

    let (id, keys) = ("pid-sd-jwt-attested", [new_key(), new_key()]);
    let attest = |header: &mut Value, proof: &mut Value| {
        let keys = keys.each_ref().map(|key| jwk::encode(key.public()));
        let claims =
            json!({ "iat": now_s(), "exp": end_s, "nonce": proof["nonce"], "attested_keys": keys });
        header["key_attestation"] =
            sign(&provider, &json!({ "typ": "key-attestation+jwt" }), &claims).into();
    };
    assert_eq!(caller.request(id, &keys[0], |_, _| ()).await["error"], "invalid_proof");
    assert_eq!(caller.request(id, &wallet, attest).await["error"], "invalid_proof");
    assert_eq!(
        caller.request(id, &keys[0], attest).await["credentials"].as_array().unwrap().len(),
        2
    );
}

#[tokio::test]
async fn the_controls_change_the_status_of_copies_in_both_formats() {
    for (format, id) in [(Format::SdJwt, "pid-sd-jwt"), (Format::Mdoc, "pid-mdoc")] {
        let mut caller = Caller::new(Settings::default()).await;
        let issuer = caller.issuer.clone();
        let options = OfferOptions { formats: vec![format], deferred: true, ..Default::default() };
        let tokens = caller.accept(options).await;
        let pending = caller.request(id, &new_key(), |_, _| ()).await;
        assert_eq!(caller.json("/deferred", pending.clone()).await, pending);
        issuer.deliver(ERIKA).unwrap();
        let old = caller.json("/deferred", pending).await;

        issuer.update(ERIKA, json!({ "family_name": "Gabler" })).await.unwrap();
        let new = caller.request(id, &new_key(), |_, _| ()).await;
        assert_eq!([caller.status(&old).await, caller.status(&new).await], ["changed", "valid"]);

        issuer.suspend(ERIKA).await.unwrap();
        assert_eq!(caller.status(&new).await, "suspended");
        assert_eq!(
            caller.request(id, &new_key(), |_, _| ()).await["error"],
            "credential_request_denied"
        );
        issuer.resume(ERIKA).await.unwrap();
        assert_eq!([caller.status(&old).await, caller.status(&new).await], ["changed", "valid"]);

        issuer.revoke(ERIKA).await.unwrap();
        assert_eq!([caller.status(&old).await, caller.status(&new).await], ["revoked"; 2]);
        assert_eq!(caller.refresh(&tokens).await["error"], "invalid_grant");
    }
}

/// Runs `holdfast dev --issuer` while `try_out` gets its description. Returns that, and the anchor.
async fn run_dev(dir: &Path, try_out: impl AsyncFnOnce(&Value)) -> (Value, Vec<u8>) {
    let mut dev = tokio::process::Command::new(tests::binary());
    dev.args(["dev", "--issuer", "--json", "--nodes", "1", "--dir"]).arg(dir);
    let mut dev = dev.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines();
    let described: Value = lines.next_line().await.unwrap().unwrap().parse().unwrap();
    try_out(&described).await;
    kill_process(Pid::from_raw(dev.id().unwrap() as i32).unwrap(), Signal::TERM).unwrap();
    assert!(dev.wait().await.unwrap().success());
    let anchor = fs::read(described["issuer"]["anchor"].as_str().unwrap()).unwrap();
    (described, anchor)
}

#[tokio::test]
async fn dev_serves_the_controls_and_a_restart_keeps_only_the_issuers_address() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("cluster");
    let try_out = async |described: &Value| {
        let text = |party: &str, name: &str| described[party][name].as_str().unwrap();
        let control = |path: &str| http().post(format!("{}/control/{path}", text("issuer", "url")));
        let file = |name| fs::read_to_string(text("verifier", name)).unwrap();
        let ask = http().post(format!("{}/v1/verifications", text("verifier", "url")));
        let ask = ask.bearer_auth(file("token_file")).header("content-type", "application/json");
        for (request, status) in [
            (control("holders/erika/suspend"), 404),
            (control("offers").body(r#"{"formats":["mdoc"],"flow":"login"}"#), 200),
            (control("offers").body(r#"{"format":"mdoc"}"#), 400),
            (control("offers").header("origin", "https://page.example"), 403),
            (control("holders/erika/update").body(r#"{"exp":1}"#), 400),
            (control("holders/erika/suspend"), 204),
            (control("holders/erika/end-grants"), 204),
            (ask.body(file("query_file")), 201),
        ] {
            let answer = outbound::send(request).await.unwrap();
            assert_eq!(answer.status, status, "{}", answer.body.escape_ascii());
        }
    };

    let (first, old_anchor) = run_dev(&dir, try_out).await;
    let (second, new_anchor) = run_dev(&dir, try_out).await;

    let url = first["issuer"]["url"].as_str().unwrap();
    assert_eq!(second["issuer"]["url"], url);
    assert_ne!(old_anchor, new_anchor);
    assert!(fs::read_to_string(dir.join("n1/config.toml")).unwrap().contains(url));
}
