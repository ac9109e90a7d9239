//! The status of a credential: its validity period, and its entry in a Token Status List (draft 21), as JWT or CWT.
//!
//! A list must be signed by the key of the credential, or under the same certificate authority. So the cluster can
//! withhold a list, or serve an old one until it expires, and cannot change one. Conforming issuers leave the authority
//! out of their chains, so the app names it as a trust anchor. Any other list gives unknown.

use std::fmt;
use std::io::{self, Read};

use flate2::read::ZlibDecoder;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use x509_parser::prelude::{FromDer, Pem, X509Certificate};

use crate::compact::Compact;
use crate::encoding::any_base64;
use crate::import::Item;
use crate::jws::Jws;
use crate::parsed::{member, number};
use crate::signer::Signer;
use crate::{error, mdoc, w3c};

pub use crate::parsed::Reference;

/// Largest list after decompression, in bytes.
const LIST_MAX: u64 = 128 << 20;

/// Whether a credential can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Within its validity period, and not withdrawn.
    Valid,
    /// After its validity period.
    Expired,
    /// Withdrawn for now.
    Suspended,
    /// Withdrawn for good.
    Revoked,
    /// The note of the check says why.
    Unknown,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Check {
    /// The status.
    pub status: Status,
    /// When the issuer was asked, in Unix seconds. `None` if no list was read.
    pub time_s: Option<u64>,
    /// Why the status is unknown or uncertain.
    pub note: Option<String>,
}

impl Check {
    /// A status that no list has confirmed.
    pub fn new(status: Status) -> Self {
        Self { status, time_s: None, note: None }
    }

    /// An unknown status, with the reason for the user.
    pub fn unknown(reason: impl fmt::Display) -> Self {
        Self { note: Some(reason.to_string()), ..Self::new(Status::Unknown) }
    }
}

impl Item {
    /// Where the issuer publishes the status of the credential, if it does.
    pub fn status_reference(&self) -> Option<&Reference> {
        self.parsed()?.status.as_ref()
    }

    /// Looks the credential up in the token of its list. The error is for the user.
    pub fn look_up(
        &self,
        token: &[u8],
        anchors: &TrustAnchors,
        now_s: u64,
    ) -> Result<Check, String> {
        let Some(Reference::List { uri, index }) = self.status_reference() else {
            return Err("the credential names no status list".into());
        };
        let issuer = self.parsed().and_then(|parsed| parsed.signer.as_ref());
        let list = List::read(token, issuer)?;
        if list.subject != *uri {
            return Err("the status list is another one than the credential names".into());
        }
        if list.expires_s.is_some_and(|expires_s| expires_s <= now_s) {
            return Err("the status list has expired".into());
        }
        let status =
            match list.entry(*index).ok_or("the status list has no entry for the credential")? {
                0 => Status::Valid,
                1 => Status::Revoked,
                2 => Status::Suspended,
                other => return Err(format!("the issuer gives it the status {other}")),
            };
        if !list.signer.is_some_and(|signer| anchors.tie(&signer, issuer)) {
            return Err(format!(
                "an unverified list says {status}: its signer cannot be tied to the issuer; add the issuer's trust anchor"
            ));
        }
        Ok(Check::new(status))
    }
}

/// Certificates of authorities under which issuers sign their credentials and their status lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustAnchors(Vec<Vec<u8>>);

impl TrustAnchors {
    /// Reads certificates in PEM, or one in DER. `None` if there is none, or one is invalid.
    pub fn parse(file: &[u8]) -> Option<Self> {
        let is_certificate =
            |der: &[u8]| X509Certificate::from_der(der).is_ok_and(|(rest, _)| rest.is_empty());
        if is_certificate(file) {
            return Some(Self(vec![file.to_vec()]));
        }
        let text = crypto::typed::decode(file)?;
        let blocks = Pem::iter_from_buffer(text.as_bytes()).map(|block| Some(block.ok()?.contents));
        let found: Vec<_> = blocks.collect::<Option<_>>()?;
        (!found.is_empty() && found.iter().all(|der| is_certificate(der))).then_some(Self(found))
    }

