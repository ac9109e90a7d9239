//! DPoP proofs (RFC 9449). Each request shows that the client holds the key to which its session token is
//! bound.
//!
//! A proof is a JWT signed with ES256 by the key in its own header. The functions are pure and take the time
//! as an argument. The caller must refuse a `jti` that it has seen within the window, and a key whose
//! thumbprint is not the token's.

use rand::CryptoRng;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use types::PublicKey;
use types::hash::sha256;

use crate::error::CryptoError;
use crate::es256::{self, SoftwareKey};
use crate::jwk;
use crate::jws::{self, Segments};

mod login;
mod target;

pub use login::Login;

/// Maximum length of a proof in bytes. Proofs built here have about 500.
const PROOF_MAX: usize = 4096;
/// Maximum age of `iat` by the server's clock, in seconds.
pub const AGE_MAX_S: u64 = 60;
/// Maximum lead of `iat` over the server's clock, in seconds.
pub const AHEAD_MAX_S: u64 = 10;
/// Maximum length of a `jti` in bytes, because the caller must remember each one.
const JTI_MAX: usize = 64;

/// Random bytes in the `jti` of proofs built here (RFC 9449, 4.2, requires at least 96 bits).
const JTI_BYTES: usize = 16;
const NOT_BASE64: DpopError = DpopError::Malformed("base64url");

/// Request that a proof belongs to.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// HTTP method, upper case. gRPC: `POST`.
    pub method: &'a str,
    /// Target URI; query and fragment are ignored. gRPC: the method path, `/package.Service/Method`.
    pub uri: &'a str,
    /// Access token of the request, as sent.
    pub token: &'a str,
}

/// Result of a successful check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// Unique id. The caller must refuse it if it was seen within [`AGE_MAX_S`] + [`AHEAD_MAX_S`].
    pub jti: String,
    /// RFC 7638 thumbprint of the signing key.
    pub thumbprint: [u8; 32],
    /// The nonce of a server (RFC 9449, section 9).
    pub nonce: Option<String>,
}

