//! Names in neither NFC nor NFD. The index also lists them under their NFC form, so that every spelling finds them.

use crypto::typed;
use types::RecordId;
use unicode_normalization::{is_nfc, is_nfd};

use super::{Local, META, NAMES, Result, SPELLINGS_ROW};

impl Local {
    /// The keys of a record in the name index, beginning with that of the name as it is.
    pub(crate) fn name_rows(&self, name: &str, id: &RecordId) -> Vec<[u8; 32]> {
        let mut rows = vec![self.name_row(name, id)];
        if !is_nfc(name) && !is_nfd(name) {
            rows.push(self.name_row(&typed::composed(name), id));
        }
        rows
    }

    /// False for the copy of an older version, until [`Local::index_spellings`].
    pub(crate) fn has_all_spellings(&self) -> Result<bool> {
        Ok(self.cipher.key.is_none() || self.row(SPELLINGS_ROW)?.is_some())
    }

    /// Adds the keys that older versions did not write. Reads all records, once in the life of a copy.
    pub(crate) fn index_spellings(&self) -> Result<()> {
        if self.has_all_spellings()? {
            return Ok(());
        }
        self.write(|batch| {
            for id in self.record_ids()? {
                let record = match self.record(&id)? {
                    Some(info) => info.record,
                    // Its deletion may still be discarded.
                    None => self.at_head(&id)?.and_then(|at_head| at_head.record),
                };
                for row in
                    record.iter().flat_map(|record| self.name_rows(&record.name, &id)).skip(1)
                {
                    batch.insert(NAMES, &row, &[]);
                }
            }
            batch.insert(META, SPELLINGS_ROW, &[]);
            Ok(())
        })
    }
}
