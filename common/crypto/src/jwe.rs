//! JSON Web Encryption in compact form (RFC 7516), with PBES2-HS256+A128KW and A128GCM (RFC 7518) only.
//!
//! Migration Objects need these algorithms. Holdfast's own formats do not use them.

use std::num::NonZeroU32;

use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::key_wrap::{AES_128, AesKek, KeyWrap};
use aws_lc_rs::pbkdf2;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64URL};
use rand::{CryptoRng, RngExt};
use serde_json::json;
use types::Secret;
use zeroize::Zeroizing;

use crate::SecretArray;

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
    let (key, mut wrapped, mut text) = (SecretArray::random(rng), [0; 24], content.to_vec());
    wrapping_key(password, &salt, ITERATIONS)
        .wrap(key.expose(), &mut wrapped)
        .expect("the lengths fit");
    let tag = cipher(key.expose())
        .seal_in_place_separate_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(BASE64URL.encode(&header)),
            &mut text,
        )
        .expect("the text is shorter than 64 GiB");
    [header.as_bytes(), &wrapped, &nonce, &text, tag.as_ref()]
        .map(|part| BASE64URL.encode(part))
        .join(".")
}

/// Decrypts a JWE of any wallet.
pub fn open(password: &Secret, jwe: &str) -> Result<Secret, JweError> {
    let parts: Option<Vec<_>> =
        jwe.splitn(6, '.').map(|part| BASE64URL.decode(part).ok()).collect();
    let [header, wrapped, nonce, mut text, tag]: [_; 5] =
        parts.and_then(|parts| parts.try_into().ok()).ok_or(JweError::Malformed)?;
    let aad = Aad::from(BASE64URL.encode(&header));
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
    let (Some(salt), Ok(nonce), 24, 16) =
        (salt, Nonce::try_assume_unique_for_key(&nonce), wrapped.len(), tag.len())
    else {
        return Err(JweError::Malformed);
    };
    let mut key = Zeroizing::new([0; 16]);
    wrapping_key(password, &salt, iterations)
        .unwrap(&wrapped, &mut *key)
        .map_err(|_| JweError::DoesNotOpen)?;
    cipher(&key)
        .open_in_place_separate_tag(nonce, aad, &tag, &mut text)
        .map_err(|_| JweError::DoesNotOpen)?;
    Ok(Secret::new(text))
}

fn wrapping_key(password: &Secret, salt: &[u8], iterations: NonZeroU32) -> AesKek {
    let salt = [ALG.as_bytes(), &[0], salt].concat();
    let key = SecretArray::<16>::filled(|out| {
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.expose(), out)
    });
    AesKek::new(&AES_128, key.expose()).expect("an AES-128 key is 16 bytes long")
}

fn cipher(key: &[u8; 16]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_128_GCM, key).expect("an AES-128 key is 16 bytes long"))
}
