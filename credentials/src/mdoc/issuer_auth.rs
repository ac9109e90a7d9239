//! `issuerAuth`: the `COSE_Sign1` (RFC 9052, 4.2) that signs the mobile security object. Status lists and device
//! signatures have the same form. coset does not parse the headers, because its parser recurses into nested counter
//! signatures without a limit.

use std::ops::Range;

use ciborium_ll::Header;
use coset::iana;
use crypto::issuer::{SignatureScheme, VerifyingKey};

use super::cbor::Cursor;
use super::write::{array, bytes, text};
use crate::error::{Part, Problem, Result};
use crate::signer::{self, Signer};

/// Optional tag of a `COSE_Sign1`. ISO 18013-5 omits it.
const COSE_SIGN1: u64 = 18;

/// A `COSE_Sign1` whose signature is not checked yet. All ranges are those of the file.
pub(crate) struct Sign1 {
    pub(super) range: Range<usize>,
    /// The payload: for an issuer, the encoded mobile security object, including its tag.
    pub(super) payload: Range<usize>,
    /// Whether the byte string around it is missing, as in the example of OpenID4VCI.
    pub(super) is_bare: bool,
    algorithm: SignatureScheme,
    protected: Range<usize>,
    unprotected_at: usize,
    chain: Option<Vec<Range<usize>>>,
    signature: Range<usize>,
}

impl Sign1 {
    /// Parses the item in `range`. A detached payload is ignored.
    pub(super) fn read(file: &[u8], range: Range<usize>, is_detached: bool) -> Result<Self> {
        let mut cursor = Cursor::new(file, range.clone(), Part::IssuerAuth);
        cursor.skip_head(|head| head == Header::Tag(COSE_SIGN1))?;
        let wrong = Problem::Wrong { what: "issuerAuth", expected: "an array of four" };
        let wrong = cursor.refused(cursor.at, wrong);
        let elements = cursor.array("issuerAuth")?;
        cursor.finish()?;
        let [protected, unprotected, mso, signature] = elements.try_into().map_err(|_| wrong)?;
        let protected = cursor.item(protected).bytes("the protected header")?;
        let what = "the payload of issuerAuth";
        let is_bare = cursor.item(mso.clone()).embedded(what).is_ok();
        let payload = if is_bare || is_detached { mso } else { cursor.item(mso).bytes(what)? };
        let signature = cursor.item(signature).bytes("the signature")?;

        let signed_headers = Headers::read(cursor.item(protected.clone()))?;
        let headers = Headers::read(cursor.item(unprotected.clone()))?;
        let algorithm = signed_headers.algorithm(&cursor.item(protected.clone()))?;
        let refused = |problem| cursor.refused(signature.start, problem);
        signer::check_length(algorithm, &file[signature.clone()]).map_err(refused)?;
        let (chain, unprotected_at) = (headers.chain.or(signed_headers.chain), unprotected.start);
        Ok(Self { range, payload, is_bare, algorithm, protected, unprotected_at, chain, signature })
    }

    /// Verifies the signature with its certificate, or else with `known`.
    pub(super) fn verify(&self, file: &[u8], known: Option<&Signer>) -> Result<Signer> {
        let refused = |at, problem| Part::IssuerAuth.at(at).refused(problem);
        let missing = || refused(self.unprotected_at, Problem::Missing("the header x5chain"));
        let signer = match &self.chain {
            Some(chain) => Signer::of_chain(chain[0].start, self.chain(file))?,
            None => known.cloned().ok_or_else(missing)?,
        };
        if !self.is_by(file, &signer.key, None) {
            return Err(refused(self.signature.start, Problem::BadSignature));
        }
        Ok(signer)
    }

    /// The certificates in DER, the signer's first.
    pub(crate) fn chain(&self, file: &[u8]) -> Vec<Vec<u8>> {
        self.chain.iter().flatten().map(|range| file[range.clone()].to_vec()).collect()
    }

    pub(crate) fn is_by(&self, file: &[u8], key: &VerifyingKey, detached: Option<&[u8]>) -> bool {
        let payload = match (detached, &file[self.payload.clone()]) {
            (None, payload) if self.is_bare => payload.to_vec(),
            (Some(payload), _) | (None, payload) => bytes(payload),
        };
        let message = Self::message(&file[self.protected.clone()], &payload);
        key.verifies(self.algorithm, &message, &file[self.signature.clone()])
    }

    /// The `Sig_structure` (RFC 9052, 4.4) for a payload that is an encoded item.
    pub(super) fn message(protected: &[u8], payload: &[u8]) -> Vec<u8> {
        array(&[&text("Signature1"), &bytes(protected), &bytes(&[]), payload])
    }
}

/// The relevant headers of the protected or the unprotected map.
#[derive(Default)]
struct Headers {
    algorithm: Option<String>,
    is_critical: bool,
    /// Never empty.
    chain: Option<Vec<Range<usize>>>,
}

impl Headers {
    fn read(mut cursor: Cursor<'_>) -> Result<Self> {
        const ALG: i128 = iana::HeaderParameter::Alg as i128;
        const CRIT: i128 = iana::HeaderParameter::Crit as i128;
        const X5CHAIN: i128 = iana::HeaderParameter::X5Chain as i128;
        let mut headers = Self::default();
        // An empty protected header is encoded as an empty byte string, not as an empty map.
        if cursor.finish().is_ok() {
            return Ok(headers);
        }
        // A label is a number, or the offset of a label that is none.
        let entries = cursor.map("a header of issuerAuth", "a header", |cursor| {
            let at = cursor.at;
            Ok(cursor.value()?.as_integer().map(i128::from).ok_or(at))
        })?;
        for (label, range) in entries {
            match label {
                Ok(ALG) => headers.algorithm = Some(algorithm(cursor.item(range))?),
                Ok(CRIT) => headers.is_critical = true,
                Ok(X5CHAIN) => {
                    headers.chain =
                        Some(certificates(&cursor, range)?).filter(|all| !all.is_empty())
                }
                _ => {}
            }
        }
        cursor.finish()?;
        Ok(headers)
    }

    fn algorithm(&self, cursor: &Cursor<'_>) -> Result<SignatureScheme> {
        let problem = match &self.algorithm {
            // Unknown critical headers must not be ignored (RFC 9052, 3.1).
            _ if self.is_critical => {
                Problem::Unsupported { what: "crit", found: "in issuerAuth".into() }
            }
            None => Problem::Missing("the protected header alg"),
            Some(found) if let Some(algorithm) = signer::algorithm(found) => return Ok(algorithm),
            Some(found) => Problem::Unsupported { what: "alg", found: found.clone() },
        };
        Err(cursor.refused(cursor.at, problem))
    }
}

/// Reads an algorithm number of the IANA COSE registry.
fn algorithm(mut cursor: Cursor<'_>) -> Result<String> {
    let number = cursor.value()?.as_integer().map(|number| i128::from(number).to_string());
    Ok(number.unwrap_or_else(|| "(not a number)".to_owned()))
}

/// Returns the ranges of the certificates, the signer's first (RFC 9360, 2).
fn certificates(cursor: &Cursor<'_>, chain: Range<usize>) -> Result<Vec<Range<usize>>> {
    if !cursor.item(chain.clone()).skip_head(|head| matches!(head, Header::Array(_)))? {
        return Ok(vec![cursor.item(chain).bytes("x5chain")?]);
    }
    let mut certificates = Vec::new();
    for certificate in cursor.item(chain).array("x5chain")? {
        certificates.push(cursor.item(certificate).bytes("a certificate of x5chain")?);
    }
    Ok(certificates)
}
