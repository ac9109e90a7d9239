//! Tokens that violate RFC 9901 or SD-JWT VC but have a valid issuer signature.

use super::*;

/// Returns the error for an invalid token.
fn refusal(token: &str) -> CredentialError {
    SdJwtVc::read(token.as_bytes(), Some(&issuer_key())).unwrap_err()
}

fn problem(members: &Value, disclosures: &[String]) -> (Part, Problem) {
    let refused = read(members, disclosures).unwrap_err();
    (refused.part, refused.problem)
}

#[test]
fn headers_with_another_algorithm_or_type_are_refused() {
    let unsupported = |what, found: &str| Problem::Unsupported { what, found: found.to_owned() };
    for (header, problem) in [
        (json!({"alg": "none", "typ": "dc+sd-jwt"}), unsupported("alg", "\"none\"")),
        (json!({"alg": "NONE", "typ": "dc+sd-jwt"}), unsupported("alg", "\"NONE\"")),
        (json!({"alg": "HS256", "typ": "dc+sd-jwt"}), unsupported("alg", "\"HS256\"")),
        (json!({"alg": "ES256K", "typ": "dc+sd-jwt"}), unsupported("alg", "\"ES256K\"")),
        (json!({"alg": "Ed448", "typ": "dc+sd-jwt"}), unsupported("alg", "\"Ed448\"")),
        (json!({"typ": "dc+sd-jwt"}), Problem::Missing("alg")),
        (json!({"alg": "ES256", "typ": "JWT"}), unsupported("typ", "\"JWT\"")),
        (json!({"alg": "ES256"}), Problem::Missing("typ")),
        (
            json!({"alg": "ES256", "typ": "dc+sd-jwt", "crit": ["b64"], "b64": false}),
            unsupported("crit", r#""[\"b64\"]""#),
        ),
    ] {
        let refused = refusal(&sd_jwt(&header, &payload(&json!({})), &[]));
        assert_eq!((refused.part, refused.at, refused.problem), (Part::JwtHeader, 0, problem));
    }
    // An unsecured JWT ends with its second dot.
    let token = sd_jwt(&json!({"alg": "none", "typ": "dc+sd-jwt"}), &payload(&json!({})), &[]);
    let unsigned = format!("{}.~", &token[..token.rfind('.').unwrap()]);
    assert!(matches!(refusal(&unsigned).problem, Problem::Unsupported { what: "alg", .. }));
}

#[test]
fn an_x5c_header_must_be_a_list_of_certificates() {
    for (chain, part) in [
        (json!("x"), Part::JwtHeader),
        (json!([]), Part::JwtHeader),
        (json!([1]), Part::JwtHeader),
        (json!(["%"]), Part::Certificate),
        (json!(["AAAA"]), Part::Certificate),
    ] {
        let header = json!({"alg": "ES256", "typ": "dc+sd-jwt", "x5c": chain});
        assert_eq!(refusal(&sd_jwt(&header, &payload(&json!({})), &[])).part, part);
    }
}

#[test]
fn the_hash_algorithm_must_be_sha_2() {
    let (part, problem) = problem(&json!({"_sd_alg": "md5"}), &[]);
    let unsupported = Problem::Unsupported { what: "_sd_alg", found: "\"md5\"".to_owned() };
    assert_eq!((part, problem), (Part::JwtPayload, unsupported));
    for name in ["sha-256", "sha-384", "sha-512"] {
        assert!(read(&json!({"_sd_alg": name}), &[]).is_ok());
    }
}

#[test]
fn every_disclosure_needs_one_digest_and_every_digest_is_unique() {
    let (name, other) = (disclosure(&json!(["name", 1])), disclosure(&json!(["name", 2])));
    let signed = json!({"_sd": [digest(&name)]});
    let twice = [name.clone(), name.clone()];
    let repeated = (Part::Disclosure(2), Problem::Repeated("this disclosure"));
    assert_eq!(problem(&signed, &twice), repeated);
    let unsigned = (Part::Disclosure(1), Problem::NotSigned);
    assert_eq!(problem(&json!({}), &twice[..1]), unsigned);
    // A digest must not occur twice, even if no disclosure matches it.
    let signed = json!({"_sd": [digest(&name)], "address": {"_sd": [digest(&name)]}});
    for disclosures in [&[][..], &twice[..1]] {
        let repeated = (Part::JwtPayload, Problem::Repeated("a digest"));
        assert_eq!(problem(&signed, disclosures), repeated);
    }
    let signed = json!({"_sd": [digest(&name), digest(&other)]});
    let taken = (Part::Disclosure(2), Problem::NameTaken);
    assert_eq!(problem(&signed, &[name, other]), taken);
}

#[test]
fn claims_about_the_credential_must_be_signed_in_plain() {
    for name in SIGNED_ONLY {
        let hidden = disclosure(&json!([name, "x"]));
        let mut signed = payload(&json!({"_sd": [digest(&hidden)]}));
        signed.as_object_mut().unwrap().remove(name);
        let refused = refusal(&sd_jwt(&header(), &signed, &[hidden]));
        let expected = (Part::Disclosure(1), Problem::NotDisclosable(name));
        assert_eq!((refused.part, refused.problem), expected);
    }
    let refused = refusal(&sd_jwt(&header(), &json!({"iss": "https://issuer.example"}), &[]));
    assert_eq!((refused.part, refused.problem), (Part::JwtPayload, Problem::Missing("vct")));
}

#[test]
fn malformed_disclosures_are_refused() {
    let member: fn(String) -> Value = |digest| json!({"_sd": [digest]});
    let element: fn(String) -> Value = |digest| json!({"list": [{"...": digest}]});
    let shape = || Problem::Wrong {
        what: "the decoded text",
        expected: "[salt, name, value] or [salt, value]",
    };
    for (content, place, expected) in [
        (json!(["salt", "name", 1, 2]), member, shape()),
        (json!(["salt"]), member, shape()),
        (json!([]), member, shape()),
        (json!([1, "name", 2]), member, shape()),
        (json!(["salt", 1, 2]), member, shape()),
        (json!({"salt": "name"}), member, shape()),
        (json!(["salt", "_sd", []]), member, Problem::ReservedName),
        (json!(["salt", "...", "x"]), member, Problem::ReservedName),
        (json!(["salt", "x"]), member, Problem::WrongDisclosure("an array's element")),
        (json!(["salt", "name", "x"]), element, Problem::WrongDisclosure("an object's member")),
        (json!(["salt", "vct", "x"]), member, Problem::NameTaken),
    ] {
        let text = encoding::to_base64url(content.to_string());
        assert_eq!(problem(&place(digest(&text)), &[text]).1, expected, "{content}");
    }
}

#[test]
fn malformed_digests_are_refused() {
    for wrong in [
        json!({"_sd": "x"}),
        json!({"_sd": [1]}),
        json!({"address": {"_sd": {}}}),
        json!({"...": "x"}),
        json!({"address": {"...": "x"}}),
        json!({"list": [{"...": "x", "more": 1}]}),
        json!({"list": [{"...": 1}]}),
    ] {
        assert!(matches!(problem(&wrong, &[]), (Part::JwtPayload, Problem::Wrong { .. })));
    }
}

#[test]
fn duplicate_names_are_refused_at_any_depth() {
    let (valid, header) = (r#"{"vct":"x","a:\"":1}"#, r#"{"alg":"ES256","typ":"dc+sd-jwt"}"#);
    let twice = r#"{"vct":"urn:example:1","\u0076ct":"urn:example:2"}"#;
    let deep = r#"{"vct":"urn:example:1","address":[{"country":"DE","country":"FR"}]}"#;
    for (header, payload, part) in [
        (r#"{"alg":"ES256","typ":"dc+sd-jwt","typ":"JWT"}"#, valid, Part::JwtHeader),
        (header, twice, Part::JwtPayload),
        (header, deep, Part::JwtPayload),
    ] {
        let refused = refusal(&sd_jwt_of_text(header, payload, &[]));
        let repeated = Problem::Repeated("a name in an object");
        assert_eq!((refused.part, refused.problem), (part, repeated));
    }
    let valid = sd_jwt_of_text(header, valid, &[]);
    assert!(SdJwtVc::read(valid.as_bytes(), Some(&issuer_key())).is_ok());
}

#[test]
fn nesting_is_limited_in_json_and_across_disclosures() {
    let deep = format!(r#"{{"vct":"x","deep":{}{}}}"#, "[".repeat(200), "]".repeat(200));
    let token = sd_jwt_of_text(&header().to_string(), &deep, &[]);
    assert!(matches!(refusal(&token).problem, Problem::NotJson { .. }));
    let mut disclosures = vec![disclosure(&json!(["n", 0]))];
    for _ in 0..1000 {
        let inner = digest(disclosures.last().unwrap());
        disclosures.push(disclosure(&json!(["n", {"_sd": [inner]}])));
    }
    let signed = json!({"_sd": [digest(disclosures.last().unwrap())]});
    let refused = problem(&signed, &disclosures);
    assert!(matches!(refused, (Part::Disclosure(_), Problem::TooDeep(64))));
}

#[test]
fn a_token_has_three_segments_and_ends_with_a_tilde() {
    let token = sd_jwt(&header(), &payload(&json!({})), &[]);
    let jwt = token.trim_end_matches('~');
    let two = &jwt[..jwt.rfind('.').unwrap()];
    for (token, part, problem) in [
        (String::new(), Part::JwtHeader, Problem::Empty),
        ("~".to_owned(), Part::JwtHeader, Problem::Empty),
        (jwt.to_owned(), Part::File, Problem::Cut),
        (format!("{token}WyJ"), Part::File, Problem::Cut),
        (format!("{two}~"), Part::JwtSignature, Problem::Missing("this segment")),
        (format!("{jwt}.x~"), Part::JwtSignature, Problem::Excess),
        (format!("{token}~"), Part::Disclosure(1), Problem::Empty),
    ] {
        let refused = refusal(&token);
        assert_eq!((refused.part, refused.problem), (part, problem));
    }
    assert_eq!(refusal(&format!("{two}~")).at, two.len());
}

#[test]
fn a_message_names_part_offset_and_problem_and_shows_no_claim() {
    let name = disclosure(&json!(["family_name", "Hunter"]));
    let token = sd_jwt(&header(), &payload(&json!({"_sd": [digest(&name)]})), &[name]);
    let (start, at) = (token.find('~').unwrap() + 1, token.len() - 5);
    for (damaged, message) in [
        (
            token.replacen("~W", "~X", 1),
            format!(
                "disclosure 1, at byte {start}: matches no digest that the issuer signed: \
                 altered, or of another credential"
            ),
        ),
        (
            format!("{}!{}", &token[..at], &token[at + 1..]),
            format!("disclosure 1, at byte {at}: '!' is not a base64url character"),
        ),
    ] {
        assert_eq!(refusal(&damaged).to_string(), message);
    }
}
