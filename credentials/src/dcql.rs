//! The Digital Credentials Query Language (OpenID4VP 1.0, sections 6 and 7), for wallets and verifiers.
//!
//! Both sides match a credential with the same code. Wallets ignore unknown members. A query for another format, or for
//! another kind of authority than `aki`, is valid and matches nothing. Types match exactly, without inheritance.

mod matching;
pub(crate) mod path;
mod sets;

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::claim::excerpt;
use crate::error::shown;
use crate::format::Format;

pub use matching::{Content, Matched, Mismatch};
use path::{Path, Step};
pub use sets::{Unsatisfied, VpToken};

/// Maximum number of credential queries, of sets, and of options in a set.
const QUERIES_MAX: usize = 32;
/// Maximum number of claims of a credential query, and of the entries of other lists.
const LIST_MAX: usize = 128;
const PATH_MAX: usize = 16;
const ID_MAX: usize = 128;
/// The kind of authority that names an authority key identifier.
const AKI: &str = "aki";

/// A query that breaks a rule or a limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the DCQL query is refused: {0}")]
pub struct QueryError(String);

/// A valid query.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct Query(Members);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Members {
    credentials: Vec<CredentialQuery>,
    #[serde(skip_serializing_if = "Option::is_none")]
    credential_sets: Option<Vec<CredentialSet>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct CredentialSet {
    options: Vec<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    required: Option<bool>,
}

