//! A Token Status List, as JWT or CWT: read, verified and inflated once, for any number of look-ups.
//!
//! Reading checks the signature, not the trust in its key. A JWT may name no key at all. It then keeps its signed
//! bytes, and is verified when a caller brings the key of a credential's issuer.

use std::fmt;
use std::io::Read;
use std::sync::{Mutex, OnceLock, PoisonError};

use crypto::issuer::{IssuerKey, SignatureScheme, VerifyingKey};
use flate2::read::ZlibDecoder;
use serde_json::Value;

use super::anchors::TrustAnchors;
use crate::compact::Compact;
use crate::encoding::any_base64;
use crate::jws::Jws;
use crate::moment::CLOCK_SKEW_S;
use crate::parsed::{member, number};
use crate::signer::{self, Signer};
use crate::x509::path::PathError;
use crate::{error, mdoc, w3c};

/// The media types of status lists. Ask for one at a time: the EU's reference issuer answers 404 to a choice.
pub const MEDIA_TYPES: [&str; 2] = ["application/statuslist+jwt", "application/statuslist+cwt"];
/// Largest token, in bytes.
pub const TOKEN_MAX: usize = 16 << 20;
/// Largest list after decompression, in bytes. It has room for 268 million entries of one bit.
pub const INFLATED_MAX: usize = 32 << 20;

/// A status list.
pub struct List {
    claims: Claims,
    entries: Vec<u8>,
    signature: Signature,
    /// The last issuer, anchors and time for which the signer was tied. That takes several signature checks.
    tied: Mutex<Option<(Option<Signer>, TrustAnchors, u64)>>,
}

#[derive(Debug)]
struct Claims {
    subject: String,
    issued_s: Option<u64>,
    not_before_s: Option<u64>,
    expires_s: Option<u64>,
    ttl_s: Option<u64>,
    bits: u64,
}

enum Signature {
    Verified(Signer),
    /// The token names no key. `key` is the one that has verified it since.
    Pending {
        algorithm: SignatureScheme,
        signed: Vec<u8>,
        bytes: Vec<u8>,
        key: OnceLock<VerifyingKey>,
    },
    Unsupported,
}

/// A token with its list still compressed.
type Token = (Claims, Vec<u8>, Signature);

impl List {
    /// Reads a token, and verifies it with the certificate or DID that it contains. Fails if the list has more than
    /// `inflated_max` or [`INFLATED_MAX`] bytes. The error is for the user.
    pub fn read(token: &[u8], inflated_max: usize) -> Result<Self, String> {
        Self::read_as(token, None, inflated_max)
    }

    /// Like [`List::read`], but also tries this key. A CWT without a certificate can only be read with its key.
    pub fn read_with_key(
        token: &[u8],
        key: &IssuerKey,
        inflated_max: usize,
    ) -> Result<Self, String> {
        let key = VerifyingKey::from(key);
        Self::read_as(token, Some(&Signer::of_key(key.kind, &key.bytes)), inflated_max)
    }

    /// Like [`List::read`], but the list has no entries. It tells the signer and the age of a list that is too large.
    pub fn read_without_entries(token: &[u8]) -> Result<Self, String> {
        Ok(Self::read_compressed(token, None)?.0)
    }

    pub(super) fn read_as(
        token: &[u8],
        issuer: Option<&Signer>,
        inflated_max: usize,
    ) -> Result<Self, String> {
        let (list, compressed) = Self::read_compressed(token, issuer)?;
        Ok(Self { entries: inflate(&compressed, inflated_max.min(INFLATED_MAX))?, ..list })
    }

