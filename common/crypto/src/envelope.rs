//! Envelopes: authenticated encryption under a symmetric key (docs/internals/formats.md, Envelope).
//!
//! ```text
//! Envelope = header 68 ‖ salt 32 ‖ commit 32 ‖ ciphertext ‖ tag 16
//! key 32 ‖ nonce 12 ‖ commit 32 = HKDF-SHA256(salt, ikm = K, info = "holdfast/1 env" ‖ 00 ‖ header, 76)
//! ```
//!
//! Every envelope has its own key and nonce, so no use needs to be counted. It opens under one key only (the
//! commitment) and in one context only (the header is bound into key and tag). All failures after parsing
//! look the same to the sender.
//!
//! The salt also depends on key and content, so a cloned random generator repeats only identical messages.

use rand::CryptoRng;
use subtle::ConstantTimeEq;
use types::hash::sha256;
use types::{Envelope, EnvelopeHeader, Secret};

use crate::error::CryptoError;
use crate::hazmat::{self, NONCE_LEN};
use crate::kdf::{derive, extract};
use crate::secret::{Secret32, SecretArray};

const INFO: &[u8] = b"holdfast/1 env\0";

/// Encrypts `content` under `key`. The caller pads the content if the purpose requires it.
pub(crate) fn encrypt(
    rng: &mut dyn CryptoRng,
    key: &Secret32,
    header: &EnvelopeHeader,
    content: &[u8],
) -> Vec<u8> {
    encrypt_hashed(rng, key, header, content, &sha256([content]))
}

/// As [`encrypt`], for content with a known hash. Any collision-resistant hash of the whole content will do.
pub(crate) fn encrypt_hashed(
    rng: &mut dyn CryptoRng,
    key: &Secret32,
    header: &EnvelopeHeader,
    content: &[u8],
    content_hash: &[u8; 32],
) -> Vec<u8> {
    let header = header.encode();
    let salt = hedged_salt(rng, key, &header, content_hash);
    let keys = Keys::derive(key, salt.expose(), &header);
    // One buffer, so that the plaintext is copied only once, to where it is encrypted.
    let mut bytes = Vec::with_capacity(Envelope::OVERHEAD + content.len());
    bytes.extend_from_slice(&header);
    bytes.extend_from_slice(salt.expose());
    bytes.extend_from_slice(keys.commit());
    let text = bytes.len();
    bytes.extend_from_slice(content);
    let tag = hazmat::encrypt_gcm(keys.key(), keys.nonce(), &header, &mut bytes[text..]);
    bytes.extend_from_slice(&tag);
    bytes
}

/// Opens an envelope whose header must be `expected`.
///
/// # Errors
/// [`CryptoError::Format`] if the bytes are not an envelope; [`CryptoError::DoesNotOpen`] otherwise.
pub(crate) fn open(
    key: &Secret32,
    expected: &EnvelopeHeader,
    bytes: &[u8],
) -> Result<Secret, CryptoError> {
    let envelope = Envelope::parse(bytes)?;
    if envelope.header != *expected {
        return Err(CryptoError::DoesNotOpen);
    }
    let keys = Keys::derive(key, envelope.salt, envelope.header_bytes);
    if !bool::from(keys.commit().ct_eq(envelope.commit)) {
        return Err(CryptoError::DoesNotOpen);
    }
    hazmat::open_gcm(keys.key(), keys.nonce(), envelope.header_bytes, envelope.ciphertext)
        .ok_or(CryptoError::DoesNotOpen)
}

/// `HMAC(KDF(K, "hedge", 32), rand32 ‖ SHA-256(header) ‖ hash of the content)`.
fn hedged_salt(
    rng: &mut dyn CryptoRng,
    key: &Secret32,
    header: &[u8],
    content_hash: &[u8; 32],
) -> Secret32 {
    let hedge = derive::<32>(key, &[b"hedge"]);
    let random = Secret32::random(rng);
    hazmat::hmac(hedge.expose(), &[random.expose(), &sha256([header]), content_hash])
}

/// Key, nonce and commitment of one envelope.
struct Keys(SecretArray<76>);

impl Keys {
    fn derive(key: &Secret32, salt: &[u8; 32], header: &[u8]) -> Self {
        let prk = extract(salt, &[key.expose()]);
        Self(SecretArray::filled(|out| hazmat::expand(prk.expose(), &[INFO, header], out)))
    }

    fn key(&self) -> &[u8; 32] {
        self.part(0)
    }

    fn nonce(&self) -> &[u8; NONCE_LEN] {
        self.part(32)
    }

    fn commit(&self) -> &[u8; 32] {
        self.part(44)
    }

    fn part<const N: usize>(&self, from: usize) -> &[u8; N] {
        self.0.expose()[from..].first_chunk().expect("the parts add up to 76 bytes")
    }
}

#[cfg(test)]
mod tests;
