//! Primitives based on RustCrypto, for targets that aws-lc-rs does not support. `aws` documents the functions.

mod schemes;

use std::num::NonZeroU32;

use aes_gcm::aead::AeadInOut;
use aes_gcm::aead::consts::{U12, U16};
use aes_gcm::{Aes128Gcm, Aes256Gcm, KeyInit};
use aes_kw::KwAes128;
use hkdf::Hkdf;
use hmac::{Hmac, Mac};
use p256::ecdsa::signature::{RandomizedSigner, Verifier};
use p256::ecdsa::{Signature, VerifyingKey};
use p256::elliptic_curve::sec1::ToSec1Point;
use p256::pkcs8::DecodePrivateKey;
use p256::{PublicKey, SecretKey};
use rand::CryptoRng;
use sha2::Sha256;
use types::Secret;

use super::{NONCE_LEN, POINT_LEN, SIGNATURE_LEN, TAG_LEN, is_uncompressed};
use crate::secret::{Secret32, SecretArray};

pub(crate) use schemes::verify_scheme;

pub(crate) fn hmac(key: &[u8], parts: &[&[u8]]) -> Secret32 {
    let mut mac =
        <Hmac<Sha256> as KeyInit>::new_from_slice(key).expect("HMAC takes any key length");
    for part in parts {
        mac.update(part);
    }
    SecretArray::filled(|out| out.copy_from_slice(&mac.finalize().into_bytes()))
}

pub(crate) fn expand(prk: &[u8; 32], info: &[&[u8]], out: &mut [u8]) {
    Hkdf::<Sha256>::from_prk(prk)
        .expect("the key is as long as the hash")
        .expand_multi_info(info, out)
        .expect("the output is at most 255 hashes long");
}

pub(crate) fn encrypt_gcm(
    key: &[u8; 32],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    encrypt(&Aes256Gcm::new(key.into()), nonce, aad, text)
}

pub(crate) fn encrypt_gcm_128(
    key: &[u8; 16],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    encrypt(&Aes128Gcm::new(key.into()), nonce, aad, text)
}

fn encrypt(
    cipher: &impl AeadInOut<NonceSize = U12, TagSize = U16>,
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    text: &mut [u8],
) -> [u8; TAG_LEN] {
    cipher
        .encrypt_inout_detached(nonce.into(), aad, text.into())
        .expect("the text is shorter than 64 GiB")
        .into()
}

pub(crate) fn open_gcm(
    key: &[u8; 32],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    open(&Aes256Gcm::new(key.into()), nonce, aad, encrypted)
}

pub(crate) fn open_gcm_128(
    key: &[u8; 16],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    open(&Aes128Gcm::new(key.into()), nonce, aad, encrypted)
}

fn open(
    cipher: &impl AeadInOut<NonceSize = U12, TagSize = U16>,
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    encrypted: &[u8],
) -> Option<Secret> {
    let (text, tag) = encrypted.split_last_chunk::<TAG_LEN>()?;
    let mut text = text.to_vec();
    let opened = cipher
        .decrypt_inout_detached(nonce.into(), aad, text.as_mut_slice().into(), tag.into())
        .is_ok();
    let text = Secret::new(text);
    opened.then_some(text)
}

pub(crate) fn pbkdf2(password: &[u8], salt: &[u8], iterations: NonZeroU32) -> SecretArray<16> {
    SecretArray::filled(|out| pbkdf2::pbkdf2_hmac::<Sha256>(password, salt, iterations.get(), out))
}

pub(crate) fn wrap_key(wrapping: &[u8; 16], key: &[u8; 16]) -> [u8; 24] {
    let mut wrapped = [0; 24];
    KwAes128::new(wrapping.into()).wrap_key(key, &mut wrapped).expect("the lengths fit");
    wrapped
}

pub(crate) fn unwrap_key(wrapping: &[u8; 16], wrapped: &[u8; 24]) -> Option<SecretArray<16>> {
    let (cipher, mut is_intact) = (KwAes128::new(wrapping.into()), false);
    let key = SecretArray::<16>::filled(|out| is_intact = cipher.unwrap_key(wrapped, out).is_ok());
    is_intact.then_some(key)
}

pub(crate) fn on_curve(point: &[u8; POINT_LEN]) -> bool {
    parse_point(point).is_some()
}

fn parse_point(point: &[u8; POINT_LEN]) -> Option<PublicKey> {
    is_uncompressed(point).then(|| PublicKey::from_sec1_bytes(point).ok()).flatten()
}

pub(crate) fn verify(
    public: &[u8; POINT_LEN],
    message: &[u8],
    signature: &[u8; SIGNATURE_LEN],
) -> bool {
    let (Some(key), Ok(signature)) = (parse_point(public), Signature::from_slice(signature)) else {
        return false;
    };
    VerifyingKey::from(key).verify(message, &signature).is_ok()
}

pub(crate) fn scalar_of_pkcs8(der: &[u8]) -> Option<Secret32> {
    let key = SecretKey::from_pkcs8_der(der).ok()?;
    Some(Secret32::filled(|out| out.copy_from_slice(&key.to_bytes())))
}

/// A private key for ECDSA, wiped on drop.
pub(crate) struct SigningKey(p256::ecdsa::SigningKey);

impl SigningKey {
    pub(crate) fn from_scalar(scalar: &[u8; 32]) -> Option<Self> {
        p256::ecdsa::SigningKey::from_slice(scalar).ok().map(Self)
    }

    pub(crate) fn public(&self) -> [u8; POINT_LEN] {
        point_bytes(&PublicKey::from(self.0.verifying_key()))
    }

    /// ECDSA with P-256 and SHA-256, either form of `s`. The nonce follows RFC 6979 with added entropy from
    /// `rng`, so neither a repeating generator nor a fault on a repeated message reveals the key.
    pub(crate) fn sign(
        &self,
        rng: &mut dyn CryptoRng,
        message: &[u8],
    ) -> Option<[u8; SIGNATURE_LEN]> {
        let signature: Signature = self.0.try_sign_with_rng(rng, message).ok()?;
        Some(signature.to_bytes().into())
    }
}

/// A private key for ECDH, wiped on drop.
pub(crate) struct AgreementKey(SecretKey);

impl AgreementKey {
    pub(crate) fn from_scalar(scalar: &[u8; 32]) -> Option<Self> {
        SecretKey::from_slice(scalar).ok().map(Self)
    }

    pub(crate) fn public(&self) -> [u8; POINT_LEN] {
        point_bytes(&self.0.public_key())
    }

    pub(crate) fn agree(&self, peer: &[u8; POINT_LEN]) -> Option<Secret32> {
        let shared = self.0.diffie_hellman(&parse_point(peer)?);
        Some(SecretArray::filled(|out| out.copy_from_slice(shared.raw_secret_bytes())))
    }
}

fn point_bytes(public: &PublicKey) -> [u8; POINT_LEN] {
    public.to_sec1_point(false).as_bytes().try_into().expect("a point is 65 bytes long")
}