    fn read_compressed(token: &[u8], issuer: Option<&Signer>) -> Result<(Self, Vec<u8>), String> {
        if token.len() > TOKEN_MAX {
            return Err(format!("the status list has more than {TOKEN_MAX} bytes"));
        }
        let none = |what: &str| format!("the issuer's answer is no status list, but {what}");
        let text = token.strip_prefix(b"\xef\xbb\xbf").unwrap_or(token).trim_ascii();
        let token = match text {
            [] => return Err(none("empty")),
            [b'<', ..] => return Err(none("a web page")),
            [b'e', ..] if text.is_ascii() && !text.contains(&b' ') => read_jwt(text, issuer),
            // The tags of COSE_Sign1 and CWT, and an array of four.
            [0xd2 | 0xd8 | 0x84, ..] => read_cwt(token, issuer),
            _ => return Err(none("neither a JWT nor a CWT")),
        };
        let token = token.map_err(|error| format!("the status list is invalid: {error}"))?;
        let (claims, compressed, signature) =
            token.ok_or_else(|| none("a token of another kind"))?;
        if ![1, 2, 4, 8].contains(&claims.bits) {
            return Err("the status list is invalid: bits is not 1, 2, 4 or 8".into());
        }
        Ok((Self { claims, entries: Vec::new(), signature, tied: Mutex::default() }, compressed))
    }

    /// The URI by which credentials name the list.
    pub fn subject(&self) -> &str {
        &self.claims.subject
    }

    /// When the issuer signed this version, in Unix seconds.
    pub fn issued_s(&self) -> Option<u64> {
        self.claims.issued_s
    }

    /// When this version expires, in Unix seconds.
    pub fn expires_s(&self) -> Option<u64> {
        self.claims.expires_s
    }

    /// The time after which the issuer wants a copy to be fetched again, in seconds.
    pub fn ttl_s(&self) -> Option<u64> {
        self.claims.ttl_s
    }

    /// The signer's certificates in DER, its own first. Empty if it has none.
    pub fn chain(&self) -> &[Vec<u8>] {
        match &self.signature {
            Signature::Verified(signer) => signer.chain(),
            _ => &[],
        }
    }

    /// The value of an entry. `None` beyond the end of the list.
    pub fn entry(&self, index: u64) -> Option<u8> {
        let bit = index.checked_mul(self.claims.bits)?;
        let byte = self.entries.get(usize::try_from(bit / 8).ok()?)?;
        Some(byte >> (bit % 8) & u8::MAX >> (8 - self.claims.bits))
    }

    /// The memory that the list takes, in bytes.
    pub fn size(&self) -> usize {
        let signature = match &self.signature {
            Signature::Pending { signed, .. } => signed.len(),
            _ => self.chain().iter().map(Vec::len).sum(),
        };
        size_of::<Self>() + self.claims.subject.len() + self.entries.len() + signature
    }

    /// Whether this key has signed the list.
    pub fn is_signed_by(&self, issuer: &IssuerKey) -> bool {
        self.is_by(&issuer.into())
    }

    pub(crate) fn is_by(&self, issuer: &VerifyingKey) -> bool {
        match &self.signature {
            Signature::Verified(signer) => signer.key == *issuer,
            Signature::Pending { algorithm, signed, bytes, key } => {
                if key.get().is_none() && issuer.verifies(*algorithm, signed, bytes) {
                    key.get_or_init(|| issuer.clone());
                }
                key.get() == Some(issuer)
            }
            Signature::Unsupported => false,
        }
    }

    pub(super) fn has_expired(&self, now_s: u64) -> bool {
        self.claims.expires_s.is_some_and(|expires_s| expires_s <= now_s)
    }

    pub(super) fn is_premature(&self, now_s: u64) -> bool {
        self.claims.not_before_s > Some(now_s.saturating_add(CLOCK_SKEW_S))
    }

    /// Checks that a wallet with these anchors lets the signer speak for the issuer.
    pub(super) fn tie_to(
        &self,
        issuer: Option<&Signer>,
        anchors: &TrustAnchors,
        now_s: u64,
    ) -> Result<(), PathError> {
        if issuer.is_some_and(|issuer| self.is_by(&issuer.key)) {
            return Ok(());
        }
        let Signature::Verified(signer) = &self.signature else {
            return Err(PathError::NoCertificate);
        };
        let mut tied = self.tied.lock().unwrap_or_else(PoisonError::into_inner);
        if tied.as_ref().is_none_or(|it| (it.0.as_ref(), &it.1, it.2) != (issuer, anchors, now_s)) {
            anchors.tie(signer, issuer, now_s)?;
            *tied = Some((issuer.cloned(), anchors.clone(), now_s));
        }
        Ok(())
    }
}