    /// Whether the signer of a list may speak for an issuer. Without the issuer's key, any anchor does.
    fn tie(&self, signer: &Signer, issuer: Option<&Signer>) -> bool {
        let has_both = |anchor: &Vec<u8>| {
            signer.descends_from(anchor) && issuer.is_none_or(|issuer| issuer.descends_from(anchor))
        };
        issuer.is_some_and(|issuer| signer.is_related_to(issuer)) || self.0.iter().any(has_both)
    }
}

struct List {
    signer: Option<Signer>,
    subject: String,
    expires_s: Option<u64>,
    bits: u64,
    compressed: Vec<u8>,
}

impl List {
    fn read(token: &[u8], issuer: Option<&Signer>) -> Result<Self, String> {
        let none = |what: &str| format!("the issuer's answer is no status list, but {what}");
        let text = token.strip_prefix(b"\xef\xbb\xbf").unwrap_or(token).trim_ascii();
        let list = match text {
            [] => return Err(none("empty")),
            [b'<', ..] => return Err(none("a web page")),
            [b'e', ..] if text.is_ascii() && !text.contains(&b' ') => Self::of_jwt(text, issuer),
            // The tags of COSE_Sign1 and CWT, and an array of four.
            [0xd2 | 0xd8 | 0x84, ..] => Self::of_cwt(token, issuer),
            _ => return Err(none("neither a JWT nor a CWT")),
        };
        let list = list.map_err(|error| format!("the status list is invalid: {error}"))?;
        list.ok_or_else(|| none("a token of another kind"))
    }

    fn of_jwt(token: &[u8], issuer: Option<&Signer>) -> error::Result<Option<Self>> {
        let token = [token.trim_ascii(), b"~"].concat();
        let compact = Compact::split(&token)?;
        let Jws { header, payload, signer, .. } = Jws::read(&compact, issuer.cloned(), w3c::issuer)
            .or_else(|_| Jws::read(&compact, None, w3c::issuer))?;
        let claims = Value::Object(payload);
        let list = || {
            header.get("typ").filter(|kind| *kind == "statuslist+jwt")?;
            Some(Self {
                signer,
                subject: claims["sub"].as_str()?.to_owned(),
                expires_s: claims["exp"].as_f64().map(|seconds| seconds as u64),
                bits: claims["status_list"]["bits"].as_u64()?,
                compressed: any_base64(claims["status_list"]["lst"].as_str()?.as_bytes())?,
            })
        };
        Ok(list())
    }

    fn of_cwt(token: &[u8], issuer: Option<&Signer>) -> error::Result<Option<Self>> {
        const SUBJECT: u16 = 2;
        const EXPIRY: u16 = 4;
        const STATUS_LIST: u16 = 65_533;
        let (signer, claims) = mdoc::read_cwt(token, issuer)?;
        Ok(member(&claims, STATUS_LIST).and_then(|list| {
            Some(Self {
                signer: Some(signer),
                subject: member(&claims, SUBJECT)?.as_text()?.to_owned(),
                expires_s: member(&claims, EXPIRY)
                    .map(|time| number(time).unwrap_or(time.as_float().unwrap_or(0.0) as u64)),
                bits: number(member(list, "bits")?)?,
                compressed: member(list, "lst")?.as_bytes()?.clone(),
            })
        }))
    }

    /// Decompresses up to the entry, and keeps nothing else.
    fn entry(&self, index: u64) -> Option<u8> {
        let bit = index
            .checked_mul(self.bits)
            .filter(|bit| [1, 2, 4, 8].contains(&self.bits) && bit / 8 < LIST_MAX)?;
        let mut list = ZlibDecoder::new(&self.compressed[..]);
        let mut byte = [0];
        io::copy(&mut list.by_ref().take(bit / 8), &mut io::sink()).ok()?;
        list.read_exact(&mut byte).ok()?;
        Some(byte[0] >> (bit % 8) & u8::MAX >> (8 - self.bits))
    }
}
