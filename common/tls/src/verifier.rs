//! Verifies server certificates, and explains errors that a setting can fix. If a certificate comes from an unknown CA,
//! the error names both that CA and the trusted ones, as far as they can be read.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore};
use types::text::printable;

use super::SetupError;
use super::authority::Authority;

/// Adds explanations to the errors of another verifier.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) server: &'static str,
    pub(super) inner: Arc<dyn ServerCertVerifier>,
    /// The given CAs; `None` for the roots of the system.
    pub(super) trusted: Option<Vec<Authority>>,
}

/// The verifier for these roots; `None` if there are none.
pub(super) fn webpki(
    roots: RootCertStore,
    provider: &Arc<CryptoProvider>,
) -> Option<Arc<dyn ServerCertVerifier>> {
    let builder = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    Some(builder.build().ok()?)
}

impl Verifier {
    /// Explains a rejected certificate if a changed setting could fix the error.
    fn explain(&self, error: &Error, certificate: &CertificateDer<'_>) -> Option<SetupError> {
        let Error::InvalidCertificate(reason) = error else { return None };
        match reason {
            // `Other` includes self-signed certificates.
            CertificateError::UnknownIssuer
            | CertificateError::BadSignature
            | CertificateError::Other(_) => {}
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                let names = printable(&reason.to_string());
                return Some(SetupError(format!("{names}; use a name that the certificate has")));
            }
            _ => return None,
        }
        let signer = Authority::that_signed(certificate);
        let trusted = self.trusted.as_deref().unwrap_or_default();
        let alike = signer.as_ref().map(|signer| trusted.iter().any(|it| it.name == signer.name));
        // `Other` also has errors that are not about the CA. Only an unknown name tells them apart.
        if matches!(reason, CertificateError::Other(_)) && alike != Some(false) {
            return None;
        }
        let alike = alike == Some(true);
        let problem = match (signer.map(|signer| signer.shown(alike)), &self.trusted) {
            (Some(signer), Some(_)) => {
                let trusted: Vec<_> = trusted.iter().map(|trusted| trusted.shown(alike)).collect();
                format!(
                    "is signed by {signer}, but the given CA file holds {}",
                    trusted.join(" and ")
                )
            }
            (Some(signer), None) => {
                format!("is signed by {signer}, which the system does not trust")
            }
            (None, Some(_)) => "is not signed by a CA in the given file".to_owned(),
            (None, None) => "is not signed by a CA that the system trusts".to_owned(),
        };
        Some(SetupError(format!("its certificate {problem}; give the CA file of {}", self.server)))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.inner
            .verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
            .map_err(|error| match self.explain(&error, end_entity) {
                Some(found) => CertificateError::Other(OtherError(Arc::new(found))).into(),
                None => error,
            })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
