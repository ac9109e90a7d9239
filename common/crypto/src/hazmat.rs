//! Cryptographic primitives, with two back ends that accept the same inputs.
//!
//! aws-lc-rs is used on every target that supports it, RustCrypto on WebAssembly. The target decides, never a
//! feature, so no build setting can weaken the checks. On other targets RustCrypto is compiled for the tests,
//! which run both back ends on the same vectors and against each other.
//!
//! The one known difference concerns keys of issuers: aws-lc-rs tolerates some irregular DER that RustCrypto refuses,
//! such as bytes after the end of a `SubjectPublicKeyInfo`.
//!
//! Each function names its standard. Callers choose all keys, nonces and scalars. The module knows nothing of
//! wallets and is private to the crate.

#[cfg(not(target_family = "wasm"))]
mod aws;
#[cfg(any(test, target_family = "wasm"))]
mod rustcrypto;

#[cfg(not(target_family = "wasm"))]
use aws as backend;
#[cfg(target_family = "wasm")]
use rustcrypto as backend;

#[cfg(not(target_family = "wasm"))]
pub(crate) use aws::MessageHash;
pub(crate) use backend::{
    AgreementKey, SigningKey, encrypt_gcm, encrypt_gcm_128, expand, hmac, on_curve, open_gcm,
    open_gcm_128, pbkdf2, scalar_of_pkcs8, unwrap_key, verify, verify_scheme, wrap_key,
};

/// Length of a P-256 point in SEC 1 uncompressed form.
pub(crate) const POINT_LEN: usize = 65;
/// Length of an ES256 signature, `r ‖ s`.
pub(crate) const SIGNATURE_LEN: usize = 64;
/// Length of an AES-GCM tag.
pub(crate) const TAG_LEN: usize = 16;
/// Length of an AES-GCM nonce.
pub(crate) const NONCE_LEN: usize = 12;

/// A signature scheme of issuers and their certificate authorities. Holdfast only verifies these.
///
/// Keys are points of SEC 1 or RFC 8032, or an `RSAPublicKey` of RFC 8017 with 2,048 to 8,192 bits. PSS uses its hash
/// also for MGF1, and a salt as long as that hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SignatureScheme {
    /// ECDSA with P-256 and SHA-256, signature `r ‖ s`.
    Es256,
    /// ECDSA with P-384 and SHA-384, signature `r ‖ s`.
    Es384,
    /// ECDSA with P-521 and SHA-512, signature `r ‖ s`.
    Es512,
    /// ECDSA with P-256 and SHA-256, signature in DER.
    P256Sha256,
    /// ECDSA with P-256 and SHA-384, signature in DER.
    P256Sha384,
    /// ECDSA with P-256 and SHA-512, signature in DER.
    P256Sha512,
    /// ECDSA with P-384 and SHA-256, signature in DER.
    P384Sha256,
    /// ECDSA with P-384 and SHA-384, signature in DER.
    P384Sha384,
    /// ECDSA with P-384 and SHA-512, signature in DER.
    P384Sha512,
    /// ECDSA with P-521 and SHA-256, signature in DER.
    P521Sha256,
    /// ECDSA with P-521 and SHA-384, signature in DER.
    P521Sha384,
    /// ECDSA with P-521 and SHA-512, signature in DER.
    P521Sha512,
    /// EdDSA with Ed25519.
    Ed25519,
    /// RSASSA-PKCS1-v1_5 with SHA-1. This scheme accepts keys from 1,024 bits.
    Pkcs1Sha1,
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    Pkcs1Sha256,
    /// RSASSA-PKCS1-v1_5 with SHA-384.
    Pkcs1Sha384,
    /// RSASSA-PKCS1-v1_5 with SHA-512.
    Pkcs1Sha512,
    /// RSASSA-PSS with SHA-256.
    PssSha256,
    /// RSASSA-PSS with SHA-384.
    PssSha384,
    /// RSASSA-PSS with SHA-512.
    PssSha512,
}

/// Whether a point is uncompressed, the only form in the format. The libraries also accept the compressed
/// form, and aws-lc-rs the hybrid one.
fn is_uncompressed(point: &[u8; POINT_LEN]) -> bool {
    point[0] == 0x04
}

#[cfg(test)]
mod tests;
