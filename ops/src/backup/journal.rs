//! The journal: a continuous archive of revocations, erasures and key generations, which a restore of an older backup must
//! not undo.
//!
//! A [`JournalWriter`] reads new membership deltas from each wallet group and appends them as signed segments. Each segment
//! contains the hash of the one before it. Then it writes a signed reach file with the end position of every group. Last,
//! it tells the cluster, whose groups may then trim their own journals. A restore reads and verifies the segments after
//! its backup before its first write.
//!
//! A deposed leader may write a last segment beside that of its successor. Each segment continues an unbroken chain, and
//! the chain that reaches furthest counts.
//!
//! Damage does not stop a writer, because later backups need only later segments. The reach file and the last segment each
//! name the end of the chain, so the writer can do without one of them.

use std::cmp::Reverse;

use futures::future::{self, join_all};
use futures::{StreamExt, TryStreamExt, stream};
use proto::admin::{JournalReply, JournalRequest};
use store::backup::{GroupReach, Reach, Segment, SignedFile, SignedKind, file_hash};
use store::rows::JournalOffsets;
use tonic::Code;
use types::{ClusterId, GroupId, Slot};

use super::archive::{Archive, DELETE_BATCH, Put};
use super::error::{BackupError, Damage, Result};
use super::shape::{ClusterShape, other_cluster};
use super::signatures::{Signer, Trust};
use crate::cluster::nodes::Nodes;

mod reader;
pub(super) mod rescued;

pub use reader::JournalReach;
pub(super) use reader::VerifiedJournal;

/// An unchanged reach file is written again after this time. In a versioned bucket, each write stays.
const SIGN_OF_LIFE_MS: u64 = 86_400_000;
const CLOSED: &str = "the journal has changes that the cluster has lost, as after the start of an old disk image, and \
                      cannot be continued; keep it, and write a backup and a journal to new archives \
                      (docs/operating/failures.md)";
const SUFFIX: &str = ".facts";
/// Groups that are asked at once. A node admits 16 admin requests by default, and operators need some of them.
const PARALLEL_PAGES: usize = 4;
/// Groups whose folders are listed at once.
const PARALLEL_FOLDERS: usize = 16;
const GROUPS_MAX: u32 = GroupId::FIRST_WALLET.0 + Slot::COUNT as u32;

/// Appends to the journal of one cluster. Only one writer at a time may use a journal.
pub struct JournalWriter {
    archive: Archive,
    trust: Trust,
    shape: ClusterShape,
    /// End of the journal by group; `None` after a failure, when it must be read from the archive.
    ends: Option<Vec<GroupReach>>,
    damage: Vec<DamagedSegment>,
}

/// A missing or damaged segment that a writer has passed over.
#[derive(Debug)]
pub struct DamagedSegment {
    group: GroupId,
    /// The position at which it ends.
    next: u64,
    /// Names the file and its damage.
    pub error: BackupError,
}

impl DamagedSegment {
    /// Whether a backup needs the segment, if the journal continues that backup at these offsets.
    pub(super) fn is_needed_from(&self, starts: &JournalOffsets) -> bool {
        starts.of(self.group) < self.next
    }
}

/// The end of one group's chain.
struct ChainEnd {
    end: GroupReach,
    damage: Vec<DamagedSegment>,
}

/// Result of one round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalRound {
    /// Number of membership deltas written.
    pub deltas: u64,
    /// Number of segments written.
    pub segments: u64,
    /// Whether the cluster had trimmed entries that this journal lacks. It continues only the last backups then.
    pub has_gap: bool,
    /// The journal is complete up to this time, in Unix milliseconds.
    pub reaches_ms: u64,
}

/// The result of a round in one group.
#[derive(Default)]
struct GroupRound {
    written: JournalRound,
    /// Whether a wallet has left the group.
    has_moved: bool,
    /// The number of groups that the cluster has.
    groups: u32,
}

impl JournalWriter {
    /// Opens the cluster's journal in `archive` at its end, or begins a new one.
    ///
    /// # Errors
    /// There is no cluster, or neither the reach file nor the segments tell where the journal ends.
    pub async fn open(archive: &Archive, nodes: &Nodes, trust: &Trust) -> Result<JournalWriter> {
        let shape = ClusterShape::of(nodes).await?;
        let (archive, trust) = (archive.clone(), trust.clone());
        let mut writer = JournalWriter { archive, trust, shape, ends: None, damage: Vec::new() };
        writer.ends = Some(writer.read_ends().await?);
        Ok(writer)
    }

