//! The verdict on a response. It has no signature, salt, key or index that could link two presentations.

use std::fmt;

use serde::Serialize;
use serde_json::Value;

use super::reason::{Outcome, Reason};
use crate::claim::one_line;

/// Characters of the detail in a message.
const DETAIL_MAX: usize = 300;

/// The result of a verification.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Verdict {
    /// Valid, invalid or unknown.
    pub result: Outcome,
    /// The reason for the result.
    pub reason: Reason,
    /// The reason for a support person. It contains no claim.
    pub message: String,
    /// The credentials. Empty unless the result is valid.
    pub credentials: Vec<Accepted>,
    /// The lists that were used, each once.
    pub lists: Vec<ListUse>,
    /// URIs of missing or stale status lists. Only trusted issuers name them. Fetch them, and verify again.
    #[serde(skip)]
    pub wanted: Vec<String>,
}

impl Verdict {
    /// A verdict without credentials and lists. The detail follows the reason's sentence, cut to one short line.
    pub fn refusal(reason: Reason, detail: Option<&str>) -> Self {
        let mut message = reason.sentence().to_owned();
        if let Some(detail) = detail {
            let end = detail.char_indices().nth(DETAIL_MAX).map_or(detail.len(), |(at, _)| at);
            message = format!("{message} ({})", one_line(&detail[..end]));
        }
        let (credentials, lists, wanted) = Default::default();
        Self { result: reason.outcome(), reason, message, credentials, lists, wanted }
    }
}

/// A valid credential.
#[derive(Clone, Serialize)]
#[non_exhaustive]
pub struct Accepted {
    /// The id of the credential query that it answers.
    pub query_id: String,
    /// `dc+sd-jwt` or `mso_mdoc`.
    pub format: &'static str,
    /// `vct` or `docType`.
    #[serde(rename = "type")]
    pub credential_type: String,
    /// The name in the issuer's validated certificate, or the `iss` of its pinned key.
    pub issuer: String,
    /// The requested claims, and no others.
    pub claims: Value,
}

impl fmt::Debug for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Accepted").field("query_id", &self.query_id).finish_non_exhaustive()
    }
}

/// A list on which a verdict rests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ListUse {
    /// The kind of list.
    pub kind: ListKind,
    /// Its address.
    pub uri: String,
    /// Seconds since its origin last delivered or confirmed it.
    pub age_s: u64,
}

/// The kind of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ListKind {
    /// A Token Status List.
    StatusList,
    /// A list of trusted entities.
    TrustedList,
}
