//! The call that verifies without a session.

use credentials::openid4vp::transcript;
use crypto::{jwk, jws};

use super::*;

const AUDIENCE: &str = "x509_san_dns:shop.example";
const RESPONSE_URI: &str = "https://shop.example/response";

/// The body of a call for the presentations that the wallet makes over this transcript.
pub(super) fn call(wallet: &Wallet, query: Value, transcript: &[u8]) -> Value {
    let challenge = Challenge { audience: AUDIENCE, nonce: "n-1", transcript };
    let token = wallet.present(&Query::parse(&query).unwrap(), &challenge);
    json!({"dcql_query": query, "vp_token": token, "nonce": "n-1", "audience": AUDIENCE})
}

fn with(call: &Value, members: Value) -> Value {
    let mut call = call.clone();
    call.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    call
}

#[tokio::test]
async fn a_presentation_is_valid_for_its_nonce_and_audience_only() {
    let business = Business::new();
    let (running, api) = business.start("").await;
    let call = call(&business.wallet(), asking(&["given_name", "family_name"]), &[]);

    let narrower = with(&call, json!({"dcql_query": asking(&["given_name"])}));
    let (_, result) = api.post("/v1/verify", &narrower).await;

    assert_eq!(result["credentials"][0]["claims"], json!({"given_name": "Erika"}), "{result}");
    for (members, expected) in [
        (json!({}), "200 ok"),
        (json!({"nonce": "n-2"}), "200 wrong_nonce"),
        (json!({"audience": "x509_san_dns:bank.example"}), "200 wrong_audience"),
        (json!({"vp_token": {}}), "200 credential_missing"),
        (json!({"nonce": ""}), "400 invalid_request"),
    ] {
        assert_eq!(gist(api.post("/v1/verify", &with(&call, members)).await), expected);
    }
    assert!(has_metric(&running, "sessions 0"));
    assert!(has_metric(&running, "verification_seconds_count 5"));
}

#[tokio::test]
async fn an_mdoc_needs_its_transcript_or_the_parts_of_it() {
    let business = Business::new();
    let (_running, api) = business.start("").await;
    let key = *SoftwareKey::generate(&mut rand::rng()).public();
    let transcript = transcript(AUDIENCE, "n-1", Some(&key), RESPONSE_URI);
    let call = call(&business.wallet(), asking_both(), &transcript);

    for (members, expected) in [
        (json!({"response_uri": RESPONSE_URI, "encryption_key": jwk::encode(&key)}), "200 ok"),
        (json!({"session_transcript": jws::encode(&transcript)}), "200 ok"),
        (json!({"response_uri": RESPONSE_URI}), "200 holder_signature"),
        (json!({"response_uri": RESPONSE_URI, "encryption_key": {}}), "400 invalid_request"),
        (json!({"session_transcript": "?"}), "400 invalid_request"),
        (json!({}), "400 invalid_request"),
    ] {
        assert_eq!(gist(api.post("/v1/verify", &with(&call, members)).await), expected);
    }
}
