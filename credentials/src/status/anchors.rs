//! The certificates that an app names as trust anchors.

use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, Pem, X509Certificate};

use crate::signer::Signer;

/// Certificates of authorities under which issuers sign their credentials and their status lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustAnchors(Vec<Vec<u8>>);

impl TrustAnchors {
    /// Reads certificates in PEM, or one in DER. `None` if there is none, or one is invalid.
    pub fn parse(file: &[u8]) -> Option<Self> {
        let is_certificate =
            |der: &[u8]| X509Certificate::from_der(der).is_ok_and(|(rest, _)| rest.is_empty());
        if is_certificate(file) {
            return Some(Self(vec![file.to_vec()]));
        }
        let text = crypto::typed::decode(file)?;
        let blocks = Pem::iter_from_buffer(text.as_bytes()).map(|block| Some(block.ok()?.contents));
        let found: Vec<_> = blocks.collect::<Option<_>>()?;
        (!found.is_empty() && found.iter().all(|der| is_certificate(der))).then_some(Self(found))
    }

    /// Whether there is no certificate.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The certificates in DER.
    pub fn certificates(&self) -> &[Vec<u8>] {
        &self.0
    }

    /// Whether the signer of a list may speak for an issuer. Without the issuer's key, any anchor does.
    pub(super) fn tie(&self, signer: &Signer, issuer: Option<&Signer>) -> bool {
        let has_both = |anchor: &Vec<u8>| {
            signer.descends_from(anchor) && issuer.is_none_or(|issuer| issuer.descends_from(anchor))
        };
        issuer.is_some_and(|issuer| signer.is_related_to(issuer)) || self.0.iter().any(has_both)
    }
}
