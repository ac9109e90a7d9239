//! Certificate revocation lists (RFC 5280, 5) that an authority signs itself.
//!
//! Delta CRLs, indirect ones and those for only some reasons are refused, because they may lack a revocation.

use x509_parser::oid_registry::OID_X509_EXT_DELTA_CRL_INDICATOR;
use x509_parser::prelude::{
    ASN1Time, CertificateRevocationList, FromDer, KeyUsage, ParsedExtension,
};

use super::info::{CertificateInfo, uris};
use super::path::{check_usage, parse};
use crate::pem;

/// The most CRLs of one PEM file that are tried.
const JOINED_MAX: usize = 16;

/// A CRL with a verified signature.
#[derive(Debug, Default)]
pub struct Crl {
    /// When it was issued, in Unix seconds.
    pub issued_s: u64,
    /// When it becomes stale, in Unix seconds.
    pub next_update_s: Option<u64>,
    /// Whether another key of the authority has signed it.
    pub is_by_other_key: bool,
    /// The `subject_id` of its authority.
    authority: String,
    /// Sorted.
    serials: Vec<Vec<u8>>,
    /// If there are any, it covers only the certificates that name one of them.
    pub uris: Vec<String>,
    omits_authorities: bool,
    omits_signers: bool,
}

impl Crl {
    /// Reads the CRL of an authority, in DER or PEM, that one of `signers` has signed.
    pub(crate) fn read(
        file: &[u8],
        authority: &CertificateInfo,
        signers: &[&CertificateInfo],
    ) -> Result<Self, String> {
        let blocks = pem::blocks(file).unwrap_or_default();
        let parts = blocks.iter().map(|block| &block.der[..]).chain([file]);
        let mut lists = Vec::from_iter(
            parts.filter_map(|der| Some(CertificateRevocationList::from_der(der).ok()?.1)),
        );
        if lists.is_empty() {
            return Err("the answer is no CRL in DER or PEM".into());
        }
        lists.truncate(JOINED_MAX);
        lists.retain(|list| signers.iter().any(|signer| is_signed_by(list, signer)));
        // Of joined CRLs, the newest gives the dates, and each can revoke.
        let revoked = lists.iter().flat_map(CertificateRevocationList::iter_revoked_certificates);
        let list = lists.iter().max_by_key(|list| list.last_update()).ok_or_else(|| {
            format!("the CRL is not signed by {:?}, or that key may sign none; pin a new key of it with the same owner", authority.name)
        })?;
        let seconds = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
        let mut crl = Self {
            issued_s: seconds(list.last_update()),
            next_update_s: list.next_update().map(seconds),
            is_by_other_key: !is_signed_by(list, authority),
            authority: authority.subject_id.clone(),
            serials: revoked.map(|it| it.serial().to_bytes_be()).collect(),
            ..Self::default()
        };
        crl.serials.sort_unstable();
        for extension in list.extensions() {
            let is_usable = match extension.parsed_extension() {
                ParsedExtension::IssuingDistributionPoint(scope) => {
                    crl.uris.extend(scope.distribution_point.iter().flat_map(uris));
                    crl.omits_authorities = scope.only_contains_user_certs;
                    crl.omits_signers = scope.only_contains_ca_certs;
                    !scope.indirect_crl
                        && !scope.only_contains_attribute_certs
                        && scope.only_some_reasons.is_none()
                }
                _ => !extension.critical && extension.oid != OID_X509_EXT_DELTA_CRL_INDICATOR,
            };
            if !is_usable {
                return Err(
                    "the CRL is partial, indirect, or has an unknown critical extension".into()
                );
            }
        }
        Ok(crl)
    }

    /// Whether it lists a certificate of this authority. `None` if the CRL is one for other certificates.
    pub(crate) fn revokes(
        &self,
        certificate: &CertificateInfo,
        authority: &CertificateInfo,
    ) -> Option<bool> {
        let is_named =
            self.uris.is_empty() || self.uris.iter().any(|uri| certificate.crl_uris.contains(uri));
        let is_omitted =
            if certificate.is_authority { self.omits_authorities } else { self.omits_signers };
        (self.authority == authority.subject_id && is_named && !is_omitted)
            .then(|| self.serials.binary_search(&certificate.serial).is_ok())
    }

    /// Whether it has all revocations of another CRL.
    pub fn includes(&self, other: &Self) -> bool {
        other.serials.iter().all(|serial| self.serials.binary_search(serial).is_ok())
    }
}

fn is_signed_by(list: &CertificateRevocationList<'_>, authority: &CertificateInfo) -> bool {
    list.issuer().to_string() == authority.subject
        && parse(&authority.der).is_ok_and(|it| check_usage(&it, KeyUsage::crl_sign).is_ok())
        && authority.has_signed(list.tbs_cert_list.as_ref(), &list.signature_value.data)
}
