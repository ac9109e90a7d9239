//! Reads a journal for a restore: from the backup's position on, without gaps.
//!
//! A wallet that moved after the backup has deltas in the journals of several groups. All of them go to the group that
//! has its slot in the backup.
//!
//! The verification keeps one hash for each run of segments. The replay reads the runs again, one at a time.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use futures::TryStreamExt;
use futures::stream::BoxStream;
use store::backup::{KeyUse, Manifest, Segment};
use store::journal::MembershipDelta;
use store::rows::{Register, SlotMapRow};
use types::{ClusterId, GroupId, Slot};

use super::{journaled_groups, open_reach, open_segment, reach_file, segment_file, segments};
use crate::backup::archive::Archive;
use crate::backup::chunks::{PARALLEL, read_ahead};
use crate::backup::error::{BackupError, Result};
use crate::backup::manifests::time_text;
use crate::backup::signatures::Trust;
use crate::backup::{Phase, Progress, Report};
use node::error::with_causes;

/// A run ends with the segment that brings its deltas to this size.
const RUN_BYTES: usize = 4 << 20;

/// Extent of a verified journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalReach {
    /// The journal is complete up to this time, in Unix milliseconds.
    pub reaches_ms: u64,
    /// Number of membership deltas after the backup.
    pub deltas: u64,
    /// Whether it comes from the directory of a stopped node.
    pub is_rescued: bool,
    /// Whether its writer found it ahead of the cluster, and stopped.
    pub is_closed: bool,
}

/// The part of a journal after a backup, after full verification.
pub(in crate::backup) struct VerifiedJournal {
    archive: Archive,
    cluster: ClusterId,
    /// By group and position.
    runs: Vec<Run>,
    pub(in crate::backup) reach: JournalReach,
}

/// Consecutive segments of a group that fit into memory together.
struct Run {
    group: GroupId,
    from: u64,
    next: u64,
    /// The hash of its last segment, which covers the earlier ones.
    hash: [u8; 32],
    bytes: usize,
    /// The slots of its wallets, each with the pass that has deltas for it.
    slots: BTreeSet<(Pass, Slot)>,
}

/// A wallet enters the journal of each new group with all its links. After those deltas, only the last group knows further
/// links, and has them in order. So a replay in two passes leaves no gap, wherever the wallet has moved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    AllLinks,
    Others,
}

fn pass_and_slot(delta: &MembershipDelta) -> (Pass, Slot) {
    (if delta.first == 0 { Pass::AllLinks } else { Pass::Others }, Slot::of(&delta.wallet()))
}

impl VerifiedJournal {
    /// Reads the journal of the manifest's cluster from the backup on, and lets `keys` follow it. Verifies that it begins
    /// at or before the backup, does not end before it, and that its segments form an unbroken chain. Only offsets are
    /// compared, because clocks may be wrong.
    pub(in crate::backup) async fn read(
        archive: &Archive,
        trust: &Trust,
        manifest: &Manifest,
        keys: &mut KeyUse,
        report: Report<'_>,
    ) -> Result<VerifiedJournal> {
        let cluster = manifest.cluster;
        let Some(reach) = open_reach(archive, trust, cluster).await? else {
            return Err(BackupError::Refused(too_short(
                archive,
                "holds no stream of this cluster",
            )));
        };
        let rescued_ms = super::rescued::reach_ms(archive, cluster).await?;
        let reaches_ms = reach.created_ms.min(rescued_ms.unwrap_or(u64::MAX));
        let is_closed = archive.get(&super::closed_file(cluster)).await?.is_some();
        let mut journal = VerifiedJournal {
            archive: archive.clone(),
            cluster,
            runs: Vec::new(),
            reach: JournalReach {
                reaches_ms,
                deltas: 0,
                is_rescued: rescued_ms.is_some(),
                is_closed,
            },
        };
        let (starts, mut is_behind) = (manifest.journal(), false);
        // The cluster may have added groups after the backup.
        for group in journaled_groups(manifest.groups.len().max(reach.groups.len() + 1) as u32) {
            report(Progress::Group(Phase::CheckJournal, group));
            // Programs before format level 4 do not follow group 1.
            let end = reach.groups.iter().find(|end| end.group == group);
            let end = end.map_or((0, [0; 32]), |end| (end.next, end.last));
            is_behind |= end.0 < starts.of(group);
            journal.read_group(trust, group, starts.of(group), end, keys).await?;
        }
        // Groups are exported one after the other, so a journal may be behind in one and ahead in another.
        if is_behind && journal.runs.is_empty() {
            let until = time_text(reaches_ms);
            let reason = format!("ends at {until}, before the backup");
            return Err(BackupError::Refused(too_short(archive, &reason)));
        }
        Ok(journal)
    }

