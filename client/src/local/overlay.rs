//! The local copy as a transaction sees it: the records at the head, and only the transaction's own changes.

use std::sync::Arc;

use super::table::Tables;
use super::{Local, PRIVATE, WORK};
use crate::store::{MemoryStore, RowChange, Store, StoreError};

/// Reads from `below`, and writes to `above` only.
struct Overlay {
    below: Arc<dyn Store>,
    above: MemoryStore,
}

impl Local {
    /// Returns a copy without local changes. Its own changes stay in memory.
    pub(crate) fn overlay(&self) -> Self {
        let overlay = Overlay { below: self.tables.0.clone(), above: MemoryStore::default() };
        Self::new(Tables(Arc::new(overlay)), self.cipher.clone(), self.name_key.clone())
    }
}

fn is_hidden(table: &str) -> bool {
    [WORK.name, PRIVATE.name].contains(&table)
}

impl Store for Overlay {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.above.get(table, key)? {
            None if !is_hidden(table) => self.below.get(table, key),
            found => Ok(found),
        }
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        if !is_hidden(table) {
            self.below.scan(table, prefix, &mut |key, value| {
                if let Ok(None) = self.above.get(table, key) {
                    visit(key, value);
                }
            })?;
        }
        self.above.scan(table, prefix, visit)
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        self.above.write(changes, is_durable)
    }
}
