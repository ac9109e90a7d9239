//! The changes of one device, such as a lost one, with the kept values from before them.
//!
//! A kept value names the commits of the pull that has ended it. The cluster's history tells their signers, and when it
//! accepted them. Neither the arrival on this device nor the time in a head counts: this device may have been idle, and
//! a thief chooses the time in a head.

use std::collections::{BTreeMap, BTreeSet};

use types::{Envelope, MemberId, RecordId};

use super::restorable::{RESTORED, successor_of};
use super::undo::{Replaced, replaced_value};
use crate::clock;
use crate::error::Result;
use crate::fetch::Held;
use crate::local::AtHead;
use crate::local::replaced::{Cause, Label};
use crate::local::shown::stays_in;
use crate::naming::with_remark;
use crate::wallet::audit::history::{Committed, commits, writers};
use crate::wallet::exchange::Exchange;
use crate::wallet::records::Records;

/// A node tells its time in whole seconds, so a smaller difference from this device's clock means nothing.
const CLOCK_TOLERANCE_MS: u64 = 2500;

/// The changes of one device, such as a lost one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeviceChanges {
    /// For each record that it may have changed last, the value before its changes.
    pub replaced: Vec<Replaced>,
    /// Like `replaced`, for the records of which the history does not tell whether they were changed before the given
    /// time, after it, or both. Let the user choose among them.
    pub undated: Vec<Replaced>,
    /// Names of the other records whose present value it wrote.
    pub written: Vec<String>,
}

/// The last write of a record, by the word of the cluster.
struct LastWrite {
    writer: MemberId,
    version: u64,
}

/// When a value ended, relative to the time that the caller has given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Age {
    Earlier,
    Later,
    Unknown,
}

/// See [`crate::SharedWallet::changes_by`].
pub(crate) async fn changes_by(
    exchange: &mut Exchange,
    device: MemberId,
    since_s: u64,
) -> Result<DeviceChanges> {
    exchange.pull().await?;
    let since_ms = since_s.saturating_mul(1000);
    let cluster_since_ms = by_cluster_clock(since_ms, exchange.client.node_time_ms());
    let mut last_writes = last_writes(exchange).await?;
    note_authors(&exchange.records, &last_writes)?;

    let kept = exchange.records.kept()?;
    let needed_heads = kept.values().filter_map(|label| match label.cause {
        Cause::Commits { after, signer, .. } if signer.is_none() || since_s > 0 => Some(after),
        _ => None,
    });
    let commits = commits(exchange, needed_heads.min().unwrap_or(u64::MAX)).await?;
    let mut timeline = Timeline::new(device, commits, since_ms, cluster_since_ms);
    if kept.values().any(|label| timeline.age(label, None) == Age::Unknown) {
        timeline.touched = touched_after(exchange, timeline.last_earlier).await?;
    }

    // For each name, the newest values that the device has ended, down to the oldest that is late enough.
    let records = &exchange.records;
    let mut candidates = BTreeMap::new();
    let mut is_complete = BTreeSet::new();
    let mut changed_by_others = BTreeSet::new();
    for (number, label) in kept.iter().rev() {
        if is_complete.contains(&label.name) {
            continue;
        }
        let last_write =
            last_writes.get(&label.name).filter(|_| !candidates.contains_key(&label.name));
        let age = timeline.age(label, last_write);
        let authors = timeline.authors(label, records.device());
        let may_be_by_device = authors.iter().any(|author| author.is_none_or(|it| it == device));
        if age == Age::Earlier || !may_be_by_device {
            is_complete.insert(&label.name);
            changed_by_others.extend((age != Age::Earlier).then_some(&label.name));
            continue;
        }
        let by = authors.first().copied().flatten().filter(|_| authors.len() == 1);
        candidates
            .insert(&label.name, (age, Replaced { by, ..Replaced::new(records, *number, label) }));
    }

    candidates.retain(|_, (_, value)| !is_back(records, value.number).unwrap_or(false));
    last_writes.retain(|name, write| {
        write.writer == device
            && !candidates.contains_key(name)
            && !changed_by_others.contains(name)
    });
    let mut changes =
        DeviceChanges { written: last_writes.into_keys().collect(), ..Default::default() };
    for (age, value) in candidates.into_values() {
        match age {
            Age::Unknown => changes.undated.push(value),
            Age::Earlier | Age::Later => changes.replaced.push(value),
        }
    }
    Ok(changes)
}

/// The commits of a wallet, divided at the time that the caller has given.
struct Timeline {
    device: MemberId,
    commits: BTreeMap<u64, Committed>,
    /// That time by the clock of this device, which dates its own edits.
    since_ms: u64,
    /// All commits up to this one are earlier, and all from `first_later` on are later.
    last_earlier: u64,
    first_later: u64,
    /// The names that commits after `last_earlier` have written or removed, if the cluster has told them.
    touched: Option<BTreeSet<String>>,
}

impl Timeline {
    fn new(
        device: MemberId,
        commits: BTreeMap<u64, Committed>,
        since_ms: u64,
        cluster_since_ms: u64,
    ) -> Self {
        let earlier = commits.iter().take_while(|(_, commit)| commit.time_ms < cluster_since_ms);
        let last_earlier = earlier.last().map_or(0, |(seq, _)| *seq);
        let first_later = match commits.range(last_earlier.saturating_add(1)..).next() {
            _ if since_ms == 0 => 0,
            Some((seq, _)) => *seq,
            None => u64::MAX,
        };
        Self { device, commits, since_ms, last_earlier, first_later, touched: None }
    }

