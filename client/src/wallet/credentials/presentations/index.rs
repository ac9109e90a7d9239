//! The used copies of each page of the transaction log, in a note of this device. A presentation reads that note
//! instead of the pages.
//!
//! The note is a cache by the fingerprints of the records. A changed page has a new fingerprint and is read again, also
//! if a program without this index has changed it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::RecordInfo;
use crate::credential::log::{Page, is_page};
use crate::error::Result;
use crate::wallet::credentials::CredentialStore;

const INDEX_NOTE: &str = "log index";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LogIndex(BTreeMap<u64, Summary>);

#[derive(Serialize, Deserialize)]
struct Summary {
    /// For the id of each issue, the index of the copy in each presentation.
    uses: BTreeMap<String, Vec<usize>>,
    /// The name of a page that waits for a push.
    unsent: Option<String>,
}

impl LogIndex {
    /// Ignores records that are no pages.
    pub(crate) fn add(&mut self, fingerprint: u64, info: &RecordInfo) {
        let Some(record) = info.record.as_ref().filter(|record| is_page(record)) else { return };
        let mut uses = BTreeMap::<_, Vec<_>>::new();
        for (issue, copy) in Page::new(record.clone()).used_copies() {
            uses.entry(issue.clone()).or_default().push(*copy);
        }
        let unsent = info.changed.then(|| record.name.clone());
        self.0.insert(fingerprint, Summary { uses, unsent });
    }

    pub(crate) fn unsent(&self) -> Vec<String> {
        self.0.values().filter_map(|page| page.unsent.clone()).collect()
    }

    pub(crate) fn into_uses(self) -> Vec<(String, Vec<usize>)> {
        self.0.into_values().flat_map(|page| page.uses).collect()
    }
}

impl CredentialStore<'_> {
    /// The part of the index that is still valid, and all other records with their fingerprints. A damaged record is
    /// reported where the user reads it.
    pub(crate) fn log_index(&self) -> Result<(LogIndex, impl Iterator<Item = (u64, RecordInfo)>)> {
        let mut stored: LogIndex =
            self.records.local.note(INDEX_NOTE).ok().flatten().unwrap_or_default();
        let mut others = self.records.local.fingerprints()?;
        let index = LogIndex(others.values().filter_map(|it| stored.0.remove_entry(it)).collect());
        others.retain(|_, fingerprint| !index.0.contains_key(fingerprint));
        let read = |(id, fingerprint)| Some((fingerprint, self.records.local.record(&id).ok()??));
        Ok((index, others.into_iter().filter_map(read)))
    }

    /// All readable records, also reserved ones, except the indexed pages.
    pub(crate) fn readable_records(&self) -> Result<impl Iterator<Item = RecordInfo>> {
        Ok(self.log_index()?.1.map(|(_, info)| info))
    }

    /// Adds the new and changed pages to the stored index.
    pub(crate) fn update_log_index(&self) -> Result<()> {
        let (mut index, others) = self.log_index()?;
        let indexed = index.0.len();
        others.for_each(|(fingerprint, info)| index.add(fingerprint, &info));
        if index.0.len() > indexed
            && let Err(error) = self.records.local.set_note(INDEX_NOTE, &index)
        {
            tracing::warn!(%error, "the index of the transaction log is not stored");
        }
        Ok(())
    }
}
