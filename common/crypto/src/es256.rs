//! ES256: ECDSA with P-256 and SHA-256, signatures as `r ‖ s`.
//!
//! For a valid `(r, s)`, `(r, n − s)` is valid too. Holdfast compares signed objects byte by byte, so it
//! signs with the lower `s`, and [`verify_own`] refuses the higher. Third parties (SD-JWT, mdoc, JWT) use
//! either form: [`verify_foreign`].

use rand::CryptoRng;
use types::PublicKey;

use crate::error::CryptoError;
use crate::hazmat::{self, SIGNATURE_LEN};
use crate::secret::Secret32;

/// The order `n` of the P-256 group (SP 800-186, 3.2.1.3).
const ORDER: [u8; 32] = [
    0xff, 0xff, 0xff, 0xff, 0x00, 0x00, 0x00, 0x00, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xbc, 0xe6, 0xfa, 0xad, 0xa7, 0x17, 0x9e, 0x84, 0xf3, 0xb9, 0xca, 0xc2, 0xfc, 0x63, 0x25, 0x51,
];

/// `(n − 1) / 2`, the largest `s` that counts as low.
const HALF_ORDER: [u8; 32] = [
    0x7f, 0xff, 0xff, 0xff, 0x80, 0x00, 0x00, 0x00, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0xde, 0x73, 0x7d, 0x56, 0xd3, 0x8b, 0xcf, 0x42, 0x79, 0xdc, 0xe5, 0x61, 0x7e, 0x31, 0x92, 0xa8,
];

const BAD_KEY: CryptoError = CryptoError::BadKey("the private key");

/// A signature, `r ‖ s`.
pub type Signature = [u8; SIGNATURE_LEN];

/// Verifies a signature made by Holdfast: `s` must be low.
///
/// # Errors
/// [`CryptoError::BadSignature`] for every failure.
pub fn verify_own(
    public: &PublicKey,
    message: &[u8],
    signature: &Signature,
) -> Result<(), CryptoError> {
    if !is_low(signature) {
        return Err(CryptoError::BadSignature);
    }
    verify_foreign(public, message, signature)
}

/// Verifies a signature made by other software: either form of `s` is accepted.
///
/// # Errors
/// [`CryptoError::BadSignature`] for every failure.
pub fn verify_foreign(
    public: &PublicKey,
    message: &[u8],
    signature: &Signature,
) -> Result<(), CryptoError> {
    if hazmat::verify(public.as_bytes(), message, signature) {
        Ok(())
    } else {
        Err(CryptoError::BadSignature)
    }
}

/// Converts the signature of a keystore, in DER or as `r ‖ s`, to the form with a low `s`. Does not verify it.
pub fn normalize(signature: &[u8]) -> Option<Signature> {
    signature.try_into().ok().or_else(|| from_der(signature)).map(lowered)
}

/// Reads `SEQUENCE { INTEGER r, INTEGER s }`, whose lengths are all below 128.
fn from_der(der: &[u8]) -> Option<Signature> {
    let [0x30, length, integers @ ..] = der else { return None };
    let (mut signature, mut rest) = ([0; SIGNATURE_LEN], integers);
    for half in signature.chunks_mut(32) {
        let [0x02, length, after @ ..] = rest else { return None };
        let (number, after) = after.split_at_checked(usize::from(*length))?;
        let number = number.strip_prefix(&[0]).unwrap_or(number);
        half[32_usize.checked_sub(number.len())?..].copy_from_slice(number);
        rest = after;
    }
    (rest.is_empty() && usize::from(*length) == integers.len()).then_some(signature)
}

/// Whether a public key is a point of P-256.
pub fn is_on_curve(key: &PublicKey) -> bool {
    hazmat::on_curve(key.as_bytes())
}

/// A P-256 signing key held in memory, wiped on drop.
pub struct SoftwareKey {
    scalar: Secret32,
    key: hazmat::SigningKey,
    public: PublicKey,
}

impl SoftwareKey {
    /// Generates a new key.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        loop {
            // One in 2^32 draws is not below the order of the group and is repeated.
            if let Ok(key) = Self::from_bytes(Secret32::random(rng)) {
                return key;
            }
        }
    }

    /// Creates the key from its private scalar, big-endian.
    ///
    /// # Errors
    /// [`CryptoError::BadKey`] unless 0 < scalar < order.
    pub fn from_bytes(scalar: Secret32) -> Result<Self, CryptoError> {
        let key = hazmat::SigningKey::from_scalar(scalar.expose()).ok_or(BAD_KEY)?;
        let public = PublicKey::parse(&key.public()).or(Err(BAD_KEY))?;
        Ok(Self { scalar, key, public })
    }

    /// Reads a key in PKCS #8 (RFC 5208), DER, as in the key files of certificates.
    ///
    /// # Errors
    /// [`CryptoError::BadKey`] unless it is a P-256 key.
    pub fn from_pkcs8(der: &[u8]) -> Result<Self, CryptoError> {
        Self::from_bytes(hazmat::scalar_of_pkcs8(der).ok_or(BAD_KEY)?)
    }

    /// Public key.
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Signs with a low `s`. `rng` hedges the nonce if the back end accepts external randomness (aws-lc-rs
    /// uses its own generator).
    ///
    /// # Errors
    /// [`CryptoError::KeyUnavailable`] if the back end reports an internal failure.
    pub fn sign(&self, rng: &mut dyn CryptoRng, message: &[u8]) -> Result<Signature, CryptoError> {
        let signature = self
            .key
            .sign(rng, message)
            .ok_or_else(|| CryptoError::KeyUnavailable("ES256 failed inside the library".into()))?;
        Ok(lowered(signature))
    }

    /// Private scalar, to be stored on disk.
    pub(crate) fn scalar(&self) -> &Secret32 {
        &self.scalar
    }
}

/// Whether `s` is at most `(n − 1) / 2`. Big-endian numbers of one length compare as bytes do.
pub(crate) fn is_low(signature: &Signature) -> bool {
    signature[32..] <= HALF_ORDER[..]
}

/// The same signature with the lower of `s` and `n − s`.
fn lowered(signature: Signature) -> Signature {
    if is_low(&signature) { signature } else { other_form(signature) }
}

/// The same signature with `n − s` for `s`.
pub(crate) fn other_form(mut signature: Signature) -> Signature {
    let mut borrow = 0;
    for (digit, order) in signature[32..].iter_mut().zip(ORDER).rev() {
        let difference = i16::from(order) - i16::from(*digit) - borrow;
        borrow = i16::from(difference < 0);
        // The low byte of the difference is the digit; the borrow carries the rest.
        *digit = difference.rem_euclid(256) as u8;
    }
    signature
}

#[cfg(test)]
mod tests;
