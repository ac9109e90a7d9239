//! SD-JWT VC parser: RFC 9901 with the rules of draft-ietf-oauth-sd-jwt-vc, in compact serialization.
//!
//! The signed part must name every disclosure exactly once. Without a key the signature stays unchecked
//! ([`crate::Checked`]).
//!
//! Not checked: trust in the issuer, key discovery by `iss`, type metadata. A file that was truncated
//! right after a `~` is a valid SD-JWT with fewer disclosures (RFC 9901, 7.1). [`Details::withheld`] counts the
//! digests without a disclosure.

mod disclosure;
mod payload;
mod places;
mod resemblance;

use std::fmt;

use crypto::issuer::KeyKind;
use serde_json::{Map, Value};
use types::PublicKey;

use crate::claim::Claim;
use crate::compact::Compact;
use crate::details::{Binding, Details};
use crate::encoding::HashAlgorithm;
use crate::error::{CredentialError, Problem, Result, shown};
use crate::format::Format;
use crate::jws::{self, Jws, Signature};
use crate::key::Thumbprint;
use crate::moment::Moment;
use crate::parsed::{Parsed, Reference};
use crate::signer::Signer;
use crate::w3c;

use disclosure::Disclosure;
use payload::Expanded;
pub(crate) use resemblance::resembles;

/// Accepted values of `typ`: the current name, and the one of drafts before November 2024.
pub(crate) const TYPES: [&str; 2] = ["dc+sd-jwt", "vc+sd-jwt"];

/// Claims that must not be selectively disclosable (SD-JWT VC, 3.2.2.2).
const SIGNED_ONLY: [&str; 6] = ["iss", "nbf", "exp", "cnf", "vct", "status"];

/// Claims about the credential itself, which are not returned as [`Claim`].
pub(crate) const ABOUT_ITSELF: [&str; 8] =
    ["iss", "iat", "nbf", "exp", "cnf", "vct", "vct#integrity", "status"];

/// A parsed SD-JWT VC.
pub struct SdJwtVc {
    payload: Map<String, Value>,
    details: Details,
}

impl SdJwtVc {
    /// Parses and verifies a file. The signature must match `issuer_key` if given, or else the certificate in the
    /// `x5c` header if there is one. Fails for any violation of the format, and for algorithms other than ECDSA on
    /// NIST curves, Ed25519 and RSA, with SHA-2 digests.
    pub fn read(file: &[u8], issuer_key: Option<&PublicKey>) -> Result<Self> {
        let token = SdJwt::read(file, issuer_key)?;
        if let Some(problem) = token.jws.unsupported.clone().or(token.other_type()) {
            return Err(token.compact.header.location.refused(problem));
        }
        token.require_signed(&SIGNED_ONLY)?;
        let details = token.details(token.vct()?)?;
        Ok(Self { payload: token.expanded.payload, details })
    }

    /// The payload with all disclosures inserted and without the SD-JWT members `_sd`, `...` and `_sd_alg`.
    pub fn payload(&self) -> &Map<String, Value> {
        &self.payload
    }

    /// The decoded content.
    pub fn details(&self) -> &Details {
        &self.details
    }
}

/// Omits the values of the claims.
impl fmt::Debug for SdJwtVc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SdJwtVc").field(&self.details).finish()
    }
}

