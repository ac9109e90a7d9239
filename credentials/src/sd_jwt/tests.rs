use serde_json::{Value, json};
use testkit::forge::{
    digest, disclosure, header, holder_jwk, issuer_key, rfc_9901_key, sd_jwt, sd_jwt_of_text,
};

use super::*;
use crate::error::Part;
use crate::{Checked, Standing, encoding};

mod refused;
mod vectors;

/// A payload with these members and the required ones of an SD-JWT VC.
fn payload(members: &Value) -> Value {
    let mut payload = json!({"iss": "https://issuer.example", "vct": "urn:example:1"});
    payload.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    payload
}

fn read(members: &Value, disclosures: &[String]) -> Result<SdJwtVc, CredentialError> {
    let token = sd_jwt(&header(), &payload(members), disclosures);
    SdJwtVc::read(token.as_bytes(), Some(&issuer_key()))
}

#[test]
fn an_expired_credential_is_read_and_reported_as_expired() {
    let credential = read(&json!({"nbf": 1000, "exp": 2000}), &[]).unwrap();
    let standing = |seconds| credential.details().standing(Moment::from_unix_s(seconds).unwrap());
    use Standing::{Expired, NotYetValid, Valid};
    assert_eq!([999, 1000, 2000, 2001].map(standing), [NotYetValid, Valid, Valid, Expired]);
}

#[test]
fn white_space_and_the_older_type_name_are_accepted() {
    for kind in TYPES {
        let token = sd_jwt(&json!({"alg": "ES256", "typ": kind}), &payload(&json!({})), &[]);
        let token = format!("\n {token}\r\n");
        assert!(SdJwtVc::read(token.as_bytes(), Some(&issuer_key())).is_ok());
    }
}

#[test]
fn without_a_key_the_signature_is_reported_as_unchecked() {
    let token = sd_jwt(&header(), &payload(&json!({})), &[]);
    let credential = SdJwtVc::read(token.as_bytes(), None).unwrap();
    assert_eq!(credential.details().checked, Checked::NoKey);
    let refused = SdJwtVc::read(token.as_bytes(), Some(&rfc_9901_key())).unwrap_err();
    assert_eq!((refused.part, refused.problem), (Part::JwtSignature, Problem::BadSignature));
}

#[test]
fn times_lose_their_fractions_and_must_lie_before_the_year_10_000() {
    let credential = read(&json!({"exp": 1883000000.75}), &[]).unwrap();
    assert_eq!(credential.details().valid_until.unwrap().to_string(), "2029-09-01T23:33:20Z");
    let wrong = Problem::Wrong { what: "exp", expected: "a number of seconds until the year 9999" };
    for absurd in [json!(1e300), json!(-1e300), json!("soon"), json!(null), json!(253402300800_u64)]
    {
        assert_eq!(read(&json!({"exp": absurd}), &[]).unwrap_err().problem, wrong);
    }
}

#[test]
fn claims_tell_whether_a_presentation_can_omit_them_and_debug_hides_their_values() {
    let street = disclosure(&json!(["street_address", "Main Street 1"]));
    let name = disclosure(&json!(["family_name", "Hunter"]));
    let members = json!({
        "_sd": [digest(&name)],
        "address": {"_sd": [digest(&street)], "country": "DE"},
        "issuing_country": "DE",
    });
    let credential = read(&members, &[name, street]).unwrap();
    let claims = credential.details().claims.iter();
    let claims = claims.map(|claim| (&*claim.name, claim.value.to_string(), claim.disclosable));
    let expected = [
        ("address", "country: DE; street_address: Main Street 1".to_owned(), true),
        ("family_name", "Hunter".to_owned(), true),
        ("issuing_country", "DE".to_owned(), false),
    ];
    assert_eq!(claims.collect::<Vec<_>>(), expected);
    let debug = format!("{credential:?}");
    assert!(debug.contains("family_name") && !debug.contains("Hunter"), "{debug}");
}
