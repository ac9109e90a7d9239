//! Manifest of a backup: its groups and their chunks.
//!
//! ```text
//! manifest = "HFbm" ‖ fmt 02 ‖ cluster 16 ‖ created u64 ‖ before 32 ‖ release length u8 ‖ release
//!            ‖ wallet groups u32 ‖ groups u32 × group ‖ first epoch u32 ‖ last epoch u32     big-endian
//! group    = header of its snapshot (group u32 ‖ position ‖ membership ‖ digest 32)
//!            ‖ rows u64 ‖ restored rows u64 ‖ digest of restored 32 ‖ digest of kept 32
//!            ‖ wallets u64 ‖ digest of heads 32 ‖ leaves u64 ‖ audit root 32 ‖ journal u64
//!            ‖ chunks u32 × ( SHA-256 32 ‖ length u32 ‖ rows u32 )
//! ```
//!
//! `created` is in Unix milliseconds. `before` is the SHA-256 of the archive's newest manifest file then, 0 for
//! the first. The groups are 0, 1 and every wallet group, in order; a manifest that misses one does not
//! parse. Format 01 ends before the epochs.

use types::ids::{ClusterId, GroupId};
use types::layout::{FormatError, Reader, Writer};

use super::{ChunkRef, GroupSummary, chunk};
use crate::rows::{EpochRange, JournalOffsets};
use crate::snapshot::SnapshotMeta;
use crate::snapshot::format::{read_meta, write_meta};

const MAGIC: &[u8; 4] = b"HFbm";
/// The start of a manifest that has epochs.
const WITH_EPOCHS: &[u8; 5] = b"HFbm\x02";

/// A backup of a complete cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub cluster: ClusterId,
    /// When the backup began, in Unix milliseconds by the clock of the machine that took it.
    pub created_ms: u64,
    /// SHA-256 of the archive's newest manifest file when it began; 0 for the first.
    pub before: [u8; 32],
    /// The Holdfast release that took it, at most 255 bytes.
    pub release: String,
    /// Number of groups that hold wallets.
    pub wallet_groups: u32,
    /// Every group, by number.
    pub groups: Vec<GroupBackup>,
    /// The key epochs that its rows need; `None` below format level 7.
    pub epochs: Option<EpochRange>,
}

/// A group in a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupBackup {
    /// The header of its snapshot: position, membership and digest.
    pub meta: SnapshotMeta,
    /// Counts and digests of its rows.
    pub summary: GroupSummary,
    /// Its chunks, in order.
    pub chunks: Vec<ChunkRef>,
}

impl Manifest {
    pub fn encode(&self) -> Vec<u8> {
        let release = self.release.as_bytes();
        let release = &release[..release.len().min(usize::from(u8::MAX))];
        let writer = match self.epochs {
            Some(_) => Writer::default().bytes(WITH_EPOCHS),
            None => Writer::default().magic(MAGIC),
        };
        let writer = writer
            .bytes(self.cluster)
            .u64(self.created_ms)
            .bytes(self.before)
            .u8(release.len() as u8)
            .bytes(release)
            .u32(self.wallet_groups)
            .u32(self.groups.len() as u32);
        let writer = self.groups.iter().fold(writer, |writer, group| group.write(writer));
        self.epochs
            .iter()
            .fold(writer, |writer, epochs| writer.u32(epochs.first).u32(epochs.last))
            .finish()
    }

    /// Fails if the bytes are not exactly one manifest, have a newer format, or miss a group.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("manifest of a backup", bytes);
        let has_epochs = bytes.starts_with(WITH_EPOCHS);
        if has_epochs {
            reader.bytes("magic", WITH_EPOCHS.len())?;
        } else {
            reader.magic(MAGIC)?;
        }
        let cluster = ClusterId::from_bytes(reader.fixed("cluster")?);
        let created_ms = reader.u64("time")?;
        let before = reader.fixed("manifest before")?;
        let length = reader.u8("release length")?;
        let release = std::str::from_utf8(reader.bytes("release", length.into())?);
        reader.require(release.is_ok(), "release", "text")?;
        let release = release.unwrap_or_default().to_owned();
        let wallet_groups = reader.u32("wallet groups")?;
        reader.require(wallet_groups > 0, "wallet groups", "at least one")?;
        let count = reader.u32("groups")?;
        let all = wallet_groups.checked_add(GroupId::FIRST_WALLET.0);
        reader.require(all == Some(count), "groups", "every group of the cluster")?;
        let mut groups = Vec::new();
        for number in 0..count {
            groups.push(GroupBackup::read(&mut reader, GroupId(number))?);
        }
        let epochs = match has_epochs {
            true => Some(EpochRange {
                first: reader.u32("first epoch")?,
                last: reader.u32("last epoch")?,
            }),
            false => None,
        };
        reader.finish()?;
        Ok(Manifest { cluster, created_ms, before, release, wallet_groups, groups, epochs })
    }

    /// The last entry of group 0 in the backup. It orders the backups of one cluster.
    pub fn position(&self) -> u64 {
        let position = self.groups.first().and_then(|system| system.meta.position);
        position.map_or(0, |position| position.index)
    }

    /// Where the journal continues the backup.
    pub fn journal(&self) -> JournalOffsets {
        JournalOffsets(self.groups.iter().skip(1).map(|group| group.summary.journal_next).collect())
    }

    pub fn wallets(&self) -> u64 {
        self.groups.iter().fold(0, |sum, group| group.summary.wallets.saturating_add(sum))
    }

    /// Total length of its chunks in bytes. A chunk that occurs twice counts twice.
    pub fn bytes(&self) -> u64 {
        self.groups.iter().map(GroupBackup::bytes).sum()
    }
}

impl GroupBackup {
    /// Total length of its chunks in bytes.
    pub fn bytes(&self) -> u64 {
        self.chunks.iter().map(|chunk| u64::from(chunk.length)).sum()
    }

    fn write(&self, writer: Writer) -> Writer {
        let writer = self.summary.write(write_meta(writer, &self.meta));
        let writer = writer.u32(self.chunks.len() as u32);
        self.chunks.iter().fold(writer, |writer, chunk| {
            writer.bytes(chunk.hash).u32(chunk.length).u32(chunk.rows)
        })
    }

    fn read(reader: &mut Reader<'_>, number: GroupId) -> Result<Self, FormatError> {
        let meta = read_meta(reader)?;
        reader.require(meta.group == number, "group", "the next one")?;
        let summary = GroupSummary::read(reader)?;
        let mut chunks = Vec::new();
        for _ in 0..reader.u32("chunks")? {
            let hash = reader.fixed("hash of a chunk")?;
            let length = reader.u32("length of a chunk")?;
            reader.require(length as usize <= chunk::LONGEST, "length of a chunk", "a chunk's")?;
            chunks.push(ChunkRef { hash, length, rows: reader.u32("rows of a chunk")? });
        }
        let rows = chunks.iter().map(|chunk| u64::from(chunk.rows)).sum::<u64>();
        reader.require(rows == summary.rows, "rows of the chunks", "as many as the group's")?;
        Ok(GroupBackup { meta, summary, chunks })
    }
}
