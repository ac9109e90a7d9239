use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair as RsaPair, KeySize, PublicKeyComponents};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use serde_json::json;

use super::*;
use crate::es256::SoftwareKey;
use crate::{Secret32, hazmat};

const NOW_S: u64 = 1_800_000_000;

fn key(byte: u8) -> SoftwareKey {
    SoftwareKey::from_bytes(Secret32::new(&[byte; 32])).unwrap()
}

fn jwk(byte: u8) -> Value {
    let point = *key(byte).public().as_bytes();
    json!({ "kty": "EC", "crv": "P-256", "kid": "one", "x": BASE64URL.encode(&point[1..33]), "y": BASE64URL.encode(&point[33..]) })
}

fn header() -> Value {
    json!({ "alg": "ES256", "typ": "at+jwt", "kid": "one" })
}

fn claims() -> Value {
    json!({ "iss": "https://id.example", "aud": "urn:holdfast", "sub": "ada", "iat": NOW_S, "exp": NOW_S + 1 })
}

/// The object with one member replaced, or without it for `None`.
fn with(mut object: Value, name: &str, value: Option<Value>) -> Value {
    object.as_object_mut().unwrap().remove(name);
    object.as_object_mut().unwrap().extend(value.map(|value| (name.to_owned(), value)));
    object
}

fn sign_with(
    header: impl ToString,
    claims: impl ToString,
    sign: impl Fn(&[u8]) -> Vec<u8>,
) -> String {
    let signed = format!(
        "{}.{}",
        BASE64URL.encode(header.to_string()),
        BASE64URL.encode(claims.to_string())
    );
    format!("{signed}.{}", BASE64URL.encode(sign(signed.as_bytes())))
}

fn sign(header: impl ToString, claims: impl ToString) -> String {
    sign_with(header, claims, |message| key(1).sign(&mut rand::rng(), message).unwrap().to_vec())
}

fn check_with(token: &str, key: Value, allowed: &[&str]) -> Result<String, TokenError> {
    let (keys, allowed): (_, Vec<_>) =
        (KeySet(vec![key]), allowed.iter().map(|name| (*name).to_owned()).collect());
    Ok(Unverified::parse(token, &allowed)?
        .verify(&keys, "https://id.example", "urn:holdfast", NOW_S)?
        .sub)
}

#[track_caller]
fn assert_refused(token: &str, reason: &str) {
    let error = check_with(token, jwk(1), &ALGORITHMS).unwrap_err();
    assert!(error.0.contains(reason), "{error}, not {reason}");
}

#[test]
fn a_token_needs_an_allowed_algorithm_that_fits_its_key() {
    let rsa = RsaPair::generate(KeySize::Rsa2048).unwrap();
    let PublicKeyComponents::<Vec<u8>> { n, e } = rsa.public_key().into();
    let rsa_key =
        json!({ "kty": "RSA", "kid": "one", "n": BASE64URL.encode(n), "e": BASE64URL.encode(e) });
    let named = |alg: &str| with(header(), "alg", Some(alg.into()));
    let by_rsa = |alg, scheme: &'static dyn signature::RsaEncoding| {
        sign_with(named(alg), claims(), |message| {
            let mut signature = vec![0; 256];
            rsa.sign(scheme, &SystemRandom::new(), message, &mut signature).unwrap();
            signature
        })
    };
    let edwards = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap();
    let edwards_key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "one", "x": BASE64URL.encode(edwards.public_key()) });

    for (alg, token, key) in [
        ("ES256", sign(header(), claims()), jwk(1)),
        (
            "EdDSA",
            sign_with(named("EdDSA"), claims(), |message| edwards.sign(message).as_ref().to_vec()),
            edwards_key,
        ),
        ("PS256", by_rsa("PS256", &signature::RSA_PSS_SHA256), rsa_key.clone()),
        ("RS256", by_rsa("RS256", &signature::RSA_PKCS1_SHA256), rsa_key.clone()),
    ] {
        let others: Vec<_> = ALGORITHMS.into_iter().filter(|other| *other != alg).collect();
        assert_eq!(check_with(&token, key.clone(), &[alg]).unwrap(), "ada");
        assert!(check_with(&token, key.clone(), &others).is_err(), "{alg} is not allowed");
        assert!(
            check_with(&token, with(key.clone(), "alg", Some(others[0].into())), &ALGORITHMS)
                .is_err()
        );
        assert!(check_with(&token, with(key, "use", Some("enc".into())), &ALGORITHMS).is_err());
    }
    assert!(
        check_with(&by_rsa("PS256", &signature::RSA_PKCS1_SHA256), rsa_key, &ALGORITHMS).is_err()
    );
    assert_refused(&sign_with(named("none"), claims(), |_| Vec::new()), "alg");
    assert_refused(
        &sign_with(named("HS256"), claims(), |message| {
            hazmat::hmac(key(1).public().as_bytes(), &[message]).expose().to_vec()
        }),
        "alg",
    );
    assert_refused(&sign(named("es256"), claims()), "alg");
    assert_refused(&sign(named("RS256"), claims()), "no key");
    assert_refused(&sign(with(header(), "crit", Some(json!(["exp"]))), claims()), "extension");
    assert_refused(&sign(with(header(), "b64", Some(false.into())), claims()), "extension");
}

