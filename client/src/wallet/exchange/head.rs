//! The head that a call knows, and the head of the local copy. Other calls and processes move the second one whenever
//! the call waits.
//!
//! A response is verified against the head for which it was requested. The part that is stored already is then skipped.

use std::sync::Arc;
use std::time::Duration;

use sync::verify::{Received, Verified};
use types::{Commit, Entries, FollowRefused, RecordId, SignedHead, SignedLink, outline};

use crate::deadline::Deadline;
use crate::error::{Result, Unavailable, Violation};
use crate::local::Known;
use crate::place::waiting::when_free;
use crate::wallet::{PullReport, Wallet};

/// A pull with more records, links and signed heads, or with more bytes, is verified on another thread.
const INLINE_ITEMS_MAX: usize = 64;
const INLINE_BYTES_MAX: usize = 256 << 10;
/// Row with the head hash and the removed ids of the last transaction that deletes records.
const DELETING: &str = "deleting";
/// Another call has moved the head so far that an outline hides the relation of the two.
const UNRELATED: Unavailable = Unavailable::Contended { attempts: 1 };

impl Wallet {
    /// Takes over the head of the local copy. Returns whether it has moved.
    pub(in crate::wallet) fn reload(&mut self) -> Result<bool> {
        let before = self.known.as_ref().map(|known| known.head.hash());
        self.known = self.local.current()?;
        Ok(self.known.as_ref().map(|known| known.head.hash()) != before)
    }

    /// Like [`Wallet::reload`]. Waits without blocking the thread if another process holds the directory.
    pub(in crate::wallet) async fn resume(&mut self) -> Result<bool> {
        when_free(|| self.place.take_back()).await?;
        self.reload()
    }

    /// Like [`Wallet::resume`], and waits as long as the other process needs, also beyond a deadline.
    pub(in crate::wallet) async fn resume_patiently(&mut self) -> Result<()> {
        loop {
            match Deadline::detached(Duration::MAX).scope(self.resume()).await {
                Err(error) if error.is_busy() => {}
                resumed => return resumed.map(drop),
            }
        }
    }

    /// Takes over a state that this call has just stored.
    pub(super) fn set_known(&mut self, known: Known) {
        if self.known.as_ref().is_some_and(|before| before.head.hash() == known.head.hash()) {
            // Other records of the same head are readable now.
            self.records.forget_index();
        }
        let known = Arc::new(known);
        self.local.set_current(known.clone());
        self.known = Some(known);
        self.update_index();
    }

    /// The links up to the known head.
    pub(in crate::wallet) fn links(&self) -> Result<Vec<SignedLink>> {
        let mut links = self.local.links()?;
        links.truncate(self.known.as_ref().map_or(0, |known| known.membership.links() as usize));
        Ok(links)
    }

    /// A number that grows whenever this or another process may have changed a record.
    pub(super) fn edits(&self) -> u64 {
        self.local.edits() + self.place.takes()
    }

