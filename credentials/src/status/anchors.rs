//! The certificates that an app names as trust anchors.

use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::pem;
use crate::signer::Signer;
use crate::x509::info::CertificateInfo;
use crate::x509::path::{CHAIN_MAX, Chain, PathError};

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
        let found = Vec::from_iter(pem::blocks(file)?.iter().map(|block| block.der.to_vec()));
        (!found.is_empty() && found.iter().all(|der| is_certificate(der))).then_some(Self(found))
    }

    /// Whether there is no certificate.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the certificates that `is_kept` refuses.
    pub fn retain(&mut self, is_kept: impl Fn(&CertificateInfo) -> bool) {
        self.0.retain(|der| CertificateInfo::read(der).is_some_and(|it| is_kept(&it)));
    }

    /// The certificates in DER.
    pub fn certificates(&self) -> &[Vec<u8>] {
        &self.0
    }

    /// Checks that the signer of a list may speak for an issuer: both have valid paths to one anchor, or an authority in
    /// their chains has certified both itself. Without the issuer's key, any anchor does.
    pub(super) fn tie(
        &self,
        signer: &Signer,
        issuer: Option<&Signer>,
        now_s: u64,
    ) -> Result<(), PathError> {
        let own = Chain::read(signer.chain())?;
        if CertificateInfo::read(&signer.chain()[0]).is_some_and(|it| it.is_for_readers()) {
            return Err(PathError::KeyUsage);
        }
        let issuers = issuer.map(|issuer| Chain::read(issuer.chain())).transpose()?;
        let has_both = |authority: &[u8], intermediates_max: usize| {
            issuers.iter().chain([&own]).try_for_each(|chain| {
                let is_near = chain.validate(authority, now_s)?.len() <= intermediates_max;
                is_near.then_some(()).ok_or(PathError::UnknownAuthority)
            })
        };
        let in_chains =
            issuer.into_iter().flat_map(|issuer| issuer.chain().iter().chain(signer.chain()));
        let results = in_chains.map(|authority| has_both(authority, 0));
        own.best_of(results.chain(self.0.iter().map(|anchor| has_both(anchor, CHAIN_MAX))))
    }
}
