//! All anchors of a verifier, and the decisions that follow from them.
//!
//! An anchor counts if it is pinned, or if its trusted list is fresh. If no such anchor fits, and a list that could
//! have one is missing or stale, the answer is a doubt and not a refusal.

use crypto::issuer::IssuerKey;
use serde_json::Value;

use super::anchor::{Anchor, Identity, Role, Scope, TrustError};
use super::cache::{Cache, Validated};
use super::list::TrustedList;
use super::path::{PathError, validity_s};
use crate::signer::Signer;
use crate::status::{List, TrustAnchors};

/// Pinned anchors and trusted lists. Build a new one when a list changes; a clone of the pinned anchors is a start.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    anchors: Vec<Anchor>,
    lists: Vec<Listed>,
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

/// A key that may have signed a credential.
pub(crate) struct Issuer<'t> {
    pub(crate) key: IssuerKey,
    pub(crate) name: String,
    /// The certificates of its valid paths, with their anchors, its own first. If there is a doubt, the whole chain.
    pub(crate) certificates: Vec<Vec<u8>>,
    /// The anchors that make it trusted, pinned ones first. Empty if there is a doubt.
    anchors: Vec<&'t Anchor>,
    /// A missing or stale list that could make it trusted.
    pub(crate) doubt: Option<&'t Listed>,
    /// The list on which the trust rests, unless an anchor is pinned.
    pub(crate) list: Option<&'t Listed>,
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
        for certificate in anchors.certificates() {
            self.add_certificate(certificate, scope.clone(), None).owner = owner.map(str::to_owned);
        }
    }

    /// Pins a key for the SD-JWT VCs that have this `iss` and no certificate.
    pub fn pin_key(&mut self, issuer: &str, jwk: &Value, scope: &Scope) -> Result<(), TrustError> {
        let signer = Signer::of_jwk(jwk).filter(|_| jwk.get("d").is_none());
        let key = signer.ok_or(TrustError::Key)?.key;
        let identity = Identity::Key { issuer: issuer.to_owned(), key };
        self.anchors.push(Anchor { identity, scope: scope.clone(), entity: None, owner: None });
        Ok(())
    }

    /// Adds a trusted list with the time at which it was fetched, or `None` for a list that is not at hand. Its services
    /// get only those of their roles that `scope` has too.
    pub fn add_list(&mut self, name: &str, list: Option<(&TrustedList, u64)>, scope: &Scope) {
        for service in list.iter().flat_map(|(list, _)| &list.services) {
            let mut scope = scope.clone();
            scope.roles.retain(|role| service.roles.contains(role));
            let entity = Some((self.lists.len(), service.entity));
            self.add_certificate(&service.certificate, scope, entity);
        }
        self.lists.push(Listed {
            name: name.to_owned(),
            fetched_s: list.map(|(_, fetched_s)| fetched_s),
            next_update_s: list.map_or(0, |(list, _)| list.next_update_s()),
            scope: scope.clone(),
        });
    }

    fn add_certificate(
        &mut self,
        der: &[u8],
        scope: Scope,
        entity: Option<(usize, usize)>,
    ) -> &mut Anchor {
        let identity = Identity::Certificate { der: der.to_vec(), validity_s: validity_s(der) };
        let position = self.anchors.len();
        self.anchors.push(Anchor { identity, scope, entity, owner: None });
        self.cache = Cache::default();
        &mut self.anchors[position]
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
        self.anchors_of(&validated, purpose).map(drop)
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
                    certificates: Vec::new(),
                    anchors: vec![anchor],
                    doubt: None,
                    list: None,
                })
                .collect();
            return if issuers.is_empty() { Err(PathError::NoCertificate) } else { Ok(issuers) };
        }
        let validated = self.cache.validate(chain, &self.anchors, purpose.now_s)?;
        let (anchors, doubt) = match self.anchors_of(&validated, purpose) {
            Ok(anchors) => (anchors, None),
            Err(error) => (Vec::new(), Some(self.doubt(purpose).ok_or(error)?)),
        };
        let list = anchors.first().and_then(|anchor| self.list_of(anchor));
        let (key, name) = (validated.key.clone(), validated.name.clone());
        let mut certificates = if doubt.is_some() { chain } else { &chain[..1] }.to_vec();
        for (position, result) in &validated.results {
            let anchor = &self.anchors[*position];
            if let (Ok(path), Identity::Certificate { der, .. }) = (result, &anchor.identity)
                && self.counts(anchor, purpose)
            {
                certificates.extend(path.iter().map(|at| &chain[*at]).chain([der]).cloned());
            }
        }
        Ok(vec![Issuer { key, name, certificates, anchors, doubt, list }])
    }

    /// Checks that the signer of a status list has an anchor of the issuer's owner. Returns the trusted list on which
    /// that rests, if any.
    pub(crate) fn status_signer(
        &self,
        list: &List,
        issuer: &Issuer<'_>,
        purpose: Purpose<'_>,
    ) -> Result<Option<&Listed>, PathError> {
        let is_own = |anchor: &&Anchor| issuer.anchors.iter().any(|it| it.has_same_owner(anchor));
        if self.keys(purpose).any(|(anchor, _, key)| is_own(&anchor) && list.is_signed_by(key)) {
            return Ok(None);
        }
        let anchor = if list.chain().is_empty() && list.is_signed_by(&issuer.key) {
            // The credential has brought the chain that the list lacks.
            let is_same =
                |anchor: &Anchor| issuer.anchors.iter().any(|it| it.identity == anchor.identity);
            self.anchors.iter().find(|anchor| self.counts(anchor, purpose) && is_same(anchor))
        } else {
            let validated = self.cache.validate(list.chain(), &self.anchors, purpose.now_s)?;
            self.anchors_of(&validated, purpose)?.into_iter().find(is_own)
        };
        anchor.map(|anchor| self.list_of(anchor)).ok_or(PathError::UnknownAuthority)
    }

    /// The anchors that count and under which the chain is valid, pinned ones first. Never empty.
    fn anchors_of(
        &self,
        validated: &Validated,
        purpose: Purpose<'_>,
    ) -> Result<Vec<&Anchor>, PathError> {
        let (mut anchors, mut error) = (Vec::new(), &validated.otherwise);
        for (position, result) in &validated.results {
            let anchor = &self.anchors[*position];
            match result {
                _ if !self.counts(anchor, purpose) => {}
                Ok(_) => anchors.push(anchor),
                Err(found) => error = found,
            }
        }
        if anchors.is_empty() {
            return Err(error.clone());
        }
        if validated.is_for_readers && purpose.role != Role::Verifier {
            return Err(PathError::KeyUsage);
        }
        anchors.sort_by_key(|anchor| anchor.entity);
        Ok(anchors)
    }

    /// The pinned keys for a purpose, each with its anchor and its `iss`.
    fn keys(&self, purpose: Purpose<'_>) -> impl Iterator<Item = (&Anchor, &str, &IssuerKey)> {
        self.anchors.iter().filter_map(move |anchor| match &anchor.identity {
            Identity::Key { issuer, key } if self.counts(anchor, purpose) => {
                Some((anchor, issuer.as_str(), key))
            }
            _ => None,
        })
    }

    fn counts(&self, anchor: &Anchor, purpose: Purpose<'_>) -> bool {
        anchor.scope.covers(purpose.role, purpose.credential_type)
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
