//! The key that signed a credential or a status list, from its certificates or from a DID that contains it.
//!
//! The module `trust` decides whether to trust it.

use crypto::issuer::{KeyKind, SignatureScheme, VerifyingKey};
use x509_parser::asn1_rs::Tag;
use x509_parser::oid_registry::{
    OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519,
};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::encoding::any_base64;
use crate::error::{Part, Problem, Result, shown};

/// Each algorithm with its names in JOSE and its numbers in COSE, also those of RFC 9864.
const ALGORITHMS: [(SignatureScheme, &[&str]); 10] = [
    (SignatureScheme::Es256, &["ES256", "-7", "-9"]),
    (SignatureScheme::Es384, &["ES384", "-35", "-51"]),
    (SignatureScheme::Es512, &["ES512", "-36", "-52"]),
    (SignatureScheme::Ed25519, &["EdDSA", "Ed25519", "-8", "-19"]),
    (SignatureScheme::Pkcs1Sha256, &["RS256"]),
    (SignatureScheme::Pkcs1Sha384, &["RS384"]),
    (SignatureScheme::Pkcs1Sha512, &["RS512"]),
    (SignatureScheme::PssSha256, &["PS256"]),
    (SignatureScheme::PssSha384, &["PS384"]),
    (SignatureScheme::PssSha512, &["PS512"]),
];

pub(crate) fn algorithm(name: &str) -> Option<SignatureScheme> {
    ALGORITHMS.iter().find(|(_, names)| names.contains(&name)).map(|(algorithm, _)| *algorithm)
}

/// Checks the length of a signature, which reveals a truncated one even without a key.
pub(crate) fn check_length(algorithm: SignatureScheme, signature: &[u8]) -> Result<(), Problem> {
    let (length, expected) = match KeyKind::of(algorithm) {
        KeyKind::P256 | KeyKind::Ed25519 => (64, "64 bytes long"),
        KeyKind::P384 => (96, "96 bytes long"),
        KeyKind::P521 => (132, "132 bytes long"),
        _ => return Ok(()),
    };
    if signature.len() == length {
        Ok(())
    } else {
        Err(Problem::Wrong { what: "the signature", expected })
    }
}

/// The key of a certificate, unless no algorithm here can use it.
pub(crate) fn key_of(certificate: &X509Certificate<'_>) -> Result<VerifyingKey, Problem> {
    let info = certificate.public_key();
    let unsupported =
        |found| Problem::Unsupported { what: "the certificate's kind of key,", found };
    // `as_oid` would also take the NULL parameter of RSA.
    let curve = info.algorithm.parameters.as_ref().filter(|it| it.tag() == Tag::Oid);
    let curve = curve.and_then(|curve| curve.as_oid().ok());
    let kind = match curve.as_ref().unwrap_or(&info.algorithm.algorithm) {
        kind if *kind == OID_EC_P256 => KeyKind::P256,
        kind if *kind == OID_NIST_EC_P384 => KeyKind::P384,
        kind if *kind == OID_NIST_EC_P521 => KeyKind::P521,
        kind if *kind == OID_SIG_ED25519 => KeyKind::Ed25519,
        kind if *kind == OID_PKCS1_RSAENCRYPTION => KeyKind::Rsa,
        kind => return Err(unsupported(shown(&kind.to_id_string()))),
    };
    let has_size = || info.parsed().is_ok_and(|key| (2048..=8192).contains(&key.key_size()));
    if kind == KeyKind::Rsa && !has_size() {
        return Err(unsupported("RSA outside of 2,048 to 8,192 bits,".into()));
    }
    Ok(VerifyingKey { kind, bytes: info.subject_public_key.data.to_vec() })
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Signer {
    pub(crate) key: VerifyingKey,
    /// Common name of the certificate's subject, or the whole subject if it has none.
    pub(crate) name: Option<String>,
    /// Certificates in DER, the signer's first.
    chain: Vec<Vec<u8>>,
}

impl Signer {
    pub(crate) fn of_key(kind: KeyKind, bytes: &[u8]) -> Self {
        Self { key: VerifyingKey { kind, bytes: bytes.to_vec() }, name: None, chain: Vec::new() }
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
        let name = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
        let name = Some(name.map_or_else(|| subject.to_string(), str::to_owned));
        let key = key_of(&certificate).map_err(refused)?;
        Ok(Self { key, name, chain })
    }

    /// Reads a public key on P-256, P-384, P-521 or Ed25519.
    pub(crate) fn of_jwk(jwk: &serde_json::Value) -> Option<Self> {
        let part = |name: &str| any_base64(jwk[name].as_str()?.as_bytes());
        let point = || Some([vec![4], part("x")?, part("y")?].concat());
        match jwk["crv"].as_str()? {
            "P-256" => Some(Self::of_key(KeyKind::P256, &point()?)),
            "P-384" => Some(Self::of_key(KeyKind::P384, &point()?)),
            "P-521" => Some(Self::of_key(KeyKind::P521, &point()?)),
            "Ed25519" => Some(Self::of_key(KeyKind::Ed25519, &part("x")?)),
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
            [0x80, 0x24, point @ ..] => Some(Self::of_key(KeyKind::P256, point)),
            [0x81, 0x24, point @ ..] => Some(Self::of_key(KeyKind::P384, point)),
            [0x82, 0x24, point @ ..] => Some(Self::of_key(KeyKind::P521, point)),
            [0xed, 0x01, point @ ..] => Some(Self::of_key(KeyKind::Ed25519, point)),
            _ => None,
        }
    }

    /// Certificates in DER, the signer's first. Empty for a bare key.
    pub(crate) fn chain(&self) -> &[Vec<u8>] {
        &self.chain
    }
}