    /// Appends all new membership deltas and writes the reach file if it has changed or is a day old.
    ///
    /// # Errors
    /// A group does not answer, the archive cannot be written, or another writer uses the same journal.
    pub async fn advance(&mut self, nodes: &Nodes, signer: &Signer) -> Result<JournalRound> {
        let mut round = JournalRound { reaches_ms: super::now_ms(), ..JournalRound::default() };
        match self.write_round(nodes, signer, &mut round).await {
            // The cluster refuses the report of a round during which it has added a group.
            Err(BackupError::Request(error)) if error.code() == Some(Code::FailedPrecondition) => {
                self.write_round(nodes, signer, &mut round).await?;
            }
            written => written?,
        }
        Ok(round)
    }

    /// Returns the damage that the writer has met since the last call.
    pub fn take_damage(&mut self) -> Vec<DamagedSegment> {
        std::mem::take(&mut self.damage)
    }

    async fn write_round(
        &mut self,
        nodes: &Nodes,
        signer: &Signer,
        round: &mut JournalRound,
    ) -> Result<()> {
        // The archive may have been emptied or exchanged, as when a file system is unmounted or mounted again.
        let stored = self.intact_reach().await?;
        let mut ends = match self.ends.take() {
            Some(ends) if stored.as_ref().is_some_and(|stored| stored.groups == ends) => ends,
            _ => self.read_ends().await?,
        };
        // A wallet may move to a group that was read before, or to a new one.
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for ends in ends.chunks_mut(PARALLEL_PAGES) {
                // A failure cancels no write, which could otherwise arrive during the next round.
                let appends = join_all(
                    ends.iter_mut().map(|end| self.append(end, nodes, signer, round.reaches_ms)),
                );
                let results = appends.await;
                for result in results {
                    let group = result?;
                    round.deltas += group.written.deltas;
                    round.segments += group.written.segments;
                    round.has_gap |= group.written.has_gap;
                    has_moved |= group.has_moved;
                    self.shape.groups = self.shape.groups.max(group.groups.min(GROUPS_MAX));
                }
            }
            if ends.len() < journaled_groups(self.shape.groups).count() {
                ends = self.read_ends().await?;
                has_moved = true;
            }
        }
        let (cluster, created_ms) = (self.shape.cluster, round.reaches_ms);
        let reach = Reach { cluster, created_ms, groups: ends.clone() };
        let is_current = |stored: &Reach| {
            stored.groups == ends && stored.created_ms.abs_diff(created_ms) < SIGN_OF_LIFE_MS
        };
        if !stored.as_ref().is_some_and(is_current) {
            let groups = |reach: Option<Reach>| reach.map(|reach| reach.groups);
            if groups(self.intact_reach().await?) != groups(stored) {
                return Err(self.archive.unavailable(
                    "the journal changed during a round; it has another writer, or its file system was exchanged",
                ));
            }
            let signed = self.sign(signer, SignedKind::Reach, &reach.encode(), created_ms)?;
            self.archive.put(&reach_file(cluster), signed).await?;
        }
        let offsets = ends.iter().map(|end| end.next).collect();
        self.ends = Some(ends);
        super::notes::record_journal(nodes, offsets, created_ms).await
    }

    /// Returns `None` if the reach file is missing or damaged. The round then writes it again.
    async fn intact_reach(&self) -> Result<Option<Reach>> {
        match open_reach(&self.archive, &self.trust, self.shape.cluster).await {
            Err(BackupError::Damaged { .. }) => Ok(None),
            reach => reach,
        }
    }

    /// Signs a file, unless a restore would refuse the signature. One such file would end the journal.
    fn sign(
        &self,
        signer: &Signer,
        kind: SignedKind,
        content: &[u8],
        created_ms: u64,
    ) -> Result<Vec<u8>> {
        let sign = || {
            let file = signer.sign(kind, content)?;
            self.trust.verify(&SignedFile::parse(kind, &file)?, created_ms)?;
            Ok(file)
        };
        sign().map_err(|damage: Damage| {
            BackupError::Refused(format!(
                "the journal is not continued, because no restore would accept a file of {}; correct the clock, or \
                 start again with a renewed certificate: {damage}",
                super::time_text(created_ms)
            ))
        })
    }

    async fn append(
        &self,
        end: &mut GroupReach,
        nodes: &Nodes,
        signer: &Signer,
        created_ms: u64,
    ) -> Result<GroupRound> {
        let mut round = GroupRound::default();
        while self.append_page(end, nodes, signer, created_ms, &mut round).await? {}
        Ok(round)
    }

    /// Appends one page of one group. Returns whether there are more.
    async fn append_page(
        &self,
        end: &mut GroupReach,
        nodes: &Nodes,
        signer: &Signer,
        created_ms: u64,
        round: &mut GroupRound,
    ) -> Result<bool> {
        let (cluster, group, from) = (self.shape.cluster, end.group, end.next);
        let request = JournalRequest { group: group.0, from, accepts_gap: true };
        let reply: JournalReply = nodes
            .ask_patiently(request, async |mut node, request| node.journal(request).await)
            .await?;
        let found = ClusterId::parse(&reply.cluster).unwrap_or(ClusterId::ZERO);
        if found != cluster {
            return Err(other_cluster(&nodes.endpoints().join(", "), found, cluster));
        }
        round.groups = round.groups.max(reply.groups);
        if reply.ends_earlier {
            // The group will use these offsets again, and nothing would show that later.
            self.archive.put(&closed_file(cluster), group.to_string().into_bytes()).await?;
            return Err(self.archive.refused(CLOSED));
        }
        if reply.next <= from {
            return Ok(false);
        }
        let (next, count) = (reply.next, reply.facts.len() as u64);
        let (from, before) =
            if reply.start > from { (reply.start, Segment::AFTER_GAP) } else { (from, end.last) };
        round.written.has_gap |= before == Segment::AFTER_GAP;
        let deltas = reply.facts;
        let segment = Segment { cluster, group, from, next, before, created_ms, deltas };
        let signed = self.sign(signer, SignedKind::Segment, &segment.encode(), created_ms)?;
        let last = file_hash(&signed);
        self.put_segment(&segment, signed).await?;
        *end = GroupReach { group, next, last };
        round.written.deltas += count;
        round.written.segments += 1;
        round.has_moved |= reply.moved;
        Ok(reply.more)
    }

    /// Writes a segment. It replaces a file of its name that is damaged, or that continues another chain.
    async fn put_segment(&self, segment: &Segment, signed: Vec<u8>) -> Result<()> {
        let Segment { cluster, group, from, next, before, .. } = *segment;
        let file = segment_file(cluster, group, from, next);
        match self.archive.put_new(&file, signed.clone()).await {
            Ok(Put::Written) => return Ok(()),
            Ok(Put::Exists) | Err(BackupError::Damaged { .. }) => {}
            Err(error) => return Err(error),
        }

        match open_segment(&self.archive, &self.trust, cluster, group, (from, next)).await {
            Ok((_, found)) if found.before == before => Err(BackupError::Refused(format!(
                "{file} was written by another `holdfast admin journal`; let one at a time write a journal"
            ))),
            Ok(_) | Err(BackupError::Damaged { .. }) => self.archive.put(&file, signed).await,
            Err(error) => Err(error),
        }
    }

    /// Reads the end of the journal of each group.
    async fn read_ends(&mut self) -> Result<Vec<GroupReach>> {
        if self.archive.get(&closed_file(self.shape.cluster)).await?.is_some() {
            return Err(self.archive.refused(CLOSED));
        }

        let groups = || stream::iter(journaled_groups(self.shape.groups));
        let named = match open_reach(&self.archive, &self.trust, self.shape.cluster).await {
            Ok(reach) => reach.map(|reach| reach.groups).unwrap_or_default(),
            Err(BackupError::Damaged { .. }) => {
                let ends = groups().map(|group| self.end_of_last_segment(group));
                ends.buffered(PARALLEL_FOLDERS).try_collect().await?
            }
            Err(error) => return Err(error),
        };
        let known = |group| named.iter().find(|end| end.group == group).copied();
        let chains = groups().map(|group| self.read_end(known(group).unwrap_or(start_of(group))));
        let chains: Vec<ChainEnd> = chains.buffered(PARALLEL_FOLDERS).try_collect().await?;

        let ends = chains.iter().map(|chain| chain.end).collect();
        self.damage.extend(chains.into_iter().flat_map(|chain| chain.damage));
        Ok(ends)
    }

    /// Fails if that segment does not verify either, as in a journal that an unknown authority has signed.
    async fn end_of_last_segment(&self, group: GroupId) -> Result<GroupReach> {
        let cluster = self.shape.cluster;
        let listed = segments(&self.archive, cluster, group, u64::MAX).await?;
        let Some(range) = listed.last else { return Ok(start_of(group)) };
        match open_segment(&self.archive, &self.trust, cluster, group, range).await {
            Ok((last, segment)) => Ok(GroupReach { group, next: segment.next, last }),
            Err(BackupError::Damaged { file, damage }) => Err(BackupError::damaged(
                &file,
                format!(
                    "{damage}; `reach` is unusable too, so put a file back, or write the journal to a new place"
                ),
            )),
            Err(error) => Err(error),
        }
    }

    /// Follows the chain from the end that the reach file names. Later segments exist if a writer was killed before it
    /// wrote that file. Those that continue another chain are from a round in which the file system was exchanged.
    async fn read_end(&self, known: GroupReach) -> Result<ChainEnd> {
        let (archive, cluster, group) = (&self.archive, self.shape.cluster, known.group);
        let mut listed = segments(archive, cluster, group, known.next).await?;
        // The chain of a deposed leader's successor may branch off before the known end.
        let later = listed.ranges.iter().filter(|(_, next)| *next > known.next);
        let branch = later.map(|(from, _)| *from).fold(known.next, u64::min);
        if branch < known.next {
            listed = segments(archive, cluster, group, branch).await?;
        }
        // Each segment as the end before it, its own end, and whether the segments before it are trimmed.
        let mut steps = Vec::new();
        let mut damage = Vec::new();
        for &range in &listed.ranges {
            let (last, segment) =
                match open_segment(archive, &self.trust, cluster, group, range).await {
                    Err(error @ BackupError::Damaged { .. }) => {
                        damage.push(DamagedSegment { group, next: range.1, error });
                        continue;
                    }
                    opened => opened?,
                };
            let before = GroupReach { group, next: segment.from, last: segment.before };
            let is_oldest = known.next > 0 && Some(range) == listed.first;
            steps.push((before, GroupReach { group, next: segment.next, last }, is_oldest));
        }
        let mut chain = vec![start_of(group)];
        let mut ancestor = known;
        while let Some((before, ..)) =
            steps.iter().find(|(before, end, _)| *end == ancestor && before.next < end.next)
        {
            chain.extend([ancestor, *before]);
            ancestor = *before;
        }
        for (before, end, is_oldest) in steps {
            if is_oldest || before.last == Segment::AFTER_GAP || chain.contains(&before) {
                chain.push(end);
            }
        }
        chain.retain(|end| end.next > known.next || *end == known);
        // Of several that reach as far, readers take the first.
        let furthest = chain.into_iter().min_by_key(|end| Reverse(end.next));
        if furthest.is_none() && damage.is_empty() {
            let problem =
                format!("the segment that ends at {} is missing or was exchanged", known.next);
            let error = BackupError::damaged(&folder(cluster, group), problem);
            damage.push(DamagedSegment { group, next: known.next, error });
        }
        Ok(ChainEnd { end: furthest.unwrap_or(known), damage })
    }
}

