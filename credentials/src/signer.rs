//! The key that signed a credential or a status list, from its certificates or from a DID that contains it.
//!
//! Here, trust anchors only tie the signer of a status list to an issuer, without regard to validity periods. The module
//! `trust` validates certificate paths.

use crypto::issuer::{Algorithm, IssuerKey};
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_SIG_ED25519};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::certificate::is_signed_by;
use crate::encoding::any_base64;
use crate::error::{Part, Problem, Result, shown};

/// Each algorithm with its names in JOSE and its numbers in COSE, also those of RFC 9864.
const ALGORITHMS: [(Algorithm, &[&str]); 3] = [
    (Algorithm::Es256, &["ES256", "-7", "-9"]),
    (Algorithm::Es384, &["ES384", "-35", "-51"]),
    (Algorithm::EdDsa, &["EdDSA", "Ed25519", "-8", "-19"]),
];
/// Certificates of a chain that are searched for an authority.
const CHAIN_MAX: usize = 4;

pub(crate) fn algorithm(name: &str) -> Option<Algorithm> {
    ALGORITHMS.iter().find(|(_, names)| names.contains(&name)).map(|(algorithm, _)| *algorithm)
}

/// Checks the length of a signature, which reveals a truncated one even without a key.
pub(crate) fn check_length(algorithm: Algorithm, signature: &[u8]) -> Result<(), Problem> {
    let (length, expected) =
        if algorithm == Algorithm::Es384 { (96, "96 bytes long") } else { (64, "64 bytes long") };
    if signature.len() == length {
        Ok(())
    } else {
        Err(Problem::Wrong { what: "the signature", expected })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Signer {
    pub(crate) key: IssuerKey,
    /// Common name of the certificate's subject, or the whole subject if it has none.
    pub(crate) name: Option<String>,
    /// Certificates in DER, the signer's first.
    chain: Vec<Vec<u8>>,
}

impl Signer {
    pub(crate) fn of_key(algorithm: Algorithm, point: &[u8]) -> Self {
        Self { key: IssuerKey { algorithm, point: point.to_vec() }, name: None, chain: Vec::new() }
    }

    /// Reads the first certificate. `at` is the file offset of the chain or of its container, for error messages.
    pub(crate) fn of_chain(at: usize, chain: Vec<Vec<u8>>) -> Result<Self> {
        let refused = |problem| Part::Certificate.at(at).refused(problem);
        let leaf = chain.first().ok_or_else(|| refused(Problem::Missing("a certificate")))?;
        let (rest, certificate) =
            X509Certificate::from_der(leaf).map_err(|_| refused(Problem::NotACertificate))?;
        if !rest.is_empty() {
            return Err(refused(Problem::Excess));
        }
        let subject = certificate.subject();
        let info = certificate.public_key();
        let name = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
        let name = Some(name.map_or_else(|| subject.to_string(), str::to_owned));
        let curve = info.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
        let algorithm = match curve.as_ref().unwrap_or(&info.algorithm.algorithm) {
            kind if *kind == OID_EC_P256 => Algorithm::Es256,
            kind if *kind == OID_NIST_EC_P384 => Algorithm::Es384,
            kind if *kind == OID_SIG_ED25519 => Algorithm::EdDsa,
            kind => {
                return Err(refused(Problem::Unsupported {
                    what: "the certificate's kind of key,",
                    found: shown(&kind.to_id_string()),
                }));
            }
        };
        let key = IssuerKey { algorithm, point: info.subject_public_key.data.to_vec() };
        Ok(Self { key, name, chain })
    }

    /// Reads a public key on P-256, P-384 or Ed25519.
    pub(crate) fn of_jwk(jwk: &serde_json::Value) -> Option<Self> {
        let part = |name: &str| any_base64(jwk[name].as_str()?.as_bytes());
        let point = || Some([vec![4], part("x")?, part("y")?].concat());
        match jwk["crv"].as_str()? {
            "P-256" => Some(Self::of_key(Algorithm::Es256, &point()?)),
            "P-384" => Some(Self::of_key(Algorithm::Es384, &point()?)),
            "Ed25519" => Some(Self::of_key(Algorithm::EdDsa, &part("x")?)),
            _ => None,
        }
    }

    /// Reads the key in a `did:jwk` or a `did:key`.
    pub(crate) fn of_did(did: &str) -> Option<Self> {
        let did = did.split('#').next()?;
        if let Some(jwk) = did.strip_prefix("did:jwk:") {
            return Self::of_jwk(&crypto::json::parse(&any_base64(jwk.as_bytes())?).ok()?);
        }
        // Decoding takes quadratic time. The first two bytes are the key's multicodec.
        let text = did.strip_prefix("did:key:z").filter(|text| text.len() < 200)?;
        match bs58::decode(text).into_vec().ok()?.as_slice() {
            [0x80, 0x24, point @ ..] => Some(Self::of_key(Algorithm::Es256, point)),
            [0x81, 0x24, point @ ..] => Some(Self::of_key(Algorithm::Es384, point)),
            [0xed, 0x01, point @ ..] => Some(Self::of_key(Algorithm::EdDsa, point)),
            _ => None,
        }
    }

    /// Certificates in DER, the signer's first. Empty for a bare key.
    pub(crate) fn chain(&self) -> &[Vec<u8>] {
        &self.chain
    }

    /// Whether the chain leads to this certificate, through authorities only.
    pub(crate) fn descends_from(&self, anchor: &[u8]) -> bool {
        let Ok((_, anchor)) = X509Certificate::from_der(anchor) else { return false };
        let chain = self.certificates();
        for (at, certificate) in chain.iter().enumerate() {
            let is_by = |issuer: &X509Certificate<'_>| is_signed_by(certificate, issuer);
            if is_by(&anchor) {
                return true;
            }
            if !chain.get(at + 1).is_some_and(|issuer| issuer.is_ca() && is_by(issuer)) {
                break;
            }
        }
        false
    }

    /// Whether both have the same key, or certificates of an authority that is in one of their chains.
    pub(crate) fn is_related_to(&self, other: &Self) -> bool {
        let (mine, theirs) = (self.certificates(), other.certificates());
        let issued_both = |authority: &X509Certificate<'_>| {
            let issued = |leaf: &X509Certificate<'_>| is_signed_by(leaf, authority);
            mine.first().is_some_and(issued) && theirs.first().is_some_and(issued)
        };
        self.key == other.key || mine.iter().chain(&theirs).any(issued_both)
    }

    /// The beginning of the chain, up to the first certificate that cannot be parsed.
    fn certificates(&self) -> Vec<X509Certificate<'_>> {
        let chain = self.chain.iter().take(CHAIN_MAX);
        chain.map_while(|der| Some(X509Certificate::from_der(der).ok()?.1)).collect()
    }
}
