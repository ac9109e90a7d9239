//! The key-value calls on the records of a transaction. The handle uses them too.

use sync::record::{NAME_MAX, Record};
use zeroize::Zeroizing;

use super::{Entry, KeyValue, Page, Version, WriteError};
use crate::error::{ClientError, Result, Usage};
use crate::local::RecordInfo;
use crate::wallet::{Transaction, is_entry};

const KIND: &str = "opaque";

/// The calls of [`KeyValue`] inside a transaction. Reads see its writes, with the versions that its commit gives them.
#[derive(Clone)]
pub struct KeyValueTransaction(Transaction);

impl Transaction {
    /// Returns the calls for values, versions and prefixes.
    pub fn key_value(&self) -> KeyValueTransaction {
        KeyValueTransaction(self.clone())
    }
}

impl KeyValueTransaction {
    /// See [`KeyValue::get`].
    pub fn get(&self, name: &str) -> Result<Option<Entry>> {
        check_name(name)?;
        Ok(refuse_credential(self.0.info(name)?)?.and_then(Entry::of))
    }

    /// See [`KeyValue::list`]. All pages show the same head.
    pub fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page> {
        check_listing(prefix, after, limit)?;
        let found = self.0.with(|records| records.page(prefix, after, limit + 1))?;
        let has_more = found.len() > limit;
        let entries = Vec::from_iter(found.into_iter().take(limit).filter_map(Entry::of));
        let next = entries.last().filter(|_| has_more).map(|last| last.name.clone());
        Ok(Page { entries, next })
    }

    /// See [`KeyValue::put`].
    pub fn put(&self, name: &str, value: impl Into<Vec<u8>>) -> Result<Version, WriteError> {
        let value = Zeroizing::new(value.into());
        check_name(name)?;
        let present = refuse_credential(self.0.with(|records| records.search(name))?)?;
        let mut record =
            present.and_then(|info| info.record).unwrap_or_else(|| Record::new(KIND, name, []));
        if record.body != value {
            (record.kind, record.policy, record.body) = (KIND.to_owned(), String::new(), value);
        }
        // An entry shows no conflicts, so its caller could never remove them. Received credentials stay.
        record
            .conflicts
            .retain(|conflict| conflict.record().is_some_and(|value| !is_entry(&value)));
        self.0.put_with(record, false)?;
        Ok(self
            .0
            .info(name)?
            .and_then(Entry::of)
            .expect("a transaction sees its own changes")
            .version)
    }

    /// See [`KeyValue::put_if`].
    pub fn put_if(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        expected: Option<Version>,
    ) -> Result<Version, WriteError> {
        self.compare(name, expected)?;
        self.put(name, value)
    }

    /// See [`KeyValue::delete`].
    pub fn delete(&self, name: &str) -> Result<bool, WriteError> {
        check_name(name)?;
        Ok(self.0.delete(name)?)
    }

    /// See [`KeyValue::delete_if`].
    pub fn delete_if(&self, name: &str, expected: Version) -> Result<(), WriteError> {
        self.compare(name, Some(expected))?;
        self.delete(name).map(drop)
    }

    fn compare(&self, name: &str, expected: Option<Version>) -> Result<(), WriteError> {
        let found = self.get(name)?.map(|entry| entry.version);
        if found == expected { Ok(()) } else { Err(WriteError::Mismatch { found }) }
    }
}

fn refuse_credential(found: Option<RecordInfo>) -> Result<Option<RecordInfo>> {
    match found {
        Some(RecordInfo { record: Some(record), .. }) if !is_entry(&record) => {
            let problem = "is a received credential with its private keys, and no value; use the holder, or another name";
            Err(ClientError::from(Usage::Record { name: record.name, problem }))
        }
        found => Ok(found),
    }
}

pub(super) fn check_name(name: &str) -> Result<()> {
    let record = Record::new(KIND, name, []);
    record.check()?;
    if record.is_reserved() {
        return Err(Usage::ReservedName(record.name).into());
    }
    Ok(())
}

pub(super) fn check_listing(prefix: &str, after: Option<&str>, limit: usize) -> Result<()> {
    if !(1..=KeyValue::PAGE_MAX).contains(&limit) {
        return Err(Usage::Invalid("a page has 1 to 1,000 entries: change the limit").into());
    }
    if prefix.len() > NAME_MAX || after.is_some_and(|after| after.len() > NAME_MAX) {
        let problem = "a name has at most 1,024 bytes: shorten `prefix` or `after`";
        return Err(Usage::Invalid(problem).into());
    }
    Ok(())
}
