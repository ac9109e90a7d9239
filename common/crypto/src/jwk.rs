//! Public P-256 keys as JSON Web Keys (RFC 7517; RFC 7518, section 6.2).

use serde_json::{Value, json};
use types::PublicKey;

use crate::jws;

/// The JWK with the members that a thumbprint covers: `crv`, `kty`, `x` and `y`.
pub fn encode(key: &PublicKey) -> Value {
    let (x, y) = coordinates(key);
    json!({ "crv": "P-256", "kty": "EC", "x": x, "y": y })
}

/// Reads a P-256 key and ignores other members, also `d`. Signature checks and key agreements refuse a point that is
/// not on the curve.
pub fn decode(jwk: &Value) -> Option<PublicKey> {
    (jwk["kty"] == "EC" && jwk["crv"] == "P-256").then_some(())?;
    let coordinate = |name| jws::decode(jwk[name].as_str()?).ok().filter(|bytes| bytes.len() == 32);
    PublicKey::parse(&[&[4], &coordinate("x")?[..], &coordinate("y")?[..]].concat()).ok()
}

pub(crate) fn coordinates(key: &PublicKey) -> (String, String) {
    let point = key.as_bytes();
    (jws::encode(&point[1..33]), jws::encode(&point[33..]))
}
