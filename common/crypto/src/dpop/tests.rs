use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64URL;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

/// RFC 9449, figures 13 (the token) and 14 (the proof), with the thumbprint of figure 9.
#[test]
fn the_example_of_rfc_9449_is_accepted() {
    let token = "Kz~8mXK1EalYznwH-LC-1fBAo.4Ljp~zsPE_NeO.gxU";
    let proof = "eyJ0eXAiOiJkcG9wK2p3dCIsImFsZyI6IkVTMjU2IiwiandrIjp7Imt0eSI6Ik\
                 VDIiwieCI6Imw4dEZyaHgtMzR0VjNoUklDUkRZOXpDa0RscEJoRjQyVVFVZldWQVdCR\
                 nMiLCJ5IjoiOVZFNGpmX09rX282NHpiVFRsY3VOSmFqSG10NnY5VERWclUwQ2R2R1JE\
                 QSIsImNydiI6IlAtMjU2In19.eyJqdGkiOiJlMWozVl9iS2ljOC1MQUVCIiwiaHRtIj\
                 oiR0VUIiwiaHR1IjoiaHR0cHM6Ly9yZXNvdXJjZS5leGFtcGxlLm9yZy9wcm90ZWN0Z\
                 WRyZXNvdXJjZSIsImlhdCI6MTU2MjI2MjYxOCwiYXRoIjoiZlVIeU8ycjJaM0RaNTNF\
                 c05yV0JiMHhXWG9hTnk1OUlpS0NBcWtzbVFFbyJ9.2oW9RP35yRqzhrtNP86L-Ey71E\
                 OptxRimPPToA1plemAgR6pxHF8y6-yqyVnmcw6Fy1dqd-jfxSYoMxhAJpLjA";
    let uri = "https://resource.example.org/protectedresource";
    let request = Request { method: "GET", uri, token };
    let checked = check(proof, &request, 1_562_262_618).unwrap();
    assert_eq!(checked.jti, "e1j3V_bKic8-LAEB");
    let expected = "0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I";
    assert_eq!(BASE64URL.encode(checked.thumbprint), expected);
}

const NOW_S: u64 = 1_800_000_000;
const REQUEST: Request<'_> =
    Request { method: "POST", uri: "/holdfast.v1.Wallets/Pull", token: "token" };

fn fixture() -> (StdRng, SoftwareKey) {
    let mut rng = StdRng::seed_from_u64(9449);
    let key = SoftwareKey::generate(&mut rng);
    (rng, key)
}

/// Header and claims of a valid proof for [`REQUEST`].
fn parts() -> [String; 2] {
    let (mut rng, key) = fixture();
    let proof = build(&mut rng, &key, &REQUEST, NOW_S).unwrap();
    let mut parts = proof.split('.').map(|part| BASE64URL.decode(part).unwrap());
    [(); 2].map(|()| String::from_utf8(parts.next().unwrap()).unwrap())
}

/// Checks a proof with any header and claims, correctly signed by the key of [`fixture`].
fn check_signed(header: &str, claims: &str) -> Result<Proof, DpopError> {
    let (mut rng, key) = fixture();
    let signed = format!("{}.{}", BASE64URL.encode(header), BASE64URL.encode(claims));
    let signature = BASE64URL.encode(key.sign(&mut rng, signed.as_bytes()).unwrap());
    check(&format!("{signed}.{signature}"), &REQUEST, NOW_S)
}

#[test]
fn a_proof_is_accepted_for_its_own_request_only() {
    let (mut rng, key) = fixture();
    let proof = build(&mut rng, &key, &REQUEST, NOW_S).unwrap();
    let checked = check(&proof, &REQUEST, NOW_S).unwrap();
    assert_eq!(checked.thumbprint, thumbprint(key.public()));
    let again = build(&mut rng, &key, &REQUEST, NOW_S).unwrap();
    assert_ne!(check(&again, &REQUEST, NOW_S).unwrap().jti, checked.jti);
    for (request, other) in [
        (Request { method: "GET", ..REQUEST }, "method"),
        (Request { uri: "/holdfast.v1.Wallets/Push", ..REQUEST }, "target"),
        (Request { token: "token2", ..REQUEST }, "token"),
    ] {
        assert_eq!(check(&proof, &request, NOW_S), Err(DpopError::OtherRequest(other)));
    }
}

