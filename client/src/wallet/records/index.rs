//! The names at the head in order, for listings by prefix. The stored index is blinded and has no order.
//!
//! The first listing reads all records. From then on, each new head costs only the records that it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crypto::typed;
use types::{Entry, RecordId};

use crate::Scope;
use crate::error::Result;
use crate::local::{Known, RecordInfo};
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

impl Wallet {
    /// The first `limit` records whose names at the head begin with `prefix` and follow `after`, all compared in NFC.
    pub(in crate::wallet) fn page(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RecordInfo>> {
        let (prefix, after) = (typed::composed(prefix), after.map(typed::composed));
        let mut cached = self.records.index.lock();
        let index = self.updated(cached.take().unwrap_or_default())?;
        let index = cached.insert(index);

        let (mut page, mut last) = (Vec::new(), after.as_deref());
        let first = Arc::<str>::from(last.unwrap_or_default().max(prefix.as_str()));
        for (name, _) in index.names.range((first, RecordId::from_bytes([0; 16]))..) {
            if page.len() == limit || !name.starts_with(&prefix) {
                break;
            }
            if last.replace(&**name) != Some(&**name) {
                page.extend(self.search(name)?);
            }
        }
        Ok(page)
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
                && !record.is_reserved()
            {
                let name = Arc::<str>::from(typed::composed(&record.name));
                index.names.insert((name.clone(), entry.id));
                index.by_id.insert(entry.id, name);
            }
        }
        Ok(index)
    }
}
