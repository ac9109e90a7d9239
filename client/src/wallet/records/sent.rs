//! Rebases local changes on a commit of this device, which may be older than they are.

use std::collections::BTreeMap;

use sync::record::Record;
use types::{Commit, RecordId};

use crate::local::{AtHead, Change, Changes, Fresh, LocalChange};

/// Record changes of an accepted commit. Later local changes are based on them.
pub(crate) struct SentRecords {
    written: BTreeMap<RecordId, AtHead>,
    removed: Vec<RecordId>,
}

impl SentRecords {
    pub(crate) fn new(commit: &Commit, fresh: &[Fresh]) -> Self {
        let written = fresh.iter().map(|fresh| (fresh.entry.id, fresh.at_head())).collect();
        Self { written, removed: commit.removed.clone() }
    }

    pub(super) fn removed(&self) -> &[RecordId] {
        &self.removed
    }

    /// Returns the record as the commit left it.
    pub(crate) fn at_head(&self, id: &RecordId) -> Option<AtHead> {
        self.written.get(id).cloned()
    }

    /// Removes local changes that the commit contains, and rebases later ones on it. `is_taken` tells which record
    /// ids are in use.
    pub(crate) fn settle(
        &self,
        mut changes: Changes,
        is_taken: impl Fn(&RecordId) -> bool,
    ) -> Changes {
        let sent = |id: &RecordId| self.written.get(id)?.record.as_ref().map(Record::encode);
        changes.retain(|id, change| match &change.change {
            Change::Put(record) => sent(id).is_none_or(|sent| sent != record.encode()),
            Change::Delete => !self.removed.contains(id),
        });
        for (id, AtHead { version, .. }) in &self.written {
            if let Some(change) = changes.get_mut(id) {
                change.base = *version;
            }
        }
        for id in &self.removed {
            // The record was written again after its deletion was sent. Ids are never reused, so it gets a new one.
            if let Some(LocalChange { base, change }) = changes.remove(id) {
                let again = id.again_free(base, |id| is_taken(id) || changes.contains_key(id));
                changes.insert(again, LocalChange { base: 0, change });
            }
        }
        changes
    }
}