/// Reason for refusing a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum DpopError {
    #[error("the DPoP proof is malformed: {0}")]
    Malformed(&'static str),
    #[error("the DPoP proof is not signed by its key")]
    Signature,
    #[error("the DPoP proof is for another {0}")]
    OtherRequest(&'static str),
    #[error("the DPoP proof was made {age_s} s ago; allowed are -10 to 60: check the clock")]
    Time { age_s: i64 },
}

#[derive(Deserialize)]
struct Header {
    typ: String,
    alg: String,
    jwk: Value,
    /// Critical extensions; none are supported.
    crit: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Claims {
    jti: String,
    htm: String,
    htu: String,
    /// Seconds, with or without a fraction (RFC 7519, section 2).
    iat: f64,
    ath: Option<String>,
    nonce: Option<Value>,
}

/// Builds a proof for one request, signed by the session's key.
///
/// `now_s` is Unix time in seconds.
///
/// # Errors
/// [`CryptoError::KeyUnavailable`] if signing fails inside the library.
pub fn build(
    rng: &mut dyn CryptoRng,
    key: &SoftwareKey,
    request: &Request<'_>,
    now_s: u64,
) -> Result<String, CryptoError> {
    build_with_nonce(rng, key, request, None, now_s)
}

/// As [`build`], with the nonce that a server has asked for. The token is empty in a request for one.
///
/// # Errors
/// As [`build`].
pub fn build_with_nonce(
    rng: &mut dyn CryptoRng,
    key: &SoftwareKey,
    request: &Request<'_>,
    nonce: Option<&str>,
    now_s: u64,
) -> Result<String, CryptoError> {
    let mut jti = [0; JTI_BYTES];
    rng.fill_bytes(&mut jti);
    let header = json!({ "typ": "dpop+jwt", "jwk": jwk::encode(key.public()) });
    let mut claims = json!({
        "jti": jws::encode(jti),
        "htm": request.method,
        "htu": without_query(request.uri),
        "iat": now_s,
    });
    if !request.token.is_empty() {
        claims["ath"] = token_hash(request.token).into();
    }
    if let Some(nonce) = nonce {
        claims["nonce"] = nonce.into();
    }
    jws::sign(rng, key, &header, &claims)
}

/// Checks a proof against its request (RFC 9449, 4.3). The caller must still check for replay, and that the
/// token is bound to the returned key.
///
/// `now_s` is Unix time in seconds.
///
/// # Errors
/// [`DpopError`] names the failed check. No check depends on a secret.
pub fn check(proof: &str, request: &Request<'_>, now_s: u64) -> Result<Proof, DpopError> {
    if proof.len() > PROOF_MAX {
        return Err(DpopError::Malformed("longer than 4096 bytes"));
    }
    let segments =
        Segments::split(proof.as_bytes()).map_err(|_| DpopError::Malformed("not three parts"))?;
    let key = check_header(&parse(segments.header, "header")?)?;
    let signature = jws::decode(segments.signature).or(Err(NOT_BASE64))?;
    let signature =
        signature.as_slice().try_into().map_err(|_| DpopError::Malformed("signature length"))?;
    es256::verify_foreign(&key, segments.signed, signature).map_err(|_| DpopError::Signature)?;
    let claims: Claims = parse(segments.payload, "claims")?;
    check_claims(&claims, request, now_s)?;
    let nonce = claims.nonce.and_then(|nonce| Some(nonce.as_str()?.to_owned()));
    Ok(Proof { jti: claims.jti, thumbprint: thumbprint(&key), nonce })
}

fn check_header(header: &Header) -> Result<PublicKey, DpopError> {
    if header.typ != "dpop+jwt" {
        return Err(DpopError::Malformed("typ is not dpop+jwt"));
    }
    if header.crit.is_some() {
        return Err(DpopError::Malformed("unknown critical extension"));
    }
    // A proof must not contain the private key (RFC 9449, 4.2).
    if !header.jwk["d"].is_null() {
        return Err(DpopError::Malformed("the key is private"));
    }
    let key = jwk::decode(&header.jwk).filter(|_| header.alg == "ES256");
    key.ok_or(DpopError::Malformed("only ES256 with a P-256 key is accepted"))
}

fn check_claims(claims: &Claims, request: &Request<'_>, now_s: u64) -> Result<(), DpopError> {
    if claims.jti.is_empty() || claims.jti.len() > JTI_MAX {
        return Err(DpopError::Malformed("jti must have 1 to 64 bytes"));
    }
    if claims.htm != request.method {
        return Err(DpopError::OtherRequest("method"));
    }
    if !target::is_same(&claims.htu, request.uri) {
        return Err(DpopError::OtherRequest("target"));
    }
    match &claims.ath {
        // The proof of a request for a token has no hash (RFC 9449, 4.2).
        None if request.token.is_empty() => {}
        None => return Err(DpopError::Malformed("claims")),
        Some(hash) if *hash == token_hash(request.token) => {}
        Some(_) => return Err(DpopError::OtherRequest("token")),
    }
    let age_s = now_s as f64 - claims.iat;
    if age_s > AGE_MAX_S as f64 || -age_s > AHEAD_MAX_S as f64 {
        // Round away from zero, so that the reported age lies outside the allowed range.
        let age_s = if age_s < 0.0 { age_s.floor() } else { age_s.ceil() };
        return Err(DpopError::Time { age_s: age_s as i64 });
    }
    Ok(())
}

/// The RFC 7638 thumbprint of a P-256 key: SHA-256 of its canonical JWK.
pub fn thumbprint(key: &PublicKey) -> [u8; 32] {
    let (x, y) = jwk::coordinates(key);
    let jwk = format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#);
    sha256([jwk.as_bytes()])
}

fn token_hash(token: &str) -> String {
    jws::encode(sha256([token.as_bytes()]))
}

fn without_query(uri: &str) -> &str {
    uri.split(['?', '#']).next().unwrap_or(uri)
}

/// Parses a segment of the proof, which errors call `name`.
fn parse<T: DeserializeOwned>(segment: &[u8], name: &'static str) -> Result<T, DpopError> {
    let value = jws::json(segment).or(Err(NOT_BASE64))?;
    value.and_then(|value| serde_json::from_value(value).ok()).ok_or(DpopError::Malformed(name))
}

#[cfg(test)]
mod tests;
