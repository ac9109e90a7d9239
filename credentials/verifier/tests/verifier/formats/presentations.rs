//! Presentations that we make, and those of Credo.

use ciborium::Value as Cbor;
use credentials::Format::{Mdoc, SdJwtVc};
use credentials::dcql::Mismatch;
use credentials::present::TOKEN_MAX;
use credentials::status::Reference;
use testkit::forge::{MdocForge, cbor};

use super::*;

fn erika() -> Presentable {
    let claims = json!({
        "exp": 1_900_000_000,
        "status": {"status_list": {"idx": 5, "uri": "https://issuer.example/1"}},
        "issuing_country": "DE",
        "?iat": 1_700_000_000,
        "?name": "Erika\u{1b}",
        "?address": {"country": "DE", "?locality": "Köln", "?street": "Heidestraße"},
        "?nationalities": [{"!": "DE"}, {"!": "FR"}],
    });
    presentable(issue(&claims).as_bytes())
}

#[test]
fn the_list_has_the_requested_claims_their_siblings_and_those_that_are_always_visible() {
    let query = asking(SdJwtVc, &json!([["address", "locality"], ["nationalities", 1], ["name"]]));
    let selection = erika().select(&query).unwrap();
    let expected = [
        "address.country=DE",
        "address.locality=Köln",
        "issuing_country=DE",
        "name=Erika\u{fffd}",
        "nationalities[0]=FR",
    ];
    assert_eq!(lines(selection.holder_claims()), expected);
    let about_itself = selection.claims()[expected.len()..].iter().map(|(path, _)| path);
    assert_eq!(about_itself.collect::<Vec<_>>(), ["cnf", "exp", "status", "vct"]);
    assert_eq!(selection.holder_key(), Some(*key(8).public()));

    let token = present(&selection, 8);
    assert_eq!(token.matches('~').count(), 1 + 5);
    let verified = verify(SdJwtVc, &token).unwrap();
    assert_eq!(
        query.matches(&verified.content).unwrap().to_json(),
        json!({"address": {"locality": "Köln"}, "nationalities": ["FR"], "name": "Erika\u{1b}"})
    );
    let first = asking(SdJwtVc, &json!([["nationalities", 0]]));
    assert!(first.matches(&verified.content).is_err(), "the second element is not the first");
    assert!(matches!(verified.status, Some(Reference::List { index: 5, .. })));
    assert_eq!(verified.valid_until.unwrap().unix_s(), 1_900_000_000);
    assert!(!format!("{verified:?} {selection:?}").contains("Köln"));
}

#[test]
fn each_defect_of_a_key_binding_has_its_own_error() {
    use VerifyError::*;
    let selection = erika().select(&asking(SdJwtVc, &json!([["name"]]))).unwrap();
    let token = present(&selection, 8);
    let (disclosed, binding) = token.split_at(token.rfind('~').unwrap() + 1);
    let claims = jws::json(binding.split('.').nth(1).unwrap().as_bytes()).unwrap().unwrap();
    let bound = |holder, kind: &str, changes: &Value| {
        let (header, claims) = (json!({"typ": kind}), merged(claims.clone(), changes));
        let binding = jws::sign(&mut rand::rng(), &key(holder), &header, &claims).unwrap();
        verify(SdJwtVc, &format!("{disclosed}{binding}")).err()
    };
    for (changes, error) in [
        (json!({"iat": NOW_S - 600}), None),
        (json!({"iat": NOW_S + 60}), None),
        (json!({"iat": NOW_S - 601}), Some(BindingTime)),
        (json!({"iat": NOW_S + 61}), Some(BindingTime)),
        (json!({"iat": null}), Some(BindingTime)),
        (json!({"exp": NOW_S}), Some(BindingTime)),
        (json!({"nbf": NOW_S + 61}), Some(BindingTime)),
        (json!({"aud": "shop.example"}), Some(Audience)),
        (json!({"nonce": "n-2"}), Some(Nonce)),
        (json!({"sd_hash": null}), Some(SdHash)),
    ] {
        assert_eq!(bound(8, "kb+jwt", &changes), error, "{changes}");
    }
    assert_eq!(bound(9, "kb+jwt", &json!({})), Some(BindingSignature));
    assert!(matches!(bound(8, "JWT", &json!({})), Some(Malformed(_))));
    let foreign = format!("{disclosed}{}~{binding}", forge::disclosure(&json!(["adult", true])));
    assert!(matches!(verify(SdJwtVc, &foreign), Err(Digest(_))));
    assert!(matches!(verify(SdJwtVc, &" ".repeat(TOKEN_MAX + 1)), Err(Malformed(_))));
}

