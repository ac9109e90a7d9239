//! The facts of a certificate that rules, results and reports need.

use std::ops::Range;

use crypto::issuer::VerifyingKey;
use types::hash::sha256;
use x509_parser::extensions::DistributionPointName;
use x509_parser::prelude::{AttributeTypeAndValue, GeneralName, KeyUsage, ParsedExtension};

use super::algorithms::ALGORITHMS;
use super::path::{check_usage, may_sign, parse, period_s, subject_name};
use crate::claim::one_line;
use crate::error::Problem;
use crate::signer::key_of;

/// The extended key usage of mdoc readers (ISO 18013-5, B.1.7).
const READER_AUTHENTICATION: &str = "1.0.18013.5.1.6";
const CRL_URIS_MAX: usize = 4;

/// A parsed certificate. Its texts have one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The common name of its subject, or else the whole subject.
    pub name: String,
    /// The country of its subject.
    pub country: Option<String>,
    /// The SHA-256 of the certificate, in hexadecimal.
    pub fingerprint: String,
    /// Its validity period, in Unix seconds.
    pub validity_s: Range<u64>,
    /// Where its authority publishes revocations.
    pub crl_uris: Vec<String>,
    /// Whether it names itself as its authority.
    pub is_self_issued: bool,
    /// The certificate.
    pub der: Vec<u8>,
    /// Names its subject and key, and so stays the same when the certificate is renewed.
    pub subject_id: String,
    /// Whether it has X.509 version 1, and so cannot say that it is an authority.
    pub is_version_1: bool,
    pub(crate) subject: String,
    issuer: String,
    pub(crate) key: Result<VerifyingKey, Problem>,
    pub(crate) state: Option<String>,
    /// The extended key usages beyond those of RFC 5280. `None` if the key may have any.
    pub(crate) purposes: Option<Vec<String>>,
    pub(super) serial: Vec<u8>,
    pub(super) is_authority: bool,
    can_sign: bool,
}

impl CertificateInfo {
    /// Reads a certificate in DER.
    pub fn read(der: &[u8]) -> Option<Self> {
        let certificate = parse(der).ok()?;
        let subject = certificate.subject();
        let text = |part: &AttributeTypeAndValue<'_>| part.as_str().ok().map(one_line);
        let (mut crl_uris, mut purposes) = (Vec::new(), None);
        for extension in certificate.iter_extensions() {
            match extension.parsed_extension() {
                ParsedExtension::CRLDistributionPoints(points) => {
                    crl_uris
                        .extend(points.iter().flat_map(|it| &it.distribution_point).flat_map(uris));
                }
                ParsedExtension::ExtendedKeyUsage(usage) if !usage.any => {
                    purposes = Some(usage.other.iter().map(|oid| oid.to_id_string()).collect());
                }
                _ => {}
            }
        }
        crl_uris.truncate(CRL_URIS_MAX);
        let is_authority = certificate.is_ca();
        Some(Self {
            name: subject_name(der)?,
            country: subject.iter_country().next().and_then(text),
            fingerprint: hex::encode(sha256([der])),
            validity_s: period_s(&certificate),
            crl_uris,
            is_self_issued: subject.as_raw() == certificate.issuer().as_raw(),
            der: der.to_vec(),
            subject_id: hex::encode(sha256([subject.as_raw(), certificate.public_key().raw])),
            is_version_1: certificate.version.0 == 0,
            // Tools differ in the kinds of strings with which they encode one name.
            subject: subject.to_string(),
            issuer: certificate.issuer().to_string(),
            key: key_of(&certificate),
            state: subject.iter_state_or_province().next().and_then(text),
            purposes,
            serial: certificate.serial.to_bytes_be(),
            is_authority,
            can_sign: check_usage(&certificate, may_sign).is_ok()
                || is_authority && check_usage(&certificate, KeyUsage::key_cert_sign).is_ok(),
        })
    }

    /// Why nothing that its key signs can be trusted at this time.
    pub fn problem(&self, now_s: u64) -> Option<String> {
        Some(match &self.key {
            Err(problem) => problem.to_string(),
            _ if now_s >= self.validity_s.end => "it has expired".into(),
            _ if now_s < self.validity_s.start => "it is not valid yet".into(),
            _ if !self.can_sign => {
                "its key usage or its basic constraints allow no signature".into()
            }
            _ => return None,
        })
    }

    pub(crate) fn has_certified(&self, other: &Self) -> bool {
        other.issuer == self.subject
            && parse(&other.der).is_ok_and(|it| {
                self.has_signed(it.tbs_certificate.as_ref(), &it.signature_value.data)
            })
    }

    pub(super) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        self.key
            .as_ref()
            .is_ok_and(|key| ALGORITHMS.iter().any(|it| key.verifies(it.0, message, signature)))
    }

    /// Whether the certificate is only for mdoc readers. Their authority may also certify issuers.
    pub(crate) fn is_for_readers(&self) -> bool {
        let purposes = self.purposes.as_deref().unwrap_or_default();
        !purposes.is_empty() && purposes.iter().all(|oid| oid == READER_AUTHENTICATION)
    }
}

pub(super) fn uris(point: &DistributionPointName<'_>) -> Vec<String> {
    let DistributionPointName::FullName(names) = point else { return Vec::new() };
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some(one_line(uri)),
        _ => None,
    };
    names.iter().filter_map(uri).collect()
}
