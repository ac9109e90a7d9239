//! JSON Web Encryption to a public key: the compact form (RFC 7516) with ECDH-ES on P-256 and AES-GCM (RFC 7518).
//!
//! OpenID4VCI and OpenID4VP use it. The sender is anonymous. Each caller limits the length of its input.

use rand::{CryptoRng, RngExt};
use serde_json::{Value, json};
use types::hash::sha256;
use types::{PublicKey, Secret};
use zeroize::Zeroizing;

use crate::es256::{SoftwareKey, is_on_curve};
use crate::hazmat::{self, AgreementKey, NONCE_LEN, TAG_LEN};
use crate::{CryptoError, Secret32, SecretArray, hpke, jwk, jws};

/// Name of the key agreement in `alg`.
pub const ALGORITHM: &str = "ECDH-ES";
/// Name of the compression in `zip`.
pub const DEFLATE: &str = "DEF";

/// The cipher of the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// AES-128-GCM.
    A128Gcm,
    /// AES-256-GCM.
    A256Gcm,
}

impl Encryption {
    /// All supported ciphers.
    pub const ALL: [Self; 2] = [Self::A128Gcm, Self::A256Gcm];

    /// The name in `enc`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::A128Gcm => "A128GCM",
            Self::A256Gcm => "A256GCM",
        }
    }

    /// Finds a cipher by its name in `enc`.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    /// The strongest cipher in an array of names.
    pub fn best_of(names: &Value) -> Option<Self> {
        let names = names.as_array()?;
        Self::ALL.into_iter().rfind(|one| names.contains(&one.name().into()))
    }

    /// The Concat KDF (RFC 7518, 4.6.2). One round of SHA-256 suffices for both key lengths.
    fn key<const N: usize>(self, shared: &Secret32, apu: &[u8], apv: &[u8]) -> SecretArray<N> {
        let mut info = Vec::new();
        for part in [self.name().as_bytes(), apu, apv] {
            info.extend((part.len() as u32).to_be_bytes());
            info.extend(part);
        }
        info.extend((N as u32 * 8).to_be_bytes());
        let hash = Zeroizing::new(sha256([&[0, 0, 0, 1], &shared.expose()[..], &info[..]]));
        SecretArray::filled(|out| out.copy_from_slice(&hash[..N]))
    }
}

/// The key to which a sender encrypts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    /// The public key.
    pub key: PublicKey,
    /// Its `kid`, which the header repeats.
    pub key_id: Option<String>,
    /// The cipher.
    pub encryption: Encryption,
}

impl Recipient {
    /// The first usable key of a JWK set.
    pub fn in_set(jwks: &Value, encryption: Encryption) -> Option<Self> {
        jwks["keys"].as_array()?.iter().find_map(|jwk| {
            let allows =
                |name, value: &str| jwk.get(name).is_none_or(|found: &Value| found == value);
            let key =
                jwk::decode(jwk).filter(|_| allows("use", "enc") && allows("alg", ALGORITHM))?;
            let key_id = jwk["kid"].as_str().map(str::to_owned);
            is_on_curve(&key).then_some(Self { key, key_id, encryption })
        })
    }
}

/// Why a JWE cannot be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum DecryptError {
    #[error("it is no JWE in compact form")]
    Malformed,
    #[error("only ECDH-ES on P-256 with A128GCM or A256GCM is supported, without zip and crit")]
    Unsupported,
    #[error("it is encrypted to another key, or was changed")]
    DoesNotOpen,
}

/// Encrypts with a new ephemeral key. The header omits `apu` and `apv` if they are empty.
///
/// # Errors
/// [`CryptoError::BadKey`] if the recipient's key is not on the curve.
pub fn encrypt(
    rng: &mut dyn CryptoRng,
    recipient: &Recipient,
    apu: &[u8],
    apv: &[u8],
    content: &[u8],
) -> Result<String, CryptoError> {
    encrypt_with(rng, recipient, json!({}), (apu, apv), content)
}

/// As [`encrypt`], for content that the caller has compressed with DEFLATE.
///
/// # Errors
/// As [`encrypt`].
pub fn encrypt_deflated(
    rng: &mut dyn CryptoRng,
    recipient: &Recipient,
    content: &[u8],
) -> Result<String, CryptoError> {
    encrypt_with(rng, recipient, json!({ "zip": DEFLATE }), (&[], &[]), content)
}

