//! Merges the history that a restored cluster has lost into the one that it has now.
//!
//! The device commits the lost changes on top of the head that it has read, and starts again if that head has moved.
//! Only then does it leave the lost history, and rebase its unpushed edits.
//!
//! A record that only one side has changed gets that side's value, or is deleted. Otherwise the usual merge keeps both
//! values. The deletion of a transaction wins on either side, and the other side's edit is set aside.
//!
//! No party has the state at which the histories parted. The device knows its own past values, and the cluster tells
//! which records it has written since. Where the two do not show that a side is unchanged, it counts as changed. The
//! cluster's answer is not signed, so it only counts for records that this device has changed or deleted itself.
//!
//! If a side has forgotten deletions, each record that it may have had and now lacks is set aside.
//!
//! Several devices hold parts of the same lost history. A reserved record tells the later ones how much of it is
//! merged already.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::ops::RangeInclusive;

use sync::deletions::{Deletion, Deletions};
use sync::record::Record;
use sync::record_id::{created_after, new_after};
use sync::verify::{Received, Verified, verify};
use types::hash::tagged_16;
use types::{Entry, Envelope, FollowRefused, MemberKind, RecordId, SignedHead, outline};

use super::Healed;
use super::progress::Progress;
use super::send::{Merged, ProgressChange};
use crate::RecordInfo;
use crate::error::{ClientError, Result, Violation};
use crate::fetch::{FOR_HISTORY, Held};
use crate::local::{Change, Changes, Fresh, LocalChange};
use crate::wallet::Wallet;
use crate::wallet::exchange::head::gone;
use crate::wallet::records::edit::is_private;

/// The records that the cluster has changed since the last common head, by its own word.
struct Since {
    written: BTreeSet<RecordId>,
    /// `None` if the cluster cannot tell.
    deleted: Option<BTreeSet<RecordId>>,
}

/// The cluster's side of a fork.
struct Fork<'a> {
    /// The last head that is known to be common.
    seq: u64,
    /// The last head that may be common. It is above `seq` if this device lacks the hashes of old heads.
    seq_max: u64,
    theirs: &'a Verified,
    by_name: BTreeMap<String, (&'a Fresh, Record)>,
    since: Since,
    /// Records that this device had, and that have left its wallet.
    removed: BTreeSet<RecordId>,
    progress: Progress,
    /// The other merges since the fork that may be of this lost history, by replicas that name it after another head.
    other_merges: Vec<Progress>,
    /// Set if a merge may have been of another branch of this lost history: the last head that both may have.
    branch_seq: Option<u64>,
    deletions: Deletions,
    /// The former ids of all merges, because replicas that lack old heads disagree about the first lost one.
    former_ids: BTreeMap<RecordId, RecordId>,
    /// Those of the merges in this device's history, which a further restore may have lost.
    own_former_ids: BTreeMap<RecordId, RecordId>,
}

impl Fork<'_> {
    /// The last head of the lost history whose value of this record the cluster's side has had.
    fn merged_seq(&self, id: &RecordId) -> u64 {
        let is_missing = self.progress.missing.contains(&id.to_string());
        if is_missing { self.seq } else { self.progress.seq.max(self.seq) }
    }

    /// The other merges that may have included this head of the lost history.
    fn merges_of(&self, seq: u64) -> impl Iterator<Item = &Progress> {
        self.other_merges.iter().filter(move |other| other.seq >= seq)
    }

    /// Whether another merge has certainly included this head of the lost history.
    fn is_merged_elsewhere(&self, head: &SignedHead) -> bool {
        let (seq, hash) = (head.head().seq, head.hash());
        self.other_merges.iter().any(|other| other.has_head(seq, hash) == Some(true))
    }

    /// Whether no merge can have included this head of the lost history.
    fn is_newest(&self, seq: u64) -> bool {
        seq > self.progress.seq && self.merges_of(seq).next().is_none()
    }

    /// The id that a record had before all merges. A wrong progress may have a cycle.
    fn first_id(&self, id: RecordId) -> RecordId {
        let former =
            |id: &RecordId| self.former_ids.get(id).or(self.own_former_ids.get(id)).copied();
        successors(Some(id), former).take(16).last().unwrap_or(id)
    }

    fn new_id(&self) -> RecordId {
        new_after(self.theirs.known.head.head().seq)
    }

    /// Whether a deletion that the cluster's side no longer lists may have been that of this record.
    fn may_have_forgotten(&self, id: &RecordId) -> bool {
        let created = created_after(id);
        created < self.seq_max
            && self.deletions.has_forgotten_since(created.max(self.seq))
            && self.since.deleted.as_ref().is_none_or(|deleted| deleted.contains(id))
    }

    /// A head after which the lost history may have had this record of the cluster's side. `None` if it never had it.
    fn shared_after(&self, entry: &Entry) -> Option<u64> {
        let created = created_after(&entry.id);
        let is_exact = self.seq == self.seq_max;
        let is_new = created >= self.seq_max
            || is_exact && entry.version == 1 && self.since.written.contains(&entry.id);
        if is_new { self.former_ids.get(&entry.id).map(created_after) } else { Some(created) }
    }
}

