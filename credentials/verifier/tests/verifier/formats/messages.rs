//! Links, request objects and responses.

use credentials::dcql::VpToken;
use credentials::openid4vp::ProtocolError::{self, Expired, Malformed, Unauthentic, Undecryptable};
use credentials::openid4vp::{self, Answer, Link, Received, Request, Response, secure_host};
use crypto::ecdh_es::{Encryption, Recipient};
use testkit::certificates::Subject;

use super::*;

const REQUEST_URI: &str = "https://shop.example/request?id=1&x=%20";

/// A verifier with a certificate for shop.example.
struct Shop {
    key: SoftwareKey,
    chain: Vec<Vec<u8>>,
}

impl Shop {
    fn new() -> Self {
        let certificate = Subject::named("Shop").host("shop.example").self_signed();
        let chain = vec![certificate.der().to_vec()];
        Self { key: SoftwareKey::from_pkcs8(certificate.key().secret_der()).unwrap(), chain }
    }

    fn sign(&self, request: &Request, wallet_nonce: Option<&str>) -> String {
        let validity_s = NOW_S..NOW_S + 60;
        request.sign(&mut rand::rng(), &self.key, &self.chain, validity_s, wallet_nonce).unwrap()
    }

    /// Signs a valid request again, with changes to its header and its parameters.
    fn receive(&self, header: &Value, changes: &Value) -> Result<Received, ProtocolError> {
        let object = self.sign(&request(CHALLENGE.audience), None);
        let part = |at| jws::json(object.split('.').nth(at).unwrap().as_bytes()).unwrap().unwrap();
        let (header, claims) = (merged(part(0), header), merged(part(1), changes));
        let object = jws::sign(&mut rand::rng(), &self.key, &header, &claims).unwrap();
        receive(claims["client_id"].as_str().unwrap(), &object)
    }
}

fn request(client_id: &str) -> Request {
    let key_id = Some("k".into());
    Request {
        client_id: client_id.into(),
        response_uri: "https://shop.example/response".into(),
        nonce: "n-1".into(),
        state: Some("a&b=c ä".into()),
        query: Query::parse(&query_json(Format::Mdoc, &json!({}))).unwrap(),
        encryption: Some(Recipient {
            key: *key(9).public(),
            key_id,
            encryption: Encryption::A256Gcm,
        }),
    }
}

fn receive(client_id: &str, object: &str) -> Result<Received, ProtocolError> {
    let mut link = Link::parse(&openid4vp::link("haip://", client_id, REQUEST_URI, false))?;
    assert_eq!((link.post_form(&mut rand::rng()), link.request_uri()), (None, Some(REQUEST_URI)));
    link.read(Some(object.as_bytes()), NOW_S)
}

#[test]
fn a_signed_request_arrives_unchanged_by_reference_and_by_value() {
    let shop = Shop::new();
    for client_id in [&openid4vp::x509_hash(&shop.chain[0]), CHALLENGE.audience] {
        let request = request(client_id);
        let object = shop.sign(&request, None);
        let link =
            format!("https://wallet.example/?client_id={client_id}&request={object}&nonce=x");
        for received in [receive(client_id, &object), Link::parse(&link).unwrap().read(None, NOW_S)]
        {
            let received = received.unwrap();
            assert_eq!((&received.request, &received.chain), (&request, &shop.chain));
            assert_eq!(received.name.as_deref(), Some("Shop"));
        }
    }
}

#[test]
fn a_request_object_must_repeat_the_posted_nonce() {
    let (shop, request) = (Shop::new(), request(CHALLENGE.audience));
    let link = openid4vp::link("openid4vp://", &request.client_id, REQUEST_URI, true);
    let mut link = Link::parse(&link).unwrap();
    let form = link.post_form(&mut rand::rng()).unwrap();
    let nonce = openid4vp::wallet_nonce(form.as_bytes()).unwrap().unwrap();
    let read = |nonce| link.read(Some(shop.sign(&request, nonce).as_bytes()), NOW_S);
    assert!(read(Some(&nonce)).is_ok());
    assert!(matches!([read(None), read(Some("x"))], [Err(Unauthentic(_)), Err(Unauthentic(_))]));
}

