//! Validation of a certificate path to one anchor (RFC 5280, 6).
//!
//! webpki builds the path, and checks signatures, names, validity periods and constraints. This module adds key usage,
//! and checks the anchor itself, of which webpki takes only name, key and name constraints. A signer whose own
//! certificate is the anchor is pinned, and needs no path.

use std::ops::Range;
use std::time::Duration;

use rustls_pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, VerifiedPath};
use x509_parser::prelude::{FromDer, KeyUsage, X509Certificate};

use super::algorithms::ALGORITHMS;
use crate::claim::one_line;

/// Certificates in a chain. The work of path building grows with their factorial.
pub(crate) const CHAIN_MAX: usize = 5;
const CHAIN_BYTES_MAX: usize = 32 << 10;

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
    #[error("the key of the certificate, or that of its authority, is barred")]
    Barred,
    #[error("the certificate chain is invalid: {0}")]
    Invalid(String),
}

impl PathError {
    /// Whether no anchor has to do with the certificate. Otherwise one has, and the path to it is invalid.
    pub fn lacks_anchor(&self) -> bool {
        matches!(self, Self::NoCertificate | Self::UnknownAuthority | Self::SelfIssued)
    }
}

/// The common name of a certificate's subject, or else the whole subject, on one line.
pub fn subject_name(certificate: &[u8]) -> Option<String> {
    let certificate = parse(certificate).ok()?;
    let subject = certificate.subject();
    let name = subject.iter_common_name().next().and_then(|name| name.as_str().ok());
    Some(one_line(&name.map_or_else(|| subject.to_string(), str::to_owned)))
}

/// The certificates of a signer.
pub(crate) struct Chain<'a> {
    der: Vec<CertificateDer<'a>>,
    leaf: X509Certificate<'a>,
}

impl<'a> Chain<'a> {
    pub(crate) fn read(chain: &'a [Vec<u8>]) -> Result<Self, PathError> {
        let leaf = chain.first().ok_or(PathError::NoCertificate)?;
        if chain.len() > CHAIN_MAX || chain.iter().map(Vec::len).sum::<usize>() > CHAIN_BYTES_MAX {
            let limit = format!("more than {CHAIN_MAX} certificates or {CHAIN_BYTES_MAX} bytes");
            return Err(PathError::Invalid(limit));
        }
        Ok(Self { der: chain.iter().map(|der| der[..].into()).collect(), leaf: parse(leaf)? })
    }

    /// Succeeds if one result does. Otherwise it returns the most telling error.
    pub(crate) fn best_of(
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
    pub(crate) fn without_anchor(&self) -> PathError {
        if self.is_self_issued() { PathError::SelfIssued } else { PathError::UnknownAuthority }
    }

    fn is_self_issued(&self) -> bool {
        self.leaf.subject().as_raw() == self.leaf.issuer().as_raw()
    }

    /// Returns the positions of the intermediate certificates on the path, from the signer upwards. The others in the
    /// chain prove nothing.
    pub(crate) fn validate(&self, anchor: &[u8], now_s: u64) -> Result<Vec<usize>, PathError> {
        let intermediates = if *self.der[0] == *anchor {
            check_period(&self.leaf, now_s).map(|()| Vec::new())
        } else if self.is_self_issued() {
            Err(PathError::UnknownAuthority)
        } else {
            self.build(anchor, now_s)
        }?;
        check_usage(&self.leaf, may_sign).map(|()| intermediates)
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

pub(super) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, PathError> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(explain(webpki::Error::BadDer)),
    }
}

pub(super) fn period_s(certificate: &X509Certificate<'_>) -> Range<u64> {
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

/// A seal may have `nonRepudiation` alone (ETSI TS 119 412-6).
pub(super) fn may_sign(usage: &KeyUsage) -> bool {
    usage.digital_signature() || usage.non_repudiation()
}

/// A certificate without the extension allows every usage (RFC 5280, 4.2.1.3).
pub(super) fn check_usage(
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
