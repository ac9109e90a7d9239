//! Collects the facts for the merge of a fork, and commits it. [`sync::fork`] decides.
//!
//! The commits are not stored. The device keeps the lost history until the cluster has the whole merge, and merges
//! again after a failure. Only then does it rebase its unpushed edits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use sync::draft::{self, Chain};
use sync::fork::{Fork, Plan, Side, Write, healing_note};
use sync::known::removed_ids;
use sync::record::ConflictOrigin;
use sync::record_id::new_after;
use sync::verify::{Received, Verified, verify};
use types::{Envelope, FollowRefused, HeadHash, RecordId, SignedHead, outline};

use super::{Healed, heads_after, key_after};
use crate::client::commit::Method;
use crate::clock;
use crate::error::{ClientError, Result, Unavailable, Violation};
use crate::fetch::{FOR_HISTORY, Held};
use crate::local::{Change, Changes, Known, LocalChange, MergeReport};
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::records::Records;

/// Maximum number of lost heads that a merge names.
const HEADS_MAX: u64 = 1024;

/// The records that the cluster has changed since the last common head, by its own word.
struct Since {
    written: BTreeSet<RecordId>,
    /// `None` if the cluster cannot tell.
    deleted: Option<BTreeSet<RecordId>>,
}

/// The cluster's head must cover all links of this device. Returns `None` if that head has moved meanwhile.
pub(super) async fn merge_fork(
    exchange: &mut Exchange,
    stored: &Received,
) -> Result<Option<Healed>> {
    let theirs = verify(exchange.wallet(), None, &[], &exchange.member, stored)?;
    let own_head = exchange.records.head_hash();
    let common = last_common(&exchange.records, &theirs)?;
    let since = changed_since(exchange, *common.start(), stored).await?;
    if exchange.records.reload()? {
        return Ok(None);
    }

    let origin = ConflictOrigin { device: exchange.device(), time_s: clock::now_s() };
    let lost_heads = lost_heads(&exchange.records, &theirs.known, *common.start())?;
    let plan = read_fork(&exchange.records, &theirs, &common, &since)?.plan(origin, &lost_heads);
    let Some(head) = send_merge(exchange, plan, theirs).await? else { return Ok(None) };

    let merged = fetch_descendant(exchange, &head).await.map_err(ClientError::after_commit)?;
    exchange.resume().await?;
    if exchange.records.head_hash() != own_head {
        return Ok(None);
    }
    let fork = read_fork(&exchange.records, &merged, &common, &since)?;
    let edits = rebase_edits(&exchange.records, &fork, head.head().seq)?;
    take_over(exchange, merged, &edits).map(|()| Some(Healed::Merged))
}

/// The heads of which one is the last that both histories have.
fn last_common(records: &Records, theirs: &Verified) -> Result<RangeInclusive<u64>> {
    let their_seq = theirs.known.head.head().seq;
    let mut last = records.known()?.head.head().seq.min(their_seq);
    for (seq, hash) in outline::heads(&theirs.head_hashes, their_seq) {
        match records.local.find_head(seq)?.filter(|_| seq <= last) {
            Some(own) if own == hash => return Ok(seq..=last),
            Some(_) => last = seq - 1,
            None => {}
        }
    }
    Ok(0..=last)
}

/// The last heads after `common_seq`. Empty if they have a write that this device cannot return.
fn lost_heads(records: &Records, theirs: &Known, common_seq: u64) -> Result<Vec<HeadHash>> {
    let known = records.known()?;
    for entry in known.entries.iter().filter(|entry| theirs.entries.get(&entry.id) != Some(entry)) {
        if records.local.at_head(&entry.id)?.is_none_or(|found| found.record.is_none()) {
            return Ok(Vec::new());
        }
    }
    heads_after(records, common_seq.max(known.head.head().seq.saturating_sub(HEADS_MAX)))
}

