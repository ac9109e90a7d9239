//! Deletes entries of the transaction log, and keeps them deleted.
//!
//! A merge loses no value, so a stale device or a restored cluster can bring a deleted entry back into a record. The
//! tombstones hide such an entry, and the pull that brings it deletes it again.

use std::collections::{BTreeMap, BTreeSet};

use sync::record::Record;
use types::RecordId;

use super::LogEntry;
use super::page::{Page, is_page};
use crate::error::Result;
use crate::local::{AtHead, Change, Changes, Update};
use crate::wallet::Wallet;

fn deleted(pages: &BTreeMap<RecordId, Page>) -> BTreeSet<String> {
    pages.values().flat_map(Page::deleted).cloned().collect()
}

/// Whether a page has changed in another way than by presentations.
fn is_irregular(before: Option<Record>, after: Record) -> bool {
    let before = Page::new(before.unwrap_or_else(|| Record::new("", "", [])));
    let after = Page::new(after);
    let deleted = BTreeSet::from_iter(after.deleted());
    deleted != before.deleted().collect()
        || after.record.conflicts != before.record.conflicts
        || after.record.fields.contains_key(Record::FIELD_ASIDE_FROM)
        || after.entries().any(|(_, entry)| deleted.contains(&entry.id))
}

impl Wallet {
    /// The entries that are not deleted, by the names of their fields.
    pub(super) fn log_entries(&self) -> Result<BTreeMap<String, LogEntry>> {
        let pages = self.log_pages()?;
        let (entries, deleted) = (pages.values().flat_map(Page::entries), deleted(&pages));
        let entries = entries.filter(|(_, entry)| !deleted.contains(&entry.id));
        Ok(entries.map(|(key, entry)| (key.clone(), entry.clone())).collect())
    }

    /// See [`crate::SharedWallet::deleted_transactions`].
    pub(in crate::wallet) fn count_deleted_log_entries(&self) -> Result<usize> {
        Ok(deleted(&self.log_pages()?).len())
    }

    /// See [`crate::SharedWallet::delete_transactions`]. Also removes the deleted entries that have come back.
    pub(in crate::wallet) fn delete_log_entries(&mut self, ids: &[String]) -> Result<usize> {
        let (pages, chosen) = (self.log_pages()?, BTreeSet::from_iter(ids));
        let mut deleted = deleted(&pages);
        let earlier = deleted.len();
        let present = pages.values().flat_map(Page::entries).map(|(_, entry)| &entry.id);
        deleted.extend(present.filter(|id| chosen.contains(id)).cloned());
        let mut changed =
            pages.into_iter().filter_map(|(id, page)| Some((id, page.without(&deleted)?)));
        self.batch(|wallet| {
            changed.try_for_each(|(id, record)| {
                wallet.replace_record(wallet.local.record(&id)?, record)
            })
        })??;
        Ok(deleted.len() - earlier)
    }

    /// Stores a pull. If it `may_revive` deleted entries, their removal reaches the disk together with it.
    pub(in crate::wallet) fn apply_without_deleted_entries(
        &mut self,
        update: &Update<'_>,
        may_revive: bool,
    ) -> Result<()> {
        if !may_revive {
            return Ok(self.local.apply(update)?);
        }
        self.batch(|wallet| {
            wallet.local.apply(update)?;
            // No content of a page may stop a pull.
            if let Err(error) = wallet.delete_log_entries(&[]) {
                tracing::warn!(code = error.code(), "deleted entries of the log are only hidden");
            }
            Ok(())
        })?
    }

    /// Whether a pull with these merged `changes` must look for deleted entries. Call it before the pull is stored.
    pub(in crate::wallet) fn may_revive_log_entries(
        &self,
        pulled: &BTreeMap<RecordId, AtHead>,
        changes: &Changes,
    ) -> Result<bool> {
        let pulled = pulled.iter().filter_map(|(id, it)| Some((id, it.record.as_ref()?)));
        let mut pages = BTreeMap::from_iter(pulled.filter(|(_, record)| is_page(record)));
        // A replica could not close with local changes that its caller has not made.
        if pages.is_empty() || changes.is_empty() && (self.known.is_none() || self.is_replica()?) {
            return Ok(false);
        }
        pages.extend(changes.iter().filter_map(|(id, own)| match &own.change {
            Change::Put(record) if is_page(record) => Some((id, record)),
            _ => None,
        }));
        let before = |id| self.local.record(id).ok()??.record;
        Ok(pages.into_iter().any(|(id, after)| is_irregular(before(id), after.clone())))
    }
}
