//! The two rules by which records of credentials merge differently. Both must hold before a push can send the result.
//!
//! A merge loses no value. So a stale device or a restored cluster could bring back copies and tokens that may be
//! spent, and entries that the owner has deleted from the transaction log.

use std::collections::{BTreeMap, BTreeSet};

use sync::record::Record;
use types::RecordId;

use super::Records;
use crate::credential::batch::Batch;
use crate::credential::log::{Page, is_page};
use crate::error::Result;
use crate::local::{AtHead, Change, Changes, Update};

impl Records {
    /// Retires the copies and tokens that a local change brings back after another device has removed them.
    pub(super) fn retire_survivors(
        &self,
        removed: &[RecordId],
        mut changes: Changes,
    ) -> Result<Changes> {
        for change in changes.values_mut().filter(|change| change.base == 0) {
            let Change::Put(record) = &mut change.change else { continue };
            let Some(mut batch) = Batch::of(record).filter(|_| !record.is_reserved()) else {
                continue;
            };
            // After a renewal on this device, its tokens are the newest.
            let is_same =
                |old: Batch| old.id == batch.id && old.access.version == batch.access.version;
            let mut is_stale = false;
            for id in removed {
                let old = self.local.at_head(id)?.and_then(|at_head| Batch::of(&at_head.record?));
                is_stale |= old.is_some_and(is_same);
            }
            if is_stale {
                batch.give_up_shares();
                batch.access.retire();
                record.body = batch.encode().into();
            }
        }
        Ok(changes)
    }

    /// Reads the whole transaction log.
    pub(crate) fn log_pages(&self) -> Result<BTreeMap<RecordId, Page>> {
        let read =
            |id| Some((id, Page::new(self.local.record(&id).ok()??.record.filter(is_page)?)));
        Ok(self.local.record_ids()?.into_iter().filter_map(read).collect())
    }

    /// Deletes the entries with these ids, and the deleted ones that have come back. Returns how many it has found.
    pub(crate) fn delete_log_entries(&self, ids: &[String]) -> Result<usize> {
        let pages = self.log_pages()?;
        let chosen: BTreeSet<_> = ids.iter().collect();
        let mut deleted: BTreeSet<_> = pages.values().flat_map(Page::deleted).cloned().collect();
        let earlier_count = deleted.len();
        let present = pages.values().flat_map(Page::entries).map(|(_, entry)| &entry.id);
        deleted.extend(present.filter(|id| chosen.contains(id)).cloned());

        self.batch(|records| {
            for (id, page) in pages {
                if let Some(record) = page.without(&deleted) {
                    records.replace(records.local.record(&id)?, record)?;
                }
            }
            Ok(deleted.len() - earlier_count)
        })
    }

    /// Stores a pull. If it `may_revive` deleted entries, their removal reaches the disk together with it.
    pub(super) fn apply_without_deleted_entries(
        &self,
        update: &Update<'_>,
        may_revive: bool,
    ) -> Result<()> {
        if !may_revive {
            return Ok(self.local.apply(update)?);
        }
        self.batch(|records| {
            records.local.apply(update)?;
            // No content of a page may stop a pull.
            if let Err(error) = records.delete_log_entries(&[]) {
                tracing::warn!(code = error.code(), "deleted entries of the log are only hidden");
            }
            Ok(())
        })
    }

    /// Whether a pull with these merged `changes` must look for deleted entries. Call it before the pull is stored.
    pub(super) fn may_revive_log_entries(
        &self,
        pulled: &BTreeMap<RecordId, AtHead>,
        changes: &Changes,
    ) -> Result<bool> {
        let pulled = pulled.iter().filter_map(|(id, it)| Some((id, it.record.as_ref()?)));
        let mut pages: BTreeMap<_, &Record> = pulled.filter(|(_, it)| is_page(it)).collect();
        // A replica could not close with local changes that its caller has not made.
        if pages.is_empty() || changes.is_empty() && (self.known.is_none() || self.is_replica()?) {
            return Ok(false);
        }

        pages.extend(changes.iter().filter_map(|(id, own)| match &own.change {
            Change::Put(record) if is_page(record) => Some((id, record)),
            _ => None,
        }));
        let before = |id| self.local.record(id).ok()??.record;
        Ok(pages.into_iter().any(|(id, after)| Page::new(after.clone()).is_irregular(before(id))))
    }
}
