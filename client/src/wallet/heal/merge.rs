//! Collects the facts for the merge of a fork, and commits it. [`sync::fork`] decides.
//!
//! The commits are not stored. The device keeps the lost history until the cluster has the whole merge, and merges
//! again after a failure. Only then does it rebase its unpushed edits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use sync::draft::{self, Chain};
use sync::fork::{Fork, Plan, Side, Write};
use sync::record::ConflictOrigin;
use sync::record_id::new_after;
use sync::verify::{Received, Verified, verify};
use types::{Envelope, FollowRefused, HeadHash, RecordId, SignedHead, outline};

use super::Healed;
use crate::client::commit::Method;
use crate::clock;
use crate::error::{ClientError, Result, Violation};
use crate::fetch::{FOR_HISTORY, Held};
use crate::local::{Change, Changes, Known, LocalChange, MergeReport};
use crate::wallet::Wallet;
use crate::wallet::exchange::head::gone;
use crate::wallet::exchange::submit::{Outcome, Submission};

/// Maximum number of lost heads that a merge names.
const HEADS_MAX: u64 = 1024;

/// The records that the cluster has changed since the last common head, by its own word.
struct Since {
    written: BTreeSet<RecordId>,
    /// `None` if the cluster cannot tell.
    deleted: Option<BTreeSet<RecordId>>,
}

impl Wallet {
    /// The cluster's head must cover all links of this device. Returns `None` if that head has moved meanwhile.
    pub(super) async fn merge_fork(
        &mut self,
        stored: &Received,
        submission: &Submission,
    ) -> Result<Option<Healed>> {
        let theirs = verify(self.id(), None, &[], &self.member, stored)?;
        let (own, common) = (self.known()?.head, self.last_common(&theirs)?);
        let since = self.changed_since(*common.start(), stored).await?;
        if self.reload()? {
            return Ok(None);
        }
        let origin = ConflictOrigin { device: self.device(), time_s: clock::now_s() };
        let lost_heads = self.lost_heads(&theirs.known, *common.start())?;
        let plan = self.read_fork(&theirs, &common, &since)?.plan(origin, &lost_heads);
        let Some(head) = self.send_merge(plan, theirs, submission).await? else { return Ok(None) };

        let now = self.fetch_descendant(&head).await.map_err(ClientError::after_commit)?;
        self.resume().await?;
        if self.known()?.head.hash() != own.hash() {
            return Ok(None);
        }
        let edits = self.rebase_edits(&self.read_fork(&now, &common, &since)?, head.head().seq)?;
        self.take_over(now, &edits).map(|()| Some(Healed::Merged))
    }

    /// The heads of which one is the last that both histories have.
    fn last_common(&self, theirs: &Verified) -> Result<RangeInclusive<u64>> {
        let their_seq = theirs.known.head.head().seq;
        let mut last = self.known()?.head.head().seq.min(their_seq);
        for (seq, hash) in outline::heads(&theirs.head_hashes, their_seq) {
            match self.local.find_head(seq)?.filter(|_| seq <= last) {
                Some(own) if own == hash => return Ok(seq..=last),
                Some(_) => last = seq - 1,
                None => {}
            }
        }
        Ok(0..=last)
    }

    /// The last heads after `common_seq`. Empty if they have a write that this device cannot return.
    fn lost_heads(&self, theirs: &Known, common_seq: u64) -> Result<Vec<HeadHash>> {
        let known = self.known()?;
        for entry in
            known.entries.iter().filter(|entry| theirs.entries.get(&entry.id) != Some(entry))
        {
            if self.local.at_head(&entry.id)?.is_none_or(|found| found.record.is_none()) {
                return Ok(Vec::new());
            }
        }
        self.heads_after(common_seq.max(known.head.head().seq.saturating_sub(HEADS_MAX)))
    }

    /// Asks which records have changed after head `seq`. If the head has moved, the merge will lose. It is sent
    /// anyway, because only that earns this device a turn.
    async fn changed_since(&mut self, seq: u64, stored: &Received) -> Result<Since> {
        let held = |seq: u64| {
            let hash = stored.head_at(seq);
            Held { head: hash.map(|hash| (seq, hash)), links: stored.head.head().links }
        };
        // Only a pull after a head names deleted records, and all histories share the records of the first head.
        let seq = seq.max(1);
        let mut since = self.fetch_since(held(seq), false).await?;
        if since.entries.is_some() {
            // The cluster never had that head. If it had the next one, a healing made it, which changes no value.
            let later = self.fetch_since(held(seq + 1), false).await?;
            if later.entries.is_none() {
                since = later;
            }
        }
        let id = |envelope: &Vec<u8>| Some(Envelope::parse(envelope).ok()?.header.id);
        let is_complete = since.entries.is_none() && stored.head_at(seq).is_some();
        Ok(Since {
            written: since.envelopes.iter().filter_map(id).collect(),
            deleted: is_complete.then(|| since.removed.into_iter().collect()),
        })
    }

