//! Validation of a certificate path to one anchor (RFC 5280, 6).
//!
//! webpki builds the path, and checks signatures, names, validity periods and constraints. This module adds key usage,
//! and checks the anchor itself, of which webpki takes only name, key and name constraints. A signer whose own
//! certificate is the anchor is pinned, and needs no path.

use std::ops::Range;
use std::time::Duration;

use crypto::issuer::Scheme;
use rustls_pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
    UnixTime, alg_id,
};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, VerifiedPath};
use x509_parser::prelude::{FromDer, KeyUsage, X509Certificate};

use crate::claim::one_line;

/// Certificates in a chain. The work of path building grows with their factorial.
const CHAIN_MAX: usize = 5;
const CHAIN_BYTES_MAX: usize = 32 << 10;
/// The extended key usage of mdoc readers (ISO 18013-5, B.1.7): 1.0.18013.5.1.6.
const READER_AUTHENTICATION: [u8; 7] = [0x28, 0x81, 0x8c, 0x5d, 0x05, 0x01, 0x06];

/// The reason why a certificate is not trusted.
#[allow(missing_docs, reason = "the message of each error describes it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PathError {
    #[error("there is no certificate")]
    NoCertificate,
    #[error("the certificate does not lead to a trust anchor for this purpose")]
    UnknownAuthority,
    #[error("the certificate, or that of its authority, has expired")]
    Expired,
    #[error("the certificate, or that of its authority, is not valid yet")]
    NotYetValid,
    #[error("the certificate is self-issued, and is not pinned for this purpose")]
    SelfIssued,
    #[error("the key usage of a certificate does not allow this signature")]
    KeyUsage,
    #[error("the certificate chain is invalid: {0}")]
    Invalid(String),
}

/// The common name of a certificate's subject, or else the whole subject, on one line.
pub fn subject_name(certificate: &[u8]) -> Option<String> {
    let certificate = parse(certificate).ok()?;
    let subject = certificate.subject();
    let name = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
    Some(one_line(&name.map_or_else(|| subject.to_string(), str::to_owned)))
}

/// The validity period of a certificate. Empty if it cannot be read.
pub(super) fn validity_s(certificate: &[u8]) -> Range<u64> {
    parse(certificate).map_or(0..0, |certificate| period_s(&certificate))
}

/// The certificates of a signer.
pub(super) struct Chain<'a> {
    der: Vec<CertificateDer<'a>>,
    leaf: X509Certificate<'a>,
}

impl<'a> Chain<'a> {
    pub(super) fn read(chain: &'a [Vec<u8>]) -> Result<Self, PathError> {
        let leaf = chain.first().ok_or(PathError::NoCertificate)?;
        if chain.len() > CHAIN_MAX || chain.iter().map(Vec::len).sum::<usize>() > CHAIN_BYTES_MAX {
            let limit = format!("more than {CHAIN_MAX} certificates or {CHAIN_BYTES_MAX} bytes");
            return Err(PathError::Invalid(limit));
        }
        Ok(Self { der: chain.iter().map(|der| der[..].into()).collect(), leaf: parse(leaf)? })
    }

    /// Whether the certificate is only for mdoc readers. Their authority may also certify issuers.
    pub(super) fn is_for_readers(&self) -> bool {
        let Ok(Some(usage)) = self.leaf.extended_key_usage() else { return false };
        let others = &usage.value.other;
        !others.is_empty() && others.iter().all(|oid| oid.as_bytes() == READER_AUTHENTICATION)
    }

    /// Succeeds if one result does. Otherwise it returns the most telling error.
    pub(super) fn best_of(
        &self,
        results: impl Iterator<Item = Result<(), PathError>>,
    ) -> Result<(), PathError> {
        let mut error = self.without_anchor();
        for result in results {
            match result {
                Ok(()) => return Ok(()),
                Err(PathError::UnknownAuthority) => {}
                Err(other) => error = other,
            }
        }
        Err(error)
    }

    /// The error if no anchor has anything to do with the chain.
    pub(super) fn without_anchor(&self) -> PathError {
        if self.is_self_issued() { PathError::SelfIssued } else { PathError::UnknownAuthority }
    }

    fn is_self_issued(&self) -> bool {
        self.leaf.subject().as_raw() == self.leaf.issuer().as_raw()
    }

    /// Returns the positions of the intermediate certificates on the path. The others in the chain prove nothing.
    pub(super) fn validate(&self, anchor: &[u8], now_s: u64) -> Result<Vec<usize>, PathError> {
        let intermediates = if *self.der[0] == *anchor {
            check_period(&self.leaf, now_s).map(|()| Vec::new())
        } else if self.is_self_issued() {
            Err(PathError::UnknownAuthority)
        } else {
            self.build(anchor, now_s)
        }?;
        check_usage(&self.leaf, KeyUsage::digital_signature).map(|()| intermediates)
    }

