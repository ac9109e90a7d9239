//! Reads records by name.
//!
//! A record keeps its name as it was first given. Every Unicode spelling of that name finds it.

use crypto::typed;
use sync::record::Record;

use super::Records;
use crate::error::{ClientError, Refusal, Result};
use crate::local::RecordInfo;

impl Records {
    /// Fails with [`Refusal::NoSuchRecord`].
    pub(crate) fn get(&self, name: &str) -> Result<Record> {
        let found = self.search(name)?.and_then(|found| found.record);
        found.ok_or_else(|| Refusal::NoSuchRecord(name.to_owned()).into())
    }

    /// Like [`Records::get`], with the record's version and whether it waits for a push.
    pub(crate) fn info(&self, name: &str) -> Result<RecordInfo> {
        self.search(name)?.ok_or_else(|| Refusal::NoSuchRecord(name.to_owned()).into())
    }

    /// Reads the user's records one by one, in no particular order.
    pub(crate) fn iter(&self) -> Result<impl Iterator<Item = Result<RecordInfo>>> {
        let is_reserved = |info: &RecordInfo| info.record.as_ref().is_some_and(Record::is_reserved);
        let ids = self.local.record_ids()?.into_iter();
        let infos = ids.filter_map(|id| self.local.record(&id).transpose());
        let infos = infos.filter(move |info| !info.as_ref().is_ok_and(is_reserved));
        Ok(infos.map(|info| info.map_err(ClientError::from)))
    }

    /// Lists the user's records, sorted by name.
    pub(crate) fn list(&self) -> Result<Vec<RecordInfo>> {
        let mut infos = self.iter()?.collect::<Result<Vec<_>>>()?;
        let name = |info: &RecordInfo| info.record.as_ref().map(|record| record.name.clone());
        infos.sort_by_cached_key(|info| (name(info), info.id));
        Ok(infos)
    }

    /// Finds the record with this name: as given, in NFC, in NFD, or else in any spelling. If other programs created
    /// several, returns the one with the lowest id.
    pub(crate) fn find(&self, name: &str) -> Result<Option<RecordInfo>> {
        let mut equivalent = None;
        for name in typed::spellings(name) {
            for id in self.local.named(&name)? {
                let Some(found) = self.local.record(&id)? else { continue };
                if found.record.as_ref().is_some_and(|record| record.name == *name) {
                    return Ok(Some(found));
                }
                if equivalent.is_none() && is_spelled(&found, &name) {
                    equivalent = Some(found);
                }
            }
        }
        Ok(equivalent)
    }

    /// Like [`Records::find`], but only returns the record.
    pub(crate) fn find_record(&self, name: &str) -> Result<Option<Record>> {
        Ok(self.find(name)?.and_then(|found| found.record))
    }

    /// Like [`Records::find`], also in the copy of an older version that cannot be written. That may read all records.
    pub(crate) fn search(&self, name: &str) -> Result<Option<RecordInfo>> {
        let found = self.find(name)?;
        if found.is_some() || name.is_ascii() || self.local.has_all_spellings()? {
            return Ok(found);
        }
        Ok(self.iter()?.flatten().find(|info| is_spelled(info, name)))
    }

    /// The record with the name of this device.
    pub(crate) fn device_record(&self) -> Result<Record> {
        let unnamed = Record::of_device(&self.device, "");
        Ok(self.find_record(&unnamed.name)?.unwrap_or(unnamed))
    }
}

fn is_spelled(info: &RecordInfo, name: &str) -> bool {
    info.record
        .as_ref()
        .is_some_and(|record| typed::composed(&record.name) == typed::composed(name))
}