#[test]
fn a_token_cannot_bring_or_name_its_own_key() {
    let by_stranger = |header| {
        sign_with(header, claims(), |message| {
            key(2).sign(&mut rand::rng(), message).unwrap().to_vec()
        })
    };
    assert_refused(&by_stranger(with(header(), "jwk", Some(jwk(2)))), "no key");
    for name in ["jku", "x5u", "kid"] {
        for value in ["https://keys.example/jwks", "../../dev/null", "' OR 1=1 --"] {
            assert_refused(&by_stranger(with(header(), name, Some(value.into()))), "no key");
        }
    }
    assert_refused(
        &sign(with(header(), "kid", Some("k".repeat(1 << 20).into())), claims()),
        "8192",
    );
}

#[test]
fn a_token_for_another_purpose_issuer_or_audience_is_refused() {
    assert_refused(&sign(with(header(), "typ", Some("JWT".into())), claims()), "typ");
    assert_refused(&sign(with(header(), "typ", None), claims()), "typ");
    for (name, value) in [
        ("iss", None),
        ("iss", Some(json!("https://id.example/"))),
        ("iss", Some(json!(["https://id.example"]))),
        ("aud", None),
        ("aud", Some(json!("urn:other"))),
        ("aud", Some(json!([["urn:holdfast"]]))),
        ("sub", Some(json!("ada\nbob"))),
    ] {
        assert_refused(&sign(header(), with(claims(), name, value)), name);
    }
    let shared = sign(header(), with(claims(), "aud", Some(json!(["urn:other", "urn:holdfast"]))));
    assert!(check_with(&shared, jwk(1), &ALGORITHMS).is_ok());
}

#[test]
fn times_of_a_token_are_whole_numbers_around_the_present() {
    for name in ["exp", "nbf", "iat"] {
        for value in
            [json!("1800000001"), json!(1.8e9 + 0.5), json!(-1), json!(10_u64.pow(18)), Value::Null]
        {
            assert_refused(&sign(header(), with(claims(), name, Some(value))), "");
        }
    }
    assert_refused(&sign(header(), with(claims(), "exp", None)), "exp");
    assert_refused(&sign(header(), with(claims(), "exp", Some(NOW_S.into()))), "expired");
    assert_refused(
        &sign(header(), with(claims(), "nbf", Some((NOW_S + 11).into()))),
        "not valid yet",
    );
}

#[test]
fn a_token_has_one_form() {
    let token = sign(header(), claims());
    let twice = claims().to_string().replacen('{', r#"{"sub":"bob","#, 1);
    let last = char::from(token.as_bytes()[token.len() - 1] + 1);
    for wrong in [
        format!("{token}.a.b"),
        format!("{token}A"),
        format!("{token}=="),
        format!("{}{last}", &token[..token.len() - 1]),
        sign(header(), twice),
        sign(header(), &token),
        sign(header(), format!("{} x", claims())),
        sign(with(header(), "zip", Some("DEF".into())), claims()),
    ] {
        assert_refused(&wrong, "");
    }
}
