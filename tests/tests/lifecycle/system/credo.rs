//! Credo as issuer, verifier and wallet, against the program `holdfast`.

use crate::lifecycle::processes::{Background, Counterpart, Profile, private_file};
use crate::lifecycle::support::{self, Parties, Verifier};
use issuer::{Authority, Format, OfferOptions};
use serde_json::{Value, json};
use std::{process::Command, sync::LazyLock};
use tests::{TestCluster, binary, text};

const FORMATS: [&str; 2] = ["dc+sd-jwt", "mso_mdoc"];
const TYPES: [&str; 2] = ["urn:eudi:pid:1", "org.iso.18013.5.1.mDL"];
const NAME_SPACE: &str = "org.iso.18013.5.1";

/// One process serves all tests, and ends with this program.
static CREDO: LazyLock<Option<Counterpart>> = LazyLock::new(|| Counterpart::start("credo.js", &[]));

/// A query for a part of the claims in each of these formats.
fn query(formats: &[&str]) -> Value {
    let credential = |format: &&str| match *format {
        "mso_mdoc" => json!({
            "id": "mdoc", "format": format, "meta": { "doctype_value": TYPES[1] },
            "claims": [{ "path": [NAME_SPACE, "age_over_18"] }],
        }),
        _ => json!({
            "id": "sd-jwt", "format": format, "meta": { "vct_values": [TYPES[0]] },
            "claims": [{ "path": ["given_name"] }, { "path": ["address", "locality"] }],
        }),
    };
    json!({ "credentials": Vec::from_iter(formats.iter().map(credential)) })
}

/// The claims that [`query`] asks for, by its ids.
fn claims(formats: &[&str]) -> Value {
    let of = |format: &&str| match *format {
        "mso_mdoc" => ("mdoc", json!({ NAME_SPACE: { "age_over_18": true } })),
        _ => ("sd-jwt", json!({ "given_name": "Erika", "address": { "locality": "Köln" } })),
    };
    formats.iter().map(of).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn our_wallet_receives_from_credo_and_presents_to_it_in_both_formats() {
    let Some(credo) = &*CREDO else { return };
    let cluster = TestCluster::start(1).await;
    let (phone, code) = Profile::create(&cluster, "phone").await;
    let anchor = credo.ready["anchor"].as_str().unwrap();
    let anchor = private_file(cluster.scratch(), "anchor.pem", anchor);

    let offer = credo.call("offer", json!({ "formats": FORMATS, "transactionCode": true })).await;
    let [offer, pin] = ["offer", "transactionCode"].map(|name| offer[name].as_str().unwrap());
    let received = phone.run(&["receive", offer, "--transaction-code", pin]).await.succeeded();
    let received = received["received"].as_array().unwrap().iter();
    let batches = Vec::from_iter(received.map(|one| json!([one["type"], one["copies"]])));
    assert_eq!(batches, TYPES.map(|name| json!([name, 3])));

    // Of the three copies, the phone has two, and the tablet gets the reserve.
    let tablet = Profile::add(&cluster, "tablet", &code).await;
    for (device, formats, mode, is_signed) in [
        (&tablet, &FORMATS[..1], "direct_post.jwt", true),
        (&tablet, &FORMATS[1..], "direct_post.jwt", true),
        (&phone, &FORMATS[..], "direct_post", true),
        (&phone, &FORMATS[..], "direct_post", false),
    ] {
        let request = json!({ "query": query(formats), "responseMode": mode, "signed": is_signed });
        let asked = credo.call("ask", request).await;
        let mut present = vec!["present", asked["link"].as_str().unwrap(), "--yes"];
        present.extend(["--verifier-anchors", text(&anchor)]);
        present.extend((!is_signed).then_some("--allow-untrusted"));
        assert_eq!(device.run(&present).await.succeeded()["outcome"], "sent");

        let mut got = credo.call("result", asked).await;
        if let Some(Value::Object(sd_jwt)) = got.get_mut("sd-jwt") {
            sd_jwt.retain(|name, _| !["iss", "vct", "iat", "exp", "cnf"].contains(&name.as_str()));
        }
        assert_eq!(got, claims(formats), "{mode}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn credos_wallet_presents_to_our_verifier_in_both_formats() {
    let Some(credo) = &*CREDO else { return };
    let dir = tempfile::tempdir().unwrap();
    let file = |name, content: &[u8]| private_file(dir.path(), name, content);
    let (authority, token) = (Authority::new("Shops").unwrap(), "token-of-the-shop".to_owned());
    let access = authority.certify("Shop", "127.0.0.1").unwrap();
    file("access.pem", access.certificate_pem.as_bytes());
    file("access.key", access.key_pem.expose());
    file("shop.token", token.as_bytes());
    file("credo.pem", credo.ready["anchor"].as_str().unwrap().as_bytes());
    let settings = format!(
        r#"listen = "127.0.0.1:0"
        identity = {{ cert = "access.pem", key = "access.key" }}
        callers = {{ shop = "shop.token" }}
        anchors = [{{ file = "credo.pem", types = {TYPES:?} }}]"#
    );
    let mut command = Command::new(binary());
    command.args(["--json", "verifier", "--config"]);
    command.arg(file("verifier.toml", settings.as_bytes()));
    let mut process = Background::start(command);
    let url = process.line_with("url")["url"].as_str().unwrap().to_owned();
    let verifier = Verifier::at(url, token);

    for formats in [&FORMATS[..1], &FORMATS[1..], &FORMATS[..]] {
        let asked = verifier.ask(&query(formats)).await;
        let offer = &credo.call("offer", json!({ "formats": formats })).await["offer"];
        let arguments = json!({ "offer": offer, "link": asked.link, "trusted": authority.pem() });
        assert_eq!(credo.call("present", arguments).await["status"], 200);

        let result = verifier.result(&asked).await;
        assert_eq!(result["reason"], "ok", "{result}");
        let accepted = result["credentials"].as_array().unwrap().iter();
        let got = accepted.map(|one| (one["query_id"].as_str().unwrap(), one["claims"].clone()));
        assert_eq!(got.collect::<Value>(), claims(formats));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn credos_wallet_accepts_the_credentials_of_our_trial_issuer() {
    let Some(credo) = &*CREDO else { return };
    let parties = Parties::start().await;

    for format in [Format::SdJwt, Format::Mdoc] {
        let offer =
            parties.issuer.offer(OfferOptions { formats: vec![format], ..Default::default() });
        let asked = parties.verifier.ask(&support::query(format, &["given_name"])).await;
        let trusted = parties.authority.pem();
        credo
            .call("present", json!({ "offer": offer, "link": asked.link, "trusted": trusted }))
            .await;

        let result = parties.verifier.result(&asked).await;
        assert_eq!(
            (&result["reason"], &result["lists"][0]["kind"]),
            (&json!("ok"), &json!("status_list"))
        );
    }
}
