//! The verifier's side: checks digests, the issuer's signature and the holder binding (RFC 9901, 7.3; ISO/IEC 18013-5,
//! 9.3).
//!
//! It parses each part once, checks two signatures, and parses no certificate. The caller judges the issuer's key, the
//! validity period and the status.

use std::fmt;

use crypto::issuer::{IssuerKey, KeyKind, VerifyingKey};
use crypto::jwk;
use serde_json::Value;
use types::PublicKey;

use super::{Challenge, KB_JWT, elements};
use crate::compact::Compact;
use crate::dcql::Content;
use crate::encoding::{HashAlgorithm, base64url, to_base64url};
use crate::error::{CredentialError, Part, Problem, shown};
use crate::format::Format;
use crate::jws::{Jws, Signature};
use crate::mdoc::device::Document;
use crate::moment::Moment;
use crate::parsed::Reference;
use crate::sd_jwt::SdJwt;

/// Maximum length of a presentation in bytes.
pub const TOKEN_MAX: usize = 1 << 20;
/// Maximum age of a key binding JWT in seconds.
pub const BINDING_AGE_MAX_S: u64 = 600;
/// Maximum lead of the holder's clock in seconds.
const AHEAD_MAX_S: u64 = 60;

/// Why a presentation is refused. No variant contains a claim.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[non_exhaustive]
pub enum VerifyError {
    #[error("the presentation is malformed: {0}")]
    Malformed(CredentialError),
    #[error("the presentation cannot be checked: {0}")]
    Unsupported(CredentialError),
    #[error("a claim is not the one that the issuer signed: {0}")]
    Digest(CredentialError),
    #[error("the issuer's signature does not match")]
    IssuerSignature,
    #[error("the wallet has not proven that it holds the credential's key")]
    BindingMissing,
    #[error("the holder's signature is not by the credential's key, or not for this request")]
    BindingSignature,
    #[error("the presentation was made for another verifier")]
    Audience,
    #[error("the presentation was made for another request: its nonce differs")]
    Nonce,
    #[error(
        "the presentation is too old or from the future; check the clocks of wallet and verifier"
    )]
    BindingTime,
    #[error("disclosures were added or removed after the holder signed the presentation")]
    SdHash,
}

impl From<CredentialError> for VerifyError {
    fn from(error: CredentialError) -> Self {
        match error.problem {
            Problem::Unsupported { .. } => Self::Unsupported(error),
            Problem::NotSigned | Problem::DigestDiffers(_) | Problem::DigestMissing(_) => {
                Self::Digest(error)
            }
            _ => Self::Malformed(error),
        }
    }
}

/// A presentation whose digests, signatures and holder binding are right.
#[derive(Debug)]
#[non_exhaustive]
pub struct Verified {
    /// Type, certificates and disclosed claims.
    pub content: Content,
    /// `iss` of an SD-JWT VC.
    pub issuer: Option<String>,
    /// Start of the validity period, or the time of issuance if the credential has no start.
    pub valid_from: Option<Moment>,
    /// End of the validity period.
    pub valid_until: Option<Moment>,
    /// Where the issuer publishes the status.
    pub status: Option<Reference>,
    /// When the issuer has signed an mdoc.
    pub(crate) signed: Option<Moment>,
}

/// A well-formed presentation whose digests match. Nothing in it is authentic yet.
pub struct Unverified<'t> {
    claimed: Verified,
    holder: Option<PublicKey>,
    proofs: Proofs<'t>,
}

enum Proofs<'t> {
    SdJwt(Signature<'t>, Option<KeyBinding<'t>>),
    Mdoc(Vec<u8>, Box<Document>),
}

