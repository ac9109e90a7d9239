//! Stores a verified head of any member, and merges the local changes into it. [`sync::merge`] has the rules.

use std::collections::BTreeMap;

use sync::deletions::Deletions;
use sync::merge::{Heads, merge};
use sync::record::{ConflictOrigin, RESERVED_PREFIX};
use sync::verify::Verified;
use types::{Commit, Entries, RecordId, Secret, outline};

use super::Records;
use super::sent::SentRecords;
use super::store::PullReport;
use crate::clock;
use crate::error::{ClientError, Result};
use crate::local::replaced::Cause;
use crate::local::{AtHead, Change, Changes, Fresh, Known, Local, Update};

impl Records {
    /// The unconfirmed commit of this device, if it is among the heads of `verified`.
    pub(crate) fn confirmed_by(&self, verified: &Verified) -> Result<Option<Commit>> {
        Ok(self.unconfirmed_records()?.filter(|commit| fate(commit, verified) == Some(true)))
    }

    /// Stores the changes after the known head. `sent` has the records of the commit that they [confirm]. The results
    /// of the merge stay stored until they are reported.
    ///
    /// [confirm]: Records::confirmed_by
    pub(crate) fn merge(
        &mut self,
        verified: Verified,
        sent: Option<SentRecords>,
    ) -> Result<PullReport> {
        let unconfirmed = self.unconfirmed_records()?;
        let settles_pending = unconfirmed.is_some_and(|commit| fate(&commit, &verified).is_some());
        let cause = self.cause_of(&verified);
        let mut deleted_here = self.finish_deleting(&verified.head_hashes)?;
        let Verified { known, links, head_hashes, mut fresh, removed } = verified;

        let mut changes = self.local.changes()?;
        let changed_ids: Vec<_> = changes.keys().copied().collect();
        if let Some(sent) = &sent {
            changes = sent.settle(changes, |id| known.entries.get(id).is_some());
            deleted_here.extend(sent.removed());
        }

        self.complete_placeholders(&known, &mut fresh)?;
        let mut pulled: BTreeMap<_, _> =
            fresh.iter().map(|fresh| (fresh.entry.id, fresh.at_head())).collect();
        let mut deletions = self.deletions(pulled.values())?;
        let revived =
            self.set_revived_aside(&mut deletions, &known.entries, &mut fresh, &mut pulled)?;

        // A whole history may have parted from the known one at any head.
        let continues_known = links.len() < known.membership.links() as usize;
        #[cfg(not(feature = "credentials"))]
        if continues_known {
            super::opaque_credentials::drop_survivors(&removed, &mut changes);
        }
        let heads = PulledHeads {
            local: &self.local,
            sent,
            fresh: pulled,
            entries: &known.entries,
            deletions,
            seq_before: if continues_known { self.seq() } else { 0 },
        };
        let origin = ConflictOrigin { device: self.device, time_s: clock::now_s() };
        let (changes, mut merged) = merge(changes, &heads, origin)?;
        let pulled = heads.fresh;
        #[cfg(feature = "credentials")]
        let changes = match continues_known {
            true => self.retire_survivors(&removed, changes)?,
            false => changes,
        };
        merged.set_aside.extend(revived);
        merged.kept.extend(self.outliving_deletions(&pulled)?);

        let changed = self.apply_scope(&mut fresh, &pulled, &changes)?;
        let report = PullReport {
            seq: known.head.head().seq,
            removed: removed.iter().filter(|id| !self.is_reserved_at_head(id)).count(),
            changed,
            ..PullReport::default()
        };
        self.note_scope_changes(&fresh);
        self.note_withdrawals(&known, &fresh, &pulled)?;
        merged.set_aside.extend(self.rename_private(&report.changed)?);
        // Before the update. After a kill between the two, the next pull repeats the merge.
        self.local.note_merged(&merged)?;

        let mut name_rows = Vec::new();
        for (id, record) in pulled.iter().filter_map(|(id, it)| Some((id, it.record.as_ref()?))) {
            name_rows.extend(self.local.name_rows(&record.name, id));
        }
        #[cfg(feature = "credentials")]
        let may_revive_log = self.may_revive_log_entries(&pulled, &changes)?;
        let update = Update {
            known: &known,
            links: &links,
            head_hashes: &head_hashes,
            fresh: &fresh,
            name_rows: &name_rows,
            removed: &removed,
            deleted_here: &deleted_here,
            changes: &self.local.replace_changes(changed_ids, changes)?,
            cause,
            settles_pending,
        };
        #[cfg(feature = "credentials")]
        self.apply_without_deleted_entries(&update, may_revive_log)?;
        #[cfg(not(feature = "credentials"))]
        self.local.apply(&update)?;

        self.set_known(known);
        Ok(report)
    }