/// The end of a chain without segments.
fn start_of(group: GroupId) -> GroupReach {
    GroupReach { group, next: 0, last: [0; 32] }
}

/// Deletes the segments that end at or before these offsets. The last segment of each group stays: the next one names it.
pub(super) async fn trim(
    archive: &Archive,
    trust: &Trust,
    cluster: ClusterId,
    offsets: &JournalOffsets,
) -> Result<()> {
    let ends = open_reach(archive, trust, cluster).await?.map(|reach| reach.groups);
    let trims = stream::iter(ends.unwrap_or_default()).map(|end| {
        delete_segments(
            archive,
            cluster,
            end.group,
            offsets.of(end.group).min(end.next.saturating_sub(1)),
        )
    });
    trims.buffer_unordered(PARALLEL_FOLDERS).try_collect().await
}

/// Deletes the segments of a group that end at or before `until`.
async fn delete_segments(
    archive: &Archive,
    cluster: ClusterId,
    group: GroupId,
    until: u64,
) -> Result<()> {
    let folder = folder(cluster, group);
    let files = archive.files_in(&folder).try_filter_map(|(name, _)| {
        let file = |(from, next)| (next <= until).then(|| segment_file(cluster, group, from, next));
        future::ready(parse_name(cluster, group, &name).map(|range| range.and_then(file)))
    });
    let batches = files.try_chunks(DELETE_BATCH).map_err(|failed| failed.1);
    batches.try_for_each(|batch| archive.delete_all(batch)).await
}

