//! Verification of the signatures of issuers and authorities, for the keys that aws-lc-rs accepts.
//!
//! All inputs are public, so the timing of these libraries reveals nothing.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use p256::pkcs8::{AssociatedOid, DecodePublicKey};
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::{PublicKeyParts, SignatureScheme};
use rsa::{Pkcs1v15Sign, Pss};
use sha1::Sha1;
use sha2::digest::FixedOutputReset;
use sha2::{Digest, Sha256, Sha384, Sha512};

use crate::hazmat::SignatureScheme as Scheme;

/// The bytes before an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const ED25519_INFO: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

pub(crate) fn verify_scheme(scheme: Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    macro_rules! ecdsa {
        ($curve:ident, $hash:ident, $parse:ident) => {{
            use $curve::ecdsa::{Signature, VerifyingKey};
            let key = sec1(key)
                .and_then(|point| VerifyingKey::from_sec1_bytes(&point).ok())
                .or_else(|| VerifyingKey::from_public_key_der(key).ok());
            key.zip(Signature::$parse(signature).ok()).is_some_and(|(key, signature)| {
                key.verify_prehash(&$hash::digest(message), &signature).is_ok()
            })
        }};
    }
    match scheme {
        Scheme::Es256 => ecdsa!(p256, Sha256, from_slice),
        Scheme::Es384 => ecdsa!(p384, Sha384, from_slice),
        Scheme::P256Sha256 => ecdsa!(p256, Sha256, from_der),
        Scheme::P256Sha384 => ecdsa!(p256, Sha384, from_der),
        Scheme::P384Sha256 => ecdsa!(p384, Sha256, from_der),
        Scheme::P384Sha384 => ecdsa!(p384, Sha384, from_der),
        Scheme::Es512 => ecdsa!(p521, Sha512, from_slice),
        Scheme::P256Sha512 => ecdsa!(p256, Sha512, from_der),
        Scheme::P384Sha512 => ecdsa!(p384, Sha512, from_der),
        Scheme::P521Sha256 => ecdsa!(p521, Sha256, from_der),
        Scheme::P521Sha384 => ecdsa!(p521, Sha384, from_der),
        Scheme::P521Sha512 => ecdsa!(p521, Sha512, from_der),
        Scheme::Ed25519 => ed25519(key, message, signature),
        Scheme::Pkcs1Sha1 => pkcs1::<Sha1>(1024, key, message, signature),
        Scheme::Pkcs1Sha256 => pkcs1::<Sha256>(2048, key, message, signature),
        Scheme::Pkcs1Sha384 => pkcs1::<Sha384>(2048, key, message, signature),
        Scheme::Pkcs1Sha512 => pkcs1::<Sha512>(2048, key, message, signature),
        Scheme::PssSha256 => pss::<Sha256>(key, message, signature),
        Scheme::PssSha384 => pss::<Sha384>(key, message, signature),
        Scheme::PssSha512 => pss::<Sha512>(key, message, signature),
    }
}

/// A point in compressed or uncompressed form. Only aws-lc-rs knows the hybrid form, and only RustCrypto the compact one.
fn sec1(point: &[u8]) -> Option<Vec<u8>> {
    match point {
        [2..=4, ..] => Some(point.to_vec()),
        [form @ (6 | 7), .., last] if form & 1 == last & 1 => Some([&[4], &point[1..]].concat()),
        _ => None,
    }
}

fn ed25519(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    use ed25519_dalek::{Signature, Verifier, VerifyingKey};
    let key = key.strip_prefix(ED25519_INFO).filter(|key| key.len() == 32).unwrap_or(key);
    let (Ok(key), Ok(signature)) = (VerifyingKey::try_from(key), Signature::from_slice(signature))
    else {
        return false;
    };
    // RFC 8032, 5.1.3, refuses other encodings of a point; the library does not.
    let is_canonical = key.to_edwards().compress().as_bytes() == key.as_bytes();
    is_canonical && key.verify(message, &signature).is_ok()
}

fn pkcs1<D: Digest + AssociatedOid>(
    bits_min: u32,
    key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    rsa(Pkcs1v15Sign::new::<D>(), bits_min, key, &D::digest(message), signature)
}

fn pss<D: Digest + FixedOutputReset>(key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    rsa(Pss::<D>::new(), 2048, key, &D::digest(message), signature)
}

fn rsa(
    padding: impl SignatureScheme,
    bits_min: u32,
    key: &[u8],
    hash: &[u8],
    signature: &[u8],
) -> bool {
    let key =
        rsa::PublicKey::from_pkcs1_der(key).or_else(|_| rsa::PublicKey::from_public_key_der(key));
    key.is_ok_and(|key| {
        (bits_min..=8192).contains(&key.n().bit_width())
            && key.verify(padding, hash, signature).is_ok()
    })
}