    fn build(&self, anchor: &[u8], now_s: u64) -> Result<Vec<usize>, PathError> {
        let der = CertificateDer::from(anchor);
        let anchors =
            [webpki::anchor_from_trusted_cert(&der).map_err(|_| PathError::UnknownAuthority)?];
        let leaf = EndEntityCert::try_from(&self.der[0]).map_err(explain)?;
        let algorithms = ALGORITHMS.each_ref().map(|it| it as &dyn SignatureVerificationAlgorithm);
        let time = UnixTime::since_unix_epoch(Duration::from_secs(now_s));
        let path = leaf
            .verify_for_usage(&algorithms, &anchors, &self.der[1..], time, AnyPurpose, None, None)
            .map_err(explain)?;
        check_authorities(&path, &parse(anchor)?, now_s)?;
        let position = |used: CertificateDer<'_>| self.der.iter().position(|der| **der == *used);
        Ok(path.intermediate_certificates().filter_map(|used| position(used.der())).collect())
    }
}

fn check_authorities<'p>(
    path: &'p VerifiedPath<'p>,
    anchor: &X509Certificate<'_>,
    now_s: u64,
) -> Result<(), PathError> {
    // A pinned signer cannot certify others.
    let constraints = anchor.basic_constraints().ok().flatten().filter(|found| found.value.ca);
    let length_max = constraints.ok_or(PathError::UnknownAuthority)?.value.path_len_constraint;
    if length_max.is_some_and(|max| path.intermediate_certificates().count() > max as usize) {
        return Err(explain(webpki::Error::PathLenConstraintViolated));
    }
    check_period(anchor, now_s)?;
    for intermediate in path.intermediate_certificates() {
        check_usage(&parse(&intermediate.der())?, KeyUsage::key_cert_sign)?;
    }
    check_usage(anchor, KeyUsage::key_cert_sign)
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, PathError> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(explain(webpki::Error::BadDer)),
    }
}

fn period_s(certificate: &X509Certificate<'_>) -> Range<u64> {
    let validity = certificate.validity();
    let seconds = |time: i64| u64::try_from(time).unwrap_or(0);
    // The period includes its last second.
    seconds(validity.not_before.timestamp())..seconds(validity.not_after.timestamp() + 1)
}

fn check_period(certificate: &X509Certificate<'_>, now_s: u64) -> Result<(), PathError> {
    match period_s(certificate) {
        period if now_s < period.start => Err(PathError::NotYetValid),
        period if now_s >= period.end => Err(PathError::Expired),
        _ => Ok(()),
    }
}

/// A certificate without the extension allows every usage (RFC 5280, 4.2.1.3).
fn check_usage(
    certificate: &X509Certificate<'_>,
    allows: fn(&KeyUsage) -> bool,
) -> Result<(), PathError> {
    match certificate.key_usage() {
        Ok(usage) if usage.as_ref().is_none_or(|usage| allows(usage.value)) => Ok(()),
        _ => Err(PathError::KeyUsage),
    }
}

fn explain(error: webpki::Error) -> PathError {
    use webpki::Error;
    let reason = match error {
        // An authority with the right name and another key is another authority.
        Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => {
            return PathError::UnknownAuthority;
        }
        Error::CertExpired { .. } => return PathError::Expired,
        Error::CertNotValidYet { .. } => return PathError::NotYetValid,
        Error::CaUsedAsEndEntity => "the signer has the certificate of an authority",
        Error::EndEntityUsedAsCa => "a certificate was issued by a party that is no authority",
        Error::PathLenConstraintViolated => "it is longer than an authority allows",
        Error::NameConstraintViolation => "it has a name that an authority excludes",
        Error::UnsupportedCriticalExtension => "it has a critical extension that is not supported",
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "it has a signature algorithm that is not supported"
        }
        _ => "a certificate is malformed",
    };
    PathError::Invalid(reason.into())
}

/// The profiles of credentials share no extended key usage. The role of the anchor takes its place.
struct AnyPurpose;

impl ExtendedKeyUsageValidator for AnyPurpose {
    fn validate(&self, mut purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        purposes.try_for_each(|purpose| purpose.map(drop))
    }
}

/// A scheme of `crypto`, with the identifiers of its key and of its signature.
#[derive(Debug)]
struct Algorithm(Scheme, AlgorithmIdentifier, AlgorithmIdentifier);

static ALGORITHMS: [Algorithm; 11] = [
    Algorithm(Scheme::P256Sha256, alg_id::ECDSA_P256, alg_id::ECDSA_SHA256),
    Algorithm(Scheme::P256Sha384, alg_id::ECDSA_P256, alg_id::ECDSA_SHA384),
    Algorithm(Scheme::P384Sha256, alg_id::ECDSA_P384, alg_id::ECDSA_SHA256),
    Algorithm(Scheme::P384Sha384, alg_id::ECDSA_P384, alg_id::ECDSA_SHA384),
    Algorithm(Scheme::Ed25519, alg_id::ED25519, alg_id::ED25519),
    Algorithm(Scheme::Pkcs1Sha256, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA256),
    Algorithm(Scheme::Pkcs1Sha384, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA384),
    Algorithm(Scheme::Pkcs1Sha512, alg_id::RSA_ENCRYPTION, alg_id::RSA_PKCS1_SHA512),
    Algorithm(Scheme::PssSha256, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA256),
    Algorithm(Scheme::PssSha384, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA384),
    Algorithm(Scheme::PssSha512, alg_id::RSA_ENCRYPTION, alg_id::RSA_PSS_SHA512),
];

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.0.verifies(key, message, signature).then_some(()).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.1
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.2
    }
}
