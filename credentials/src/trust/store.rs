//! All anchors of a verifier, and the decisions that follow from them.
//!
//! An anchor counts if it is pinned, or if its trusted list is fresh. If no such anchor fits, and a list that could
//! have one is missing or stale, the answer is a doubt and not a refusal.

use std::sync::Arc;

use crypto::issuer::VerifyingKey;
use serde_json::Value;

use super::anchor::{Anchor, Identity, Role, Rule, Scope, Terms, TrustError};
use super::cache::{Cache, Path, Validated};
use super::list::TrustedList;
use crate::signer::Signer;
use crate::status::{List, TrustAnchors};
use crate::x509::crl::Crl;
use crate::x509::info::CertificateInfo;
use crate::x509::path::PathError;

/// Pinned anchors and trusted lists. Build a new one when a list changes; a clone of the pinned anchors is a start.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    anchors: Vec<Anchor>,
    lists: Vec<Listed>,
    barred: Vec<CertificateInfo>,
    cache: Cache,
}

/// A configured trusted list.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    /// `None` if the list is missing.
    pub(crate) fetched_s: Option<u64>,
    next_update_s: u64,
    scope: Scope,
}

impl Listed {
    fn is_fresh(&self, now_s: u64, age_max_s: u64) -> bool {
        now_s < self.next_update_s
            && self.fetched_s.is_some_and(|fetched_s| now_s.saturating_sub(fetched_s) <= age_max_s)
    }
}

/// A valid path to an anchor that counts.
#[derive(Clone)]
pub(crate) struct TrustPath<'t> {
    /// From the signer to the anchor. Empty for a pinned key.
    pub(crate) certificates: Path,
    /// The list that has the anchor, unless it is pinned.
    pub(crate) list: Option<&'t Listed>,
    anchor: &'t Anchor,
}

impl TrustPath<'_> {
    pub(crate) fn enforces(&self, rule: Rule) -> bool {
        !self.anchor.terms.waived.contains(&rule)
    }
}

/// A key that may have signed a credential.
pub(crate) struct Issuer<'t> {
    pub(crate) key: VerifyingKey,
    pub(crate) name: String,
    /// The paths that make it trusted, those to pinned anchors first. Empty if there is a doubt.
    pub(crate) paths: Vec<TrustPath<'t>>,
    /// A missing or stale list that could make it trusted.
    pub(crate) doubt: Option<&'t Listed>,
}

/// The question that anchors are asked.
#[derive(Clone, Copy)]
pub(crate) struct Purpose<'a> {
    pub(crate) role: Role,
    pub(crate) credential_type: &'a str,
    pub(crate) now_s: u64,
    /// A trusted list is stale when it was last fetched longer ago.
    pub(crate) age_max_s: u64,
}

impl Trust {
    /// Pins the certificates of authorities, or those of signers themselves.
    pub fn pin(&mut self, anchors: &TrustAnchors, scope: &Scope) {
        self.pin_for(None, anchors, scope);
    }

    /// As [`pin`](Self::pin). An anchor may certify the status lists for the other anchors of its owner.
    pub fn pin_for(&mut self, owner: Option<&str>, anchors: &TrustAnchors, scope: &Scope) {
        self.pin_under(anchors, &Terms { owner: owner.map(str::to_owned), ..scope.into() });
    }

    /// As [`pin`](Self::pin), with all conditions.
    pub fn pin_under(&mut self, anchors: &TrustAnchors, terms: &Terms) {
        for certificate in
            anchors.certificates().iter().filter_map(|der| CertificateInfo::read(der))
        {
            self.add_certificate(Arc::new(certificate), terms.clone(), None);
        }
    }

    /// Refuses every path with the key of this signer or authority, also in another certificate.
    pub fn bar(&mut self, certificate: &CertificateInfo) {
        self.barred.push(certificate.clone());
    }

    /// Whether [`bar`](Self::bar) has named the key of this certificate, or the authority that has signed it.
    pub fn bars(&self, certificate: &CertificateInfo) -> bool {
        certificate.key.as_ref().is_ok_and(|key| self.bars_key(key))
            || self.barred.iter().any(|barred| barred.has_certified(certificate))
    }

    fn bars_key(&self, key: &VerifyingKey) -> bool {
        self.barred.iter().any(|barred| barred.key.as_ref() == Ok(key))
    }

