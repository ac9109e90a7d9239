//! Stores verified heads, and reports what they have changed.
//!
//! A response is verified against the head for which it was requested. Other calls and processes may have stored a part
//! of it meanwhile, and that part is skipped.

use std::sync::Arc;

use sync::known::{removed_ids, touched_ids};
use sync::record::RESERVED_PREFIX;
use sync::verify::Verified;
use types::{FollowRefused, SignedHead, outline};

use super::Records;
use crate::error::{Result, Unavailable, Violation};
use crate::local::{Known, MergeReport, Update};

/// Another call has moved the head so far that an outline hides the relation of the two.
const UNRELATED: Unavailable = Unavailable::Contended { attempts: 1 };

/// Result of a pull.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PullReport {
    /// Sequence number of the current head.
    pub seq: u64,
    /// Whether this device already had the current head.
    pub unchanged: bool,
    /// Names of new or changed records.
    pub changed: Vec<String>,
    /// Number of removed records.
    pub removed: usize,
    /// Results of the merge with local changes.
    pub merged: MergeReport,
    /// Whether an open watch stream delivered the change. False for a pull and for the first response of a stream.
    pub live: bool,
}

/// The difference between an earlier head and the known one, in the user's records.
#[derive(Default)]
pub(crate) struct Difference {
    /// Sorted names of new and changed records.
    pub(crate) changed: Vec<String>,
    /// Names of removed records.
    pub(crate) deleted: Vec<String>,
    /// Number of removed records that this device did not store.
    pub(crate) unnamed: usize,
    /// Number of records that were removed so long ago that this device has forgotten their names.
    pub(crate) forgotten: usize,
}

impl Records {
    /// Stores a commit of this device that follows the known head, and whose records are exactly their local changes.
    /// No shown value changes, so there is nothing to merge and nothing to keep.
    pub(crate) fn store_own(&mut self, commit: Verified) -> Result<()> {
        let Verified { known, links, head_hashes, fresh, removed } = commit;
        let ids = fresh.iter().map(|fresh| fresh.entry.id).chain(removed.iter().copied());
        self.local.apply(&Update {
            known: &known,
            links: &links,
            head_hashes: &head_hashes,
            fresh: &fresh,
            name_rows: &[],
            removed: &removed,
            deleted_here: &removed,
            changes: &ids.map(|id| (id, None)).collect(),
            cause: None,
            settles_pending: true,
        })?;
        self.set_known(known);
        Ok(())
    }

    /// Removes from a pull all changes up to the known head. Returns whether any are left.
    pub(crate) fn skip_stored(&self, pull: &mut Verified) -> Result<bool> {
        let stored = self.known()?;
        let pulled_seq = pull.known.head.head().seq;
        let ahead = pulled_seq.saturating_sub(self.seq()) as usize;
        if ahead == 0 {
            return self.check_stored(&pull.known.head).map(|()| false);
        }

        let found = outline::heads(&pull.head_hashes, pulled_seq).nth(ahead);
        let (_, hash) = found.filter(|(seq, _)| *seq == self.seq()).ok_or(UNRELATED)?;
        if hash != stored.head.hash() {
            return Err(Violation::from(FollowRefused::Fork).into());
        }

        pull.head_hashes = pull.head_hashes.split_off(pull.head_hashes.len() - ahead);
        pull.links.retain(|link| link.link().n >= stored.membership.links());
        pull.fresh.retain(|fresh| stored.entries.get(&fresh.entry.id) != Some(&fresh.entry));
        pull.removed = removed_ids(&stored.entries, &pull.known.entries);
        Ok(true)
    }

    /// Checks that the history of the local copy contains a head of the cluster.
    pub(crate) fn check_stored(&self, head: &SignedHead) -> Result<()> {
        match self.local.find_head(head.head().seq)?.ok_or(UNRELATED)? == head.hash() {
            true => Ok(()),
            false => Err(Violation::from(FollowRefused::Fork).into()),
        }
    }

    /// Compares the known head with an earlier one. The work depends on the changes, and not on the wallet.
    pub(crate) fn difference_since(&self, before: &Known) -> Result<Difference> {
        let now = self.known()?;
        let mut difference = Difference::default();
        if now.head.hash() == before.head.hash() {
            return Ok(difference);
        }

        let mut removed = Vec::new();
        for id in touched_ids(&before.entries, &now.entries) {
            if now.entries.get(&id).is_none() {
                removed.push(id);
            } else if let Some(record) = self.local.at_head(&id)?.and_then(|found| found.record)
                && !record.is_reserved()
            {
                difference.changed.push(record.name);
            }
        }
        difference.changed.sort_unstable();

        let found = self.local.find_removed(&removed)?;
        difference.forgotten = removed.len() - found.len();
        for name in found.into_values().map(|removed| removed.name) {
            match name {
                None => difference.unnamed += 1,
                Some(name) if name.starts_with(RESERVED_PREFIX) => {}
                Some(name) => difference.deleted.push(name),
            }
        }
        Ok(difference)
    }

    /// The report of a pull that has begun at an earlier head. It has no merges.
    pub(crate) fn report_since(&self, before: &Known) -> Result<PullReport> {
        let Difference { changed, deleted, unnamed, forgotten } = self.difference_since(before)?;
        Ok(PullReport {
            seq: self.seq(),
            unchanged: self.head_hash() == Some(before.head.hash()),
            changed,
            removed: deleted.len() + unnamed + forgotten,
            ..PullReport::default()
        })
    }

    /// Takes over a state that this call has just stored.
    pub(super) fn set_known(&mut self, known: Known) {
        if self.head_hash() == Some(known.head.hash()) {
            // Other records of the same head are readable now.
            self.forget_index();
        }
        let known = Arc::new(known);
        self.local.set_current(known.clone());
        self.known = Some(known);
        self.update_index();
    }
}
