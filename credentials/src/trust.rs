//! Trust in issuers, signers of status lists and verifiers.
//!
//! A verifier's [`Trust`] holds pinned anchors and the anchors of [`TrustedList`]s. Each is bound to roles and to
//! credential types. A wallet asks [`check_verifier`] about the access certificate of a request.
//!
//! Not supported: OCSP, certificate policies, Brainpool, and lists in XML.

mod anchor;
mod cache;
mod list;
mod store;

pub use crate::x509::crl::Crl;
pub use crate::x509::info::CertificateInfo;
pub use crate::x509::path::{PathError, subject_name};
pub use anchor::{Role, Rule, Scope, Terms, TrustError};
pub use list::{TRUSTED_LIST_MAX, TrustedList};
pub use store::Trust;
pub(crate) use store::{Issuer, Listed, Purpose, TrustPath};

use crate::status::TrustAnchors;
use crate::x509::path;

/// Validates the certificates of a verifier, its own first, under any of the anchors.
pub fn check_verifier(
    chain: &[Vec<u8>],
    anchors: &TrustAnchors,
    now_s: u64,
) -> Result<(), PathError> {
    let chain = path::Chain::read(chain)?;
    let results =
        anchors.certificates().iter().map(|anchor| chain.validate(anchor, now_s).map(drop));
    chain.best_of(results)
}
