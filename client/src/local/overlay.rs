//! The local copy as a transaction sees it: the records at one head, and only the transaction's own changes.
//!
//! Before the local copy changes a row, each overlay gets the old value. So a transaction holds no lock. Other
//! processes cannot do that, so an overlay is [detached](Local::detach_overlays) before they get the directory.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use zeroize::Zeroizing;

use super::table::Tables;
use super::{AT_HEAD, Local};
use crate::store::{RowChange, Store, StoreError};

/// Values by key. `None` hides a row.
type Rows = BTreeMap<Vec<u8>, Option<Zeroizing<Vec<u8>>>>;

/// Reads from `below`, and writes to the tables `above` only.
pub(super) struct Overlay {
    below: Arc<dyn Store>,
    above: Mutex<BTreeMap<String, Rows>>,
    /// Whether `above` has all rows. Used under the lock of `above`.
    is_detached: AtomicBool,
}

impl Local {
    /// Returns a copy of the present state without local changes. Its own changes stay in memory.
    pub(crate) fn overlay(&self) -> Self {
        let overlay = Arc::new(Overlay {
            below: self.tables.0.clone(),
            above: Mutex::default(),
            is_detached: false.into(),
        });
        let mut overlays = self.shared.overlays.lock();
        overlays.retain(|overlay| overlay.strong_count() > 0);
        overlays.push(Arc::downgrade(&overlay));
        Self {
            is_overlay: true,
            ..Self::new(Tables(overlay), self.cipher.clone(), self.name_key.clone())
        }
    }

    /// Gives all overlays the values that these changes will replace.
    pub(super) fn preserve(&self, changes: &[RowChange]) -> Result<(), StoreError> {
        for overlay in self.shared.overlays.lock().iter().filter_map(Weak::upgrade) {
            let mut above = overlay.above.lock();
            for RowChange { table, key, .. } in
                changes.iter().filter(|row| overlay.reads_below(&row.table))
            {
                if let Entry::Vacant(row) =
                    above.entry(table.clone()).or_default().entry(key.clone())
                {
                    row.insert(overlay.below.get(table, key)?.map(Zeroizing::new));
                }
            }
        }
        Ok(())
    }

    /// Gives all overlays their own copy of every row.
    pub(crate) fn detach_overlays(&self) -> super::Result<()> {
        for overlay in self.shared.overlays.lock().iter().filter_map(Weak::upgrade) {
            let mut above = overlay.above.lock();
            for table in AT_HEAD.into_iter().filter(|table| overlay.reads_below(table)) {
                let rows = above.entry(table.to_owned()).or_default();
                overlay.below.scan(table, &[], &mut |key, value| {
                    rows.entry(key.to_vec()).or_insert_with(|| Some(value.to_vec().into()));
                })?;
            }
            overlay.is_detached.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Overlay {
    fn reads_below(&self, table: &str) -> bool {
        AT_HEAD.contains(&table) && !self.is_detached.load(Ordering::Relaxed)
    }
}

impl Store for Overlay {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let above = self.above.lock();
        match above.get(table).and_then(|rows| rows.get(key)) {
            Some(value) => Ok(value.as_deref().cloned()),
            None if self.reads_below(table) => self.below.get(table, key),
            None => Ok(None),
        }
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        let mut above = self.above.lock();
        let rows = above.entry(table.to_owned()).or_default();
        if self.reads_below(table) {
            self.below.scan(table, prefix, &mut |key, value| {
                if !rows.contains_key(key) {
                    visit(key, value);
                }
            })?;
        }
        for (key, value) in
            rows.range(prefix.to_vec()..).take_while(|row| row.0.starts_with(prefix))
        {
            if let Some(value) = value {
                visit(key, value);
            }
        }
        Ok(())
    }

    fn write(&self, changes: Vec<RowChange>, _: bool) -> Result<(), StoreError> {
        let mut above = self.above.lock();
        for RowChange { table, key, value } in changes {
            above.entry(table).or_default().insert(key, value.map(Zeroizing::new));
        }
        Ok(())
    }
}