/// The groups that have a journal: all but group 0.
fn journaled_groups(groups: u32) -> impl Iterator<Item = GroupId> {
    (GroupId::PUBLIC.0..groups).map(GroupId)
}

/// Reads and verifies the reach file of a cluster; `None` if there is no journal.
async fn open_reach(archive: &Archive, trust: &Trust, cluster: ClusterId) -> Result<Option<Reach>> {
    let file = reach_file(cluster);
    let Some(bytes) = archive.get(&file).await? else { return Ok(None) };
    let parse = || {
        let signed = SignedFile::parse(SignedKind::Reach, &bytes)?;
        let reach = Reach::parse(signed.content)?;
        trust.verify(&signed, reach.created_ms)?;
        expect_cluster(reach.cluster, cluster)?;
        Ok(Some(reach))
    };
    parse().map_err(|damage: Damage| BackupError::damaged(&file, damage))
}

/// Reads a segment and verifies its signature and position. Returns the hash of its file, too.
async fn open_segment(
    archive: &Archive,
    trust: &Trust,
    cluster: ClusterId,
    group: GroupId,
    (from, next): (u64, u64),
) -> Result<([u8; 32], Segment)> {
    let file = segment_file(cluster, group, from, next);
    let bytes = archive.expect(&file).await?;
    let parse = || {
        let signed = SignedFile::parse(SignedKind::Segment, &bytes)?;
        let segment = Segment::parse(signed.content)?;
        trust.verify(&signed, segment.created_ms)?;
        expect_cluster(segment.cluster, cluster)?;
        if (segment.group, segment.from, segment.next) != (group, from, next) {
            return Err("its name does not match its content; it was renamed or exchanged".into());
        }
        Ok((file_hash(&bytes), segment))
    };
    parse().map_err(|damage: Damage| BackupError::damaged(&file, damage))
}

