//! JSON Web Encryption in compact form (RFC 7516), with PBES2-HS256+A128KW and A128GCM (RFC 7518) only.
//!
//! Migration Objects need these algorithms. Holdfast's own formats do not use them.

use std::num::NonZeroU32;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64URL};
use rand::{CryptoRng, RngExt};
use serde_json::json;
use types::Secret;

use crate::{SecretArray, hazmat};

const ALG: &str = "PBES2-HS256+A128KW";
const ENC: &str = "A128GCM";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not zero");
/// A file must not keep its reader busy for long.
const ITERATIONS_MAX: u32 = 10_000_000;

/// Why a JWE cannot be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum JweError {
    #[error("it is no JWE in compact form")]
    Malformed,
    #[error(
        "only {ALG} with up to {ITERATIONS_MAX} iterations and {ENC} are supported, without zip and crit"
    )]
    Unsupported,
    #[error("the password is wrong, or the file was changed")]
    DoesNotOpen,
}

#[doc(hidden)]
pub use encrypt as seal;

/// Encrypts `content` with a new salt and a new key.
pub fn encrypt(rng: &mut dyn CryptoRng, password: &Secret, content: &[u8]) -> String {
    let (salt, nonce): ([u8; 16], [u8; 12]) = (rng.random(), rng.random());
    let header =
        json!({ "alg": ALG, "enc": ENC, "p2s": BASE64URL.encode(salt), "p2c": ITERATIONS })
            .to_string();
    let (key, mut text) = (SecretArray::<16>::random(rng), content.to_vec());
    let wrapped =
        hazmat::wrap_key(wrapping_key(password, &salt, ITERATIONS).expose(), key.expose());
    let aad = BASE64URL.encode(&header);
    let tag = hazmat::encrypt_gcm_128(key.expose(), &nonce, aad.as_bytes(), &mut text);
    [header.as_bytes(), &wrapped, &nonce, &text, &tag].map(|part| BASE64URL.encode(part)).join(".")
}

/// Decrypts a JWE of any wallet.
pub fn open(password: &Secret, jwe: &str) -> Result<Secret, JweError> {
    let parts: Option<Vec<_>> =
        jwe.splitn(6, '.').map(|part| BASE64URL.decode(part).ok()).collect();
    let [header, wrapped, nonce, text, tag]: [_; 5] =
        parts.and_then(|parts| parts.try_into().ok()).ok_or(JweError::Malformed)?;
    let aad = BASE64URL.encode(&header);
    let header = crate::json::parse(&header).map_err(|_| JweError::Malformed)?;
    let is_known = header["alg"] == ALG
        && header["enc"] == ENC
        && header["zip"].is_null()
        && header["crit"].is_null();
    let iterations =
        header["p2c"].as_u64().and_then(|count| NonZeroU32::new(count.try_into().ok()?));
    let iterations = iterations
        .filter(|count| is_known && count.get() <= ITERATIONS_MAX)
        .ok_or(JweError::Unsupported)?;
    let salt = header["p2s"].as_str().and_then(|salt| BASE64URL.decode(salt).ok());
    let (Some(salt), Ok(nonce), Ok(wrapped), hazmat::TAG_LEN) =
        (salt, nonce[..].try_into(), wrapped[..].try_into(), tag.len())
    else {
        return Err(JweError::Malformed);
    };
    hazmat::unwrap_key(wrapping_key(password, &salt, iterations).expose(), wrapped)
        .and_then(|key| {
            hazmat::open_gcm_128(key.expose(), nonce, aad.as_bytes(), &[text, tag].concat())
        })
        .ok_or(JweError::DoesNotOpen)
}

fn wrapping_key(password: &Secret, salt: &[u8], iterations: NonZeroU32) -> SecretArray<16> {
    hazmat::pbkdf2(password.expose(), &[ALG.as_bytes(), &[0], salt].concat(), iterations)
}
