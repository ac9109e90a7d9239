//! Trust anchors, and the roles and credential types to which they are bound.

use std::sync::Arc;

use crypto::issuer::VerifyingKey;
use serde::{Deserialize, Serialize};

use crate::x509::info::CertificateInfo;

/// The purpose for which an anchor is trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    /// Signs credentials.
    Issuer,
    /// Signs the status lists of the credentials under the same anchor, or under another of its owner.
    StatusSigner,
    /// Signs presentation requests, with an access certificate.
    Verifier,
}

/// The roles and credential types of an anchor. An ordinary issuer is [`Role::Issuer`] and [`Role::StatusSigner`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// The roles.
    pub roles: Vec<Role>,
    /// Values of `vct` or `docType`, compared exactly. `*` stands for all.
    pub types: Vec<String>,
}

impl Scope {
    pub(super) fn covers(&self, role: Role, credential_type: &str) -> bool {
        self.roles.contains(&role)
            && self.types.iter().any(|name| name == "*" || name == credential_type)
    }
}

/// A rule for signers that a verifier can waive for an anchor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Rule {
    /// A driving licence, its signer and its authority have the same country and jurisdiction.
    Country,
    /// If the signer of a driving licence has extended key usages, that for licences is among them.
    KeyUsage,
    /// An mdoc was signed while the certificate of its signer was valid.
    SigningTime,
    /// No certificate on the path is in the CRL that it names.
    Crl,
}

/// All conditions under which an anchor is trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Terms {
    /// Its roles and credential types.
    pub scope: Scope,
    /// An anchor may certify the status lists for the other anchors of its owner.
    pub owner: Option<String>,
    /// The rules that its signers need not keep.
    pub waived: Vec<Rule>,
}

impl From<&Scope> for Terms {
    fn from(scope: &Scope) -> Self {
        Self { scope: scope.clone(), owner: None, waived: Vec::new() }
    }
}

/// A trusted list or a key that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrustError {
    /// A list in XML.
    #[error(
        "XML trusted lists (ETSI TS 119 612) are not supported; use a list in JSON (ETSI TS 119 602), or pin its certificates"
    )]
    Xml,
    /// A damaged list, or another document.
    #[error("not a list of trusted entities in a JWS: {0}")]
    Malformed(String),
    /// No pinned certificate verifies the signature.
    #[error(
        "the trusted list is not signed by its pinned signer; check whether the signer has changed"
    )]
    UnknownSigner,
    /// A list that a newer one has replaced.
    #[error("the trusted list has the sequence number {found}, and is older than the known {held}")]
    Older {
        /// The number in the list.
        found: u64,
        /// The highest number so far.
        held: u64,
    },
    /// An unusable JWK.
    #[error("the JWK is not a public key on P-256, P-384, P-521 or Ed25519")]
    Key,
}

#[derive(Clone, Debug)]
pub(super) struct Anchor {
    pub(super) identity: Identity,
    pub(super) terms: Terms,
    /// Positions of the trusted list, and of the entity in it. `None` for a pinned anchor.
    pub(super) entity: Option<(usize, usize)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Identity {
    Certificate(Arc<CertificateInfo>),
    Key { issuer: String, key: VerifyingKey },
}

impl Anchor {
    /// Whether both are the same certificate, keys of one issuer, services of one entity, or pinned for one owner.
    pub(super) fn has_same_owner(&self, other: &Self) -> bool {
        match (&self.identity, &other.identity) {
            (Identity::Key { issuer, .. }, Identity::Key { issuer: other, .. }) => issuer == other,
            (one, another) => {
                one == another
                    || self.entity.is_some() && self.entity == other.entity
                    || self.terms.owner.is_some() && self.terms.owner == other.terms.owner
            }
        }
    }
}