    /// A hash of the position at which each group's journal ends. Copies with the same deltas have the same hash.
    pub(in crate::backup) fn hash_of_ends(&self) -> [u8; 32] {
        let groups = self.runs.chunk_by(|run, next| run.group == next.group);
        let mut ends = Vec::new();
        for last in groups.filter_map(<[Run]>::last) {
            ends.extend(last.group.0.to_be_bytes());
            ends.extend(last.next.to_be_bytes());
        }
        types::tagged("holdfast/1 ends of a journal", &[&ends])
    }

    /// Verifies and adds the segments of a group that end after `start`. `end` is the last position and hash according to
    /// the reach file; a segment must end there.
    async fn read_group(
        &mut self,
        trust: &Trust,
        group: GroupId,
        start: u64,
        end: (u64, [u8; 32]),
        keys: &mut KeyUse,
    ) -> Result<()> {
        let (archive, cluster) = (&self.archive, self.cluster);
        let listed = segments(archive, cluster, group, start.saturating_add(1)).await?;
        let first = listed.first.map_or(0, |range| range.0);
        let mut opened = self.open_backwards(trust, group, listed.ranges);
        // From the end backwards: the range of the last segment of the chain, and the hash of the one before it.
        let mut earliest: Option<((u64, u64), [u8; 32])> = None;
        let mut is_complete = end.0 <= start;
        while let Some((hash, segment)) = opened.try_next().await? {
            let range @ (from, next) = (segment.from, segment.next);
            is_complete |= (segment.next, hash) == end;
            if earliest.is_some_and(|((from, _), before)| (from, before) != (segment.next, hash)) {
                continue;
            }
            earliest = Some((range, segment.before));
            let file = segment_file(cluster, group, from, next);
            let open = self.runs.pop_if(|run| run.group == group && run.bytes < RUN_BYTES);
            let mut run =
                open.unwrap_or(Run { group, from, next, hash, bytes: 0, slots: BTreeSet::new() });
            for bytes in &segment.deltas {
                run.bytes += bytes.len();
                if group.holds_wallets() {
                    let delta = decode(&file, bytes)?;
                    run.slots.insert(pass_and_slot(&delta));
                    keys.add_delta(&delta);
                } else {
                    let register = Register::decode(bytes);
                    keys.add_register(
                        register
                            .map_err(|error| BackupError::damaged(&file, with_causes(&error)))?,
                    );
                }
            }
            self.reach.deltas += segment.deltas.len() as u64;
            self.runs.push(Run { from, ..run });
        }
        self.runs.sort_by_key(|run| (run.group, run.from));
        if let Some(((from, next), before)) = earliest.filter(|((from, _), _)| *from > start) {
            if from == first || before == Segment::AFTER_GAP {
                let reason = format!(
                    "begins after this backup in group {group}, and continues only newer backups"
                );
                return Err(BackupError::Gap(too_short(archive, &reason)));
            }
            let damage =
                "it does not follow the segment before it, which is missing or was exchanged";
            return Err(BackupError::damaged(&segment_file(cluster, group, from, next), damage));
        }
        if is_complete {
            return Ok(());
        }
        let damage = format!("the journal reaches position {}, and no segment ends there", end.0);
        Err(BackupError::damaged(&reach_file(cluster), damage))
    }