/// Reads a credential of any data model in an SD-JWT, and notes where it departs from the specification.
///
/// A plain JWT is an SD-JWT without disclosures here: the caller appends a `~`.
pub(crate) fn read_any(file: &[u8], is_plain: bool) -> Result<Parsed> {
    let token = SdJwt::read(file, None)?;
    token.require_signed(&SIGNED_ONLY)?;
    let payload = &token.expanded.payload;
    let mut notes = Vec::new();
    let vct = token.text("vct")?;
    let model = w3c::model(payload).filter(|_| vct.is_none());
    let kind = match model {
        None => Format::SdJwtVc.kind(),
        Some(_) if !is_plain => w3c::SD_JWT,
        Some(_) if payload.contains_key("vc") => w3c::JWT_1,
        Some(_) => w3c::JWT_2,
    };
    if model.is_none() {
        let problems =
            token.other_type().into_iter().chain(vct.is_none().then_some(Problem::Missing("vct")));
        notes.extend(problems.map(|problem| format!("verifiers may refuse it: {problem}")));
    }
    let named = || payload.get("type").and_then(Value::as_str).unwrap_or("unknown").to_owned();
    let mut details = token.details(vct.unwrap_or_else(named))?;
    let has_unknown_date =
        model.is_some_and(|model| w3c::describe(model, &mut details, &mut notes));
    if token.jws.signer.is_none() {
        let reason = token
            .jws
            .unsupported
            .map_or("the issuer's key is not in the file".into(), |problem| problem.to_string());
        notes.push(format!("the signature was not checked: {reason}"));
    }
    let status = payload.get("status").or(model.and_then(|model| model.get("credentialStatus")));
    Ok(Parsed {
        kind,
        details,
        has_unknown_date,
        notes,
        status: status.map(Reference::of),
        signer: token.jws.signer,
    })
}

/// An SD-JWT of any type, checked by RFC 9901 only.
pub(crate) struct SdJwt<'f> {
    /// Its payload has moved to `expanded`.
    jws: Jws,
    compact: Compact<'f>,
    expanded: Expanded,
    pub(crate) hash: HashAlgorithm,
}

impl<'f> SdJwt<'f> {
    /// Follows the steps of RFC 9901, 7.1, except for the validity period, which is reported and not enforced.
    pub(crate) fn read(file: &'f [u8], issuer_key: Option<&PublicKey>) -> Result<Self> {
        let compact = Compact::split(file)?;
        let jws = Jws::read(
            &compact,
            issuer_key.map(|key| Signer::of_key(KeyKind::P256, key.as_bytes())),
            w3c::issuer,
        )?;
        Self::expand(compact, jws, false)
    }

    /// Reads an SD-JWT VC for a verifier, who checks the signature. Withheld content leaves gaps.
    pub(crate) fn read_presented(file: &'f [u8]) -> Result<(Self, Signature<'f>)> {
        let compact = Compact::split(file)?;
        let (jws, signature) = Jws::read_unverified(&compact)?;
        let token = Self::expand(compact, jws, true)?;
        if let Some(problem) = token.other_type() {
            return Err(token.compact.header.location.refused(problem));
        }
        token.require_signed(&SIGNED_ONLY)?;
        // Only verifiers check this, because wallets have stored such credentials.
        token.require_signed(&["vct#integrity"])?;
        Ok((token, signature))
    }

    fn expand(compact: Compact<'f>, mut jws: Jws, keeps_gaps: bool) -> Result<Self> {
        let (payload, location) = (std::mem::take(&mut jws.payload), &compact.payload.location);
        let hash = hash_algorithm(&payload).map_err(|problem| location.refused(problem))?;
        let disclosures = compact.disclosures.iter().map(|segment| Disclosure::new(segment, hash));
        let disclosures = disclosures.collect::<Result<Vec<_>, _>>()?;
        let expanded = payload::expand(payload, location, &disclosures, keeps_gaps)?;
        Ok(Self { jws, compact, expanded, hash })
    }

    pub(crate) fn into_payload(self) -> Value {
        self.expanded.payload.into()
    }

    pub(crate) fn chain(&self) -> Result<Vec<Vec<u8>>> {
        jws::chain(&self.jws.header, &self.compact.header)
    }

    pub(crate) fn vct(&self) -> Result<String> {
        self.text("vct")?.ok_or(self.refused(Problem::Missing("vct")))
    }