#[test]
fn an_sd_jwt_of_another_type_or_algorithm_or_with_a_disclosable_expiry_is_refused() {
    let payload = json!({"vct": "urn:example:1"});
    for header in
        [json!({"alg": "ES256", "typ": "JWT"}), json!({"alg": "none", "typ": "dc+sd-jwt"})]
    {
        let token = forge::sd_jwt(&header, &payload, &[]);
        assert!(matches!(verify(SdJwtVc, &token), Err(VerifyError::Unsupported(_))), "{header}");
    }
    assert!(matches!(verify(SdJwtVc, &issue(&json!({"?exp": 1}))), Err(VerifyError::Malformed(_))));
}

#[test]
fn an_sd_jwt_for_another_audience_or_with_another_kind_of_holder_key_is_refused() {
    let error = |claims: Value| {
        let waived = query(SdJwtVc, &json!({"require_cryptographic_holder_binding": false}));
        let selection = presentable(issue(&claims).as_bytes()).select(&waived).unwrap();
        verify(SdJwtVc, &present(&selection, 8)).err()
    };
    assert_eq!(error(json!({"aud": "other"})), Some(VerifyError::Audience));
    assert_eq!(error(json!({"aud": ["other", CHALLENGE.audience]})), None);
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": jws::encode([9; 32])});
    assert!(matches!(error(json!({"cnf": {"jwk": key}})), Some(VerifyError::Unsupported(_))));
}

#[test]
fn both_formats_check_both_keys_and_need_a_binding_unless_the_query_waives_it() {
    let mdoc = presentable(&MdocForge::default().issue());
    for (format, credential, holder) in [(SdJwtVc, erika(), 8), (Mdoc, mdoc, 7)] {
        let selection = credential.select(&query(format, &json!({}))).unwrap();
        let check = |token: &str, issuer, requires_binding| {
            let read = Unverified::read(format, token).unwrap();
            let verified = read.verify(&issuer_key(issuer), &CHALLENGE, requires_binding, NOW_S);
            verified.map(|verified| verified.content.is_bound)
        };
        assert_eq!(check(&present(&selection, holder), 7, true), Ok(true));
        assert_eq!(check(&present(&selection, holder), 9, true), Err(VerifyError::IssuerSignature));
        assert_eq!(check(&present(&selection, 9), 7, false), Err(VerifyError::BindingSignature));
        assert_eq!(check(&selection.without_binding(), 7, true), Err(VerifyError::BindingMissing));
        assert_eq!(check(&selection.without_binding(), 7, false), Ok(false));
    }
    let bearer = forge::sd_jwt(&forge::header(), &json!({"vct": "urn:example:1"}), &[]);
    let bearer = presentable(bearer.as_bytes());
    assert_eq!(bearer.select(&query(SdJwtVc, &json!({}))).unwrap_err(), Mismatch::Binding);
    let waived = query(SdJwtVc, &json!({"require_cryptographic_holder_binding": false}));
    let selection = bearer.select(&waived).unwrap();
    assert_eq!(selection.holder_key(), None);
    assert_eq!(verify(SdJwtVc, &present(&selection, 8)).err(), Some(VerifyError::BindingSignature));
    assert!(Presentable::of(&Item::unread(b"a letter").unwrap()).is_err());
}

fn decode(bytes: &[u8]) -> Cbor {
    ciborium::from_reader(bytes).unwrap()
}

fn member<'c>(map: &'c mut Cbor, name: &str) -> &'c mut Cbor {
    let mut members = map.as_map_mut().unwrap().iter_mut();
    &mut members.find(|(found, _)| found.as_text() == Some(name)).unwrap().1
}