impl fmt::Debug for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("List").field("claims", &self.claims).finish_non_exhaustive()
    }
}

fn read_jwt(token: &[u8], issuer: Option<&Signer>) -> error::Result<Option<Token>> {
    let token = [token, b"~"].concat();
    let compact = Compact::split(&token)?;
    let read = |signer| Jws::read(&compact, signer, w3c::issuer);
    let by_issuer = issuer.and_then(|issuer| read(Some(issuer.clone())).ok());
    let Jws { header, payload, signer, .. } = by_issuer.map_or_else(|| read(None), Ok)?;
    let algorithm = header.get("alg").and_then(Value::as_str).and_then(signer::algorithm);
    let signature = match (signer, algorithm) {
        (Some(signer), _) => Signature::Verified(signer),
        (None, Some(algorithm)) => {
            let (signed, bytes) = (compact.signed.to_vec(), compact.signature.decode()?);
            Signature::Pending { algorithm, signed, bytes, key: OnceLock::new() }
        }
        (None, None) => Signature::Unsupported,
    };
    let payload = Value::Object(payload);
    let seconds = |name: &str| payload[name].as_f64().map(|seconds| seconds as u64);
    let token = || {
        header.get("typ").filter(|kind| *kind == "statuslist+jwt")?;
        let claims = Claims {
            subject: payload["sub"].as_str()?.to_owned(),
            issued_s: if payload.get("iat").is_some() { Some(seconds("iat")?) } else { None },
            not_before_s: seconds("nbf"),
            // An expiry that cannot be read has passed, as in a CWT.
            expires_s: seconds("exp").or((!payload["exp"].is_null()).then_some(0)),
            ttl_s: seconds("ttl"),
            bits: payload["status_list"]["bits"].as_u64()?,
        };
        Some((claims, any_base64(payload["status_list"]["lst"].as_str()?.as_bytes())?, signature))
    };
    Ok(token())
}

fn read_cwt(token: &[u8], issuer: Option<&Signer>) -> error::Result<Option<Token>> {
    const SUBJECT: u16 = 2;
    const EXPIRY: u16 = 4;
    const NOT_BEFORE: u16 = 5;
    const ISSUED_AT: u16 = 6;
    const STATUS_LIST: u16 = 65_533;
    const TTL: u16 = 65_534;
    let (signer, payload) = mdoc::read_cwt(token, issuer)?;
    let seconds = |label: u16| {
        let time = member(&payload, label)?;
        Some(number(time).unwrap_or(time.as_float().unwrap_or(0.0) as u64))
    };
    Ok(member(&payload, STATUS_LIST).and_then(|list| {
        let claims = Claims {
            subject: member(&payload, SUBJECT)?.as_text()?.to_owned(),
            issued_s: seconds(ISSUED_AT),
            not_before_s: seconds(NOT_BEFORE),
            expires_s: seconds(EXPIRY),
            ttl_s: seconds(TTL),
            bits: number(member(list, "bits")?)?,
        };
        Some((claims, member(list, "lst")?.as_bytes()?.clone(), Signature::Verified(signer)))
    }))
}

fn inflate(compressed: &[u8], limit: usize) -> Result<Vec<u8>, String> {
    let (mut decoder, mut entries) = (ZlibDecoder::new(compressed), Vec::new());
    let damaged = |_| "the status list is invalid: its entries are not compressed with zlib";
    decoder.by_ref().take(limit as u64).read_to_end(&mut entries).map_err(damaged)?;
    if decoder.read(&mut [0]).map_err(damaged)? > 0 {
        return Err(format!("the status list has more than {limit} bytes after decompression"));
    }
    entries.shrink_to_fit();
    Ok(entries)
}
