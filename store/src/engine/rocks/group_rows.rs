//! Keeps in memory the rows of a group that every request reads, and that seldom change.
//!
//! Two snapshots share these rows if no batch between them may have changed one.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use crate::engine::{Batch, Change, Column};
use crate::fault::Fault;
use crate::keys::{self, INCARNATION_TABLE};

/// The keys of the two columns differ in length.
pub(super) fn includes(column: Column, key: &[u8]) -> bool {
    match column {
        Column::State => keys::is_read_by_every_request(key),
        Column::Meta => matches!(key, [INCARNATION_TABLE, _, _, _, _]),
        Column::Log => false,
    }
}

/// The rows that were read so far.
#[derive(Default)]
pub(super) struct Rows(RwLock<BTreeMap<Vec<u8>, Option<Vec<u8>>>>);

impl Rows {
    pub(super) fn get_or_read(
        &self,
        key: &[u8],
        read: impl FnOnce() -> Result<Option<Vec<u8>>, Fault>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        if let Some(value) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(key) {
            return Ok(value.clone());
        }
        let value = read()?;
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(key.to_vec(), value.clone());
        Ok(value)
    }
}

#[derive(Default)]
pub(super) struct GroupRows(RwLock<Current>);

#[derive(Default)]
struct Current {
    rows: Arc<Rows>,
    /// Batches that are changing such rows. They do not hold the lock, because they may wait for the disk.
    writers: usize,
}

impl GroupRows {
    /// Takes a snapshot, and returns it with its rows.
    pub(super) fn pin<T>(&self, snapshot: impl FnOnce() -> T) -> (T, Arc<Rows>) {
        let current = self.0.read().unwrap_or_else(PoisonError::into_inner);
        (snapshot(), if current.writers == 0 { current.rows.clone() } else { Arc::default() })
    }

    /// Calls `write`, which writes this batch.
    pub(super) fn around<T>(&self, batch: &Batch, write: impl FnOnce() -> T) -> T {
        let may_change_one = |change: &Change| match change {
            Change::Put { column, key, .. } | Change::Delete { column, key } => {
                includes(*column, key)
            }
            Change::DeleteRange { column, .. } => *column != Column::Log,
        };
        if !batch.changes().iter().any(may_change_one) {
            return write();
        }
        self.0.write().unwrap_or_else(PoisonError::into_inner).writers += 1;
        let written = write();
        let mut current = self.0.write().unwrap_or_else(PoisonError::into_inner);
        *current = Current { rows: Arc::default(), writers: current.writers - 1 };
        written
    }
}