    fn read_fork<'a>(
        &'a self,
        theirs: &'a Verified,
        common: &RangeInclusive<u64>,
        since: &Since,
    ) -> Result<Fork<'a>> {
        let known = self.known()?;
        let their_heads =
            BTreeMap::from_iter(outline::heads(&theirs.head_hashes, theirs.known.head.head().seq));
        let their_head = |seq| their_heads.get(&seq).copied();
        let (mut our_writes, mut opaque) = (Vec::new(), BTreeSet::new());
        for entry in known.entries.iter() {
            // Unpushed deletions take part, so that the user can make room in a full wallet.
            if self.local.change(&entry.id)?.is_some_and(|own| own.change == Change::Delete) {
                continue;
            }
            let Some(record) = self.local.at_head(&entry.id)?.and_then(|found| found.record) else {
                opaque.insert(entry.id);
                continue;
            };
            let is_common = theirs.known.entries.get(&entry.id) == Some(entry)
                || self.local.had_at(entry, their_head)?;
            let is_new = since.deleted.as_ref().is_some_and(|deleted| !deleted.contains(&entry.id));
            our_writes.push(Write { entry: *entry, record, is_common, is_new, is_opaque: false });
        }

        let removed = BTreeSet::from_iter(self.local.removed()?.iter().map(|removed| removed.id));
        let mut their_writes = Vec::new();
        for fresh in &theirs.fresh {
            let (entry, Some(record)) = (fresh.entry, fresh.at_head().record) else { continue };
            let is_written = since.written.contains(&entry.id);
            // The cluster's word is not signed, so it only counts for versions that this device has passed.
            let is_passed =
                entry.version <= known.entries.version(&entry.id) || removed.contains(&entry.id);
            let is_common =
                known.entries.get(&entry.id) == Some(&entry) || is_passed && !is_written;
            let is_new = common.start() == common.end() && entry.version == 1 && is_written;
            let is_opaque = opaque.contains(&entry.id)
                || self.local.named(&record.name)?.iter().any(|id| opaque.contains(id));
            their_writes.push(Write { entry, record, is_common, is_new, is_opaque });
        }

        let we_have = |seq, hash| {
            seq <= known.head.head().seq && self.local.head_hash(seq).ok() == Some(hash)
        };
        let ours = Side::new(known, our_writes, |seq, hash| their_head(seq) == Some(hash));
        Ok(Fork::new(ours, Side::new(&theirs.known, their_writes, we_have), common.clone()))
    }

    /// Returns the head that has the whole merge, or `None` if another commit came first.
    async fn send_merge(
        &mut self,
        mut plan: Plan,
        theirs: Verified,
        submission: &Submission,
    ) -> Result<Option<SignedHead>> {
        let (mut known, mut has_begun) = (theirs.known, false);
        let mut chain = Chain::of(&known);
        let key = self.key_after(&mut chain, &theirs.links)?;
        while let Some(changes) = plan.next_commit(&known, &key)? {
            let mut draft =
                draft::commit(Some(&known), chain, changes, &self.member, clock::now_s())?;
            let sent = self.submit(&mut draft.commit, Method::Push, submission).await;
            match sent.map_err(|error| if has_begun { error.after_commit() } else { error })? {
                Outcome::Overtaken(_) => return Ok(None),
                Outcome::Refused(error) if error.code() == "quota_full" => {
                    return Err(error.with_advice("delete records, then merge again"));
                }
                Outcome::Refused(error) => return Err(error),
                // Also after an unknown outcome, because the next merge may find nothing left to do.
                sent => {
                    self.resume().await?;
                    let set_aside = std::mem::take(&mut plan.set_aside);
                    self.local.note_merged(&MergeReport { set_aside, ..MergeReport::default() })?;
                    sent.into_result()?;
                }
            }
            (known, has_begun) = (Known { head: draft.commit.head, ..draft.after }, true);
            chain = Chain::of(&known);
        }
        Ok(Some(known.head))
    }

    /// Fetches the whole wallet, which must continue the heads and the links of `head`.
    async fn fetch_descendant(&mut self, head: &SignedHead) -> Result<Verified> {
        let stored = self.fetch_whole(FOR_HISTORY.with_head(head.head().seq)).await?;
        let verified = verify(self.id(), None, &[], &self.member, &stored)?;
        if stored.head_at(head.head().seq) != Some(head.hash())
            || !verified.links.iter().any(|link| link.hash() == head.head().link)
        {
            return Err(Violation::from(FollowRefused::Fork).into());
        }
        Ok(verified)
    }

    /// Bases the unpushed changes on the `merged` wallet, which has head `seq`.
    fn rebase_edits(&self, merged: &Fork<'_>, seq: u64) -> Result<Changes> {
        let mut rebased = Changes::new();
        for (id, LocalChange { base, change }) in self.local.changes()? {
            let seen = self.known()?.entries.get(&id);
            let (id, base) = match seen.map(|seen| merged.counterpart(seen)) {
                Some(Some((entry, true))) => (entry.id, entry.version),
                _ if change == Change::Delete => continue,
                // The ordinary merge decides whether the edit outlives the deletion.
                Some(None) => (id, base),
                // It joins a new record with one of the same name.
                Some(Some((_, false))) | None => (new_after(seq), 0),
            };
            rebased.insert(id, LocalChange { base, change });
        }
        Ok(rebased)
    }

    /// Replaces the history and the local changes.
    fn take_over(&mut self, theirs: Verified, changes: &Changes) -> Result<()> {
        let removed = gone(&self.known()?.entries, &theirs.known.entries).collect();
        self.batch(|wallet| {
            wallet.local.discard(|_| false)?;
            changes
                .iter()
                .try_for_each(|(id, change)| wallet.local.set_change(id, Some(change)))?;
            wallet.advance(Verified { removed, ..theirs }).map(drop)
        })?
    }
}