    /// Reads the CRL of an authority, in DER or PEM. After a change of keys, an anchor with the same name and owner may
    /// have signed it. The error is for the operator.
    pub fn read_crl(&self, file: &[u8], authority: &CertificateInfo) -> Result<Crl, String> {
        let namesakes = || self.certificates().filter(|(_, it)| it.subject == authority.subject);
        let is_own = |anchor: &Anchor| {
            namesakes().any(|(own, it)| it.key == authority.key && own.has_same_owner(anchor))
        };
        let others = namesakes().filter(|(anchor, it)| is_own(anchor) && !self.bars(it));
        let signers = Vec::from_iter([authority].into_iter().chain(others.map(|(_, it)| it)));
        Crl::read(file, authority, &signers)
    }

    /// The roots whose CRLs count. A root may name the CRL of its signers.
    pub fn roots_with_crls(&self) -> impl Iterator<Item = &CertificateInfo> {
        let checked =
            self.certificates().filter(|(anchor, _)| !anchor.terms.waived.contains(&Rule::Crl));
        checked.map(|(_, it)| it).filter(|it| it.is_self_issued)
    }

    fn certificates(&self) -> impl Iterator<Item = (&Anchor, &CertificateInfo)> {
        self.anchors.iter().filter_map(|anchor| match &anchor.identity {
            Identity::Certificate(certificate) => Some((anchor, &**certificate)),
            Identity::Key { .. } => None,
        })
    }

    /// Whether an anchor or a list is meant for issuers of this type.
    pub fn covers(&self, credential_type: &str) -> bool {
        let of_anchors = self.anchors.iter().map(|anchor| &anchor.terms.scope);
        let mut scopes = self.lists.iter().map(|list| &list.scope).chain(of_anchors);
        scopes.any(|scope| scope.covers(Role::Issuer, credential_type))
    }

    /// Pins a key for the SD-JWT VCs that have this `iss` and no certificate.
    pub fn pin_key(&mut self, issuer: &str, jwk: &Value, scope: &Scope) -> Result<(), TrustError> {
        let signer = Signer::of_jwk(jwk).filter(|_| jwk.get("d").is_none());
        let key = signer.ok_or(TrustError::Key)?.key;
        let identity = Identity::Key { issuer: issuer.to_owned(), key };
        self.anchors.push(Anchor { identity, terms: scope.into(), entity: None });
        Ok(())
    }

    /// Adds a trusted list with the time at which it was fetched, or `None` for a list that is not at hand. Its services
    /// get only those of their roles that `scope` has too.
    pub fn add_list(&mut self, name: &str, list: Option<(&TrustedList, u64)>, scope: &Scope) {
        self.add_list_under(name, list, &scope.into());
    }

    /// As [`add_list`](Self::add_list), with all conditions.
    pub fn add_list_under(&mut self, name: &str, list: Option<(&TrustedList, u64)>, terms: &Terms) {
        for service in list.iter().flat_map(|(list, _)| &list.services) {
            let mut terms = terms.clone();
            terms.scope.roles.retain(|role| service.roles.contains(role));
            let entity = Some((self.lists.len(), service.entity));
            self.add_certificate(service.certificate.clone(), terms, entity);
        }
        self.lists.push(Listed {
            name: name.to_owned(),
            fetched_s: list.map(|(_, fetched_s)| fetched_s),
            next_update_s: list.map_or(0, |(list, _)| list.next_update_s()),
            scope: terms.scope.clone(),
        });
    }

    fn add_certificate(
        &mut self,
        certificate: Arc<CertificateInfo>,
        terms: Terms,
        entity: Option<(usize, usize)>,
    ) {
        self.anchors.push(Anchor { identity: Identity::Certificate(certificate), terms, entity });
        self.cache = Cache::default();
    }

    /// Validates the certificates of a signer, its own first, for a role and a credential type. Lists count until their
    /// next update.
    pub fn check(
        &self,
        chain: &[Vec<u8>],
        role: Role,
        credential_type: &str,
        now_s: u64,
    ) -> Result<(), PathError> {
        let validated = self.cache.validate(chain, &self.anchors, now_s)?;
        let purpose = Purpose { role, credential_type, now_s, age_max_s: u64::MAX };
        self.paths_of(&validated, purpose).map(drop)
    }

