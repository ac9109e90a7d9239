//! Primitives based on aws-lc-rs.

use std::num::NonZeroU32;

use aws_lc_rs::aead::{self, AES_128_GCM, AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::encoding::{AsBigEndian, EcPrivateKeyBin};
use aws_lc_rs::key_wrap::{AES_128, AesKek, KeyWrap};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair,
};
use aws_lc_rs::{agreement, digest, hkdf, rand as lc_rand, signature};
use rand::CryptoRng;
use types::Secret;

use super::{
    NONCE_LEN, POINT_LEN, SIGNATURE_LEN, SignatureScheme as Scheme, TAG_LEN, is_uncompressed,
};
use crate::secret::{Secret32, SecretArray};

/// HMAC-SHA-256 (RFC 2104) of the concatenated parts; also HKDF-Extract (RFC 5869) with `key` as salt.
pub(crate) fn hmac(key: &[u8], parts: &[&[u8]]) -> Secret32 {
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, key);
    let mut context = aws_lc_rs::hmac::Context::with_key(&key);
    for part in parts {
        context.update(part);
    }
    SecretArray::filled(|out| out.copy_from_slice(context.sign().as_ref()))
}

/// HKDF-Expand (RFC 5869) with SHA-256 and the concatenated parts of `info`.
///
/// Panics above 255 hashes of output, which no caller requests.
pub(crate) fn expand(prk: &[u8; 32], info: &[&[u8]], out: &mut [u8]) {
    struct Length(usize);
    impl hkdf::KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }
    hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, prk)
        .expand(info, Length(out.len()))
        .and_then(|okm| okm.fill(out))
        .expect("the output is at most 255 hashes long");
}

/// AES-256-GCM (NIST SP 800-38D): encrypts `text` in place and returns the tag.
///
/// The nonce must never have been used with this key. Panics above 64 GiB, which no caller reaches.
pub(crate) fn encrypt_gcm(
    key: &[u8; 32],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    encrypt(&gcm(&AES_256_GCM, key), nonce, aad, text)
}

/// [`encrypt_gcm`] with AES-128.
pub(crate) fn encrypt_gcm_128(
    key: &[u8; 16],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    encrypt(&gcm(&AES_128_GCM, key), nonce, aad, text)
}

fn encrypt(
    key: &LessSafeKey,
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    let tag = key
        .seal_in_place_separate_tag(Nonce::assume_unique_for_key(*nonce), Aad::from(aad), text)
        .expect("the text is shorter than 64 GiB");
    tag.as_ref().try_into().expect("a tag is 16 bytes long")
}

/// AES-256-GCM (NIST SP 800-38D): checks the tag at the end of `encrypted` and decrypts.
pub(crate) fn open_gcm(
    key: &[u8; 32],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    open(&gcm(&AES_256_GCM, key), nonce, aad, encrypted)
}

/// [`open_gcm`] with AES-128.
pub(crate) fn open_gcm_128(
    key: &[u8; 16],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    open(&gcm(&AES_128_GCM, key), nonce, aad, encrypted)
}

fn open(
    key: &LessSafeKey,
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    let (text, tag) = encrypted.split_last_chunk::<TAG_LEN>()?;
    let mut text = text.to_vec();
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let opened = key.open_in_place_separate_tag(nonce, Aad::from(aad), tag, &mut text).is_ok();
    let text = Secret::new(text);
    opened.then_some(text)
}

fn gcm(algorithm: &'static aead::Algorithm, key: &[u8]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(algorithm, key).expect("the key has the algorithm's length"))
}

/// PBKDF2 with HMAC-SHA-256 (RFC 8018).
pub(crate) fn pbkdf2(password: &[u8], salt: &[u8], iterations: NonZeroU32) -> SecretArray<16> {
    use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
    SecretArray::filled(|out| derive(PBKDF2_HMAC_SHA256, iterations, salt, password, out))
}

/// AES-128 key wrap (RFC 3394).
pub(crate) fn wrap_key(wrapping: &[u8; 16], key: &[u8; 16]) -> [u8; 24] {
    let mut wrapped = [0; 24];
    kek(wrapping).wrap(key, &mut wrapped).expect("the lengths fit");
    wrapped
}

/// AES-128 key unwrap (RFC 3394); `None` if the integrity check fails.
pub(crate) fn unwrap_key(wrapping: &[u8; 16], wrapped: &[u8; 24]) -> Option<SecretArray<16>> {
    let mut is_intact = false;
    let key =
        SecretArray::<16>::filled(|out| is_intact = kek(wrapping).unwrap(wrapped, out).is_ok());
    is_intact.then_some(key)
}

fn kek(key: &[u8; 16]) -> AesKek {
    AesKek::new(&AES_128, key).expect("an AES-128 key is 16 bytes long")
}

/// Whether these bytes are a point of P-256 in uncompressed form (SP 800-56A, 5.6.2.3.3).
pub(crate) fn on_curve(point: &[u8; POINT_LEN]) -> bool {
    let key = agreement::UnparsedPublicKey::new(&agreement::ECDH_P256, point);
    is_uncompressed(point) && agreement::ParsedPublicKey::try_from(key).is_ok()
}

/// ECDSA with P-256 and SHA-256 (FIPS 186-5), signature `r ‖ s`; either form of `s` is accepted.
pub(crate) fn verify(
    public: &[u8; POINT_LEN],
    message: &[u8],
    signature: &[u8; SIGNATURE_LEN],
) -> bool {
    let key = signature::UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, public);
    is_uncompressed(public) && key.verify(message, signature).is_ok()
}

