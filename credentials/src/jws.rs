//! Finds the key of the issuer that signed a JWT, and verifies the signature. [`crypto::jws`] splits the token.

use crypto::issuer::{KeyKind, SignatureScheme, VerifyingKey};
use serde_json::{Map, Value};

use crate::compact::{Compact, Segment};
use crate::details::Checked;
use crate::error::{CredentialError, Problem, Result, shown};
use crate::signer::{self, Signer};
use crate::{encoding, json};

/// Signature algorithms that exist and that this version cannot verify.
const UNCHECKED: [&str; 2] = ["ES256K", "Ed448"];
/// The headers of JAdES (ETSI TS 119 182-1) that describe a signature or its signer. They may be critical, and decide
/// nothing here. `sigD` and `b64` change the signed bytes, and are refused.
const JADES: [&str; 9] =
    ["sigT", "iat", "x5t#o", "sigX5ts", "srCms", "sigPl", "srAts", "adoTst", "sigPId"];

pub(crate) struct Jws {
    pub(crate) header: Map<String, Value>,
    pub(crate) payload: Map<String, Value>,
    /// The key that verified the signature.
    pub(crate) signer: Option<Signer>,
    pub(crate) checked: Checked,
    /// Set if the algorithm cannot be verified.
    pub(crate) unsupported: Option<Problem>,
}

impl Jws {
    /// Verifies the signature with the supplied key, or else with the certificate, or else with the DID that
    /// `issuer` finds in the payload.
    pub(crate) fn read(
        compact: &Compact<'_>,
        supplied: Option<Signer>,
        issuer: fn(&Map<String, Value>) -> Option<&str>,
    ) -> Result<Self> {
        let header = object(&compact.header)?;
        let location = &compact.header.location;
        let name = algorithm_name(&header).map_err(|problem| location.refused(problem))?;
        let Some(algorithm) = signer::algorithm(name) else {
            let problem = Problem::Unsupported { what: "alg", found: shown(name) };
            if !UNCHECKED.contains(&name) {
                return Err(location.refused(problem));
            }
            return Self::unchecked(header, compact, problem);
        };
        let payload = object(&compact.payload)?;
        let signature = compact.signature.decode()?;
        let refused = |problem| compact.signature.location.refused(problem);
        signer::check_length(algorithm, &signature).map_err(refused)?;
        let certified = match certified(&header, &compact.header) {
            // Wallets have stored credentials with any RSA key.
            Err(CredentialError { problem: problem @ Problem::Unsupported { .. }, .. })
                if KeyKind::of(algorithm) == KeyKind::Rsa =>
            {
                return Self::unchecked(header, compact, problem);
            }
            certified => certified?,
        };
        let (signer, checked) = match (supplied, certified) {
            (Some(mut supplied), certified) => {
                supplied.name = certified.and_then(|certified| certified.name);
                (Some(supplied), Checked::SuppliedKey)
            }
            (None, Some(certified)) => (Some(certified), Checked::EmbeddedCertificate),
            (None, None) => match issuer(&payload).and_then(Signer::of_did) {
                None => (None, Checked::NoKey),
                signer => (signer, Checked::SuppliedKey),
            },
        };
        if signer
            .as_ref()
            .is_some_and(|signer| !signer.key.verifies(algorithm, compact.signed, &signature))
        {
            return Err(refused(Problem::BadSignature));
        }
        Ok(Self { header, payload, signer, checked, unsupported: None })
    }

    fn unchecked(header: Map<String, Value>, compact: &Compact<'_>, why: Problem) -> Result<Self> {
        let payload = object(&compact.payload)?;
        Ok(Self { header, payload, signer: None, checked: Checked::NoKey, unsupported: Some(why) })
    }

    /// Leaves the signature to the caller. Fails for an algorithm that cannot be verified.
    pub(crate) fn read_unverified<'f>(compact: &Compact<'f>) -> Result<(Self, Signature<'f>)> {
        let header = object(&compact.header)?;
        let algorithm = algorithm_name(&header).and_then(|name| {
            let unsupported = || Problem::Unsupported { what: "alg", found: shown(name) };
            signer::algorithm(name).ok_or_else(unsupported)
        });
        let algorithm = algorithm.map_err(|problem| compact.header.location.refused(problem))?;
        let (payload, bytes) = (object(&compact.payload)?, compact.signature.decode()?);
        let jws =
            Self { header, payload, signer: None, checked: Checked::NoKey, unsupported: None };
        Ok((jws, Signature { algorithm, signed: compact.signed, bytes }))
    }
}

/// A signature that is not checked yet.
pub(crate) struct Signature<'f> {
    algorithm: SignatureScheme,
    signed: &'f [u8],
    bytes: Vec<u8>,
}

impl Signature<'_> {
    pub(crate) fn is_by(&self, key: &VerifyingKey) -> bool {
        key.verifies(self.algorithm, self.signed, &self.bytes)
    }
}

fn object(segment: &Segment<'_>) -> Result<Map<String, Value>> {
    json::object(&segment.location, &segment.decode()?)
}

fn algorithm_name(header: &Map<String, Value>) -> Result<&str, Problem> {
    let is_known = |name: &Value| {
        name.as_str().is_some_and(|name| JADES.contains(&name) && header.contains_key(name))
    };
    if let Some(critical) = header.get("crit")
        && !critical.as_array().is_some_and(|all| !all.is_empty() && all.iter().all(is_known))
    {
        // Unknown critical headers must not be ignored (RFC 7515, 4.1.11).
        return Err(Problem::Unsupported { what: "crit", found: shown(&critical.to_string()) });
    }
    header
        .get("alg")
        .ok_or(Problem::Missing("alg"))?
        .as_str()
        .ok_or(Problem::Wrong { what: "alg", expected: "text" })
}

/// The signer that the `x5c` header names (RFC 7515, 4.1.6).
fn certified(header: &Map<String, Value>, segment: &Segment<'_>) -> Result<Option<Signer>> {
    let chain = chain(header, segment)?;
    (!chain.is_empty()).then(|| Signer::of_chain(segment.location.at, chain)).transpose()
}

/// The certificates of the `x5c` header in DER; empty without that header.
pub(crate) fn chain(header: &Map<String, Value>, segment: &Segment<'_>) -> Result<Vec<Vec<u8>>> {
    let Some(chain) = header.get("x5c") else { return Ok(Vec::new()) };
    let texts = chain.as_array().into_iter().flatten().map_while(Value::as_str);
    let mut chain = texts.map(|text| encoding::certificate(segment.location.at, text));
    let wrong = Problem::Wrong { what: "x5c", expected: "a list of certificates in base64" };
    let leaf = chain.next().ok_or_else(|| segment.location.refused(wrong))??;
    Ok([leaf].into_iter().chain(chain.flatten()).collect())
}