    /// The keys that may sign a credential with this chain, or else with this `iss`. Never empty.
    pub(crate) fn issuers(
        &self,
        chain: &[Vec<u8>],
        iss: Option<&str>,
        purpose: Purpose<'_>,
    ) -> Result<Vec<Issuer<'_>>, PathError> {
        if chain.is_empty() {
            let pinned = self.keys(purpose).filter(|(_, issuer, _)| Some(*issuer) == iss);
            let issuers: Vec<_> = pinned
                .map(|(anchor, name, key)| Issuer {
                    key: key.clone(),
                    name: name.to_owned(),
                    paths: vec![self.path_to(anchor, Path::new())],
                    doubt: None,
                })
                .collect();
            return if issuers.is_empty() { Err(PathError::NoCertificate) } else { Ok(issuers) };
        }
        let validated = self.cache.validate(chain, &self.anchors, purpose.now_s)?;
        let (paths, doubt) = match self.paths_of(&validated, purpose) {
            Ok(paths) => (paths, None),
            Err(PathError::Barred) => return Err(PathError::Barred),
            Err(error) => (Vec::new(), Some(self.doubt(purpose).ok_or(error)?)),
        };
        let (key, name) = (validated.key.clone(), validated.signer.name.clone());
        Ok(vec![Issuer { key, name, paths, doubt }])
    }

    /// The path from the signer of a status list to an anchor of the issuer's owner. It has no certificates if the list
    /// has none.
    pub(crate) fn status_signer(
        &self,
        list: &List,
        issuer: &Issuer<'_>,
        purpose: Purpose<'_>,
    ) -> Result<TrustPath<'_>, PathError> {
        let anchors = || issuer.paths.iter().map(|path| path.anchor);
        let is_own = |anchor: &Anchor| anchors().any(|it| it.has_same_owner(anchor));
        let pinned = self.keys(purpose).find(|(anchor, _, key)| is_own(anchor) && list.is_by(key));
        let path = if let Some((anchor, ..)) = pinned {
            Some(self.path_to(anchor, Path::new()))
        } else if list.chain().is_empty() && list.is_by(&issuer.key) {
            // The credential has brought the chain that the list lacks.
            let is_same = |anchor: &Anchor| anchors().any(|it| it.identity == anchor.identity);
            let anchor = self.anchors.iter().find(|it| self.counts(it, purpose) && is_same(it));
            anchor.map(|anchor| self.path_to(anchor, Path::new()))
        } else {
            let validated = self.cache.validate(list.chain(), &self.anchors, purpose.now_s)?;
            self.paths_of(&validated, purpose)?.into_iter().find(|path| is_own(path.anchor))
        };
        path.ok_or(PathError::UnknownAuthority)
    }

    /// The valid paths to anchors that count, those to pinned ones first. Never empty.
    fn paths_of(
        &self,
        validated: &Validated,
        purpose: Purpose<'_>,
    ) -> Result<Vec<TrustPath<'_>>, PathError> {
        let (mut paths, mut error) = (Vec::new(), &validated.otherwise);
        for (position, result) in &validated.results {
            let anchor = &self.anchors[*position];
            match result {
                _ if !self.counts(anchor, purpose) => {}
                Ok(path) if path.iter().any(|it| self.bars(it)) => return Err(PathError::Barred),
                Ok(path) => paths.push(self.path_to(anchor, path.clone())),
                Err(found) => error = found,
            }
        }
        if paths.is_empty() {
            return Err(error.clone());
        }
        if validated.signer.is_for_readers() && purpose.role != Role::Verifier {
            return Err(PathError::KeyUsage);
        }
        paths.sort_by_key(|path| path.anchor.entity);
        Ok(paths)
    }

    fn path_to<'t>(&'t self, anchor: &'t Anchor, certificates: Path) -> TrustPath<'t> {
        TrustPath { certificates, list: self.list_of(anchor), anchor }
    }

    /// The pinned keys for a purpose, each with its anchor and its `iss`.
    fn keys(&self, purpose: Purpose<'_>) -> impl Iterator<Item = (&Anchor, &str, &VerifyingKey)> {
        self.anchors.iter().filter_map(move |anchor| match &anchor.identity {
            Identity::Key { issuer, key }
                if self.counts(anchor, purpose) && !self.bars_key(key) =>
            {
                Some((anchor, issuer.as_str(), key))
            }
            _ => None,
        })
    }

    fn counts(&self, anchor: &Anchor, purpose: Purpose<'_>) -> bool {
        anchor.terms.scope.covers(purpose.role, purpose.credential_type)
            && self
                .list_of(anchor)
                .is_none_or(|list| list.is_fresh(purpose.now_s, purpose.age_max_s))
    }

    fn list_of(&self, anchor: &Anchor) -> Option<&Listed> {
        self.lists.get(anchor.entity?.0)
    }

    fn doubt(&self, purpose: Purpose<'_>) -> Option<&Listed> {
        let Purpose { role, credential_type, now_s, age_max_s } = purpose;
        let mut lists = self.lists.iter().filter(|list| list.scope.covers(role, credential_type));
        lists.find(|list| !list.is_fresh(now_s, age_max_s))
    }
}
