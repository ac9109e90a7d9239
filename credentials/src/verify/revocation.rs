//! Checks the certificates of a path against the CRLs that they name. The anchor itself is trusted as it is.

use std::sync::Arc;

use super::{Failure, ListKind, Reason, Run};
use crate::trust::{CertificateInfo, Crl, Rule, TrustPath};

/// A verifier's knowledge of a CRL.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CrlState {
    /// The CRL, and when its origin last delivered it, in Unix seconds. It becomes stale like a status list.
    Held(Arc<Crl>, u64),
    /// It has not arrived, so the result is unknown.
    Missing,
    /// The verifier does not fetch from there. The result can be valid, and names the CRL as unchecked.
    Unchecked,
}

/// Returns the CRL of an authority at a URI. Called only for otherwise valid credentials of trusted issuers.
pub type Crls<'a> = &'a dyn Fn(&str, &CertificateInfo) -> CrlState;

impl Run<'_> {
    /// A revocation outranks a CRL that is missing.
    pub(super) fn check_crls(&mut self, paths: &[TrustPath<'_>]) -> Result<(), Failure> {
        let mut result = Ok(());
        for path in paths.iter().filter(|path| path.enforces(Rule::Crl)) {
            for pair in path.certificates.windows(2) {
                match self.check_certificate(&pair[0], &pair[1]) {
                    revoked @ Err(Failure(Reason::SignerRevoked, _)) => return revoked,
                    checked => result = result.and(checked),
                }
            }
        }
        result
    }

    /// The URIs of one certificate are mirrors, so the first fresh CRL decides.
    fn check_certificate(
        &mut self,
        certificate: &CertificateInfo,
        authority: &CertificateInfo,
    ) -> Result<(), Failure> {
        let mut failure = None;
        for uri in &certificate.crl_uris {
            let reason = match (self.crls)(uri, authority) {
                CrlState::Unchecked => continue,
                CrlState::Missing => Reason::CrlMissing,
                CrlState::Held(crl, fetched_s) => {
                    self.note(ListKind::Crl, uri, fetched_s);
                    let has_ended = crl.next_update_s.is_some_and(|it| it <= self.context.now_s);
                    match crl.revokes(certificate, authority) {
                        Some(true) => {
                            return Err(Failure(
                                Reason::SignerRevoked,
                                format!("{} is in {uri}", certificate.name),
                            ));
                        }
                        Some(false) if has_ended || self.is_too_old(fetched_s) => Reason::CrlStale,
                        Some(false) => return Ok(()),
                        None => Reason::CrlMissing,
                    }
                }
            };
            failure.get_or_insert(Failure(reason, uri.clone()));
        }
        failure.map_or(Ok(()), Err)?;
        self.unchecked_crls.extend(certificate.crl_uris.iter().cloned());
        Ok(())
    }
}