impl<'t> Unverified<'t> {
    /// Reads an SD-JWT VC with or without a key binding JWT, or a `DeviceResponse` in base64url.
    pub fn read(format: Format, token: &'t str) -> Result<Self, VerifyError> {
        let refused = |problem| Err(Part::File.at(0).refused(problem));
        Ok(match format {
            _ if token.len() > TOKEN_MAX => refused(Problem::TooLarge(TOKEN_MAX)),
            Format::SdJwtVc => Self::read_sd_jwt(token.trim_ascii()),
            Format::Mdoc => Self::read_mdoc(token.trim_ascii()),
            _ => refused(Problem::Unsupported { what: "the format", found: shown(format.kind()) }),
        }?)
    }

    fn read_sd_jwt(token: &'t str) -> Result<Self, CredentialError> {
        let end = token.rfind('~').map_or(token.len(), |tilde| tilde + 1);
        let (disclosed, binding) = token.as_bytes().split_at(end);
        let (read, signature) = SdJwt::read_presented(disclosed)?;
        let binding =
            (!binding.is_empty()).then(|| KeyBinding::read(disclosed, binding, read.hash));
        let (credential_type, issuer, chain) = (read.vct()?, read.text("iss")?, read.chain()?);
        let valid_from = read.moment("nbf")?.or(read.moment("iat")?);
        let valid_until = read.moment("exp")?;
        let claims = read.into_payload();
        let holder = jwk::decode(&claims["cnf"]["jwk"]);
        let status = claims.get("status").map(Reference::of);
        let format = Format::SdJwtVc;
        let content =
            Content { format, credential_type, is_bound: binding.is_some(), chain, claims };
        let claimed = Verified { content, issuer, valid_from, valid_until, status, signed: None };
        Ok(Self { claimed, holder, proofs: Proofs::SdJwt(signature, binding.transpose()?) })
    }

    fn read_mdoc(token: &str) -> Result<Self, CredentialError> {
        let file = base64url(&Part::File.at(0), token.trim_end_matches('=').as_bytes())?;
        let mut document = Box::new(Document::read(&file)?);
        let is_bound = document.has_device_signature();
        let signed = &mut document.issuer_signed;
        let content = Content {
            format: Format::Mdoc,
            credential_type: signed.mso.doc_type.clone(),
            is_bound,
            chain: signed.auth.chain(&file),
            claims: elements(&signed.claims),
        };
        let (valid_from, valid_until) = (Some(signed.mso.valid_from), Some(signed.mso.valid_until));
        let status = signed.mso.status.take();
        let claimed = Verified {
            content,
            issuer: None,
            valid_from,
            valid_until,
            status,
            signed: signed.mso.signed,
        };
        Ok(Self { claimed, holder: signed.mso.device_key, proofs: Proofs::Mdoc(file, document) })
    }

    /// The certificates in DER that the presentation names, the signer's first.
    pub fn chain(&self) -> &[Vec<u8>] {
        &self.claimed.content.chain
    }

    /// `iss` of an SD-JWT VC.
    pub fn issuer(&self) -> Option<&str> {
        self.claimed.issuer.as_deref()
    }

    /// `vct` or `docType`.
    pub fn credential_type(&self) -> &str {
        &self.claimed.content.credential_type
    }

    /// Checks the issuer's signature with this key, and the holder binding at Unix time `now_s`. A binding that is not
    /// required is checked too, if the presentation has one.
    pub fn verify(
        self,
        issuer_key: &IssuerKey,
        challenge: &Challenge<'_>,
        requires_binding: bool,
        now_s: u64,
    ) -> Result<Verified, VerifyError> {
        self.verify_with(&issuer_key.into(), challenge, requires_binding, now_s)
    }

