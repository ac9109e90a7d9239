//! Trust anchors, and the roles and credential types to which they are bound.

use std::ops::Range;

use crypto::issuer::IssuerKey;
use serde::{Deserialize, Serialize};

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
    #[error("the JWK is not a public key on P-256, P-384 or Ed25519")]
    Key,
}

#[derive(Clone, Debug)]
pub(super) struct Anchor {
    pub(super) identity: Identity,
    pub(super) scope: Scope,
    /// Positions of the trusted list, and of the entity in it. `None` for a pinned anchor.
    pub(super) entity: Option<(usize, usize)>,
    /// The name that ties pinned anchors together.
    pub(super) owner: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Identity {
    Certificate { der: Vec<u8>, validity_s: Range<u64> },
    Key { issuer: String, key: IssuerKey },
}

impl Anchor {
    /// Whether both are the same certificate, keys of one issuer, services of one entity, or pinned for one owner.
    pub(super) fn has_same_owner(&self, other: &Self) -> bool {
        match (&self.identity, &other.identity) {
            (Identity::Key { issuer, .. }, Identity::Key { issuer: other, .. }) => issuer == other,
            (one, another) => {
                one == another
                    || self.entity.is_some() && self.entity == other.entity
                    || self.owner.is_some() && self.owner == other.owner
            }
        }
    }
}