#[test]
fn only_the_prefix_redirect_uri_is_unsigned_and_it_names_the_response_uri() {
    let read = |id| Link::parse(&request(id).to_link("eudi://x?y=1")).unwrap().read(None, NOW_S);
    let unsecured = |id| {
        let signed = Shop::new().sign(&request(id), None);
        let header = jws::encode(r#"{"alg":"none","typ":"oauth-authz-req+jwt"}"#);
        receive(id, &format!("{header}.{}.", signed.split('.').nth(1).unwrap()))
    };
    let id = "redirect_uri:https://shop.example/response";
    for received in [read(id).unwrap(), unsecured(id).unwrap()] {
        assert_eq!((received.request, received.chain.len(), received.name), (request(id), 0, None));
    }
    for id in ["redirect_uri:https://bank.example/response", CHALLENGE.audience, "x509_hash:AA"] {
        assert!(matches!([read(id), unsecured(id)], [Err(Unauthentic(_)), Err(Unauthentic(_))]));
    }
}

#[test]
fn a_request_that_is_not_authentic_or_not_supported_is_refused_by_name() {
    let (shop, none) = (Shop::new(), json!({}));
    let bank =
        json!({"client_id": "x509_san_dns:bank.example", "response_uri": "https://bank.example"});
    let keys = |changes| {
        let keys = [merged(jwk::encode(key(9).public()), &changes)];
        json!({"client_metadata": {"jwks": {"keys": keys}}})
    };
    let mut cbc = keys(json!({}));
    cbc["client_metadata"]["encrypted_response_enc_values_supported"] = json!(["A128CBC-HS256"]);
    for (changes, reason) in [
        (json!({"client_id": "x509_hash:AA"}), "not the hash of its certificate"),
        (bank, "no DNS name of its certificate"),
        (json!({"response_uri": "https://shop.example.org/"}), "another host"),
        (json!({"response_uri": "http://shop.example/"}), "must be an https URL"),
        (json!({"client_id": "redirect_uri:https://shop.example/response"}), "must not be signed"),
        (
            json!({"client_id": "decentralized_identifier:did:web:a"}),
            "\"decentralized_identifier\"",
        ),
        (json!({"client_id": "shop"}), "pre-registered"),
        (json!({"transaction_data": ["e30"]}), "transaction_data is not supported"),
        (json!({"scope": "pid"}), "scope is not supported"),
        (json!({"presentation_definition": {}}), "presentation_definition is not supported"),
        (json!({"response_type": "vp_token id_token"}), "response_type \"vp_token id_token\""),
        (json!({"response_mode": "fragment\u{1b}"}), r#"response_mode "fragment\u{1b}""#),
        (json!({"redirect_uri": "https://shop.example"}), "redirect_uri must not"),
        (json!({"nonce": ""}), "nonce is missing"),
        (json!({"dcql_query": {"credentials": []}}), "DCQL"),
        (json!({"exp": "never"}), "exp is not a number"),
        (json!({"state": "x".repeat(openid4vp::REQUEST_MAX)}), "more than 131072 bytes"),
        (keys(json!({"use": "sig"})), "without a P-256 key"),
        (keys(json!({"y": jws::encode([1; 32])})), "without a P-256 key"),
        (cbc, "A128GCM or A256GCM"),
    ] {
        let error = shop.receive(&none, &changes).unwrap_err().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
    let by_default = shop.receive(&none, &keys(json!({}))).unwrap().request.encryption.unwrap();
    assert_eq!(by_default.encryption, Encryption::A128Gcm);
    assert_eq!(shop.receive(&none, &json!({"exp": NOW_S})).unwrap_err(), Expired);
    assert!(matches!(shop.receive(&json!({"typ": "JWT"}), &none), Err(Malformed(_))));
    let object = shop.sign(&request(CHALLENGE.audience), None);
    assert!(matches!(receive(&openid4vp::x509_hash(&shop.chain[0]), &object), Err(Unauthentic(_))));
    assert!(matches!(Shop { key: key(1), ..shop }.receive(&none, &none), Err(Unauthentic(_))));
}

#[test]
fn a_malformed_link_is_refused_before_anything_is_fetched() {
    for parameters in [
        "request_uri=http://shop.example",
        "request_uri=https://shop.example&request=a.b.c",
        "request_uri=https://shop.example&request_uri_method=put",
        "request_uri=https://shop.example&client_id=x509_hash:b",
        "dcql_query={",
    ] {
        let link = Link::parse(&format!("openid4vp://?client_id=x509_hash:a&{parameters}"));
        assert!(matches!(link, Err(Malformed(_))), "{parameters}");
    }
}

#[test]
fn urls_are_https_or_loopback_and_have_one_reading() {
    for (url, host) in [
        ("https://a.example:8443/x?y@z", "a.example"),
        ("http://localhost", "localhost"),
        ("http://127.0.0.1:80#x", "127.0.0.1"),
        ("http://[::1]:80/", "[::1]"),
    ] {
        assert_eq!(secure_host(url), Some(host));
    }
    for url in [
        "http://a.example",
        "http://127.0.0.1.example",
        "http://localhost:80@a.example",
        "https://a.example\\@b.example",
        "https://a.example/\r\nx",
        "https:///a.example",
        "https://a.example:x",
        "javascript://localhost/%0aalert(1)",
    ] {
        assert_eq!(secure_host(url), None, "{url}");
    }
    let page = |url| openid4vp::redirect_uri(json!({"redirect_uri": url}).to_string().as_bytes());
    assert_eq!(
        [page("https://a.example"), page("file:///a")],
        [Some("https://a.example".into()), None]
    );
}

#[test]
fn presentations_and_errors_arrive_with_and_without_encryption() {
    let encrypted = request(CHALLENGE.audience);
    let plain = Request { encryption: None, ..encrypted.clone() };
    let token = Answer::Presentations(VpToken::from([("a".into(), vec!["secret~+".into()])]));
    let refusal = Answer::Error { code: "access_denied".into(), description: Some("no".into()) };
    let send = |request: &Request, answer, number: Option<u8>| {
        let form = request.respond(&mut rand::rng(), answer).unwrap();
        Response::read(form.as_bytes(), number.map(key).as_ref())
    };
    for answer in [&token, &refusal] {
        let expected = Ok(Response { state: plain.state.clone(), answer: answer.clone() });
        assert_eq!(send(&plain, answer, None), expected);
        assert_eq!(send(&encrypted, answer, Some(9)), expected);
        assert!(!format!("{expected:?}").contains("secret"));
    }
    assert!(send(&plain, &refusal, Some(9)).is_ok());
    assert!(matches!(send(&plain, &token, Some(9)), Err(Malformed(_))));
    assert!(matches!(send(&encrypted, &token, None), Err(Malformed(_))));
    assert!(matches!(send(&encrypted, &token, Some(8)), Err(Undecryptable(_))));
}

#[test]
fn a_malformed_response_is_refused_without_quoting_it() {
    for form in [
        "state=secret".into(),
        r#"vp_token={"a":"secret"}"#.into(),
        r#"vp_token={"a":["secret"],"a":["secret"]}"#.into(),
        r#"vp_token={"a":["secret"]}&error=x"#.into(),
        format!("vp_token={}", json!({"a": vec!["secret"; 65]})),
        format!("error={}", "x".repeat(openid4vp::RESPONSE_MAX)),
    ] {
        let error = Response::read(form.as_bytes(), None).unwrap_err();
        assert!(matches!(&error, Malformed(text) if !text.contains("secret")), "{error}");
    }
    let answer = Response::read(b"error=a%1B%0Ab", None).unwrap().answer;
    assert_eq!(answer, Answer::Error { code: "a\u{fffd}\u{fffd}b".into(), description: None });
}

#[test]
fn the_request_and_the_response_of_credo_are_read() {
    let context = credo_context();
    let received = receive(context["client_id"].as_str().unwrap(), &credo("request.jwt")).unwrap();
    assert_eq!(json!(received.request.query), context["dcql_query"]);
    assert_eq!(hex::encode(received.request.transcript()), context["session_transcript_hex"]);

    let form = format!("response={}", credo("response.jwe"));
    let key = private_key(&context["response_private_jwk"]);
    let token = [("pid", "sd_jwt_valid.txt"), ("mdl", "mdoc_valid.b64u")];
    let answer =
        Answer::Presentations(token.map(|(id, name)| (id.into(), vec![credo(name)])).into());
    let expected = Response { state: received.request.state, answer };
    assert_eq!(Response::read(form.as_bytes(), Some(&key)), Ok(expected));
}
