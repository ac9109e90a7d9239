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
    /// One path that is checked or waived suffices, but a revocation on any path counts.
    pub(super) fn check_crls(&mut self, paths: &[TrustPath<'_>]) -> Result<(), Failure> {
        let results = Vec::from_iter(paths.iter().map(|path| self.check_path(path)));
        let rank = |result: &Result<Vec<String>, Failure>| match result {
            Err(Failure(Reason::SignerRevoked, _)) => 0,
            Ok(unchecked) if unchecked.is_empty() => 1,
            Err(_) => 2,
            Ok(_) => 3,
        };
        let unchecked = results.into_iter().min_by_key(rank).transpose()?;
        self.unchecked_crls.extend(unchecked.into_iter().flatten());
        Ok(())
    }

    /// Returns the CRLs that were not checked. A revocation outranks a CRL that is missing.
    fn check_path(&mut self, path: &TrustPath<'_>) -> Result<Vec<String>, Failure> {
        let Some(anchor) = path.certificates.last().filter(|_| path.enforces(Rule::Crl)) else {
            return Ok(Vec::new());
        };
        // The key that signs the CRL of such an anchor is unknown.
        let mut unchecked =
            if anchor.is_self_issued { Vec::new() } else { anchor.crl_uris.clone() };
        let mut failure = None;
        for pair in path.certificates.windows(2) {
            match self.check_certificate(&pair[0], &pair[1]) {
                Ok(true) => {}
                Ok(false) => unchecked.extend_from_slice(&pair[0].crl_uris),
                Err(revoked @ Failure(Reason::SignerRevoked, _)) => return Err(revoked),
                Err(other) => failure = failure.or(Some(other)),
            }
        }
        failure.map_or(Ok(unchecked), Err)
    }

    /// Returns whether a CRL was checked. The URIs are mirrors: one fresh CRL suffices, and each can revoke.
    fn check_certificate(
        &mut self,
        certificate: &CertificateInfo,
        authority: &CertificateInfo,
    ) -> Result<bool, Failure> {
        let mut is_checked = false;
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
                        Some(false) => {
                            is_checked = true;
                            continue;
                        }
                        None => Reason::CrlMissing,
                    }
                }
            };
            failure.get_or_insert(Failure(reason, uri.clone()));
        }
        failure.filter(|_| !is_checked).map_or(Ok(is_checked), Err)
    }
}
