//! The names at the head in order, for listings and watches by prefix. The stored index is blinded and has no order.
//!
//! The first listing reads all records. From then on, each new head costs only the records that it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crypto::typed;
use parking_lot::MutexGuard;
use sync::known::touched_ids;
use sync::record::Record;
use types::{Entries, RecordId};

use super::Records;
use crate::Scope;
use crate::error::Result;
use crate::local::{Change, Known, RecordInfo};
use crate::naming::BATCH_KIND;

#[derive(Default)]
pub(super) struct Index {
    /// The state that it lists. `None` until the first listing.
    known: Option<Arc<Known>>,
    scope: Scope,
    /// Grows whenever names may have changed without a new head.
    generation: u64,
    /// In NFC.
    names: BTreeSet<(Arc<str>, RecordId)>,
    by_id: BTreeMap<RecordId, Arc<str>>,
}

/// The state of the index that a watch has seen.
pub(crate) struct Cursor {
    known: Arc<Known>,
    generation: u64,
}

/// The entries under a prefix that may have changed after a [`Cursor`].
pub(crate) struct Touched {
    /// The present names of written records, in NFC.
    pub(crate) names: Vec<Arc<str>>,
    /// The written and the removed records under any prefix. `None` if any record may have changed.
    pub(crate) ids: Option<BTreeSet<RecordId>>,
    pub(crate) cursor: Cursor,
}

impl Index {
    /// The names from `first` on that begin with `prefix`.
    fn range<'a>(
        &'a self,
        prefix: &'a str,
        first: &str,
    ) -> impl Iterator<Item = &'a Arc<str>> + use<'a> {
        let first = (Arc::from(first.max(prefix)), RecordId::from_bytes([0; 16]));
        let names = self.names.range(first..).map(|(name, _)| name);
        names.take_while(move |name| name.starts_with(prefix))
    }

    fn clear(&mut self) {
        *self = Self { generation: self.generation + 1, ..Self::default() };
    }
}

/// Whether key-value calls may show a record. A received credential contains its private keys and tokens.
pub(crate) fn is_entry(record: &Record) -> bool {
    !record.is_reserved() && record.kind != BATCH_KIND
}

impl Records {
    /// The first `limit` [entries](is_entry) whose names begin with `prefix` and follow `after`, all compared in NFC.
    pub(crate) fn page(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RecordInfo>> {
        let prefix = typed::composed(prefix);
        let after = typed::composed(after.unwrap_or_default());
        let mut page = BTreeMap::new();
        let mut add = |name: &str| -> Result<usize> {
            let is_wanted = name.starts_with(&prefix) && name > after.as_str();
            let found = if is_wanted { self.find_entry(name)? } else { None };
            page.extend(found.map(|found| (name.to_owned(), found)));
            Ok(page.len())
        };

        for name in self.index()?.range(&prefix, &after) {
            if add(name)? >= limit {
                break;
            }
        }
        for own in self.local.changes()?.values() {
            if let Change::Put(record) = &own.change {
                add(&typed::composed(&record.name))?;
            }
        }
        Ok(page.into_values().take(limit).collect())
    }

    pub(crate) fn find_entry(&self, name: &str) -> Result<Option<RecordInfo>> {
        Ok(self.search(name)?.filter(|found| found.record.as_ref().is_some_and(is_entry)))
    }

    /// Compares the head with the one that a watch has seen. Reads no values.
    pub(crate) fn touched_since(&self, prefix: &str, seen: Option<&Cursor>) -> Result<Touched> {
        let prefix = typed::composed(prefix);
        let index = self.index()?;
        let cursor = Cursor { known: self.known()?.clone(), generation: index.generation };
        let Some(seen) = seen.filter(|seen| seen.generation == index.generation) else {
            let names = index.range(&prefix, "").cloned().collect();
            return Ok(Touched { names, ids: None, cursor });
        };

        let ids = match seen.known.head.hash() == cursor.known.head.hash() {
            true => BTreeSet::new(),
            false => touched_ids(&seen.known.entries, &cursor.known.entries),
        };
        let names = ids.iter().filter_map(|id| index.by_id.get(id));
        let names = names.filter(|name| name.starts_with(&prefix)).cloned().collect();
        Ok(Touched { names, ids: Some(ids), cursor })
    }

    /// Call it if names have changed without a new head.
    pub(super) fn forget_index(&self) {
        self.index.lock().clear();
    }

    /// Keeps an existing index at the known head. After a failure, the next listing builds it again.
    pub(super) fn update_index(&self) {
        let is_built = self.index.lock().known.is_some();
        if is_built {
            drop(self.index());
        }
    }

    fn index(&self) -> Result<MutexGuard<'_, Index>> {
        let mut index = self.index.lock();
        if let Err(error) = self.move_to_head(&mut index) {
            index.clear();
            return Err(error);
        }
        Ok(index)
    }

    fn move_to_head(&self, index: &mut Index) -> Result<()> {
        let now = self.known()?;
        let scope = self.scope()?;
        if index.scope != scope {
            index.clear();
            index.scope = scope;
        }
        let before = index.known.replace(now.clone());
        if before.as_ref().is_some_and(|before| before.head.hash() == now.head.hash()) {
            return Ok(());
        }

        let no_entries = Entries::EMPTY;
        let listed = before.as_ref().map_or(&no_entries, |before| &before.entries);
        for id in touched_ids(listed, &now.entries) {
            if let Some(name) = index.by_id.remove(&id) {
                index.names.remove(&(name, id));
            }
            if let Some(record) = self.local.at_head(&id)?.and_then(|found| found.record)
                && is_entry(&record)
            {
                let name = Arc::<str>::from(typed::composed(&record.name));
                index.names.insert((name.clone(), id));
                index.by_id.insert(id, name);
            }
        }
        Ok(())
    }
}