fn encrypt_with(
    rng: &mut dyn CryptoRng,
    recipient: &Recipient,
    mut header: Value,
    (apu, apv): (&[u8], &[u8]),
    content: &[u8],
) -> Result<String, CryptoError> {
    let (_, ephemeral) = hpke::derive_key_pair(&Secret32::random(rng));
    let shared = ephemeral.agree(recipient.key.as_bytes());
    let shared = shared.ok_or(CryptoError::BadKey("the recipient's key"))?;
    let (cipher, epk) = (recipient.encryption, PublicKey::parse(&ephemeral.public())?);
    header["alg"] = ALGORITHM.into();
    header["enc"] = cipher.name().into();
    header["epk"] = jwk::encode(&epk);
    let key_id = recipient.key_id.clone().unwrap_or_default();
    for (name, text) in [("apu", jws::encode(apu)), ("apv", jws::encode(apv)), ("kid", key_id)] {
        if !text.is_empty() {
            header[name] = text.into();
        }
    }
    let header = jws::encode(header.to_string());
    let (aad, mut text) = (header.as_bytes(), content.to_vec());
    let nonce: [u8; NONCE_LEN] = rng.random();
    let tag = match cipher {
        Encryption::A128Gcm => {
            hazmat::encrypt_gcm_128(cipher.key(&shared, apu, apv).expose(), &nonce, aad, &mut text)
        }
        Encryption::A256Gcm => {
            hazmat::encrypt_gcm(cipher.key(&shared, apu, apv).expose(), &nonce, aad, &mut text)
        }
    };
    Ok(format!("{header}..{}.{}.{}", jws::encode(nonce), jws::encode(text), jws::encode(tag)))
}

/// The `kid` in the header, which is not authentic before [`decrypt`] has succeeded.
pub fn key_id(jwe: &str) -> Option<String> {
    Some(header(jwe.split('.').next()?)?["kid"].as_str()?.to_owned())
}

fn header(segment: &str) -> Option<Value> {
    jws::json(segment.as_bytes()).ok()?
}

/// Decrypts a JWE of any sender. The key must have no other use.
///
/// # Errors
/// Every failure that depends on a secret is [`DecryptError::DoesNotOpen`].
pub fn decrypt(key: &SoftwareKey, jwe: &str) -> Result<Secret, DecryptError> {
    decrypt_with(key, jwe, &Value::Null)
}

/// As [`decrypt`], and also takes content that is compressed with DEFLATE. Returns whether the caller must inflate it.
///
/// # Errors
/// As [`decrypt`].
pub fn decrypt_any(key: &SoftwareKey, jwe: &str) -> Result<(Secret, bool), DecryptError> {
    let is_deflated = jwe.split('.').next().and_then(header).is_some_and(|it| it["zip"] == DEFLATE);
    Ok((decrypt_with(key, jwe, &is_deflated.then_some(DEFLATE).into())?, is_deflated))
}

fn decrypt_with(key: &SoftwareKey, jwe: &str, zip: &Value) -> Result<Secret, DecryptError> {
    use DecryptError::{DoesNotOpen, Malformed, Unsupported};
    let segments: Vec<_> = jwe.splitn(6, '.').collect();
    let [aad, wrapped, nonce, text, tag] = segments[..] else { return Err(Malformed) };
    let header = header(aad).ok_or(Malformed)?;
    let is_known = header["alg"] == ALGORITHM && header["zip"] == *zip && header["crit"].is_null();
    let cipher = header["enc"].as_str().and_then(Encryption::from_name).filter(|_| is_known);
    let (cipher, epk) = cipher.zip(jwk::decode(&header["epk"])).ok_or(Unsupported)?;
    let decode = |text: &str| jws::decode(text).or(Err(Malformed));
    let party = |name| header.get(name).map_or(Some(""), Value::as_str).ok_or(Malformed);
    let (apu, apv) = (decode(party("apu")?)?, decode(party("apv")?)?);
    let nonce: [u8; NONCE_LEN] = decode(nonce)?.try_into().or(Err(Malformed))?;
    let (mut text, tag) = (decode(text)?, decode(tag)?);
    if !wrapped.is_empty() || tag.len() != TAG_LEN {
        return Err(Malformed);
    }
    text.extend(tag);
    let shared = AgreementKey::from_scalar(key.scalar().expose())
        .and_then(|key| key.agree(epk.as_bytes()))
        .ok_or(DoesNotOpen)?;
    let aad = aad.as_bytes();
    match cipher {
        Encryption::A128Gcm => {
            hazmat::open_gcm_128(cipher.key(&shared, &apu, &apv).expose(), &nonce, aad, &text)
        }
        Encryption::A256Gcm => {
            hazmat::open_gcm(cipher.key(&shared, &apu, &apv).expose(), &nonce, aad, &text)
        }
    }
    .ok_or(DoesNotOpen)
}

#[cfg(test)]
mod tests;