/// Asks which records have changed after head `seq`. If the head has moved, the merge will lose. It is sent
/// anyway, because only that earns this device a turn.
async fn changed_since(exchange: &mut Exchange, seq: u64, stored: &Received) -> Result<Since> {
    let held = |seq: u64| {
        let hash = stored.head_at(seq);
        Held { head: hash.map(|hash| (seq, hash)), links: stored.head.head().links }
    };
    // Only a pull after a head names deleted records, and all histories share the records of the first head.
    let seq = seq.max(1);
    let mut since = exchange.fetch_since(held(seq)).await?;
    if since.entries.is_some() {
        // The cluster never had that head. If it had the next one, a healing made it, which changes no value.
        let later = exchange.fetch_since(held(seq + 1)).await?;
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
    records: &'a Records,
    theirs: &'a Verified,
    common: &RangeInclusive<u64>,
    since: &Since,
) -> Result<Fork<'a>> {
    let known = records.known()?;
    let their_heads =
        BTreeMap::from_iter(outline::heads(&theirs.head_hashes, theirs.known.head.head().seq));
    let their_head = |seq| their_heads.get(&seq).copied();
    let we_have =
        |seq, hash| seq <= records.seq() && records.local.head_hash(seq).ok() == Some(hash);
    let healed = healing_note::Writes::in_records(&theirs.fresh, |seq, hash| {
        we_have(seq, hash) && seq <= *common.start()
    });

    let mut our_writes = Vec::new();
    let mut opaque = BTreeSet::new();
    for entry in known.entries.iter() {
        // Unpushed deletions take part, so that the user can make room in a full wallet.
        if records.local.change(&entry.id)?.is_some_and(|own| own.change == Change::Delete) {
            continue;
        }
        let Some(record) = records.local.at_head(&entry.id)?.and_then(|found| found.record) else {
            opaque.insert(entry.id);
            continue;
        };
        let is_common = theirs.known.entries.get(&entry.id) == Some(entry)
            || healed.contains(entry)
            || records.local.had_at(entry, their_head)?;
        let is_new = since.deleted.as_ref().is_some_and(|deleted| !deleted.contains(&entry.id));
        our_writes.push(Write { entry: *entry, record, is_common, is_new, is_opaque: false });
    }

    let removed = BTreeSet::from_iter(records.local.removed()?.iter().map(|removed| removed.id));
    let mut their_writes = Vec::new();
    for fresh in &theirs.fresh {
        let (entry, Some(record)) = (fresh.entry, fresh.at_head().record) else { continue };
        let is_written = since.written.contains(&entry.id);
        // The cluster's word is not signed, so it only counts for versions that this device has passed.
        let is_passed =
            entry.version <= known.entries.version(&entry.id) || removed.contains(&entry.id);
        let is_common = known.entries.get(&entry.id) == Some(&entry)
            || healed.contains(&entry)
            || is_passed && !is_written;
        let is_new = common.start() == common.end() && entry.version == 1 && is_written;
        let is_opaque = opaque.contains(&entry.id)
            || records.local.named(&record.name)?.iter().any(|id| opaque.contains(id));
        their_writes.push(Write { entry, record, is_common, is_new, is_opaque });
    }

    let ours = Side::new(known, our_writes, |seq, hash| their_head(seq) == Some(hash));
    Ok(Fork::new(ours, Side::new(&theirs.known, their_writes, we_have), common.clone()))
}

/// Returns the head that has the whole merge, or `None` if another commit came first.
async fn send_merge(
    exchange: &mut Exchange,
    mut plan: Plan,
    theirs: Verified,
) -> Result<Option<SignedHead>> {
    let mut known = theirs.known;
    let mut chain = Chain::of(&known);
    let key = key_after(exchange, &mut chain, &theirs.links)?;
    let mut has_begun = false;
    while let Some(changes) = plan.next_commit(&known, &key)? {
        let mut draft =
            draft::commit(Some(&known), chain, changes, &exchange.member, clock::now_s())?;
        let sent = exchange.send_unstored(&mut draft.commit, Method::Push, Policy::Merging).await;

        // Also after an unknown outcome, because the next merge may find nothing left to do.
        if matches!(sent, Ok(()) | Err(ClientError::Unavailable(Unavailable::Unknown { .. }))) {
            exchange.resume().await?;
            let set_aside = std::mem::take(&mut plan.set_aside);
            exchange
                .records
                .local
                .note_merged(&MergeReport { set_aside, ..MergeReport::default() })?;
        }
        match sent {
            Ok(()) => has_begun = true,
            Err(error) if error.is_conflict() || error.is_behind_journal() => return Ok(None),
            Err(error) if error.code() == "quota_full" => {
                return Err(error.with_advice("delete records, then merge again"));
            }
            Err(error) => return Err(if has_begun { error.after_commit() } else { error }),
        }

        known = Known { head: draft.commit.head, ..draft.after };
        chain = Chain::of(&known);
    }
    Ok(Some(known.head))
}

/// Fetches the whole wallet, which must continue the heads and the links of `head`.
async fn fetch_descendant(exchange: &mut Exchange, head: &SignedHead) -> Result<Verified> {
    let stored = exchange.fetch_whole(FOR_HISTORY.with_head(head.head().seq)).await?;
    let verified = verify(exchange.wallet(), None, &[], &exchange.member, &stored)?;
    if stored.head_at(head.head().seq) != Some(head.hash())
        || !verified.links.iter().any(|link| link.hash() == head.head().link)
    {
        return Err(Violation::from(FollowRefused::Fork).into());
    }
    Ok(verified)
}

/// Bases the unpushed changes on the `merged` wallet, which has head `seq`.
fn rebase_edits(records: &Records, merged: &Fork<'_>, seq: u64) -> Result<Changes> {
    let mut rebased = Changes::new();
    for (id, LocalChange { base, change }) in records.local.changes()? {
        let seen = records.known()?.entries.get(&id);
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
fn take_over(exchange: &mut Exchange, theirs: Verified, changes: &Changes) -> Result<()> {
    let removed = removed_ids(&exchange.known()?.entries, &theirs.known.entries);
    exchange.batch(|exchange| {
        exchange.records.local.rebase(changes)?;
        exchange.merge(Verified { removed, ..theirs }).map(drop)
    })
}