#[test]
fn a_target_may_be_spelled_in_any_equivalent_way() {
    let (mut rng, key) = fixture();
    let uri = "HTTPS://Node.example:443/v1/wallets/%41?since=3#x";
    let proof = build(&mut rng, &key, &Request { uri, ..REQUEST }, NOW_S).unwrap();
    let at = |uri| check(&proof, &Request { uri, ..REQUEST }, NOW_S);
    assert!(at("https://node.example/v1/wallets/A").is_ok());
    assert_eq!(at("https://node.example/v1/wallets/a"), Err(DpopError::OtherRequest("target")));
}

#[test]
fn the_time_is_checked_both_ways_and_may_have_a_fraction() {
    let [header, claims] = parts();
    let made_at = |iat: &str| {
        let now = format!("\"iat\":{NOW_S}");
        assert!(claims.contains(&now), "{claims}");
        check_signed(&header, &claims.replace(&now, &format!("\"iat\":{iat}"))).map(drop)
    };
    for iat in ["1799999940", "1800000010", "1800000000.25", "1799999999.999", "1.8e9"] {
        assert_eq!(made_at(iat), Ok(()), "{iat}");
    }
    for (iat, age_s) in [
        ("1800000011", -11),
        ("1799999939", 61),
        ("1800000010.001", -11),
        ("1799999939.9", 61),
        ("-1e300", i64::MAX),
        ("1e300", i64::MIN),
    ] {
        assert_eq!(made_at(iat), Err(DpopError::Time { age_s }), "{iat}");
    }
    for iat in ["\"1800000000\"", "null", "1e400", "true"] {
        assert_eq!(made_at(iat), Err(DpopError::Malformed("claims")), "{iat}");
    }
}

/// Changes each field of a valid proof and signs the result with the same key.
#[test]
fn other_headers_and_claims_are_refused() {
    let [header, claims] = parts();
    assert!(check_signed(&header, &claims).is_ok());
    for (from, to) in [
        (r#""dpop+jwt""#, r#""JWT""#),
        (r#""ES256""#, r#""ES384""#),
        (r#""ES256""#, r#""none""#),
        (r#""EC""#, r#""OKP""#),
        (r#""P-256""#, r#""P-384""#),
        (r#""kty""#, r#""d":"AA","kty""#),
        (r#""kty""#, r#""kty":"EC","kty""#),
        (r#""kty""#, r#""kid":"1","kid":"2","kty""#),
        (r#""typ""#, r#""crit":["b64"],"typ""#),
        (r#""x":""#, r#""x":"A"#),
        (r#""y":""#, r#""z":""#),
    ] {
        assert!(header.contains(from), "{from}");
        let refused = check_signed(&header.replacen(from, to, 1), &claims);
        assert!(matches!(refused, Err(DpopError::Malformed(_))), "{to}");
    }
    let jti = serde_json::from_str::<serde_json::Value>(&claims).unwrap()["jti"].to_string();
    let long = format!("\"{}\"", "j".repeat(JTI_MAX + 1));
    for (from, to) in [
        (r#""jti""#, r#""jtj""#),
        (&jti, r#""""#),
        (&jti, &long),
        (r#""iat""#, r#""iau""#),
        (r#""iat""#, r#""nonce":"1","nonce":"2","iat""#),
        (r#""ath""#, r#""ati""#),
        (r#""htm""#, r#""htn""#),
        (r#""htu""#, r#""htv""#),
    ] {
        assert!(claims.contains(from), "{from}");
        let refused = check_signed(&header, &claims.replacen(from, to, 1));
        assert!(matches!(refused, Err(DpopError::Malformed(_))), "{to}");
    }
}

#[test]
fn a_proof_by_another_key_than_it_names_is_refused() {
    let (mut rng, key) = fixture();
    let proof = build(&mut rng, &key, &REQUEST, NOW_S).unwrap();
    let (signed, _) = proof.rsplit_once('.').unwrap();
    let signature = SoftwareKey::generate(&mut rng).sign(&mut rng, signed.as_bytes()).unwrap();
    let forged = format!("{signed}.{}", BASE64URL.encode(signature));
    assert_eq!(check(&forged, &REQUEST, NOW_S), Err(DpopError::Signature));
    let refused = Err(DpopError::Malformed("longer than 4096 bytes"));
    assert_eq!(check(&"a.".repeat(PROOF_MAX), &REQUEST, NOW_S), refused);
}