impl Wallet {
    /// The cluster's head must cover all links of this device. Returns `None` if that head has moved meanwhile.
    pub(super) async fn merge_fork(&mut self, stored: &Received) -> Result<Option<Healed>> {
        let theirs = verify(self.id(), None, &[], &self.member, stored)?;
        let own = self.known()?.head;
        let (mut seq, mut seq_max) = (0, own.head().seq.min(stored.head.head().seq));
        for (at, hash) in outline::heads(&theirs.head_hashes, stored.head.head().seq) {
            match self.local.find_head(at)?.filter(|_| at <= own.head().seq) {
                Some(own) if own == hash => {
                    seq = at;
                    break;
                }
                Some(_) => seq_max = at - 1,
                None => {}
            }
        }
        let since = self.changed_since(seq, stored).await?;
        if self.reload()? {
            return Ok(None);
        }
        let mut fork = self.read_fork(seq..=seq_max, &theirs, since)?;
        let name = self.read_progress(&mut fork)?;

        let merged = self.merge_on_overlay(&mut fork, stored, &name)?;
        let Some(head) = self.send_merge(merged).await? else { return Ok(None) };
        let now = self.fetch_descendant(&head).await.map_err(ClientError::after_commit)?;
        self.resume().await?;
        if self.known()?.head.hash() != own.hash() {
            return Ok(None);
        }
        let edits = self.rebase_edits(fork, &now)?;
        self.take_over(now, &edits, &[]).map(|()| Some(Healed::Merged))
    }

