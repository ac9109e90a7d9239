//! Targets for the input of wallets and verifiers: presentations, messages of OpenID4VP, and lists.
//!
//! Encodings, digests and signatures would stop a fuzzer at the first layer. So each target also wraps its input into
//! a well-formed message.

use std::sync::LazyLock;

use credentials::dcql::{Query, VpToken};
use credentials::openid4vp::{self, Link, Response};
use credentials::present::{Challenge, Presentable, Unverified};
use credentials::status::{List, TrustAnchors};
use credentials::trust::{self, Role, Scope, Trust, TrustedList};
use credentials::verify::{Context, Outcome, verify};
use credentials::{Format, Item};
use crypto::es256::SoftwareKey;
use crypto::issuer::{Algorithm, IssuerKey};
use crypto::{Secret32, jws};
use serde_json::{Value, json};

const NOW_S: u64 = 1_798_276_604;
const CHALLENGE: Challenge<'_> = Challenge { audience: "another", nonce: "n", transcript: &[0xf6] };

/// The query and the key of the frozen presentations.
static CONTEXT: LazyLock<(Query, SoftwareKey)> = LazyLock::new(|| {
    let file = include_bytes!("../../../credentials/tests/vectors/credo/credo_context.json");
    let context = crypto::json::parse(file).expect("it is JSON");
    let scalar = context["response_private_jwk"]["d"].as_str().and_then(|d| jws::decode(d).ok());
    let key = scalar.and_then(|d| SoftwareKey::from_bytes(Secret32::from_slice(&d)?).ok());
    (Query::parse(&context["dcql_query"]).expect("it is a query"), key.expect("it has a key"))
});

static ANCHORS: LazyLock<TrustAnchors> = LazyLock::new(|| {
    let file = include_bytes!("../../../credentials/tests/vectors/credo/credo_anchor.pem");
    TrustAnchors::parse(file).expect("it is a certificate")
});

/// A presented SD-JWT, or the CBOR of a `DeviceResponse`. None is made for this verifier, so none is valid.
pub fn presentations(data: &[u8]) {
    let mut trust = Trust::default();
    trust.pin(&ANCHORS, &Scope { roles: vec![Role::Issuer], types: vec!["*".into()] });
    let context = Context {
        trust: &trust,
        status_lists: &|_| None,
        status_age_max_s: 0,
        trusted_list_age_max_s: 0,
        now_s: NOW_S,
    };
    let tokens = [String::from_utf8_lossy(data).into_owned(), jws::encode(data)];
    for (part, token) in CONTEXT.0.credentials().iter().zip(tokens) {
        let query = Query::parse(&json!({ "credentials": [part] })).expect("a query comes back");
        let token = VpToken::from([(part.id().to_owned(), vec![token])]);
        let verdict = verify(&token, &query, &CHALLENGE, &context);
        assert!(verdict.result != Outcome::Valid, "it is bound to another request");
    }
}

/// Lines of JSON: a query, the payload of an SD-JWT VC, and its disclosures. `#n` in a line stands for the digest of the
/// n-th line from the end. A verifier accepts the holder's selection.
pub fn selections(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut lines = text.lines().take(10);
    let query = lines.next().and_then(|line| Query::parse(&serde_json::from_str(line).ok()?).ok());
    let Some(query) = query else { return };
    let mut encoded: Vec<String> = Vec::new();
    for line in lines.collect::<Vec<_>>().into_iter().rev() {
        let line = (1..).zip(&encoded).fold(line.to_owned(), |line, (number, disclosure)| {
            let digest = jws::encode(types::hash::sha256([disclosure.as_bytes()]));
            line.replace(&format!("#{number}"), &digest)
        });
        encoded.push(jws::encode(line));
    }
    let header = jws::encode(r#"{"alg":"ES256","typ":"dc+sd-jwt"}"#);
    let signed = format!("{header}.{}", encoded.pop().unwrap_or_default());
    let signature = CONTEXT.1.sign(&mut rand::rng(), signed.as_bytes()).expect("the key signs");
    encoded.insert(0, jws::attach(signed, &signature));
    let items = Item::read_each("", format!("{}~", encoded.join("~")).as_bytes());
    let Ok([Ok(item)]) = items.as_deref() else { return };
    let Ok(credential) = Presentable::of(item) else { return };
    let point = CONTEXT.1.public().as_bytes().to_vec();
    let issuer = IssuerKey { algorithm: Algorithm::Es256, point };
    // A wallet also stores a credential without a type, which verifiers refuse.
    let has_type = credential.content().claims()["vct"].is_string();
    for selection in query.credentials().iter().flat_map(|query| credential.select(query)) {
        let token = selection.without_binding();
        let verified = Unverified::read(Format::SdJwtVc, &token)
            .and_then(|read| read.verify(&issuer, &CHALLENGE, false, NOW_S));
        assert_eq!(verified.is_ok(), has_type, "{verified:?}");
    }
}

/// A link, a request object or its parameters, a query, a response, or a saved login.
pub fn messages(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let json = crypto::json::parse(data).unwrap_or_default();
    if let Ok(query) = Query::parse(&json) {
        assert_eq!(Query::parse(&json!(query)).as_ref(), Ok(&query), "a query comes back");
        assert!(query.choose(|_| true).is_ok(), "a wallet with all credentials can answer");
        assert!(query.check_response(&VpToken::new()).is_err(), "an empty response is none");
    }
    let _ = Link::parse(&text).map(|link| link.read(None, NOW_S));
    let client_id = json.get("client_id").and_then(Value::as_str).unwrap_or("x509_san_dns:a");
    let header = jws::encode(r#"{"alg":"none","typ":"oauth-authz-req+jwt"}"#);
    let unsecured = format!("{header}.{}.", jws::encode(data));
    if let Ok(link) = Link::parse(&openid4vp::link("haip://", client_id, "https://a", false)) {
        let _ = link.read(Some(data), NOW_S);
        if let Ok(received) = link.read(Some(unsecured.as_bytes()), NOW_S) {
            let expected = format!("redirect_uri:{}", received.request.response_uri);
            assert_eq!(client_id, expected, "an unsigned request names its receiver");
        }
    }
    let _ = Response::read(data, None);
    let _ = Response::read(data, Some(&CONTEXT.1));
    let _ = openid4vp::wallet_nonce(data);
    let _ = openid4vp::redirect_uri(data);
    let _ = client::Authorization::from_secret(&types::Secret::new(data.to_vec()));
}

/// A status list or its claims, a trusted list or its payload, or a certificate.
pub fn lists(data: &[u8]) {
    // A status list that names no key is read before its signature is checked.
    let header = jws::encode(r#"{"alg":"ES256","typ":"statuslist+jwt"}"#);
    let wrapped = jws::attach(format!("{header}.{}", jws::encode(data)), &[1; 64]);
    for list in [data, wrapped.as_bytes()].into_iter().flat_map(|token| List::read(token, 1 << 16))
    {
        let _ = list.entry(9);
        assert_eq!(list.entry(u64::MAX), None, "a list has an end");
    }
    assert!(TrustedList::read(data, &ANCHORS, 0).is_err(), "the anchor has signed no list");
    let _ = TrustedList::parse_unverified(data);
    let _ = trust::check_verifier(&[data.to_vec()], &ANCHORS, NOW_S);
    let _ = trust::subject_name(data);
}