    fn other_type(&self) -> Option<Problem> {
        match self.jws.header.get("typ").map(Value::as_str) {
            None => Some(Problem::Missing("typ")),
            Some(Some(name)) if TYPES.contains(&name) => None,
            Some(name) => {
                let found = shown(name.unwrap_or("(not text)"));
                Some(Problem::Unsupported { what: "typ", found })
            }
        }
    }

    fn require_signed(&self, names: &[&'static str]) -> Result<()> {
        for (name, location) in &self.expanded.disclosed {
            if let Some(name) = names.iter().find(|reserved| *reserved == name) {
                return Err(location.refused(Problem::NotDisclosable(name)));
            }
        }
        Ok(())
    }

    fn details(&self, credential_type: String) -> Result<Details> {
        let payload = &self.expanded.payload;
        let issued = self.moment("iat")?;
        let shown = payload.iter().filter(|(name, _)| !ABOUT_ITSELF.contains(&name.as_str()));
        let claims = shown.map(|(name, value)| Claim {
            space: None,
            name: name.clone(),
            value: value.into(),
            disclosable: self.expanded.disclosable.contains(name),
        });
        Ok(Details {
            credential_type,
            issuer: self.text("iss")?.or_else(|| self.jws.signer.as_ref()?.name.clone()),
            valid_from: self.moment("nbf")?.or(issued),
            valid_until: self.moment("exp")?,
            claims: claims.collect(),
            withheld: self.expanded.withheld,
            binding: self.binding()?,
            checked: self.jws.checked,
        })
    }

    fn binding(&self) -> Result<Binding> {
        let wrong = |what, expected| self.refused(Problem::Wrong { what, expected });
        let Some(confirmation) = self.expanded.payload.get("cnf") else { return Ok(Binding::None) };
        let confirmation = confirmation.as_object().ok_or(wrong("cnf", "an object"))?;
        // Other confirmation methods (kid, jkt, …) reference a key without containing it.
        let Some(jwk) = confirmation.get("jwk") else { return Ok(Binding::Unnamed) };
        let jwk = jwk.as_object().ok_or(wrong("cnf.jwk", "an object"))?;
        let thumbprint = Thumbprint::of_jwk(jwk).ok_or(wrong("cnf.jwk", "a public key"))?;
        Ok(Binding::Key(thumbprint))
    }

    pub(crate) fn text(&self, name: &'static str) -> Result<Option<String>> {
        match self.expanded.payload.get(name) {
            None => Ok(None),
            Some(Value::String(text)) if !text.is_empty() => Ok(Some(text.clone())),
            Some(_) => Err(self.refused(Problem::Wrong { what: name, expected: "text" })),
        }
    }

    /// Reads a NumericDate (RFC 7519, 2) and drops fractions of a second.
    pub(crate) fn moment(&self, what: &'static str) -> Result<Option<Moment>> {
        let Some(value) = self.expanded.payload.get(what) else { return Ok(None) };
        let seconds = value.as_i64().or(value.as_f64().map(|seconds| seconds.floor() as i64));
        let expected = "a number of seconds until the year 9999";
        let moment = seconds.and_then(Moment::from_unix_s);
        moment.map(Some).ok_or_else(|| self.refused(Problem::Wrong { what, expected }))
    }

    fn refused(&self, problem: Problem) -> CredentialError {
        self.compact.payload.location.refused(problem)
    }
}

/// The algorithm of the digests, or SHA-256 if the payload names none (RFC 9901, 4.1.1).
fn hash_algorithm(payload: &Map<String, Value>) -> Result<HashAlgorithm, Problem> {
    let what = "_sd_alg";
    let Some(name) = payload.get(what) else { return Ok(HashAlgorithm::Sha256) };
    let name = name.as_str().ok_or(Problem::Wrong { what, expected: "text" })?;
    let algorithm = HashAlgorithm::find(["sha-256", "sha-384", "sha-512"], name);
    algorithm.ok_or_else(|| Problem::Unsupported { what, found: shown(name) })
}

#[cfg(test)]
mod tests;
