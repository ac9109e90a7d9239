//! The verdict on a response. It has no signature, salt, key or index. The dates of a credential can link two
//! presentations, unless its issuer rounds them.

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
    /// URIs of CRLs that certificates name, and that the verifier does not fetch.
    pub unchecked_crls: Vec<String>,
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
        let (credentials, lists, unchecked_crls, wanted) = Default::default();
        Self {
            result: reason.outcome(),
            reason,
            message,
            credentials,
            lists,
            unchecked_crls,
            wanted,
        }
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
    /// The country in that certificate.
    pub issuer_country: Option<String>,
    /// `None` for a pinned key.
    pub anchor: Option<AnchorUse>,
    /// Start of the validity period, or else the time of issuance, in Unix seconds.
    pub valid_from: Option<i64>,
    /// End of the validity period, in Unix seconds.
    pub valid_until: Option<i64>,
    /// The requested claims, and no others.
    pub claims: Value,
    /// Claims paths of the requested arrays and objects that may have more content than `claims` shows. The wallet has
    /// withheld it, or the issuer has added decoys.
    pub withheld: Vec<Value>,
}

/// The certificate under which an issuer is trusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct AnchorUse {
    /// The name of its subject.
    pub name: String,
    /// The country of its subject.
    pub country: Option<String>,
    /// Its SHA-256, in hexadecimal.
    pub fingerprint: String,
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
    /// A certificate revocation list.
    Crl,
}