/// SHA-256 (FIPS 180-4) of a message that arrives in parts.
pub(crate) struct MessageHash(digest::Context);

impl MessageHash {
    pub(crate) fn new() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }

    pub(crate) fn update(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    pub(crate) fn hash(&self) -> [u8; 32] {
        let hash = self.0.clone().finish();
        std::array::from_fn(|at| hash.as_ref()[at])
    }

    /// As [`verify`], for the message so far.
    pub(crate) fn verify(&self, public: &[u8; POINT_LEN], signature: &[u8; SIGNATURE_LEN]) -> bool {
        let key = signature::UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, public);
        is_uncompressed(public) && key.verify_digest(&self.0.clone().finish(), signature).is_ok()
    }
}

/// Verifies a signature of an issuer or an authority. The key may also be wrapped in a `SubjectPublicKeyInfo`.
pub(crate) fn verify_scheme(scheme: Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let algorithm: &dyn signature::VerificationAlgorithm = match scheme {
        Scheme::Es256 => &ECDSA_P256_SHA256_FIXED,
        Scheme::Es384 => &signature::ECDSA_P384_SHA384_FIXED,
        Scheme::P256Sha256 => &signature::ECDSA_P256_SHA256_ASN1,
        Scheme::P256Sha384 => &signature::ECDSA_P256_SHA384_ASN1,
        Scheme::P384Sha256 => &signature::ECDSA_P384_SHA256_ASN1,
        Scheme::P384Sha384 => &signature::ECDSA_P384_SHA384_ASN1,
        Scheme::Es512 => &signature::ECDSA_P521_SHA512_FIXED,
        Scheme::P256Sha512 => &signature::ECDSA_P256_SHA512_ASN1,
        Scheme::P384Sha512 => &signature::ECDSA_P384_SHA512_ASN1,
        Scheme::P521Sha256 => &signature::ECDSA_P521_SHA256_ASN1,
        Scheme::P521Sha384 => &signature::ECDSA_P521_SHA384_ASN1,
        Scheme::P521Sha512 => &signature::ECDSA_P521_SHA512_ASN1,
        Scheme::Ed25519 => &signature::ED25519,
        Scheme::Pkcs1Sha1 => &signature::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY,
        Scheme::Pkcs1Sha256 => &signature::RSA_PKCS1_2048_8192_SHA256,
        Scheme::Pkcs1Sha384 => &signature::RSA_PKCS1_2048_8192_SHA384,
        Scheme::Pkcs1Sha512 => &signature::RSA_PKCS1_2048_8192_SHA512,
        Scheme::PssSha256 => &signature::RSA_PSS_2048_8192_SHA256,
        Scheme::PssSha384 => &signature::RSA_PSS_2048_8192_SHA384,
        Scheme::PssSha512 => &signature::RSA_PSS_2048_8192_SHA512,
    };
    signature::UnparsedPublicKey::new(algorithm, key).verify(message, signature).is_ok()
}

/// Scalar of a P-256 key in PKCS #8 (RFC 5208, RFC 5915), DER. If the file contains a public key, it must
/// match.
pub(crate) fn scalar_of_pkcs8(der: &[u8]) -> Option<Secret32> {
    let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der).ok()?;
    let scalar: EcPrivateKeyBin<'_> = pair.private_key().as_be_bytes().ok()?;
    Secret32::from_slice(scalar.as_ref())
}

/// A private key for ECDSA; the library wipes it when it frees it.
pub(crate) struct SigningKey(EcdsaKeyPair);

impl SigningKey {
    /// `None` unless 0 < scalar < order.
    pub(crate) fn from_scalar(scalar: &[u8; 32]) -> Option<Self> {
        let public = AgreementKey::from_scalar(scalar)?.public();
        EcdsaKeyPair::from_private_key_and_public_key(
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            scalar,
            &public,
        )
        .ok()
        .map(Self)
    }

    pub(crate) fn public(&self) -> [u8; POINT_LEN] {
        self.0.public_key().as_ref().try_into().expect("a point is 65 bytes long")
    }

    /// ECDSA with P-256 and SHA-256, either form of `s`. The library generates the nonce itself and accepts
    /// no external randomness.
    pub(crate) fn sign(
        &self,
        _rng: &mut dyn CryptoRng,
        message: &[u8],
    ) -> Option<[u8; SIGNATURE_LEN]> {
        let signature = self.0.sign(&lc_rand::SystemRandom::new(), message).ok()?;
        signature.as_ref().try_into().ok()
    }
}

/// A private key for ECDH; the library wipes it when it frees it.
pub(crate) struct AgreementKey(agreement::PrivateKey);

impl AgreementKey {
    /// `None` unless 0 < scalar < order.
    pub(crate) fn from_scalar(scalar: &[u8; 32]) -> Option<Self> {
        agreement::PrivateKey::from_private_key(&agreement::ECDH_P256, scalar).ok().map(Self)
    }

    pub(crate) fn public(&self) -> [u8; POINT_LEN] {
        let public = self.0.compute_public_key().expect("a valid private key has a public key");
        public.as_ref().try_into().expect("a point is 65 bytes long")
    }

    /// ECDH with P-256 (SP 800-56A): returns the x coordinate, or `None` if `peer` is not a point.
    pub(crate) fn agree(&self, peer: &[u8; POINT_LEN]) -> Option<Secret32> {
        if !is_uncompressed(peer) {
            return None;
        }
        let peer = agreement::UnparsedPublicKey::new(&agreement::ECDH_P256, peer);
        agreement::agree(&self.0, peer, (), |x| Secret32::from_slice(x).ok_or(())).ok()
    }
}
