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

pub use crate::parsed::Reference;
pub use anchors::TrustAnchors;
pub use list::{INFLATED_MAX, List, TOKEN_MAX};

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
    pub(crate) fn of_entry(entry: u8) -> Option<Self> {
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
        let (uri, index) = self.list_entry()?;
        if list.subject() != uri {
            return Err("the status list is another one than the credential names".into());
        }
        if list.has_expired(now_s) {
            return Err("the status list has expired".into());
        }
        let entry = list.entry(index).ok_or("the status list has no entry for the credential")?;
        let check = Check::of_entry(entry)
            .ok_or_else(|| format!("the issuer gives it the status {entry}"))?;
        if !list.is_tied_to(self.issuer_signer(), anchors) {
            let status =
                if check.is_outdated { "changed".into() } else { check.status.to_string() };
            return Err(format!(
                "an unverified list says {status}: its signer cannot be tied to the issuer; add the issuer's trust anchor"
            ));
        }
        Ok(check)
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
