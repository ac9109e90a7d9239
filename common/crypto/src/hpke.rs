//! HPKE (RFC 9180) in the only suite of the format: base or PSK mode, DHKEM(P-256, HKDF-SHA256), HKDF-SHA256,
//! AES-256-GCM, one message per encapsulation.
//!
//! No library is used, because opening goes through the `agree` of [`MemberKeys`](crate::MemberKeys): a key
//! in hardware returns only the x coordinate. The tests compare this module with the `hpke` crate.

use rand::CryptoRng;
use types::Secret;

use crate::error::CryptoError;
use crate::hazmat::{self, AgreementKey, NONCE_LEN, POINT_LEN};
use crate::kdf::extract;
use crate::secret::{Secret32, SecretArray};

/// KEM 0x0010, DHKEM(P-256, HKDF-SHA256); also the suite id inside the KEM, `"KEM" ‖ id`.
const KEM: &[u8] = b"KEM\x00\x10";
/// `"HPKE" ‖ KEM 0x0010 ‖ KDF 0x0001 HKDF-SHA256 ‖ AEAD 0x0002 AES-256-GCM`.
const SUITE: &[u8] = b"HPKE\x00\x10\x00\x01\x00\x02";
const VERSION: &[u8] = b"HPKE-v1";

/// A pre-shared key and its id.
pub(crate) type Psk<'a> = (&'a Secret32, &'a [u8]);

/// `DeriveKeyPair` (RFC 9180, 7.1.3): returns the private scalar and its key.
pub(crate) fn derive_key_pair(ikm: &Secret32) -> (Secret32, AgreementKey) {
    let prk = labeled_extract(KEM, b"", b"dkp_prk", ikm.expose());
    for counter in 0..=u8::MAX {
        // The mask for P-256 is 0xff, so candidates are used unchanged.
        let candidate = labeled_expand(KEM, &prk, b"candidate", &[&[counter]]);
        if let Some(key) = AgreementKey::from_scalar(candidate.expose()) {
            return (candidate, key);
        }
    }
    unreachable!("256 hashes in a row beyond the order of P-256")
}

/// `SealBase` or `SealPSK`: encapsulates to `recipient` and encrypts. Returns `enc` and the ciphertext, or `None` if
/// `recipient` is not a point.
pub(crate) fn encrypt(
    psk: Option<Psk<'_>>,
    rng: &mut dyn CryptoRng,
    recipient: &[u8; POINT_LEN],
    info: &[u8],
    aad: &[u8],
    plaintext: &[u8],
) -> Option<([u8; POINT_LEN], Vec<u8>)> {
    let (_, ephemeral) = derive_key_pair(&Secret32::random(rng));
    let enc = ephemeral.public();
    let shared = shared_secret(&ephemeral.agree(recipient)?, &enc, recipient);
    let (key, nonce) = key_schedule(psk, &shared, info);
    let mut text = plaintext.to_vec();
    let tag = hazmat::encrypt_gcm(key.expose(), nonce.expose(), aad, &mut text);
    text.extend_from_slice(&tag);
    Some((enc, text))
}

/// `OpenBase` or `OpenPSK`. The caller's `agree(enc)` does the key agreement.
pub(crate) fn open(
    psk: Option<Psk<'_>>,
    agree: impl FnOnce(&[u8; POINT_LEN]) -> Result<Secret32, CryptoError>,
    recipient: &[u8; POINT_LEN],
    enc: &[u8; POINT_LEN],
    info: &[u8],
    aad: &[u8],
    ciphertext: &[u8],
) -> Result<Secret, CryptoError> {
    let shared = shared_secret(&agree(enc)?, enc, recipient);
    let (key, nonce) = key_schedule(psk, &shared, info);
    hazmat::open_gcm(key.expose(), nonce.expose(), aad, ciphertext).ok_or(CryptoError::DoesNotOpen)
}

/// `ExtractAndExpand(dh, enc ‖ pkR)`.
fn shared_secret(dh: &Secret32, enc: &[u8; POINT_LEN], recipient: &[u8; POINT_LEN]) -> Secret32 {
    let prk = labeled_extract(KEM, b"", b"eae_prk", dh.expose());
    labeled_expand(KEM, &prk, b"shared_secret", &[enc, recipient])
}

/// `KeySchedule`: returns key and base nonce. The only message has
/// sequence number 0, so the base nonce is its nonce.
fn key_schedule(
    psk: Option<Psk<'_>>,
    shared: &Secret32,
    info: &[u8],
) -> (Secret32, SecretArray<NONCE_LEN>) {
    let mode = [u8::from(psk.is_some())];
    let (psk, psk_id) = psk.map(|(key, id)| (key.expose().as_slice(), id)).unwrap_or_default();
    let psk_id_hash = labeled_extract(SUITE, b"", b"psk_id_hash", psk_id);
    let info_hash = labeled_extract(SUITE, b"", b"info_hash", info);
    let context: &[&[u8]] = &[&mode, psk_id_hash.expose(), info_hash.expose()];
    let secret = labeled_extract(SUITE, shared.expose(), b"secret", psk);
    (
        labeled_expand(SUITE, &secret, b"key", context),
        labeled_expand(SUITE, &secret, b"base_nonce", context),
    )
}

fn labeled_extract(suite: &[u8], salt: &[u8], label: &[u8], ikm: &[u8]) -> Secret32 {
    extract(salt, &[VERSION, suite, label, ikm])
}

fn labeled_expand<const N: usize>(
    suite: &[u8],
    prk: &Secret32,
    label: &[u8],
    info: &[&[u8]],
) -> SecretArray<N> {
    let length = u16::try_from(N).expect("outputs are short").to_be_bytes();
    let mut parts: Vec<&[u8]> = vec![&length, VERSION, suite, label];
    parts.extend_from_slice(info);
    SecretArray::filled(|out| hazmat::expand(prk.expose(), &parts, out))
}

#[cfg(test)]
mod tests;
