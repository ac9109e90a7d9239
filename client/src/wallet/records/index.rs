//! The names at the head in order, for listings by prefix. The stored index is blinded and has no order.
//!
//! The first listing reads all records. From then on, each new head costs only the records that it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crypto::typed;
use parking_lot::{MappedMutexGuard, MutexGuard};
use sync::record::Record;
use types::{Entry, RecordId};

use crate::Scope;
use crate::error::Result;
use crate::local::{Change, Known, RecordInfo};
use crate::naming::BATCH_KIND;
use crate::wallet::Wallet;

#[derive(Default)]
pub(in crate::wallet) struct Index {
    /// The state that it lists.
    known: Option<Arc<Known>>,
    scope: Scope,
    /// In NFC.
    names: BTreeSet<(Arc<str>, RecordId)>,
    by_id: BTreeMap<RecordId, Arc<str>>,
}

impl Index {
    /// The names from `first` on that begin with `prefix`.
    fn range<'a>(
        &'a self,
        prefix: &'a str,
        first: &str,
    ) -> impl Iterator<Item = &'a (Arc<str>, RecordId)> + use<'a> {
        let first = (Arc::from(first.max(prefix)), RecordId::from_bytes([0; 16]));
        self.names.range(first..).take_while(move |(name, _)| name.starts_with(prefix))
    }
}

/// Whether key-value calls may show a record. A received credential contains its private keys and tokens.
pub(crate) fn is_entry(record: &Record) -> bool {
    !record.is_reserved() && record.kind != BATCH_KIND
}

impl Wallet {
    /// The first `limit` [entries](is_entry) whose names begin with `prefix` and follow `after`, all compared in NFC.
    pub(crate) fn page(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RecordInfo>> {
        let (prefix, after) = (typed::composed(prefix), typed::composed(after.unwrap_or_default()));
        let mut page = BTreeMap::new();
        let mut add = |name: &str| -> Result<bool> {
            let is_wanted = name.starts_with(&prefix) && name > after.as_str();
            let found = if is_wanted { self.find_entry(name)? } else { None };
            page.extend(found.map(|found| (name.to_owned(), found)));
            Ok(page.len() >= limit)
        };
        for (name, _) in self.index()?.range(&prefix, &after) {
            if add(name)? {
                break;
            }
        }
        for change in self.local.changes()?.values() {
            if let Change::Put(record) = &change.change {
                add(&typed::composed(&record.name))?;
            }
        }
        Ok(page.into_values().take(limit).collect())
    }

    pub(crate) fn find_entry(&self, name: &str) -> Result<Option<RecordInfo>> {
        Ok(self.search(name)?.filter(|found| found.record.as_ref().is_some_and(is_entry)))
    }

    /// The names at the head that begin with `prefix`, in NFC, each with its last write. Reads no values.
    pub(crate) fn last_writes(&self, prefix: &str) -> Result<Vec<(Arc<str>, Option<Entry>)>> {
        let (prefix, index) = (typed::composed(prefix), self.index()?);
        Ok(index.range(&prefix, "").map(|(name, id)| (name.clone(), self.last_write(id))).collect())
    }

    pub(crate) fn last_write(&self, id: &RecordId) -> Option<Entry> {
        self.known.as_ref()?.entries.get(id).copied()
    }

    fn index(&self) -> Result<MappedMutexGuard<'_, Index>> {
        let mut cached = self.records.index.lock();
        let index = self.updated(cached.take().unwrap_or_default())?;
        Ok(MutexGuard::map(cached, |cached| cached.insert(index)))
    }

    /// Keeps an existing index at the known head. After a failure, the next listing builds it again.
    pub(in crate::wallet) fn update_index(&self) {
        let mut cached = self.records.index.lock();
        *cached = cached.take().and_then(|index| self.updated(index).ok());
    }

    fn updated(&self, mut index: Index) -> Result<Index> {
        let (now, scope) = (self.known()?, self.scope()?);
        if index.scope != scope {
            index = Index { scope, ..Index::default() };
        }
        let before = std::mem::replace(&mut index.known, self.known.clone());
        if before.as_ref().is_some_and(|before| before.head.hash() == now.head.hash()) {
            return Ok(index);
        }
        let has = |known: &Known, entry: &Entry| known.entries.get(&entry.id) == Some(entry);
        for entry in before.iter().flat_map(|before| before.entries.iter()) {
            if !has(now, entry)
                && let Some(name) = index.by_id.remove(&entry.id)
            {
                index.names.remove(&(name, entry.id));
            }
        }
        for entry in now.entries.iter() {
            if !before.as_deref().is_some_and(|before| has(before, entry))
                && let Some(record) = self.local.at_head(&entry.id)?.and_then(|found| found.record)
                && is_entry(&record)
            {
                let name = Arc::<str>::from(typed::composed(&record.name));
                index.names.insert((name.clone(), entry.id));
                index.by_id.insert(entry.id, name);
            }
        }
        Ok(index)
    }
}
