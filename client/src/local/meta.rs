//! Rows of the table `meta` that change on their own: commits in progress, the standing of this device, and reports
//! that the caller has not received yet.

use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;

use types::{Secret, ids::RecordId};

use super::{AtHead, Local, LocalError, META, MergeReport, Result};

/// Row of the commit in progress.
pub(crate) const PENDING: &str = "pending";
/// Row of the commit in progress that revokes a member and changes no record. It can exist next to [`PENDING`].
pub(crate) const REVOCATION: &str = "revocation";
const REFUSED_ROW: &str = "refused";
const DELETED_ROWS: &str = "deleted/";
/// Maximum number of versions to search for an edit that was made without knowledge of a deletion.
const VERSIONS_BACK: usize = 1000;
const MERGED_ROWS: &str = "merged/";

impl Local {
    /// Returns a row: a commit in progress as it is sent, or a note of this device.
    pub(crate) fn row(&self, name: &str) -> Result<Option<Vec<u8>>> {
        self.tables.get(META, name, <[u8]>::to_vec)
    }

    /// Stores or removes a row.
    pub(crate) fn set_row(&self, name: &str, value: Option<&[u8]>) -> Result<()> {
        if value.is_none() && self.row(name)?.is_none() {
            return Ok(());
        }
        self.write(|batch| {
            match value {
                Some(value) => batch.insert(META, name, value),
                None => batch.remove(META, name),
            }
            Ok(())
        })
    }

    /// Returns a setting or a result that only this device keeps. Name and value are private.
    pub(crate) fn note<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let row = self.note_row(name);
        let Some(encrypted) = self.row(&row)? else { return Ok(None) };
        let json = self.cipher.open_row(&row, &encrypted);
        let note = json.and_then(|json| serde_json::from_slice(json.expose()).ok());
        note.map(Some).ok_or(LocalError::Damaged("a note"))
    }

    pub(crate) fn set_note(&self, name: &str, value: &impl Serialize) -> Result<()> {
        let row = self.note_row(name);
        let value = Secret::new(serde_json::to_vec(value).map_err(std::io::Error::from)?);
        self.set_row(&row, Some(&self.cipher.encrypt_row(&row, value.expose())?))
    }

    fn note_row(&self, name: &str) -> String {
        format!("note/{}", hex::encode(self.blind(name)))
    }

    /// Whether the cluster refused this device as a member and has not accepted it since.
    pub(crate) fn is_refused(&self) -> Result<bool> {
        Ok(self.row(REFUSED_ROW)?.is_some())
    }

    pub(crate) fn set_refused(&self, refused: bool) -> Result<()> {
        if refused == self.is_refused()? {
            return Ok(());
        }
        self.set_row(REFUSED_ROW, refused.then_some(b""))
    }

    /// Notes that the cluster knows this device as revoked. A restored cluster, or another one, only does not know it.
    pub(crate) fn set_revoked(&self) -> Result<()> {
        self.set_row(REFUSED_ROW, Some(b"revoked"))
    }

    #[cfg(feature = "credentials")]
    pub(crate) fn is_revoked(&self) -> Result<bool> {
        Ok(self.row(REFUSED_ROW)?.is_some_and(|reason| !reason.is_empty()))
    }

    /// Records the deletions of a commit of this device. Call it while the local head still contains the records.
    pub(crate) fn note_deleted(&self, removed: &[RecordId]) -> Result<()> {
        let mut rows = Vec::new();
        for id in removed {
            if let Some(AtHead { version, record: Some(record) }) = self.at_head(id)? {
                let value = [&id.as_bytes()[..], &version.to_be_bytes()].concat();
                rows.push((self.deleted_row(&record.name), value));
            }
        }
        if rows.is_empty() {
            return Ok(());
        }
        self.write(|batch| {
            rows.iter().for_each(|(row, value)| batch.insert(META, row.as_str(), value.as_slice()));
            Ok(())
        })
    }

    /// Whether a record was deleted here and came back because another device edited it without knowing of the
    /// deletion. Such an edit creates a record with an id derived from the deleted one.
    pub(crate) fn outlived_deletion(&self, name: &str, id: &RecordId) -> Result<bool> {
        let Some(row) = self.row(&self.deleted_row(name))? else { return Ok(false) };
        let (deleted, version) = row
            .split_first_chunk()
            .and_then(|(id, version)| Some((RecordId::from_bytes(*id), version.try_into().ok()?)))
            .ok_or(LocalError::Damaged("the note of a deletion"))?;
        let mut versions = (1..=u64::from_be_bytes(version)).rev().take(VERSIONS_BACK);
        Ok(versions.any(|base| deleted.again(base) == *id))
    }

    fn deleted_row(&self, name: &str) -> String {
        format!("{DELETED_ROWS}{}", RecordId::from_bytes(self.blind(name)))
    }

    /// Stores the results of a merge until they are reported.
    pub(crate) fn note_merged(&self, report: &MergeReport) -> Result<()> {
        if *report == MergeReport::default() {
            return Ok(());
        }
        self.write(|batch| {
            for (kind, names) in lists(&mut report.clone()) {
                for name in names.iter() {
                    let blind = RecordId::from_bytes(self.blind(name));
                    let row = format!("{MERGED_ROWS}{kind}/{blind}");
                    let name = self.cipher.encrypt_row(&row, name.as_bytes())?;
                    batch.insert(META, row.as_str(), &*name);
                }
            }
            Ok(())
        })
    }

    /// Returns the results of all merges since the last report, and removes them.
    pub(crate) fn take_merged(&self) -> Result<MergeReport> {
        let mut report = MergeReport::default();
        let mut rows = Vec::new();
        self.tables.scan(META, MERGED_ROWS.as_bytes(), |row, encrypted| {
            let name = self
                .open_name(row, encrypted)
                .ok_or(LocalError::Damaged("the result of a merge"))?;
            for (kind, names) in lists(&mut report) {
                if row[MERGED_ROWS.len()..].starts_with(kind) {
                    names.insert(name.clone());
                }
            }
            rows.push(row.to_owned());
            Ok(())
        })?;
        if !rows.is_empty() {
            self.write(|batch| {
                rows.iter().for_each(|row| batch.remove(META, row.as_str()));
                Ok(())
            })?;
        }
        Ok(report)
    }
}

/// The lists of a report, with the names of their rows.
fn lists(report: &mut MergeReport) -> [(&'static str, &mut BTreeSet<String>); 3] {
    let MergeReport { set_aside, survived, kept } = report;
    [("set aside", set_aside), ("survived", survived), ("kept", kept)]
}
