//! Queries, presentations and the messages of OpenID4VP, without a server.

mod messages;
mod presentations;
mod properties;
mod queries;

use credentials::dcql::{CredentialQuery, Query};
use credentials::present::{Challenge, Presentable, Selection, Unverified, Verified, VerifyError};
use credentials::{Format, Item};
use crypto::es256::SoftwareKey;
use crypto::issuer::{Algorithm, IssuerKey};
use crypto::{Secret32, jwk, jws};
use serde_json::{Value, json};
use testkit::forge;

const NOW_S: u64 = 1_798_276_604;
const CHALLENGE: Challenge<'_> =
    Challenge { audience: "x509_san_dns:shop.example", nonce: "n-1", transcript: &[0x81, 0x01] };

/// Key 7 signs the forged credentials, and is the device key of their mdocs. Key 8 holds the SD-JWTs.
fn key(number: u8) -> SoftwareKey {
    SoftwareKey::from_bytes(Secret32::new(&[number; 32])).unwrap()
}

fn issuer_key(number: u8) -> IssuerKey {
    IssuerKey { algorithm: Algorithm::Es256, point: key(number).public().as_bytes().to_vec() }
}

fn credo(name: &str) -> String {
    let path = format!("{}/../tests/vectors/credo/credo_{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap().trim().to_owned()
}

fn credo_context() -> Value {
    serde_json::from_str(&credo("context.json")).unwrap()
}

fn private_key(jwk: &Value) -> SoftwareKey {
    let scalar = jws::decode(jwk["d"].as_str().unwrap()).unwrap();
    SoftwareKey::from_bytes(Secret32::from_slice(&scalar).unwrap()).unwrap()
}

fn merged(mut object: Value, members: &Value) -> Value {
    object.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    object
}

/// A query for the forged credentials, with these further members.
fn query_json(format: Format, members: &Value) -> Value {
    let meta = json!({"vct_values": ["urn:example:1"], "doctype_value": "org.example.1"});
    json!({"credentials": [merged(json!({"id": "a", "format": format.kind(), "meta": meta}), members)]})
}

fn query(format: Format, members: &Value) -> CredentialQuery {
    Query::parse(&query_json(format, members)).unwrap().credentials()[0].clone()
}

fn asking(format: Format, paths: &Value) -> CredentialQuery {
    let claims = paths.as_array().unwrap().iter().map(|path| json!({"path": path}));
    query(format, &json!({"claims": claims.collect::<Value>()}))
}

fn presentable(file: &[u8]) -> Presentable {
    Presentable::of(&Item::read_each("", file).unwrap().remove(0).unwrap()).unwrap()
}

/// Issues an SD-JWT VC. Members whose name begins with `?`, and elements `{"!": value}`, become disclosures.
fn issue(claims: &Value) -> String {
    let own = json!({"vct": "urn:example:1", "cnf": {"jwk": jwk::encode(key(8).public())}});
    let mut disclosures = Vec::new();
    let payload = conceal(&merged(own, claims), &mut disclosures);
    forge::sd_jwt(&forge::header(), &payload, &disclosures)
}

fn conceal(value: &Value, disclosures: &mut Vec<String>) -> Value {
    fn disclose(name: Option<&str>, value: &Value, disclosures: &mut Vec<String>) -> Value {
        let value = conceal(value, disclosures);
        let salt = json!(disclosures.len().to_string());
        let content: Value =
            [salt].into_iter().chain(name.map(Value::from)).chain([value]).collect();
        disclosures.push(jws::encode(content.to_string()));
        forge::digest(disclosures.last().unwrap()).into()
    }
    match value {
        Value::Object(element) if element.contains_key("!") => {
            json!({"...": disclose(None, &element["!"], disclosures)})
        }
        Value::Object(members) => {
            let (mut object, mut digests) = (json!({}), Vec::new());
            for (name, member) in members {
                match name.strip_prefix('?') {
                    Some(name) => digests.push(disclose(Some(name), member, disclosures)),
                    None => object[name] = conceal(member, disclosures),
                }
            }
            if digests.is_empty() { object } else { merged(object, &json!({"_sd": digests})) }
        }
        Value::Array(elements) => elements.iter().map(|one| conceal(one, disclosures)).collect(),
        plain => plain.clone(),
    }
}

fn present(selection: &Selection, holder: u8) -> String {
    let unsigned = selection.prepare(&CHALLENGE, NOW_S);
    let signature = key(holder).sign(&mut rand::rng(), unsigned.message()).unwrap();
    unsigned.finish(&signature)
}

fn verify(format: Format, token: &str) -> Result<Verified, VerifyError> {
    Unverified::read(format, token)?.verify(&issuer_key(7), &CHALLENGE, true, NOW_S)
}

fn lines(claims: &[(String, String)]) -> Vec<String> {
    claims.iter().map(|(path, value)| format!("{path}={value}")).collect()
}
