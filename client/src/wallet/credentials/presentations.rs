//! The transaction log: who asked for which claims, and which copy they got. It has no values of claims.
//!
//! Each device writes its own reserved records, with one field for each entry. They have no body, so devices of every
//! scope store them. Except on a replica, an entry is a local change until the next push. The entries also tell which
//! copies are used.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sync::record::Record;

use crate::credential::Moment;
use crate::credential::log::{LogEntry, Logged, Outcome, Page};
use crate::error::{Refusal, Result};
use crate::naming::PAGES;
use crate::wallet::credentials::CredentialStore;
use crate::wallet::exchange::connection::ERASED_NOTE;

mod index;
#[cfg(test)]
mod tests;

impl CredentialStore<'_> {
    pub(super) fn knows_of_erasure(&self) -> Result<bool> {
        Ok(self.records.known()?.membership.erased()
            || self.records.local.note(ERASED_NOTE)? == Some(true))
    }

    /// Fails if this device knows that it is revoked, or that the wallet is erased. Works offline.
    pub(crate) fn check_active(&self) -> Result<()> {
        if self.knows_of_erasure()? {
            Err(Refusal::Erased.into())
        } else if self.records.local.is_revoked()?
            || self.records.known()?.membership.active(&self.records.device()).is_none()
        {
            Err(Refusal::NotActive(self.records.device()).into())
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

    /// The presentations of all devices, oldest first. Those of other devices arrive after their next push.
    pub(crate) fn transactions(&self) -> Result<Vec<LogEntry>> {
        Ok(self.log_entries()?.into_values().collect())
    }

    /// The entries that are not deleted, by the names of their fields.
    fn log_entries(&self) -> Result<BTreeMap<String, LogEntry>> {
        let pages = self.records.log_pages()?;
        let deleted: BTreeSet<_> = pages.values().flat_map(Page::deleted).collect();
        let entries = pages.values().flat_map(Page::entries);
        let entries = entries.filter(|(_, entry)| !deleted.contains(&entry.id));
        Ok(entries.map(|(key, entry)| (key.clone(), entry.clone())).collect())
    }

    /// See [`crate::SharedWallet::deleted_transactions`].
    pub(crate) fn count_deleted_log_entries(&self) -> Result<usize> {
        let pages = self.records.log_pages()?;
        Ok(pages.values().flat_map(Page::deleted).collect::<BTreeSet<_>>().len())
    }

    /// Adds an entry to the last page of this device. Keys sort by time.
    pub(crate) fn log_presentation(&self, key: &str, entry: &LogEntry) -> Result<()> {
        let mut number = self.last_page()?;
        loop {
            let page = self.own_page(number)?;
            if !page.is_full() {
                return self.write_entry(page, key, entry);
            }
            number += 1;
        }
    }

    /// Sets the outcome of an entry of this device, unless the owner has deleted the entry meanwhile.
    pub(crate) fn log_outcome(&self, key: &str, outcome: Outcome) -> Result<()> {
        for number in (1..=self.last_page()?).rev() {
            let page = self.own_page(number)?;
            if let Some(entry) = page.entry(key).cloned() {
                return self.write_entry(page, key, &LogEntry { outcome, ..entry });
            }
        }
        Ok(())
    }

    fn write_entry(&self, mut page: Page, key: &str, entry: &LogEntry) -> Result<()> {
        page.record.fields.insert(key.to_owned(), json!(entry).to_string());
        self.records.put_any(page.record)
    }

    /// Reads only the index of names.
    fn last_page(&self) -> Result<u64> {
        let mut last = 1;
        while !self.records.local.named(&self.page_name(last + 1))?.is_empty() {
            last += 1;
        }
        Ok(last)
    }

    fn own_page(&self, number: u64) -> Result<Page> {
        let name = self.page_name(number);
        Ok(Page::new(
            self.records.find_record(&name)?.unwrap_or_else(|| Record::new(PAGES, name, [])),
        ))
    }

    fn page_name(&self, number: u64) -> String {
        format!("{PAGES}/{}/{number}", self.records.device())
    }
}