fn expect_cluster(found: ClusterId, expected: ClusterId) -> Result<(), Damage> {
    match found == expected {
        true => Ok(()),
        false => Err(format!("it is of cluster {found}, not of {expected}").into()),
    }
}

/// Start and end positions of a group's segments, from their file names.
#[derive(Default)]
struct SegmentList {
    /// The requested ones, in order.
    ranges: Vec<(u64, u64)>,
    /// The first and the last of all.
    first: Option<(u64, u64)>,
    last: Option<(u64, u64)>,
}

/// Lists the segments that end at or after `since`. A busy group adds 17,000 files a day, so the others take no memory.
async fn segments(
    archive: &Archive,
    cluster: ClusterId,
    group: GroupId,
    since: u64,
) -> Result<SegmentList> {
    let (folder, mut list) = (folder(cluster, group), SegmentList::default());
    let mut files = archive.files_in(&folder).boxed();
    while let Some((name, _)) = files.try_next().await? {
        let Some(range) = parse_name(cluster, group, &name)? else { continue };
        list.first = Some(list.first.map_or(range, |first| first.min(range)));
        list.last = list.last.max(Some(range));
        list.ranges.extend((range.1 >= since).then_some(range));
    }
    list.ranges.sort_unstable();
    Ok(list)
}

/// The positions in the name of a segment; `None` for other files.
fn parse_name(cluster: ClusterId, group: GroupId, file: &str) -> Result<Option<(u64, u64)>> {
    let Some(name) = file.strip_suffix(SUFFIX) else { return Ok(None) };
    name.split_once('-')
        .and_then(|(from, next)| Some((from.parse().ok()?, next.parse().ok()?)))
        .filter(|&(from, next)| segment_file(cluster, group, from, next).ends_with(file))
        .map(Some)
        .ok_or_else(|| {
            BackupError::damaged(&format!("{}/{file}", folder(cluster, group)), "it was renamed")
        })
}

fn folder(cluster: ClusterId, group: GroupId) -> String {
    format!("journal/{cluster}/{group}")
}

pub(super) fn segment_file(cluster: ClusterId, group: GroupId, from: u64, next: u64) -> String {
    format!("{}/{from:020}-{next:020}{SUFFIX}", folder(cluster, group))
}

pub(super) fn reach_file(cluster: ClusterId) -> String {
    format!("journal/{cluster}/reach")
}

fn closed_file(cluster: ClusterId) -> String {
    format!("journal/{cluster}/closed")
}