/// The part of a query that asks for one credential.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CredentialQuery {
    id: String,
    format: String,
    meta: Meta,
    #[serde(skip_serializing_if = "Option::is_none")]
    multiple: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    require_cryptographic_holder_binding: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trusted_authorities: Option<Vec<Authorities>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    claims: Option<Vec<ClaimQuery>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    claim_sets: Option<Vec<Vec<String>>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Meta {
    #[serde(skip_serializing_if = "Option::is_none")]
    vct_values: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    doctype_value: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Authorities {
    r#type: String,
    values: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct ClaimQuery {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    path: Path,
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<Vec<Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    intent_to_retain: Option<bool>,
}

impl Query {
    /// Reads and validates a query. The caller limits the size of its JSON.
    pub fn parse(json: &Value) -> Result<Self, QueryError> {
        let members = Members::deserialize(json).map_err(|error| excerpt(&error.to_string()));
        members.and_then(|members| members.validate().map(|()| Self(members))).map_err(QueryError)
    }

    /// As [`parse`](Self::parse), for a verifier's own query, in which a misspelt member would drop a condition.
    pub fn parse_strict(json: &Value) -> Result<Self, QueryError> {
        let query = Self::parse(json)?;
        let Some(pointer) = first_dropped(json, &serde_json::json!(query)) else {
            return Ok(query);
        };
        Err(QueryError(format!("the member {} is unknown or null", excerpt(&pointer))))
    }

    /// Fails if a part of the query can never match here. A verifier calls this before it asks a wallet.
    pub fn require_supported(&self) -> Result<(), QueryError> {
        for query in self.credentials() {
            let authorities = query.trusted_authorities.iter().flatten();
            let (what, found, supported) = match authorities.map(|a| &a.r#type).find(|t| *t != AKI)
            {
                _ if query.format().is_none() => ("format", &query.format, "dc+sd-jwt or mso_mdoc"),
                Some(kind) => ("type of trusted_authorities", kind, AKI),
                None => continue,
            };
            let found = shown(found);
            return Err(QueryError(format!(
                "the {what} {found} is not supported; use {supported}"
            )));
        }
        Ok(())
    }

    /// The credential queries, in the verifier's order.
    pub fn credentials(&self) -> &[CredentialQuery] {
        &self.0.credentials
    }

    /// Finds a credential query by its id.
    pub fn credential(&self, id: &str) -> Option<&CredentialQuery> {
        self.credentials().iter().find(|query| query.id == id)
    }
}

impl Members {
    fn validate(&self) -> Result<(), String> {
        check_length("credentials", Some(&self.credentials), QUERIES_MAX)?;
        let ids = distinct_ids(self.credentials.iter().map(|query| &query.id))?;
        for query in &self.credentials {
            query.validate().map_err(|problem| format!("in {}, {problem}", shown(&query.id)))?;
        }
        check_length("credential_sets", self.credential_sets.as_ref(), QUERIES_MAX)?;
        let mut sets = self.credential_sets.iter().flatten();
        sets.try_for_each(|set| check_options("options", Some(&set.options), &ids))
    }
}

impl CredentialQuery {
    /// The name under which the response has the presentations.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The requested format; `None` unless it is SD-JWT VC or mdoc.
    pub fn format(&self) -> Option<Format> {
        [Format::SdJwtVc, Format::Mdoc].into_iter().find(|format| format.kind() == self.format)
    }

    /// The accepted values of `vct` or `docType`.
    pub fn types(&self) -> &[String] {
        match self.format() {
            Some(Format::Mdoc) => self.meta.doctype_value.as_slice(),
            _ => self.meta.vct_values.as_deref().unwrap_or_default(),
        }
    }

    /// Whether the response may have several presentations.
    pub fn allows_multiple(&self) -> bool {
        self.multiple.unwrap_or(false)
    }

    /// Whether the holder must prove the key of the credential.
    pub fn requires_binding(&self) -> bool {
        self.require_cryptographic_holder_binding.unwrap_or(true)
    }

    fn validate(&self) -> Result<(), String> {
        if self.format().is_some() && self.types().is_empty() {
            return Err("meta needs vct_values for dc+sd-jwt, or doctype_value for mso_mdoc".into());
        }
        check_length("vct_values", self.meta.vct_values.as_ref(), LIST_MAX)?;
        check_length("trusted_authorities", self.trusted_authorities.as_ref(), QUERIES_MAX)?;
        for authorities in self.trusted_authorities.iter().flatten() {
            check_length("values", Some(&authorities.values), LIST_MAX)?;
        }
        check_length("claims", self.claims.as_ref(), LIST_MAX)?;
        let is_plain = |value: &Value| {
            value.is_string() || value.is_boolean() || value.is_i64() || value.is_u64()
        };
        for claim in self.claims.iter().flatten() {
            check_length("path", Some(&claim.path), PATH_MAX)?;
            check_length("values", claim.values.as_ref(), LIST_MAX)?;
            if !claim.values.iter().flatten().all(is_plain) {
                return Err("values may be strings, integers and Booleans only".into());
            }
            let is_element = matches!(claim.path[..], [Step::Name(_), Step::Name(_)]);
            if self.format() == Some(Format::Mdoc) && !is_element {
                return Err("a path of an mdoc must be a name space and an element".into());
            }
            if self.claim_sets.is_some() && claim.id.is_none() {
                return Err("claim_sets needs an id in every claim".into());
            }
        }
        let ids = distinct_ids(self.claims.iter().flatten().filter_map(|claim| claim.id.as_ref()))?;
        check_options("claim_sets", self.claim_sets.as_ref(), &ids)
    }
}

/// A JSON pointer to the first member that `given` has and `kept` lacks.
fn first_dropped(given: &Value, kept: &Value) -> Option<String> {
    match given {
        Value::Object(members) => members.iter().find_map(|(name, given)| {
            let rest =
                kept.get(name).map_or(Some(String::new()), |kept| first_dropped(given, kept));
            Some(format!("/{name}{}", rest?))
        }),
        Value::Array(elements) => (elements.iter().enumerate())
            .find_map(|(at, given)| Some(format!("/{at}{}", first_dropped(given, &kept[at])?))),
        _ => None,
    }
}

fn check_length<T>(name: &str, list: Option<&Vec<T>>, max: usize) -> Result<(), String> {
    let fits = list.is_none_or(|list| (1..=max).contains(&list.len()));
    if fits { Ok(()) } else { Err(format!("{name} must have 1 to {max} entries")) }
}

fn distinct_ids<'q>(ids: impl Iterator<Item = &'q String>) -> Result<HashSet<&'q String>, String> {
    let is_allowed = |letter: u8| letter.is_ascii_alphanumeric() || b"_-".contains(&letter);
    let mut seen = HashSet::new();
    for id in ids {
        if !(1..=ID_MAX).contains(&id.len()) || !id.bytes().all(is_allowed) {
            return Err(format!(
                "the id {} must be 1 to {ID_MAX} letters, digits, _ or -",
                shown(id)
            ));
        }
        if !seen.insert(id) {
            return Err(format!("the id {} occurs twice", shown(id)));
        }
    }
    Ok(seen)
}

/// Checks alternatives, each of which is a list of ids.
fn check_options(
    name: &str,
    options: Option<&Vec<Vec<String>>>,
    ids: &HashSet<&String>,
) -> Result<(), String> {
    check_length(name, options, QUERIES_MAX)?;
    for option in options.into_iter().flatten() {
        check_length(&format!("each list in {name}"), Some(option), LIST_MAX)?;
        if let Some(id) = option.iter().find(|id| !ids.contains(id)) {
            return Err(format!("{name} names the unknown id {}", shown(id)));
        }
    }
    Ok(())
}
