//! The transaction log: who asked for which claims, and which copy they got. It has no values of claims.
//!
//! Each device writes its own reserved records, with one field for each entry. They have no body, so devices of every
//! scope store them. Except on a replica, an entry is a local change until the next push. The entries also tell which
//! copies are used.

use std::collections::BTreeMap;
use std::ops::Deref;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sync::record::{Conflict, Record};
use types::MemberId;

use crate::credential::Moment;
use crate::error::{Refusal, Result};
use crate::wallet::api::handles::Credentials;
use crate::wallet::exchange::connection::ERASED_NOTE;
use crate::wallet::{PAGES, Wallet};

const PAGE_ENTRIES: usize = 100;

/// One request of a verifier that the user has answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogEntry {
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

/// The entries of a record by id, also those that a merge has set aside. Other records have none.
pub(in crate::wallet) fn entries(record: &Record) -> BTreeMap<String, LogEntry> {
    if !record.name.starts_with(PAGES) {
        return BTreeMap::new();
    }
    let aside = record.conflicts.iter().filter_map(Conflict::record).flat_map(|page| page.fields);
    let parse = |(id, entry): (String, String)| Some((id, serde_json::from_str(&entry).ok()?));
    aside.chain(record.fields.clone()).filter_map(parse).collect()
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

    /// Adds an entry, or replaces the one with this id. Ids sort by time.
    pub(crate) fn log_presentation(&mut self, id: &str, entry: &LogEntry) -> Result<()> {
        for number in 1_u64.. {
            let name = format!("{PAGES}/{}/{number}", self.device());
            let mut page = self.find_record(&name)?.unwrap_or_else(|| Record::new(PAGES, name, []));
            if page.fields.len() < PAGE_ENTRIES || page.fields.contains_key(id) {
                page.fields.insert(id.to_owned(), json!(entry).to_string());
                return self.put_any(page);
            }
        }
        Ok(())
    }

    fn log_entries(&self) -> Result<BTreeMap<String, LogEntry>> {
        let records = self.readable_records()?.filter_map(|info| info.record);
        Ok(records.flat_map(|record| entries(&record)).collect())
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