    /// As [`verify`](Self::verify), for a key of any kind.
    pub fn verify_with(
        self,
        issuer_key: &VerifyingKey,
        challenge: &Challenge<'_>,
        requires_binding: bool,
        now_s: u64,
    ) -> Result<Verified, VerifyError> {
        let is_by_issuer = match &self.proofs {
            Proofs::SdJwt(signature, _) => signature.is_by(issuer_key),
            Proofs::Mdoc(file, document) => {
                document.issuer_signed.auth.is_by(file, issuer_key, None)
            }
        };
        require(is_by_issuer, VerifyError::IssuerSignature)?;
        let Content { format, claims, .. } = &self.claimed.content;
        if let Some(audience) = claims.get("aud").filter(|_| *format == Format::SdJwtVc) {
            let all = audience.as_array().map_or(std::slice::from_ref(audience), Vec::as_slice);
            require(all.iter().any(|one| one == challenge.audience), VerifyError::Audience)?;
        }
        if !self.claimed.content.is_bound {
            return require(!requires_binding, VerifyError::BindingMissing).map(|()| self.claimed);
        }
        if self.holder.is_none() && (*format == Format::Mdoc || claims.get("cnf").is_some()) {
            let found = "other than P-256".into();
            let problem = Problem::Unsupported { what: "a holder's key", found };
            return Err(Part::File.at(0).refused(problem).into());
        }
        let bytes = self.holder.ok_or(VerifyError::BindingSignature)?.as_bytes().to_vec();
        let holder = VerifyingKey { kind: KeyKind::P256, bytes };
        match &self.proofs {
            Proofs::SdJwt(_, Some(binding)) => binding.check(&holder, challenge, now_s),
            Proofs::SdJwt(_, None) => Err(VerifyError::BindingMissing),
            Proofs::Mdoc(file, document) => require(
                document.is_signed_by_device(file, &holder, challenge.transcript),
                VerifyError::BindingSignature,
            ),
        }?;
        Ok(self.claimed)
    }
}

/// Omits the claims.
impl fmt::Debug for Unverified<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Unverified").field(&self.claimed.content).finish()
    }
}

struct KeyBinding<'t> {
    signature: Signature<'t>,
    claims: Value,
    /// The hash of all that stands before the key binding JWT.
    sd_hash: String,
}

impl<'t> KeyBinding<'t> {
    fn read(disclosed: &[u8], jwt: &'t [u8], hash: HashAlgorithm) -> Result<Self, CredentialError> {
        let read = Compact::of_jwt(disclosed.len(), jwt).and_then(|jwt| Jws::read_unverified(&jwt));
        let (jws, signature) =
            read.map_err(|error| CredentialError { part: Part::KeyBinding, ..error })?;
        if jws.header.get("typ").is_none_or(|kind| kind != KB_JWT) {
            let wrong = Problem::Wrong { what: "typ", expected: KB_JWT };
            return Err(Part::KeyBinding.at(disclosed.len()).refused(wrong));
        }
        let sd_hash = to_base64url(hash.digest(disclosed));
        Ok(Self { signature, claims: jws.payload.into(), sd_hash })
    }

    fn check(
        &self,
        holder: &VerifyingKey,
        challenge: &Challenge<'_>,
        now_s: u64,
    ) -> Result<(), VerifyError> {
        let (claims, now_s) = (&self.claims, now_s as f64);
        let window_s = now_s - BINDING_AGE_MAX_S as f64..=now_s + AHEAD_MAX_S as f64;
        let is_fresh = claims["iat"].as_f64().is_some_and(|made_s| window_s.contains(&made_s))
            && claims.get("exp").is_none_or(|end| end.as_f64().is_some_and(|end_s| now_s < end_s))
            && claims["nbf"].as_f64().is_none_or(|start_s| start_s <= *window_s.end());
        require(self.signature.is_by(holder), VerifyError::BindingSignature)?;
        require(claims["aud"] == challenge.audience, VerifyError::Audience)?;
        require(claims["nonce"] == challenge.nonce, VerifyError::Nonce)?;
        require(is_fresh, VerifyError::BindingTime)?;
        require(claims["sd_hash"] == self.sd_hash, VerifyError::SdHash)
    }
}

fn require(holds: bool, error: VerifyError) -> Result<(), VerifyError> {
    if holds { Ok(()) } else { Err(error) }
}