    /// Runs long work on another thread.
    pub(in crate::wallet) async fn run_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        // The owner of an unshared wallet takes no steps, so it could meet the work of a future that it has dropped.
        if !self.is_shared && self.known.is_some() {
            return work(self);
        }
        let mut view = self.view();
        let value = self.steps.clone().run_long(move || work(&mut view)).await?;
        self.resume().await?;
        Ok(value)
    }

    /// Verifies and stores the changes after the known head.
    pub(in crate::wallet) async fn store(&mut self, received: Received) -> Result<PullReport> {
        let items = received.envelopes.len() + received.links.len() + received.trail.len();
        let bytes: usize = received.envelopes.iter().map(|envelope| envelope.len()).sum();
        if items > INLINE_ITEMS_MAX || bytes > INLINE_BYTES_MAX {
            return self.run_blocking(move |wallet| wallet.verify_and_store(&received)).await;
        }
        let report = self.verify_and_store(&received)?;
        self.reload()?;
        Ok(report)
    }

    /// Like [`Wallet::store`]. Reports all merges since the last report.
    pub(super) async fn store_pull(&mut self, received: Received) -> Result<PullReport> {
        let report = self.store(received).await?;
        self.finish_sync();
        Ok(PullReport { merged: self.local.take_merged()?, ..report })
    }

    /// Stores the changes after the known head, as far as the local copy lacks them.
    pub(in crate::wallet) fn advance_or_skip(
        &mut self,
        mut verified: Verified,
    ) -> Result<PullReport> {
        let before = self.known.clone();
        let has_moved = self.reload()?;
        let mut report = PullReport::default();
        if !has_moved || self.skip_stored(&mut verified)? {
            self.finish_deleting(&verified)?;
            report = self.advance(verified)?;
        }
        before.filter(|_| has_moved).map_or(Ok(report), |before| self.changes_since(&before))
    }

    /// Removes from a pull all changes up to the known head. Returns whether any are left.
    fn skip_stored(&self, pull: &mut Verified) -> Result<bool> {
        let (stored, seq) = (self.known()?, pull.known.head.head().seq);
        let ahead = seq.saturating_sub(stored.head.head().seq) as usize;
        if ahead == 0 {
            return self.check_stored(&pull.known.head).map(|()| false);
        }
        let held = stored.head.head().seq;
        let found = outline::heads(&pull.head_hashes, seq).nth(ahead).filter(|(at, _)| *at == held);
        if found.ok_or(UNRELATED)?.1 != stored.head.hash() {
            return Err(Violation::from(FollowRefused::Fork).into());
        }
        pull.head_hashes = pull.head_hashes.split_off(pull.head_hashes.len() - ahead);
        pull.fresh.retain(|fresh| stored.entries.get(&fresh.entry.id) != Some(&fresh.entry));
        pull.removed = gone(&stored.entries, &pull.known.entries).collect();
        Ok(true)
    }

    /// Checks that the history of the local copy contains a head of the cluster.
    pub(super) fn check_stored(&self, head: &SignedHead) -> Result<()> {
        match self.local.find_head(head.head().seq)?.ok_or(UNRELATED)? == head.hash() {
            true => Ok(()),
            false => Err(Violation::from(FollowRefused::Fork).into()),
        }
    }

    /// Notes the deletions of a transaction before it is sent, because a pull may bring it before its response does.
    pub(in crate::wallet) fn begin_deleting(&self, commit: &Commit) -> Result<()> {
        if commit.removed.is_empty() {
            return Ok(());
        }
        let mut row = commit.head.hash().as_bytes().to_vec();
        row.extend(commit.removed.iter().flat_map(RecordId::as_bytes));
        Ok(self.local.set_row(DELETING, Some(&row))?)
    }

    /// If a pull has that transaction, removes the device-bound files of its deletions. Those of other devices keep
    /// them.
    fn finish_deleting(&self, pull: &Verified) -> Result<()> {
        let row = self.local.row(DELETING)?.unwrap_or_default();
        let Some((head, ids)) = row.split_first_chunk::<32>() else { return Ok(()) };
        if !pull.head_hashes.iter().any(|hash| hash.as_bytes() == head) {
            return Ok(());
        }
        let ids = Vec::from_iter(ids.as_chunks().0.iter().copied().map(RecordId::from_bytes));
        for id in &ids {
            if let Some(record) = self.local.at_head(id)?.and_then(|at_head| at_head.record)
                && self.local.change(id)?.is_none()
                && self.local.device_file(&record.name)?.is_some()
            {
                self.local.set_device_file(&record.name, None)?;
            }
        }
        Ok(self.local.note_deleted(&ids)?)
    }

    /// Compares the known head with an earlier one. Reports no merges.
    pub(in crate::wallet) fn changes_since(&self, before: &Known) -> Result<PullReport> {
        let now = self.known()?;
        let (seq, unchanged) = (now.head.head().seq, now.head.hash() == before.head.hash());
        let mut report = PullReport { seq, unchanged, ..PullReport::default() };
        if unchanged {
            return Ok(report);
        }
        for entry in now.entries.iter() {
            if before.entries.get(&entry.id) != Some(entry)
                && let Some(record) = self.local.at_head(&entry.id)?.and_then(|found| found.record)
                && !record.is_reserved()
            {
                report.changed.push(record.name);
            }
        }
        report.changed.sort_unstable();
        report.removed = gone(&before.entries, &now.entries).count();
        Ok(report)
    }
}

/// Ids of the records that were removed between two heads.
pub(in crate::wallet) fn gone(before: &Entries, after: &Entries) -> impl Iterator<Item = RecordId> {
    before.iter().map(|entry| entry.id).filter(|id| after.get(id).is_none())
}