#[test]
fn an_mdoc_reveals_the_requested_elements_of_each_name_space() {
    use sha2::{Digest, Sha256};
    let items = member(&mut decode(&MdocForge::default().issue()), "nameSpaces").clone();
    let items = items.as_map().unwrap()[0].1.clone();
    let digests = (0_u8..).zip(items.as_array().unwrap());
    let digests = digests.map(|(id, item)| (id.into(), Sha256::digest(cbor(item))[..].into()));
    let twice = |value: Cbor| Cbor::Map(vec![("one".into(), value.clone()), ("two".into(), value)]);
    let mso = vec![("valueDigests", Some(twice(Cbor::Map(digests.collect()))))];
    let mut file = decode(&MdocForge { mso, ..MdocForge::default() }.issue());
    *member(&mut file, "nameSpaces") = twice(items);

    let query = asking(Mdoc, &json!([["two", "portrait"], ["one", "family_name"]]));
    let selection = presentable(&cbor(&file)).select(&query).unwrap();
    assert_eq!(lines(selection.holder_claims()), ["one.family_name=Doe", "two.portrait=(3 bytes)"]);
    let about_itself = selection.claims()[2..].iter().map(|(path, _)| path);
    assert_eq!(
        about_itself.collect::<Vec<_>>(),
        ["docType", "validFrom", "validUntil", "deviceKey"]
    );
    assert_eq!(
        verify(Mdoc, &present(&selection, 7)).unwrap().content.claims(),
        json!({"one": {"family_name": "Doe"}, "two": {"portrait": "AQID"}})
    );
}

#[test]
fn a_device_response_must_have_one_document_of_the_signed_type_with_a_signature() {
    let credential = presentable(&MdocForge::default().issue());
    let token = present(&credential.select(&query(Mdoc, &json!({}))).unwrap(), 7);
    let refusal = |change: &dyn Fn(&mut Cbor)| {
        let mut response = decode(&jws::decode(&token).unwrap());
        change(&mut response);
        verify(Mdoc, &jws::encode(cbor(&response))).unwrap_err().to_string()
    };
    fn documents(response: &mut Cbor) -> &mut Vec<Cbor> {
        member(response, "documents").as_array_mut().unwrap()
    }
    assert!(refusal(&|r| *member(r, "status") = 10.into()).contains("status"));
    assert!(refusal(&|r| documents(r).extend_from_within(..)).contains("one document"));
    assert!(
        refusal(&|r| *member(&mut documents(r)[0], "docType") = "x".into()).contains("docType")
    );
    let with_mac = |response: &mut Cbor| {
        let auth = member(member(&mut documents(response)[0], "deviceSigned"), "deviceAuth");
        auth.as_map_mut().unwrap()[0].0 = "deviceMac".into();
    };
    assert!(refusal(&with_mac).contains("\"deviceMac\" is not supported"));
}

#[test]
fn presentations_of_credo_give_their_listed_results() {
    let context = credo_context();
    let query = Query::parse(&context["dcql_query"]).unwrap();
    let [audience, nonce, uri] =
        ["client_id", "nonce", "response_uri"].map(|name| context[name].as_str().unwrap());
    let key = private_key(&context["response_private_jwk"]);
    let check = |name: &str, audience, nonce| {
        let query = query.credential(if name.starts_with("mdoc") { "mdl" } else { "pid" }).unwrap();
        let transcript =
            credentials::openid4vp::transcript(audience, nonce, Some(key.public()), uri);
        let token = credo(name);
        let read = Unverified::read(query.format().unwrap(), &token)?;
        let leaf = &read.chain()[0];
        // The subject's key: a BIT STRING of 66 bytes with an uncompressed point.
        let at = leaf.windows(4).position(|head| head == [0x03, 0x42, 0x00, 0x04]).unwrap() + 3;
        let issuer = IssuerKey { algorithm: Algorithm::Es256, point: leaf[at..at + 65].to_vec() };
        let challenge = Challenge { audience, nonce, transcript: &transcript };
        let verified = read.verify(&issuer, &challenge, true, NOW_S)?;
        Ok(query.matches(&verified.content).unwrap().to_json())
    };
    assert_eq!(
        check("sd_jwt_valid.txt", audience, nonce),
        Ok(json!({"given_name": "Erika", "address": {"locality": "Köln"}}))
    );
    assert_eq!(
        check("mdoc_valid.b64u", audience, nonce),
        Ok(json!({"org.iso.18013.5.1": {"age_over_18": true}}))
    );
    for (name, audience, nonce, error) in [
        ("sd_jwt_valid.txt", "other", nonce, VerifyError::Audience),
        ("sd_jwt_valid.txt", audience, "other", VerifyError::Nonce),
        ("sd_jwt_no_key_binding.txt", audience, nonce, VerifyError::BindingMissing),
        ("sd_jwt_disclosure_removed.txt", audience, nonce, VerifyError::SdHash),
        ("mdoc_valid.b64u", audience, "other", VerifyError::BindingSignature),
    ] {
        assert_eq!(check(name, audience, nonce), Err(error), "{name}");
    }
    let changed = check("mdoc_value_changed.b64u", audience, nonce);
    assert!(matches!(changed, Err(VerifyError::Digest(_))));
}
