//! The status of a credential: its validity period, and its entry in a Token Status List (draft 21), as JWT or CWT.
//!
//! A list must be signed by the key of the credential, or under the same certificate authority. So the cluster can
//! withhold a list, or serve an old one until it expires, and cannot change one. Conforming issuers leave the authority
//! out of their chains, so the app names it as a trust anchor. Any other list gives unknown.

mod anchors;
mod list;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::import::Item;
use crate::signer::Signer;
use crate::x509::path::PathError;

pub use crate::parsed::Reference;
pub use anchors::TrustAnchors;
pub use list::{INFLATED_MAX, List, MEDIA_TYPES, TOKEN_MAX};

/// Whether a credential can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Within its validity period, and not withdrawn.
    Valid,
    /// After its validity period.
    Expired,
    /// Withdrawn for now.
    Suspended,
    /// Withdrawn for good.
    Revoked,
    /// The note of the check says why.
    Unknown,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Check {
    /// The status.
    pub status: Status,
    /// When the issuer was asked, in Unix seconds. `None` if no list was read.
    pub time_s: Option<u64>,
    /// Why the status is unknown or uncertain.
    pub note: Option<String>,
    /// Whether the issuer says that the credential has changed and needs renewal. The status is then unknown.
    #[serde(default)]
    pub is_outdated: bool,
}

impl Check {
    /// A status that no list has confirmed.
    pub fn new(status: Status) -> Self {
        Self { status, time_s: None, note: None, is_outdated: false }
    }

    /// An unknown status, with the reason for the user.
    pub fn unknown(reason: impl fmt::Display) -> Self {
        Self { note: Some(reason.to_string()), ..Self::new(Status::Unknown) }
    }

    /// The meaning of an entry in a list. `None` if it has none that we know.
    fn of_entry(entry: u8) -> Option<Self> {
        Some(match entry {
            0 => Self::new(Status::Valid),
            1 => Self::new(Status::Revoked),
            2 => Self::new(Status::Suspended),
            // The draft leaves these two to applications. Italy's wallet uses them for updates.
            3 | 15 => Self {
                is_outdated: true,
                ..Self::unknown("the issuer has changed the credential; renew it")
            },
            _ => return None,
        })
    }
}

/// Why a list gives a credential no status.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoStatus {
    #[error("the status list is another one than the credential names")]
    OtherList,
    #[error("the status list has expired")]
    Stale,
    #[error("the status list is not valid yet")]
    Premature,
    #[error(transparent)]
    Untrusted(PathError),
    #[error("the status list has no entry for the credential")]
    NoEntry,
    #[error("the issuer gives it the status {0}")]
    UnknownValue(u8),
}

impl List {
    /// The status of an entry, for wallets and verifiers. Each brings its judgement of the `signer`, and says whether
    /// its copy `is_too_old`.
    pub(crate) fn evaluate(
        &self,
        (uri, index): (&str, u64),
        signer: Result<(), PathError>,
        is_too_old: bool,
        now_s: u64,
    ) -> Result<Check, NoStatus> {
        let entry = self.entry(index).ok_or(NoStatus::NoEntry);
        let check = entry.and_then(|it| Check::of_entry(it).ok_or(NoStatus::UnknownValue(it)));
        match signer.map_err(NoStatus::Untrusted).and(check) {
            _ if self.subject() != uri => Err(NoStatus::OtherList),
            // A revocation is final, so even a stale list proves it.
            Ok(check) if check.status == Status::Revoked => Ok(check),
            _ if is_too_old || self.has_expired(now_s) => Err(NoStatus::Stale),
            _ if self.is_premature(now_s) => Err(NoStatus::Premature),
            check => check,
        }
    }
}

impl Item {
    /// Where the issuer publishes the status of the credential, if it does.
    pub fn status_reference(&self) -> Option<&Reference> {
        self.parsed()?.status.as_ref()
    }

    /// Looks the credential up in the token of its list. The error is for the user.
    pub fn look_up(
        &self,
        token: &[u8],
        anchors: &TrustAnchors,
        now_s: u64,
    ) -> Result<Check, String> {
        self.list_entry()?;
        self.look_up_in(&self.read_list(token)?, anchors, now_s)
    }

    /// Reads the token of the credential's list, for this credential and for others that name the same list. Unlike
    /// [`List::read`], it also tries the key that signed the credential.
    pub fn read_list(&self, token: &[u8]) -> Result<List, String> {
        List::read_as(token, self.issuer_signer(), INFLATED_MAX)
    }

    /// Looks the credential up in its list. The error is for the user.
    pub fn look_up_in(
        &self,
        list: &List,
        anchors: &TrustAnchors,
        now_s: u64,
    ) -> Result<Check, String> {
        let entry = self.list_entry()?;
        let evaluate = |signer| list.evaluate(entry, signer, false, now_s);
        let untrusted = match evaluate(list.tie_to(self.issuer_signer(), anchors, now_s)) {
            Err(NoStatus::Untrusted(error)) => error,
            check => return check.map_err(|error| error.to_string()),
        };
        let check = evaluate(Ok(())).map_err(|error| error.to_string())?;
        let status = if check.is_outdated { "changed".into() } else { check.status.to_string() };
        let cause = match untrusted.lacks_anchor() {
            true => "add the issuer's trust anchor".to_owned(),
            false => untrusted.to_string(),
        };
        Err(format!(
            "an unverified list says {status}: its signer cannot be tied to the issuer; {cause}"
        ))
    }

    fn list_entry(&self) -> Result<(&str, u64), String> {
        match self.status_reference() {
            Some(Reference::List { uri, index }) => Ok((uri, *index)),
            _ => Err("the credential names no status list".into()),
        }
    }

    fn issuer_signer(&self) -> Option<&Signer> {
        self.parsed()?.signer.as_ref()
    }
}
