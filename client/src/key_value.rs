//! A wallet as a key-value store, for back ends.
//!
//! A read pulls and verifies the latest head, and then searches the local copy, so no request depends on a name. A write
//! is a transaction that resolves its own doubts. Entries are ordinary records, which all devices share.

use std::fmt;

use sync::record::{NAME_MAX, Record};
use zeroize::Zeroizing;

use crate::error::{Result, Usage};
use crate::local::RecordInfo;
use crate::wallet::{SharedWallet, Transaction};

mod error;
mod version;

pub use error::WriteError;
pub use version::Version;

const KIND: &str = "opaque";

/// The records of a wallet by name. A write is stored in the cluster when it returns, and a read sees every write that
/// returned before it began, on any replica or device. Clones are cheap.
///
/// Each call ends within the overall deadline. Dropping the future of a write leaves its outcome unknown. Like a
/// [`Transaction`], the handle sees no changes that wait for a push, and no records that are for this device only.
#[derive(Clone, Debug)]
pub struct KeyValue {
    wallet: SharedWallet,
}

/// A name with its value.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name, in the Unicode spelling in which it was first stored.
    pub name: String,
    /// The body of the record.
    pub value: Zeroizing<Vec<u8>>,
    /// The condition for [`KeyValue::put_if`] and [`KeyValue::delete_if`].
    pub version: Version,
}

/// Part of a listing.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The entries, sorted by the UTF-8 bytes of their names in NFC.
    pub entries: Vec<Entry>,
    /// The argument `after` for the next page. `None` on the last one.
    pub next: Option<String>,
}

impl SharedWallet {
    /// Returns a handle whose `get` and `put` go to the cluster.
    pub fn key_value(&self) -> KeyValue {
        KeyValue { wallet: self.clone() }
    }
}

impl KeyValue {
    /// Most entries of a page.
    pub const PAGE_MAX: usize = 1000;

    /// Returns the current entry, if there is one. Fails with [`Usage`] for a name that [`KeyValue::put`] refuses;
    /// otherwise like [`SharedWallet::pull`].
    pub async fn get(&self, name: &str) -> Result<Option<Entry>> {
        check_name(name)?;
        self.wallet.read(|tx| find(tx, name)).await
    }

    /// Returns up to `limit` entries whose names begin with `prefix` and sort after `after`.
    ///
    /// Each page is current, and any replica can serve the next one. An entry that exists during the whole listing
    /// appears exactly once. Fails with [`Usage`] unless `limit` is from 1 to [`KeyValue::PAGE_MAX`].
    pub async fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page> {
        if !(1..=Self::PAGE_MAX).contains(&limit) {
            return Err(Usage::Invalid("a page has 1 to 1,000 entries: change the limit").into());
        }
        if prefix.len() > NAME_MAX || after.is_some_and(|after| after.len() > NAME_MAX) {
            let problem = "a name has at most 1,024 bytes: shorten `prefix` or `after`";
            return Err(Usage::Invalid(problem).into());
        }
        let found = self.wallet.read(|tx| tx.page(prefix, after, limit + 1)).await?;
        let has_more = found.len() > limit;
        let entries = Vec::from_iter(found.into_iter().take(limit).filter_map(Entry::of));
        let next = entries.last().filter(|_| has_more).map(|last| last.name.clone());
        Ok(Page { entries, next })
    }

    /// Stores a value as a record of the kind `opaque`, in place of any record with this name.
    pub async fn put(&self, name: &str, value: impl Into<Vec<u8>>) -> Result<Version, WriteError> {
        let record = Record::new(KIND, name, value);
        self.write(name, |tx| store(tx, &record)).await
    }

    /// Compare-and-swap: stores a value only if the entry has the `expected` version, or with `None` only if there is no
    /// entry. Fails with [`WriteError::Mismatch`] otherwise.
    pub async fn put_if(
        &self,
        name: &str,
        value: impl Into<Vec<u8>>,
        expected: Option<Version>,
    ) -> Result<Version, WriteError> {
        let record = Record::new(KIND, name, value);
        self.write(name, |tx| compare(tx, name, expected).and_then(|()| store(tx, &record))).await
    }

    /// Deletes an entry. Returns whether there was one; of concurrent calls, only one gets `true`.
    pub async fn delete(&self, name: &str) -> Result<bool, WriteError> {
        self.write(name, |tx| Ok(tx.delete(name)?)).await
    }

    /// Deletes an entry only if it has the `expected` version. Fails with [`WriteError::Mismatch`] otherwise.
    pub async fn delete_if(&self, name: &str, expected: Version) -> Result<(), WriteError> {
        self.write(name, |tx| {
            compare(tx, name, Some(expected))?;
            tx.delete(name)?;
            Ok(())
        })
        .await
    }

    async fn write<T>(
        &self,
        name: &str,
        change: impl FnMut(&Transaction) -> Result<T, WriteError>,
    ) -> Result<T, WriteError> {
        check_name(name)?;
        self.wallet.try_update(change).await.map_err(WriteError::of)
    }
}

fn check_name(name: &str) -> Result<()> {
    let record = Record::new(KIND, name, []);
    record.check()?;
    if record.is_reserved() {
        return Err(Usage::ReservedName(record.name).into());
    }
    Ok(())
}

fn find(tx: &Transaction, name: &str) -> Result<Option<Entry>> {
    Ok(tx.info(name)?.and_then(Entry::of))
}

fn compare(tx: &Transaction, name: &str, expected: Option<Version>) -> Result<(), WriteError> {
    let found = find(tx, name)?.map(|entry| entry.version);
    if found == expected { Ok(()) } else { Err(WriteError::Mismatch { found }) }
}

/// Returns the version that the entry has once the transaction commits.
fn store(tx: &Transaction, record: &Record) -> Result<Version, WriteError> {
    // An entry shows no conflicts, so its caller could never remove them.
    tx.put_with(record.clone(), false)?;
    let stored = tx.info(&record.name)?.expect("a transaction sees its own changes");
    Ok(Version::new(&stored.id, stored.version.saturating_add(1), &record.body))
}

impl Entry {
    fn of(info: RecordInfo) -> Option<Self> {
        let Record { name, body: value, .. } = info.record?;
        Some(Self { version: Version::new(&info.id, info.version, &value), name, value })
    }
}

/// Shows the size only, because names and values are private.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry({} bytes)", self.value.len())
    }
}

impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Page({} entries)", self.entries.len())
    }
}

#[cfg(test)]
mod tests;
