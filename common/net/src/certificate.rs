//! Reads identities from certificates: `spiffe://<cluster>/node/<name>` or
//! `spiffe://<cluster>/operator/<name>`, and the data centre in the subject's OU.

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Maximum length of a machine, operator, cluster or data centre name, in bytes.
const NAME_MAX: usize = 100;

/// Identity in the peer's certificate. The listener adds it to each request as an extension if the client
/// sent a certificate signed by the listener's CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionIdentity {
    /// The trust domain: the cluster's name.
    pub cluster: String,
    pub kind: IdentityKind,
    pub name: String,
    /// The data centre in the subject's OU; empty if there is none.
    pub dc: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdentityKind {
    Node,
    Operator,
}

/// Why a certificate has no usable identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCertificate {
    #[error("it cannot be parsed")]
    Unreadable,
    /// The certificate has no URI, or more than one, which would be ambiguous.
    #[error("it must carry exactly one URI among its subject alternative names")]
    NotOneUri,
    /// The URI has another form than the two supported ones.
    #[error(
        "its URI must be spiffe://CLUSTER/node/NAME or spiffe://CLUSTER/operator/NAME, of letters, digits, '-', '_' and '.'"
    )]
    Uri,
    /// The subject has more than one OU, or an invalid one.
    #[error("its subject may carry one OU, the data centre, of letters, digits, '-', '_' and '.'")]
    Ou,
}

impl ConnectionIdentity {
    /// Reads the identity from a certificate. Does not verify the certificate.
    ///
    /// Returns [`InvalidCertificate`] if the URI or the OU is missing or invalid.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, InvalidCertificate> {
        let (_, parsed) =
            X509Certificate::from_der(certificate).map_err(|_| InvalidCertificate::Unreadable)?;
        let names =
            parsed.subject_alternative_name().map_err(|_| InvalidCertificate::Unreadable)?;
        let mut uris = names.iter().flat_map(|names| &names.value.general_names).filter_map(
            |name| match name {
                GeneralName::URI(uri) => Some(*uri),
                _ => None,
            },
        );
        let (Some(uri), None) = (uris.next(), uris.next()) else {
            return Err(InvalidCertificate::NotOneUri);
        };
        let (cluster, kind, name) = split(uri).ok_or(InvalidCertificate::Uri)?;
        let mut units = parsed.subject().iter_organizational_unit();
        let dc = match (units.next(), units.next()) {
            (None, _) => "",
            (Some(unit), None) => {
                unit.as_str().ok().filter(|dc| is_name(dc)).ok_or(InvalidCertificate::Ou)?
            }
            (Some(_), Some(_)) => return Err(InvalidCertificate::Ou),
        };
        Ok(ConnectionIdentity {
            cluster: cluster.to_owned(),
            kind,
            name: name.to_owned(),
            dc: dc.to_owned(),
        })
    }
}

/// Expiry of a certificate in Unix seconds; 0 if it cannot be read.
pub fn ends_s(certificate: &CertificateDer<'_>) -> u64 {
    let parsed = X509Certificate::from_der(certificate);
    let ends = parsed.map(|(_, parsed)| parsed.validity().not_after.timestamp());
    ends.ok().and_then(|ends| u64::try_from(ends).ok()).unwrap_or(0)
}

/// Expiry of the first root among trusted certificates, or of the first certificate if none is a root.
pub fn root_ends_s(trusted: &[CertificateDer<'_>]) -> u64 {
    trusted.iter().find(|found| is_root(found)).or(trusted.first()).map_or(0, ends_s)
}

/// First expiry of the certificates between the leaf of a chain and its root; 0 if there are none.
pub(crate) fn cross_ends_s(chain: &[CertificateDer<'_>]) -> u64 {
    chain.iter().skip(1).filter(|link| !is_root(link)).map(ends_s).min().unwrap_or(0)
}

fn is_root(certificate: &CertificateDer<'_>) -> bool {
    let parsed = X509Certificate::from_der(certificate);
    parsed.is_ok_and(|(_, parsed)| parsed.subject().as_raw() == parsed.issuer().as_raw())
}

fn split(uri: &str) -> Option<(&str, IdentityKind, &str)> {
    let mut parts = uri.strip_prefix("spiffe://")?.split('/');
    let (cluster, kind, name) = (parts.next()?, parts.next()?, parts.next()?);
    let kind = match kind {
        "node" => IdentityKind::Node,
        "operator" => IdentityKind::Operator,
        _ => return None,
    };
    (parts.next().is_none() && is_name(cluster) && is_name(name)).then_some((cluster, kind, name))
}

fn is_name(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !text.is_empty() && text.len() <= NAME_MAX && text.bytes().all(allowed)
}