    /// Reads the deltas for one group again, and gives them to `apply` in parts of a few MiB. In this order, the deltas of a
    /// wallet leave no gap.
    pub(in crate::backup) async fn replay(
        &self,
        trust: &Trust,
        slots: &SlotMapRow,
        owner: GroupId,
        mut apply: impl AsyncFnMut(Vec<Vec<u8>>) -> Result<()>,
    ) -> Result<()> {
        for pass in [Pass::AllLinks, Pass::Others] {
            let is_wanted =
                |(of, slot): &(Pass, Slot)| *of == pass && slots.group(*slot) == Some(owner);
            let mut runs = Vec::from_iter(self.runs.iter().filter(|run| match owner {
                GroupId::PUBLIC => run.group == owner && pass == Pass::Others,
                _ => run.slots.iter().any(is_wanted),
            }));
            // The other groups got their wallets later, and have the newer data keys.
            runs.sort_by_key(|run| run.group != owner);
            for runs in runs.chunk_by(|one, next| one.group == next.group) {
                let listed =
                    segments(&self.archive, self.cluster, runs[0].group, runs[0].from).await?;
                for run in runs {
                    let mut deltas = self.read_run(trust, run, &listed.ranges).await?;
                    // The verification has decoded the same bytes.
                    deltas.retain(|bytes| {
                        owner == GroupId::PUBLIC
                            || MembershipDelta::decode(bytes)
                                .is_ok_and(|delta| is_wanted(&pass_and_slot(&delta)))
                    });
                    apply(deltas).await?;
                }
            }
        }
        Ok(())
    }

    /// The deltas of a run in order. Fails if a segment has changed since its verification.
    async fn read_run(
        &self,
        trust: &Trust,
        run: &Run,
        ranges: &[(u64, u64)],
    ) -> Result<Vec<Vec<u8>>> {
        let ranges = ranges.iter().filter(|(from, next)| *from >= run.from && *next <= run.next);
        let mut opened = self.open_backwards(trust, run.group, ranges.copied().collect());
        let (mut expected, mut deltas) = ((run.next, run.hash), Vec::new());
        while let Some((hash, segment)) = opened.try_next().await? {
            if (segment.next, hash) == expected {
                expected = (segment.from, segment.before);
                deltas.extend(segment.deltas.into_iter().rev());
            }
        }
        if expected.0 != run.from {
            let damage = format!(
                "the segment that ends at {} was removed or exchanged after its verification",
                expected.0
            );
            return Err(BackupError::damaged(&super::folder(self.cluster, run.group), damage));
        }
        deltas.reverse();
        Ok(deltas)
    }

    /// Reads these segments with their hashes, several at once, beginning with the one that ends last.
    fn open_backwards(
        &self,
        trust: &Trust,
        group: GroupId,
        mut ranges: Vec<(u64, u64)>,
    ) -> BoxStream<'static, Result<([u8; 32], Segment)>> {
        ranges.sort_by_key(|(_, next)| Reverse(*next));
        let (archive, trust, cluster) = (self.archive.clone(), trust.clone(), self.cluster);
        let reads = ranges.into_iter().map(move |range| {
            let (archive, trust) = (archive.clone(), trust.clone());
            async move { open_segment(&archive, &trust, cluster, group, range).await }
        });
        read_ahead(reads, PARALLEL)
    }
}

fn too_short(archive: &Archive, reaches: &str) -> String {
    format!(
        "the journal in {} {reaches}: revocations, erasures and key generations after the backup would be lost; \
         name a journal that continues the backup, or accept this with --without-journal",
        archive.location()
    )
}

fn decode(file: &str, delta: &[u8]) -> Result<MembershipDelta> {
    MembershipDelta::decode(delta).map_err(|error| {
        let damage = format!("a membership delta is invalid: {}", with_causes(&error));
        BackupError::damaged(file, damage)
    })
}
