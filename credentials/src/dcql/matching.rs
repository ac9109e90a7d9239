//! Matches one credential against one credential query (OpenID4VP 1.0, 6.4.1).
//!
//! `trusted_authorities` is compared with the identifiers that the certificates state. A verifier must therefore
//! leave only the certificates of the validated path in the [`Content`].

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;

use serde_json::Value;
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

use super::path::{self, Path, Step};
use super::{AKI, ClaimQuery, CredentialQuery};
use crate::claim::excerpt;
use crate::encoding::to_base64url;
use crate::format::Format;

/// The facts about a credential that a query can ask for.
#[derive(Clone)]
#[non_exhaustive]
pub struct Content {
    /// SD-JWT VC or mdoc.
    pub format: Format,
    /// `vct` or `docType`.
    pub credential_type: String,
    /// In a wallet, whether the credential has a key that can sign. In a verifier, whether that key has signed.
    pub is_bound: bool,
    /// The issuer's certificates in DER, the signer's first. Empty if the credential has none.
    pub chain: Vec<Vec<u8>>,
    pub(crate) claims: Value,
}

impl Content {
    /// All claims: the payload of an SD-JWT, or the elements of an mdoc by name space, with bytes in base64url.
    pub fn claims(&self) -> Value {
        path::prune(&self.claims, &mut Path::new(), &|_| true)
    }

    fn authority_key_ids(&self) -> Vec<String> {
        let key_id = |der: &Vec<u8>| {
            let (_, certificate) = X509Certificate::from_der(der).ok()?;
            certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(authority) => {
                    Some(to_base64url(authority.key_identifier.as_ref()?.0))
                }
                _ => None,
            })
        };
        self.chain.iter().filter_map(key_id).collect()
    }
}

/// Omits the claims.
impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Content({:?}, {:?})", self.format, self.credential_type)
    }
}

/// Why a credential does not match. Paths come from the query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[non_exhaustive]
pub enum Mismatch {
    #[error("the credential has another format than the requested one")]
    Format,
    #[error("the credential has another type than the requested one")]
    Type,
    #[error("the request needs a credential that is bound to a P-256 key of its holder")]
    Binding,
    #[error("the credential's issuer is under none of the requested authorities")]
    Authority,
    #[error("the request names its authorities by {0}, which cannot be checked here")]
    AuthorityKind(String),
    #[error("the requested claim {0} is missing")]
    Claim(String),
    #[error("the claim {0} has none of the requested values")]
    Value(String),
}

/// The claims that a query selects in a credential.
pub struct Matched<'c> {
    claims: &'c Value,
    paths: BTreeSet<Path>,
}

impl Matched<'_> {
    /// The selected claims and no others, nested as in [`Content::claims`]. Arrays have the selected elements only.
    pub fn to_json(&self) -> Value {
        path::prune(self.claims, &mut Path::new(), &|path| self.needs(path))
    }

    /// The paths of the requested arrays and objects that have signed digests without a disclosure.
    pub(crate) fn withheld(&self) -> Vec<Value> {
        let (mut found, mut next) = (BTreeSet::new(), vec![(Path::new(), self.claims)]);
        while let Some((path, value)) = next.pop() {
            let below = |(step, child)| ([&path[..], &[step]].concat(), child);
            let (needed, dropped): (Vec<_>, Vec<_>) =
                path::children(value).map(below).partition(|(path, _)| self.needs(path));
            next.extend(needed);
            // An element may be dropped because its requested member is withheld.
            let has_gap = || {
                path::is_incomplete(value) || dropped.iter().any(|(_, it)| path::hides_content(it))
            };
            // A query for one member of an object misses none of the others.
            if (value.is_array() || self.selects_all_of(&path)) && has_gap() {
                found.insert(path);
            }
        }
        found.iter().map(|path| serde_json::json!(path)).collect()
    }

    fn selects_all_of(&self, path: &[Step]) -> bool {
        (1..=path.len()).any(|length| self.paths.contains(&path[..length]))
    }

    /// Whether the value at this path is selected, contains a selected one, or is a part of one.
    pub(crate) fn needs(&self, path: &[Step]) -> bool {
        let mut after = self.paths.range::<[Step], _>((Bound::Included(path), Bound::Unbounded));
        after.next().is_some_and(|selected| selected.starts_with(path)) || self.selects_all_of(path)
    }
}

/// Omits the values.
impl fmt::Debug for Matched<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.paths).finish()
    }
}

impl CredentialQuery {
    /// Selects the requested claims: all of them, or the first of the `claim_sets` that the credential has. If it has
    /// none, the error is that of the first. A query without claims selects none.
    pub fn matches<'c>(&self, content: &'c Content) -> Result<Matched<'c>, Mismatch> {
        if self.format() != Some(content.format) {
            return Err(Mismatch::Format);
        }
        if !self.types().contains(&content.credential_type) {
            return Err(Mismatch::Type);
        }
        if self.requires_binding() && !content.is_bound {
            return Err(Mismatch::Binding);
        }
        if let Some(authorities) = &self.trusted_authorities {
            let key_ids = content.authority_key_ids();
            let of_aki = authorities.iter().filter(|authorities| authorities.r#type == AKI);
            if !of_aki.flat_map(|authorities| &authorities.values).any(|id| key_ids.contains(id)) {
                let other = authorities.iter().find(|authorities| authorities.r#type != AKI);
                return Err(other.map_or(Mismatch::Authority, |it| {
                    Mismatch::AuthorityKind(excerpt(&it.r#type))
                }));
            }
        }
        let claims = self.claims.iter().flatten();
        let found: Vec<_> = claims.map(|claim| (claim, claim.select(&content.claims))).collect();
        let gather = |set: Option<&Vec<String>>| -> Result<Matched<'c>, Mismatch> {
            let mut paths = BTreeSet::new();
            for (claim, selected) in &found {
                if set.is_none_or(|set| claim.id.as_ref().is_some_and(|id| set.contains(id))) {
                    paths.extend(selected.clone()?);
                }
            }
            Ok(Matched { claims: &content.claims, paths })
        };
        let mut sets = self.claim_sets.iter().flatten();
        gather(sets.next())
            .or_else(|error| sets.find_map(|set| gather(Some(set)).ok()).ok_or(error))
    }
}

impl ClaimQuery {
    fn select(&self, claims: &Value) -> Result<Vec<Path>, Mismatch> {
        let name = || excerpt(&path::show(&self.path));
        let mut selected = path::select(claims, &self.path);
        if selected.is_empty() {
            return Err(Mismatch::Claim(name()));
        }
        selected.retain(|(_, value)| self.values.as_ref().is_none_or(|all| all.contains(value)));
        if selected.is_empty() {
            return Err(Mismatch::Value(name()));
        }
        Ok(selected.into_iter().map(|(path, _)| path).collect())
    }
}