    fn read_fork<'a>(
        &self,
        last_common: RangeInclusive<u64>,
        theirs: &'a Verified,
        since: Since,
    ) -> Result<Fork<'a>> {
        let named = |fresh| {
            let record = Fresh::at_head(fresh).record?;
            Some((record.name.clone(), (fresh, record)))
        };
        let by_name: BTreeMap<_, _> = theirs.fresh.iter().filter_map(named).collect();
        let removed = self.local.removed()?.iter().map(|removed| removed.id).collect();
        let (mut deletions, mut former_ids) = (Deletions::default(), BTreeMap::new());
        for (_, record) in by_name.values().filter(|(_, record)| record.is_reserved()) {
            deletions.add(record);
            former_ids.extend(Progress::parse(record).unwrap_or_default().parse_former_ids());
        }
        let (seq, seq_max) = last_common.into_inner();
        let own_merges = self.own_merges()?;
        let own_former_ids =
            own_merges.iter().flat_map(|(_, merged)| merged.parse_former_ids()).collect();
        let (progress, other_merges, branch_seq) = Default::default();
        Ok(Fork {
            seq,
            seq_max,
            theirs,
            by_name,
            since,
            removed,
            progress,
            other_merges,
            branch_seq,
            deletions,
            former_ids,
            own_former_ids,
        })
    }

    /// The merges in this device's history, with their records.
    fn own_merges(&self) -> Result<Vec<(Record, Progress)>> {
        let mut merges = Vec::new();
        for entry in self.known()?.entries.iter() {
            if let Some(record) = self.local.at_head(&entry.id)?.and_then(|found| found.record)
                && record.is_reserved()
            {
                merges.extend(Progress::parse(&record).map(|progress| (record, progress)));
            }
        }
        Ok(merges)
    }

    /// Reads what other devices have merged of this lost history. Returns the name of its record.
    fn read_progress(&self, fork: &mut Fork<'_>) -> Result<String> {
        let stored = |name: &str| {
            fork.by_name
                .get(name)
                .and_then(|(_, record)| Progress::parse(record))
                .unwrap_or_default()
        };
        let name = match self.local.find_head(fork.seq + 1)?.map(Progress::name) {
            Some(name) if self.may_share_history(&stored(&name))? => Some(name),
            _ => None,
        };
        let lacks_heads = fork.seq < fork.seq_max || name.is_none();
        let name = name.unwrap_or(Progress::name(self.known()?.head.hash()));
        fork.progress = stored(&name);
        fork.progress.lacks_heads = lacks_heads;
        let is_stored = |own: &Record| fork.by_name.get(&own.name).is_some_and(|(_, it)| it == own);
        let has_lost_merge = self.own_merges()?.iter().any(|(record, _)| !is_stored(record));
        for (_, record) in
            fork.by_name.values().filter(|(_, it)| it.is_reserved() && it.name != name)
        {
            let own = self.find_record(&record.name)?;
            let Some(other) = Progress::parse(record).filter(|_| own.as_ref() != Some(record))
            else {
                continue;
            };
            if has_lost_merge {
                fork.branch_seq.get_or_insert(fork.seq);
            }
            if own.is_some() || !(lacks_heads || other.lacks_heads) {
                continue;
            }
            if self.may_share_history(&other)? {
                fork.other_merges.push(other);
            } else {
                fork.branch_seq = fork.branch_seq.max(Some(self.last_shared(&other)?));
            }
        }
        Ok(name)
    }

    /// Whether a merged history may continue that of this device, or be a start of it.
    fn may_share_history(&self, merged: &Progress) -> Result<bool> {
        Ok(self.last_shared(merged)? == merged.seq.min(self.known()?.head.head().seq))
    }

    /// The last head of this device that a merged history may have.
    fn last_shared(&self, merged: &Progress) -> Result<u64> {
        for seq in (1..=merged.seq.min(self.known()?.head.head().seq)).rev() {
            if self.local.find_head(seq)?.and_then(|own| merged.has_head(seq, own)) != Some(false) {
                return Ok(seq);
            }
        }
        Ok(0)
    }

    /// Merges the lost history, and leaves the local copy as it is. `name` is that of the record with the progress.
    fn merge_on_overlay(
        &self,
        fork: &mut Fork<'_>,
        stored: &Received,
        name: &str,
    ) -> Result<Merged> {
        let mut overlay = self.overlay();
        overlay.index = Default::default();
        // Unpushed deletions take part, so that the user can make room in a full wallet.
        for change in self.local.change_infos()?.iter().filter(|change| change.is_deletion) {
            overlay.local.set_change(&change.id, self.local.change(&change.id)?.as_ref())?;
        }
        let (lost, mut changes) = (overlay.deletions(&BTreeMap::new())?, Changes::new());
        let repeated = overlay.repeat_deletions(fork, &lost, &mut changes)?;
        let repeated_ids = Vec::from_iter(changes.keys().copied());
        changes.extend(overlay.own_deletions(fork)?);
        let returned = overlay.own_values(fork, overlay.local.record_ids()?, &mut changes)?;
        let progress = overlay.note_progress(fork, name, returned)?;
        let theirs = verify(self.id(), None, &[], &self.member, stored)?;
        overlay.take_over(theirs, &changes, &repeated_ids)?;
        overlay.list_lost_deletions(&lost, fork.seq, &repeated)?;

        // Any commit may be the last. So lists of deletions and values that are set aside precede the deletions.
        let mut ids = overlay.push_order()?;
        ids.sort_by_key(|id| match changes.get(id).map(|own| &own.change) {
            Some(Change::Put(record)) => !record.is_reserved(),
            Some(Change::Delete) => true,
            None => false,
        });
        Ok(Merged { overlay, ids, progress })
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

    /// Bases the unpushed changes on the wallet as it is `now`, after the merge of `merged`.
    fn rebase_edits(&self, merged: Fork<'_>, now: &Verified) -> Result<Changes> {
        let Fork { seq, seq_max, theirs, mut since, progress, other_merges, branch_seq, .. } =
            merged;
        let new = now
            .known
            .entries
            .iter()
            .filter(|entry| theirs.known.entries.get(&entry.id) != Some(entry));
        since.written.extend(new.map(|entry| entry.id));
        let mut fork = Fork {
            progress,
            other_merges,
            branch_seq,
            ..self.read_fork(seq..=seq_max, now, since)?
        };
        let mut changes = self.own_deletions(&fork)?;
        self.own_values(&mut fork, self.local.changed_ids()?, &mut changes)?;
        Ok(changes)
    }

    /// Replaces the history and the local changes. The deletions of the `repeated` records win over edits.
    fn take_over(
        &mut self,
        theirs: Verified,
        changes: &Changes,
        repeated: &[RecordId],
    ) -> Result<()> {
        let removed = gone(&self.known()?.entries, &theirs.known.entries).collect();
        self.batch(|wallet| {
            wallet.local.discard(|_| false)?;
            changes
                .iter()
                .try_for_each(|(id, change)| wallet.local.set_change(id, Some(change)))?;
            wallet.advance_deleting(Verified { removed, ..theirs }, repeated).map(drop)
        })?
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

    /// Adds the values that this side has changed. Returns the digests of those that a head of it had.
    fn own_values(
        &self,
        fork: &mut Fork<'_>,
        ids: impl IntoIterator<Item = RecordId>,
        changes: &mut Changes,
    ) -> Result<Vec<String>> {
        let (own_seq, mut returned) = (self.known()?.head.head().seq, Vec::new());
        for id in ids {
            let Some(RecordInfo { record: Some(record), changed, version, .. }) =
                self.local.record(&id)?
            else {
                continue;
            };
            let theirs = fork.by_name.get(&record.name);
            if is_private(&record) || !changed && !self.has_changed(fork, &id)? {
                continue;
            }
            if let Some((fresh, _)) = theirs.filter(|(_, theirs)| *theirs == record) {
                // An interrupted merge may have returned it.
                returned.extend((!changed && fresh.entry.id != id).then(|| digest(&record)));
                continue;
            }
            returned.extend((!changed).then(|| digest(&record)));
            // A later head may have gone back to a value that this device has passed through.
            let may_replace =
                changed || fork.merges_of(own_seq).next().is_none() && fork.branch_seq.is_none();
            let (target, base) = match theirs {
                Some((fresh, theirs))
                    if may_replace && self.is_superseded(fork, fresh, theirs)? =>
                {
                    (fresh.entry.id, fresh.entry.version)
                }
                // The merge sets the edit aside.
                None if version > 0
                    && fork.theirs.known.entries.get(&id).is_none()
                    && fork.deletions.is_final(&record.name, fork.seq)
                    && (self.local.values(&id)?.may_predate(fork.merged_seq(&id))
                        || fork.deletions.lists(&record.name, &id)
                        || fork.may_have_forgotten(&id)
                        || fork.own_former_ids.contains_key(&id)
                        || fork.branch_seq.is_some_and(|seq| created_after(&id) < seq)
                        || fork
                            .merges_of(own_seq)
                            .any(|it| !it.missing.contains(&id.to_string()))
                        || fork.former_ids.values().any(|former| *former == id)) =>
                {
                    (id, version)
                }
                // The merge joins a new record with one of the same name.
                _ => (fork.new_id(), 0),
            };
            if theirs.is_none() && version > 0 && target != id {
                fork.progress.former_ids.insert(target.to_string(), id.to_string());
            }
            changes.insert(target, LocalChange { base, change: Change::Put(record) });
        }
        Ok(returned)
    }

    /// Deletes the records that transactions of the `lost` history have deleted, and takes them out of `fork`.
    fn repeat_deletions(
        &self,
        fork: &mut Fork<'_>,
        lost: &Deletions,
        changes: &mut Changes,
    ) -> Result<Vec<Deletion>> {
        let (known, mut repeated) = (self.known()?, Vec::new());
        let own_seq = known.head.head().seq;
        let is_newest = own_seq > fork.progress.seq;
        let is_merged_elsewhere = fork.is_merged_elsewhere(&known.head);
        let mut own_ids = BTreeMap::<_, Vec<_>>::new();
        for id in fork.own_former_ids.keys() {
            own_ids.entry(fork.first_id(*id)).or_default().push(*id);
        }
        for (name, (fresh, record)) in &fork.by_name {
            let (id, version) = (fresh.entry.id, fresh.entry.version);
            let first = fork.first_id(id);
            let mut ids = vec![id, first];
            ids.extend(fork.former_ids.get(&id));
            ids.extend(own_ids.get(&first).into_iter().flatten());
            let is_final = |id| {
                lost.lists(name, id)
                    || lost.has_forgotten_since(fork.seq) && fork.removed.contains(id)
            };
            // This device may have been loaded after the deletion, or have missed the record between two pulls.
            let may_be_forgotten = is_newest
                && !is_merged_elsewhere
                && !record.is_reserved()
                && !record.fields.contains_key(Record::FIELD_ASIDE_FROM)
                && fork
                    .shared_after(&fresh.entry)
                    .is_some_and(|seq| lost.has_forgotten_since(seq.max(fork.seq)));
            let is_returned =
                fork.merges_of(own_seq).any(|other| other.returned.contains(&digest(record)));
            if ids.iter().any(|id| known.entries.get(id).is_some())
                || !(may_be_forgotten || ids.iter().any(is_final))
                // An earlier merge may have stored a later record of that name under this id.
                || !is_newest && (fork.progress.returned.contains(&digest(record)) || self.find_record(name)?.is_some())
                || is_merged_elsewhere && is_returned
            {
                continue;
            }
            // No version is 0, so the merge sees an edit, and sets it aside.
            let base =
                if !is_returned && self.is_superseded(fork, fresh, record)? { version } else { 0 };
            changes.insert(id, LocalChange { base, change: Change::Delete });
            repeated.push(Deletion::new(name, id, version));
        }
        fork.by_name.retain(|_, (fresh, _)| !changes.contains_key(&fresh.entry.id));
        Ok(repeated)
    }

    /// The deletions of this side, of records that the other side has left as they were.
    fn own_deletions(&self, fork: &Fork<'_>) -> Result<Changes> {
        let (known, mut changes) = (self.known()?, Changes::new());
        let is_newest = fork.is_newest(known.head.head().seq);
        let changed = BTreeSet::from_iter(self.local.changed_ids()?);
        for (name, (fresh, record)) in &fork.by_name {
            let is_deleted = match known.entries.get(&fresh.entry.id) {
                Some(entry) => self.local.change(&entry.id)?.is_some(),
                None => is_newest || self.local.named(name)?.iter().any(|id| changed.contains(id)),
            };
            let own = self.find_record(name)?;
            let is_gone = own.is_none_or(|own| is_private(&own)) && !self.is_elsewhere(name)?;
            if is_deleted && is_gone && self.is_superseded(fork, fresh, record)? {
                let (base, change) = (fresh.entry.version, Change::Delete);
                changes.insert(fresh.entry.id, LocalChange { base, change });
            }
        }
        Ok(changes)
    }

    /// Whether the lost history may have changed a record, in a head that no device has merged yet.
    fn has_changed(&self, fork: &Fork<'_>, id: &RecordId) -> Result<bool> {
        let (theirs, merged) = (fork.theirs, fork.merged_seq(id));
        let Some((version, data)) = self.local.data_at_head(id)? else { return Ok(false) };
        let is_unchanged = self.known()?.head.head().seq <= merged
            // Both sides have the record, so it had its first version before they parted.
            || version == 1 && theirs.known.entries.get(id).is_some()
            || self.local.values(id)?.is_unchanged(&self.local.digest(id, data.expose()), merged);
        Ok(!is_unchanged)
    }

    /// Whether the other side's value is one that the history of this device has passed through.
    fn is_superseded(&self, fork: &Fork<'_>, fresh: &Fresh, record: &Record) -> Result<bool> {
        let (known, id) = (self.known()?, &fresh.entry.id);
        let (version, own_version) = (fresh.entry.version, known.entries.version(id));
        let is_old = version <= own_version || fork.removed.contains(id);
        let former = fork.former_ids.get(id).filter(|former| known.entries.get(former).is_some());
        let own_id = former.unwrap_or(id);
        let value = self.local.digest(own_id, fresh.data.expose());
        Ok(is_old && (version == 1 || !fork.since.written.contains(id))
            || known.entries.get(id) == Some(&fresh.entry)
            || self.local.values(own_id)?.since(fork.seq).any(|own| *own == value)
            || known.head.head().seq >= fork.progress.seq
                && fork.progress.returned.contains(&digest(record)))
    }

    /// The change that tells other devices and replicas how far this one has merged. `None` if it has nothing to tell.
    fn note_progress(
        &self,
        fork: &mut Fork<'_>,
        name: &str,
        returned: Vec<String>,
    ) -> Result<Option<ProgressChange>> {
        let (known, progress) = (self.known()?, &mut fork.progress);
        let members = fork.theirs.known.membership.active_members();
        let devices = members.filter(|state| state.member.kind() == MemberKind::Device).count();
        let (seq, begun) = (known.head.head().seq, progress.to_record(name));
        progress.returned.extend(returned);
        if seq >= progress.seq {
            let before = std::mem::take(&mut progress.missing);
            for entry in known.entries.iter() {
                let is_open = before.contains(&entry.id.to_string())
                    || seq > progress.seq
                        && fork.theirs.known.entries.get(&entry.id) != Some(entry);
                if is_open && self.local.is_omitted(&entry.id)? {
                    progress.missing.insert(entry.id.to_string());
                }
            }
            let lost = (fork.seq + 1..=seq).rev();
            progress.advance(seq, lost.map_while(|at| self.local.find_head(at).transpose()))?;
        }
        let done = progress.to_record(name);
        let id = fork.by_name.get(name).map_or_else(|| fork.new_id(), |(fresh, _)| fresh.entry.id);
        let has_readers = devices > 1 || self.is_replica()?;
        Ok((has_readers && done != begun).then_some(ProgressChange { id, begun, done }))
    }
}

/// Digest of a record with its name, the same on all devices.
fn digest(record: &Record) -> String {
    hex::encode(tagged_16("holdfast/1 merged", &[&record.encode()]))
}
