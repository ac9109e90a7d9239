//! Rows of the table `meta` that change on their own: commits in progress, the standing of this device, and reports
//! that the caller has not received yet.

use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;

use types::{Secret, ids::RecordId};

use super::{Local, LocalError, META, MergeReport, Result};

/// Row of the commit in progress.
pub(crate) const PENDING: &str = "pending";
/// Row of the commit in progress that revokes a member and changes no record. It can exist next to [`PENDING`].
pub(crate) const REVOCATION: &str = "revocation";
const REFUSED_ROW: &str = "refused";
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
