//! Names of CAs for error messages. Without the feature `diagnosis` there is no parser, and no CA has a name.

use rustls::pki_types::CertificateDer;
#[cfg(feature = "diagnosis")]
use {types::text::printable, x509_parser::extensions::ParsedExtension};

/// A CA, as named by its own certificate or by one that it issued.
#[derive(Debug)]
pub(super) struct Authority {
    pub(super) name: String,
    /// Key identifier, as shown by `openssl x509 -ext subjectKeyIdentifier`.
    key: Option<String>,
}

impl Authority {
    /// The CA that owns a certificate.
    #[cfg(feature = "diagnosis")]
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let key = certificate.extensions().iter().find_map(|it| match it.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(key) => Some(format!("{key:x}")),
            _ => None,
        });
        Some(Self { name: printable(&certificate.subject().to_string()), key })
    }

    /// The CA that a certificate names as its issuer. This name is unverified.
    #[cfg(feature = "diagnosis")]
    pub(super) fn that_signed(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let key = certificate.extensions().iter().find_map(|it| match it.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(signer) => signer.key_identifier.as_ref(),
            _ => None,
        });
        let key = key.map(|key| printable(&format!("{key:x}")));
        Some(Self { name: printable(&certificate.issuer().to_string()), key })
    }

    #[cfg(not(feature = "diagnosis"))]
    pub(super) fn of(_: &CertificateDer<'_>) -> Option<Self> {
        None
    }

    #[cfg(not(feature = "diagnosis"))]
    pub(super) fn that_signed(_: &CertificateDer<'_>) -> Option<Self> {
        None
    }

    pub(super) fn shown(&self, with_key: bool) -> String {
        match (&self.key, with_key) {
            (Some(key), true) => format!("\"{}\" with the key {key}", self.name),
            (None, true) => format!("\"{}\" with another key", self.name),
            (_, false) => format!("\"{}\"", self.name),
        }
    }
}
