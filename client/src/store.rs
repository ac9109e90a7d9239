//! The storage of a wallet's local copy: the trait [`Store`], and its implementations for memory and a directory.
//!
//! A store is a map from a table and a key to a value. The SDK encrypts names and contents before it writes them, and
//! verifies them when it reads them. Test your own store with [`check`].

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use types::Secret;

mod conformance;
#[cfg(feature = "directory")]
mod directory;
#[cfg(feature = "directory")]
mod file;

pub use conformance::check;
#[cfg(feature = "directory")]
pub use directory::DirectoryStore;

/// The failure of a [`Store`]. Callers get it as [`LocalError::Disk`].
pub type StoreError = Box<dyn Error + Send + Sync>;

/// Reported as damaged if no specific row is.
pub(crate) const FILE: &str = "the file";

/// Why the local copy cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// Another process has the file open, or keeps changing it.
    #[error("another process uses the local copy: wait for it, or end it")]
    Busy,
    /// An operation of the disk or the store failed.
    #[error("use the local copy")]
    Disk(#[source] StoreError),
    /// The local copy was altered or is corrupt.
    #[error("the local copy is damaged: {0}; keep the directory, and recover into a new one")]
    Damaged(&'static str),
}

impl From<StoreError> for LocalError {
    fn from(error: StoreError) -> Self {
        error.downcast().map_or_else(Self::Disk, |own| *own)
    }
}

impl From<std::io::Error> for LocalError {
    fn from(error: std::io::Error) -> Self {
        Self::Disk(error.into())
    }
}

/// The new value of one row.
#[derive(Clone, PartialEq, Eq)]
pub struct RowChange {
    /// A short name in ASCII. A table without rows need not exist.
    pub table: String,
    /// Up to 64 bytes.
    pub key: Vec<u8>,
    /// Up to 10 MiB, and perhaps empty. `None` removes the row.
    pub value: Option<Vec<u8>>,
}

impl RowChange {
    /// A change that stores `value`, or removes the row.
    pub fn new(table: &str, key: &[u8], value: Option<&[u8]>) -> Self {
        Self { table: table.to_owned(), key: key.to_vec(), value: value.map(<[u8]>::to_vec) }
    }
}

/// The storage of one wallet on one device. Only one open wallet at a time may use it.
///
/// All calls except [`flush`](Store::flush) block. A store on an asynchronous database keeps its rows in memory, and
/// writes them to the database in `flush`.
pub trait Store: Send + Sync {
    /// Returns the value of a row, or `None` if there is no such row.
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Calls `visit` with key and value of each row whose key begins with `prefix`, in any order. `visit` does not use
    /// the store.
    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError>;

    /// Applies all changes in their order, or none. Reads see them at once. A crash may undo only the latest writes.
    ///
    /// With `is_durable`, this write and all earlier ones must survive a crash: when the call returns, or at the latest
    /// after the next `flush`.
    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError>;

    /// Completes when all durable writes survive a crash.
    ///
    /// After a failure, the store may keep the writes for the next flush. Or it may return to the state of the last
    /// successful flush, and must then also fail the other flushes that are waiting.
    fn flush(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the number of rows in a table.
    fn count(&self, table: &str) -> Result<u64, StoreError> {
        let mut count = 0;
        self.scan(table, &[], &mut |_, _| count += 1)?;
        Ok(count)
    }
}

impl fmt::Debug for dyn Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}

/// Values by table, a zero byte, and key.
type Rows = BTreeMap<Vec<u8>, Secret>;

/// A store in memory. Clones share their rows, and values are wiped when they are dropped.
#[derive(Clone, Default)]
pub struct MemoryStore(Arc<Mutex<Rows>>);

impl MemoryStore {
    /// Copies all rows. Writing them to an empty store gives an equal one.
    pub fn rows(&self) -> Vec<RowChange> {
        let change = |(row, value): (&Vec<u8>, &Secret)| {
            let (table, key) = row.split_at(row.iter().position(|byte| *byte == 0)?);
            Some(RowChange::new(str::from_utf8(table).ok()?, &key[1..], Some(value.expose())))
        };
        self.0.lock().iter().filter_map(change).collect()
    }
}

impl Store for MemoryStore {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.0.lock().get(&row_key(table, key)).map(|value| value.expose().to_vec()))
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        let (rows, first) = (self.0.lock(), row_key(table, prefix));
        let found = rows.range(first.clone()..).take_while(|(key, _)| key.starts_with(&first));
        found.for_each(|(key, value)| visit(&key[table.len() + 1..], value.expose()));
        Ok(())
    }

    fn write(&self, changes: Vec<RowChange>, _: bool) -> Result<(), StoreError> {
        let mut rows = self.0.lock();
        for RowChange { table, key, value } in changes {
            match value {
                Some(value) => rows.insert(row_key(&table, &key), Secret::new(value)),
                None => rows.remove(&row_key(&table, &key)),
            };
        }
        Ok(())
    }
}

fn row_key(table: &str, key: &[u8]) -> Vec<u8> {
    [table.as_bytes(), &[0], key].concat()
}
