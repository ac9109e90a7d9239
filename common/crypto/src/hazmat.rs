//! Cryptographic primitives, with two back ends that accept exactly the same inputs.
//!
//! aws-lc-rs is used on every target that supports it, RustCrypto on WebAssembly. The target decides, never a
//! feature, so no build setting can weaken the checks. On other targets RustCrypto is compiled for the tests,
//! which run both back ends on the same vectors and against each other.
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

pub(crate) use backend::{
    AgreementKey, SigningKey, encrypt_gcm, expand, hmac, on_curve, open_gcm, scalar_of_pkcs8,
    verify,
};

/// Length of a P-256 point in SEC 1 uncompressed form.
pub(crate) const POINT_LEN: usize = 65;
/// Length of an ES256 signature, `r ‖ s`.
pub(crate) const SIGNATURE_LEN: usize = 64;
/// Length of an AES-GCM tag.
pub(crate) const TAG_LEN: usize = 16;
/// Length of an AES-GCM nonce.
pub(crate) const NONCE_LEN: usize = 12;

/// Whether a point is uncompressed, the only form in the format. The libraries also accept the compressed
/// form, and aws-lc-rs the hybrid one.
fn is_uncompressed(point: &[u8; POINT_LEN]) -> bool {
    point[0] == 0x04
}

#[cfg(test)]
mod tests;
