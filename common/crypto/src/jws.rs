//! The compact serialization of a JWS (RFC 7515, section 7.1): access tokens, proofs, requests and credentials.
//!
//! The reader verifies nothing. Each caller limits the length, chooses algorithms and keys, and words its own errors.
//! The writer uses ES256. A key in hardware signs between [`signing_input`] and [`attach`].

use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::{DecodeError, Engine as _};
use rand::CryptoRng;
use serde_json::Value;

use crate::error::CryptoError;
use crate::es256::{Signature, SoftwareKey};

/// The segments of a JWS, still encoded.
pub struct Segments<'a> {
    /// The text before the first dot.
    pub header: &'a [u8],
    /// The text between the first and the last dot. It does not decode if the token has more than three segments.
    pub payload: &'a [u8],
    /// The text after the last dot.
    pub signature: &'a [u8],
    /// The signed bytes: header, dot, payload.
    pub signed: &'a [u8],
    /// Offset of a fourth segment, which no JWS has.
    pub excess_at: Option<usize>,
}

/// The first segment that a token lacks.
#[derive(Debug)]
pub enum Missing {
    /// The token has no dot.
    Payload,
    /// The token has one dot.
    Signature,
}

impl<'a> Segments<'a> {
    /// Splits a token at its dots.
    pub fn split(token: &'a [u8]) -> Result<Self, Missing> {
        let dots = || (0..token.len()).filter(|at| token[*at] == b'.');
        let first = dots().next().ok_or(Missing::Payload)?;
        let last = dots().next_back().filter(|last| *last > first).ok_or(Missing::Signature)?;
        Ok(Self {
            header: &token[..first],
            payload: &token[first + 1..last],
            signature: &token[last + 1..],
            signed: &token[..last],
            excess_at: dots().nth(2).map(|dot| dot + 1),
        })
    }
}

/// Decodes base64url without padding.
pub fn decode(segment: impl AsRef<[u8]>) -> Result<Vec<u8>, DecodeError> {
    URL_SAFE_NO_PAD.decode(segment)
}

/// Decodes a header or a payload. The result is `Ok(None)` if [`crate::json::parse`] refuses the decoded text.
pub fn json(segment: &[u8]) -> Result<Option<Value>, DecodeError> {
    Ok(crate::json::parse(&decode(segment)?).ok())
}

/// Encodes as base64url without padding.
pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// The text to sign: header, dot, payload. The header is an object, and gets the `alg` ES256.
pub fn signing_input(header: &Value, claims: &Value) -> String {
    let mut header = header.as_object().cloned().unwrap_or_default();
    header.insert("alg".into(), "ES256".into());
    format!("{}.{}", encode(Value::Object(header).to_string()), encode(claims.to_string()))
}

/// Completes a JWS with the signature over its [`signing_input`].
pub fn attach(mut signing_input: String, signature: &Signature) -> String {
    signing_input.push('.');
    URL_SAFE_NO_PAD.encode_string(signature, &mut signing_input);
    signing_input
}

/// Builds a JWS in one step.
///
/// # Errors
/// [`CryptoError::KeyUnavailable`] if signing fails inside the library.
pub fn sign(
    rng: &mut dyn CryptoRng,
    key: &SoftwareKey,
    header: &Value,
    claims: &Value,
) -> Result<String, CryptoError> {
    let input = signing_input(header, claims);
    let signature = key.sign(rng, input.as_bytes())?;
    Ok(attach(input, &signature))
}