    /// `last_write` is that of the record, if no later value of it is kept.
    fn age(&self, label: &Label, last_write: Option<&LastWrite>) -> Age {
        let Cause::Commits { after, until, .. } = label.cause else {
            return if label.until_ms < self.since_ms { Age::Earlier } else { Age::Later };
        };
        // After the merge of a fork, the head can have a lower number than before.
        let first = until.min(after.saturating_add(1));
        let may_be_by_device =
            |seq: &u64| self.signer(*seq).is_none_or(|signer| signer == self.device);
        let mut own_commits = (first..=until).filter(may_be_by_device);
        let first_own = own_commits.next().unwrap_or(until);
        let last_own = own_commits.next_back().unwrap_or(first_own);
        if last_own <= self.last_earlier {
            return Age::Earlier;
        } else if first_own >= self.first_later {
            return Age::Later;
        }

        // The pull has brought commits from both sides of that time.
        let Some(touched) = &self.touched else { return Age::Unknown };
        let is_single_write = !label.is_deleted
            && last_write.is_some_and(|write| write.version == label.version.saturating_add(1));
        let has_all_times = self.first_later == self.last_earlier.saturating_add(1);
        match touched.contains(&label.name) {
            false => Age::Earlier,
            true if is_single_write && has_all_times => Age::Later,
            true => Age::Unknown,
        }
    }

    /// The members that may have ended a value. `None` stands for a signer that the cluster does not name.
    fn authors(&self, label: &Label, own_device: MemberId) -> BTreeSet<Option<MemberId>> {
        match label.cause {
            Cause::Commits { after, until, signer: None } => {
                (after + 1..=until).map(|seq| self.signer(seq)).collect()
            }
            cause => [cause.author(own_device)].into(),
        }
    }

    fn signer(&self, seq: u64) -> Option<MemberId> {
        self.commits.get(&seq)?.signer
    }
}

/// Converts a time by this device's clock, which may be wrong. `node_ms` is the cluster's present time, or 0.
fn by_cluster_clock(time_ms: u64, node_ms: u64) -> u64 {
    let device_ms = clock::now_ms();
    if time_ms == 0 || node_ms == 0 || node_ms.abs_diff(device_ms) < CLOCK_TOLERANCE_MS {
        return time_ms;
    }
    time_ms.saturating_add(node_ms).saturating_sub(device_ms)
}

/// The names that the commits after head `seq` have written or removed. `None` if the cluster cannot tell.
async fn touched_after(exchange: &mut Exchange, seq: u64) -> Result<Option<BTreeSet<String>>> {
    let Some(hash) = exchange.records.local.find_head(seq)? else { return Ok(None) };
    let links = exchange.known()?.membership.links();
    let later = exchange.fetch_since(Held { head: Some((seq, hash)), links }).await?;
    if later.entries.is_some() {
        return Ok(None);
    }

    let local = &exchange.records.local;
    let written = later.envelopes.iter().filter_map(|envelope| Envelope::parse(envelope).ok());
    let mut names = BTreeSet::new();
    for id in written.map(|envelope| envelope.header.id) {
        match local.at_head(&id)? {
            Some(AtHead { record: Some(record), .. }) => names.insert(record.name),
            // It may be a record whose earlier value is kept.
            Some(_) => return Ok(None),
            None => continue,
        };
    }
    // Records that came and went between two pulls have no kept value.
    names.extend(local.find_removed(&later.removed)?.into_values().filter_map(|it| it.name));
    Ok(Some(names))
}

async fn last_writes(exchange: &mut Exchange) -> Result<BTreeMap<String, LastWrite>> {
    let ids: Vec<RecordId> = exchange.known()?.entries.iter().map(|entry| entry.id).collect();
    let mut writes = BTreeMap::new();
    for (id, writer) in writers(exchange, &ids).await? {
        if let Some(AtHead { version, record: Some(record) }) =
            exchange.records.local.at_head(&id)?
            && !record.is_reserved()
        {
            writes.insert(record.name, LastWrite { writer, version });
        }
    }
    Ok(writes)
}

/// If one write has followed a kept value, stores its author. A new encryption would hide it.
fn note_authors(records: &Records, last_writes: &BTreeMap<String, LastWrite>) -> Result<()> {
    let mut newest = BTreeMap::new();
    for (number, label) in records.kept()? {
        newest.insert(label.name.clone(), (number, label));
    }

    let mut completed = Vec::new();
    for (name, (number, mut label)) in newest {
        if let Cause::Commits { signer: signer @ None, .. } = &mut label.cause
            && let Some(write) = last_writes.get(&name).filter(|_| !label.is_deleted)
            && write.version == label.version + 1
        {
            *signer = Some(*write.writer.as_bytes());
            completed.push((number, label));
        }
    }
    Ok(records.local.relabel(&completed)?)
}

/// Whether the wallet has a kept value again.
fn is_back(records: &Records, number: u64) -> Result<bool> {
    let kept = replaced_value(records, number)?;
    let beside = records.find_record(&with_remark(&kept.name, RESTORED))?;
    Ok(records.find_record(&kept.name)?.is_some_and(|present| stays_in(&kept, &present))
        || beside.is_some_and(|restored| restored.body == kept.body)
        || successor_of(records, &kept)?.is_some_and(|name| name != kept.name))
}