    /// `None` for the first head of this device, and without a new head, when only its scope changes.
    fn cause_of(&self, verified: &Verified) -> Option<Cause> {
        let before = self.known_if_any().filter(|_| !verified.head_hashes.is_empty())?;
        let head = verified.known.head.head();
        let signer = (head.prev == before.head.hash()).then_some(*head.signer.as_bytes());
        Some(Cause::Commits { after: self.seq(), until: head.seq, signer })
    }

    /// Empties the data of the records outside the scope. Returns the sorted names of the user's records that stay.
    fn apply_scope(
        &self,
        fresh: &mut [Fresh],
        pulled: &BTreeMap<RecordId, AtHead>,
        changes: &Changes,
    ) -> Result<Vec<String>> {
        let scope = self.scope()?;
        let mut names = Vec::new();
        for Fresh { entry, data } in fresh {
            let Some(record) = pulled.get(&entry.id).and_then(|it| it.record.as_ref()) else {
                continue;
            };
            let own_change = changes.get(&entry.id).map(|own| &own.change);
            if own_change == Some(&Change::Delete) {
                // Its deletion waits for a push, so it takes no name from a record for this device only.
                continue;
            }
            // No policy takes the record from the device that has its bound file.
            if scope.covers(&self.device, record)
                || own_change.is_some()
                || self.holds_file_of(record)?
            {
                names.push(record.name.clone());
            } else {
                *data = Secret::new(Vec::new());
            }
        }
        names.retain(|name| !name.starts_with(RESERVED_PREFIX));
        names.sort_unstable();
        Ok(names)
    }

    /// Names of records that this device deleted, but that another device revived by an edit without knowing of the
    /// deletion.
    fn outliving_deletions(&self, pulled: &BTreeMap<RecordId, AtHead>) -> Result<Vec<String>> {
        let Some(Known { entries, .. }) = self.known_if_any() else { return Ok(Vec::new()) };
        let mut names = Vec::new();
        for (id, at_head) in pulled.iter().filter(|(id, _)| entries.get(id).is_none()) {
            if let Some(record) = &at_head.record
                && self.local.outlived_deletion(&record.name, id)?
            {
                names.push(record.name.clone());
            }
        }
        Ok(names)
    }

    fn is_reserved_at_head(&self, id: &RecordId) -> bool {
        matches!(self.local.at_head(id), Ok(Some(AtHead { record: Some(it), .. })) if it.is_reserved())
    }
}

/// Whether the cluster has accepted a commit. `None` while `verified` has no head with its number.
fn fate(commit: &Commit, verified: &Verified) -> Option<bool> {
    let last = verified.known.head.head().seq;
    Some(
        outline::head_at(&verified.head_hashes, last, commit.head.head().seq)?
            == commit.head.hash(),
    )
}

/// The wallet before and after a pull, as input for the merge.
struct PulledHeads<'a> {
    local: &'a Local,
    sent: Option<SentRecords>,
    fresh: BTreeMap<RecordId, AtHead>,
    entries: &'a Entries,
    deletions: Deletions,
    seq_before: u64,
}

impl Heads<ClientError> for PulledHeads<'_> {
    fn before(&self, id: &RecordId) -> Result<Option<AtHead>> {
        match self.sent.as_ref().and_then(|sent| sent.at_head(id)) {
            Some(sent) => Ok(Some(sent)),
            None => Ok(self.local.at_head(id)?),
        }
    }

    fn after(&self, id: &RecordId) -> Result<Option<AtHead>> {
        match self.fresh.get(id) {
            _ if !self.holds(id) => Ok(None),
            Some(fresh) => Ok(Some(fresh.clone())),
            None => Ok(self.local.at_head(id)?),
        }
    }

    fn holds(&self, id: &RecordId) -> bool {
        self.entries.get(id).is_some()
    }

    fn is_deletion_final(&self, name: &str) -> bool {
        self.deletions.is_final(name, self.seq_before)
    }

    fn named(&self, name: &str) -> Result<Vec<RecordId>> {
        let mut ids = self.local.named(name)?;
        ids.extend(self.fresh.keys());
        ids.sort_unstable();
        ids.dedup();
        let mut named = Vec::new();
        for id in ids {
            let record = self.after(&id)?.and_then(|at_head| at_head.record);
            named.extend(record.filter(|record| record.name == name).map(|_| id));
        }
        Ok(named)
    }
}
