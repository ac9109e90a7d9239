//! The transaction log: who asked for which claims, and which copy they got. It has no values of claims.
//!
//! Each device writes its own reserved records, with one field for each entry. They have no body, so devices of every
//! scope store them. Except on a replica, an entry is a local change until the next push. The entries also tell which
//! copies are used.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::MemberId;

use crate::credential::Moment;
use crate::error::{Refusal, Result};
use crate::wallet::Wallet;
use crate::wallet::api::handles::Credentials;
use crate::wallet::exchange::connection::ERASED_NOTE;

mod deletion;
mod index;
mod page;
#[cfg(test)]
mod tests;

/// One request of a verifier that the user has answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogEntry {
    /// Names the entry for [`crate::SharedWallet::delete_transactions`], on all devices. It is not serialized.
    #[serde(skip)]
    pub id: String,
    /// Unix seconds, by the clock of the device.
    pub time_s: u64,
    /// The device that answered.
    #[serde(with = "as_text")]
    pub device: MemberId,
    /// The verifier's client id.
    pub verifier: String,
    /// The name in the verifier's certificate.
    pub verifier_name: Option<String>,
    /// Whether the device trusted that certificate.
    pub is_trusted: bool,
    /// Whether the claims left the device.
    pub outcome: Outcome,
    /// The credentials that were chosen for the request.
    pub credentials: Vec<Logged>,
}

/// The end of a presentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The verifier has taken the response.
    Sent,
    /// The user has refused, and no claim has left.
    Declined,
    /// The verifier has got the claims, and has answered with an error.
    Failed,
    /// No answer came, so the verifier may have the claims.
    Unknown,
}

/// A credential in a [`LogEntry`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Logged {
    /// `vct` or `docType`.
    pub credential_type: String,
    /// The credential's issuer.
    pub issuer: String,
    /// Paths of the claims about the holder.
    pub claims: Vec<String>,
    /// Id of the issue, and index of the copy in it.
    pub(crate) copy: Option<(String, usize)>,
}

mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::MemberId;

    pub(super) fn serialize<S: Serializer>(id: &MemberId, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(id)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<MemberId, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

impl Wallet {
    pub(super) fn knows_of_erasure(&self) -> Result<bool> {
        Ok(self.known()?.membership.erased() || self.local.note(ERASED_NOTE)? == Some(true))
    }

    /// Fails if this device knows that it is revoked, or that the wallet is erased. Works offline.
    pub(crate) fn check_active(&self) -> Result<()> {
        if self.knows_of_erasure()? {
            Err(Refusal::Erased.into())
        } else if self.local.is_revoked()?
            || self.known()?.membership.active(&self.device()).is_none()
        {
            Err(Refusal::NotActive(self.device()).into())
        } else {
            Ok(())
        }
    }

    /// The entries as transactions of TS10, section 3.1. A request does not state the verifier's legal identifier.
    pub(super) fn presentations_for_migration(&self) -> Result<Vec<Value>> {
        let transaction = |(id, entry): (String, LogEntry)| {
            let claims = |logged: &Logged| json!({ "credentialIdentifier": logged.credential_type, "claims": logged.claims });
            let requested = Vec::from_iter(entry.credentials.iter().map(claims));
            let (presented, reason) = match entry.outcome {
                Outcome::Sent => (&requested[..], None),
                Outcome::Declined => (&[][..], Some("the user declined")),
                Outcome::Failed => (&requested[..], Some("the verifier refused the response")),
                Outcome::Unknown => (&requested[..], Some("the verifier did not answer")),
            };
            let name = entry.verifier_name.as_ref().unwrap_or(&entry.verifier);
            let mut presentation = json!({
                "interactingPartyIdentifier": { "type": "urn:holdfast:client-id", "identifier": entry.verifier },
                "interactingPartyType": "ServiceProvider",
                "interactingPartyName": { "lang": "und", "content": name },
                "listOfClaimsRequested": requested,
                "listOfClaimsPresented": presented,
            });
            if let Some(reason) = reason {
                presentation["reasonOfNoncompletion"] = reason.into();
            }
            json!({
                "transactionIdentifier": id,
                "time": Moment::from_unix_s(entry.time_s as i64).map(|time| time.to_string()),
                "transactionType": "Presentation",
                "transactionResult": if reason.is_none() { "Completed" } else { "NotCompleted" },
                "presentation": presentation,
            })
        };
        Ok(self.log_entries()?.into_iter().map(transaction).collect())
    }
}

impl<W: Deref<Target = Wallet>> Credentials<W> {
    /// The presentations of all devices, oldest first. Those of other devices arrive after their next push.
    pub fn transactions(&self) -> Result<Vec<LogEntry>> {
        Ok(self.wallet.log_entries()?.into_values().collect())
    }
}
